//! Memory budgets shared by all connections.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A pool of bytes. Callers wait if too few are available.
#[derive(Clone, Debug)]
pub struct Budget {
    kilobytes: Arc<Semaphore>,
    all: u32,
}

/// A reservation from a [`Budget`], released on drop.
#[derive(Debug)]
pub struct Share {
    _permit: Option<OwnedSemaphorePermit>,
    bytes: usize,
}

impl Share {
    pub const fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Bytes per permit. Permits are acquired as `u32`, which is too small to count bytes.
const UNIT: usize = 1024;

impl Budget {
    /// Creates a budget of `bytes`.
    pub fn new(bytes: usize) -> Self {
        let all = u32::try_from(bytes / UNIT).unwrap_or(u32::MAX >> 3).clamp(1, u32::MAX >> 3);
        Self { kilobytes: Arc::new(Semaphore::new(all as usize)), all }
    }

    /// Waits to reserve `bytes`, capped at the whole budget.
    pub async fn take(&self, bytes: usize) -> Share {
        let requested = self.units(bytes);
        // Acquiring fails only if the semaphore is closed, which never happens.
        let permit = Arc::clone(&self.kilobytes).acquire_many_owned(requested).await.ok();
        Share { _permit: permit, bytes }
    }

    /// Reserves `bytes` without waiting, halving the amount down to `least` until it fits.
    pub fn take_now(&self, bytes: usize, least: usize) -> Option<Share> {
        let mut requested = bytes.max(least);
        loop {
            let units = self.units(requested);
            if let Ok(permit) = Arc::clone(&self.kilobytes).try_acquire_many_owned(units) {
                return Some(Share { _permit: Some(permit), bytes: requested });
            }
            if requested <= least {
                return None;
            }
            requested = (requested / 2).max(least);
        }
    }

    fn units(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX).min(self.all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_budget_is_reserved_and_released_on_drop() {
        let budget = Budget::new(8 * UNIT);
        let six = budget.take_now(6 * UNIT, UNIT).unwrap();
        let rest = budget.take_now(6 * UNIT, UNIT).unwrap();
        assert_eq!(rest.bytes(), 3 * UNIT / 2);
        assert!(budget.take_now(UNIT, UNIT).is_none());
        drop(six);
        assert_eq!(budget.take_now(6 * UNIT, UNIT).unwrap().bytes(), 6 * UNIT);
    }

    #[tokio::test]
    async fn oversized_reservation_takes_whole_budget() {
        let budget = Budget::new(8 * UNIT);
        let all = budget.take(1 << 40).await;
        assert!(budget.take_now(UNIT, UNIT).is_none());
        drop(all);
        assert!(budget.take_now(UNIT, UNIT).is_some());
    }
}
