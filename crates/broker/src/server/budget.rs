//! Memory budgets shared by connections.
//!
//! A request's share grows as its bytes arrive. Partial requests could then hold the whole budget
//! and wait for each other, so one share at a time may overdraw it. A share that cannot grow evicts
//! the [requests that wait](super::waiters) with more than half of the budget.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::sleep;

use crate::server::waiters::{PATIENCE, Ticket, Waiters};

/// A pool of bytes. Callers wait if too few are available.
#[derive(Clone, Debug)]
pub struct Budget {
    kilobytes: Arc<Semaphore>,
    /// One permit, for the share that may grow beyond the budget.
    overdraft: Arc<Semaphore>,
    all: u32,
    /// The number of shares that wait to grow.
    waiting: watch::Sender<usize>,
    waiters: Arc<Waiters>,
}

/// A reservation from a [`Budget`], released on drop.
#[derive(Debug)]
pub struct Share {
    permit: Option<OwnedSemaphorePermit>,
    overdraft: Option<OwnedSemaphorePermit>,
    bytes: usize,
}

impl Share {
    pub(super) const EMPTY: Self = Self { permit: None, overdraft: None, bytes: 0 };

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Releases all but `bytes`.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        self.bytes = self.bytes.min(bytes);
        if let Some(permit) = &mut self.permit {
            drop(permit.split(permit.num_permits().saturating_sub(bytes.div_ceil(UNIT))));
        }
        if self.permit.as_ref().map_or(0, OwnedSemaphorePermit::num_permits) * UNIT >= self.bytes {
            self.overdraft = None;
        }
    }
}

/// Bytes per permit. Permits are acquired as `u32`, which is too small to count bytes.
const UNIT: usize = 1024;

impl Budget {
    /// Creates a budget of `bytes`.
    pub(crate) fn new(bytes: usize) -> Self {
        let all = u32::try_from(bytes / UNIT).unwrap_or(u32::MAX >> 3).clamp(1, u32::MAX >> 3);
        let [kilobytes, overdraft] = [all as usize, 1].map(Semaphore::new).map(Arc::new);
        let waiters = Waiters::new(bytes / 2);
        Self { kilobytes, overdraft, all, waiting: watch::Sender::new(0), waiters }
    }

    /// Waits to reserve `bytes`, capped at the whole budget.
    pub(crate) async fn take(&self, bytes: usize) -> Share {
        let requested = self.units(bytes);
        // Acquiring fails only if the semaphore is closed, which never happens.
        let permit = Arc::clone(&self.kilobytes).acquire_many_owned(requested).await.ok();
        Share { permit, overdraft: None, bytes }
    }

    /// Waits until `share` covers `bytes`, from the budget or as the overdraft.
    pub(super) async fn grow(&self, share: &mut Share, bytes: usize) {
        let held = share.permit.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing = bytes.saturating_sub(held * UNIT);
        if missing > 0 && share.overdraft.is_none() {
            tokio::select! {
                biased;
                more = self.take(missing) => match (&mut share.permit, more.permit) {
                    (Some(permit), Some(more)) => permit.merge(more),
                    (permit, more) => *permit = more,
                },
                permit = Arc::clone(&self.overdraft).acquire_owned() => share.overdraft = permit.ok(),
                never = self.demand_memory() => match never {},
            }
        }
        share.bytes = share.bytes.max(bytes);
    }

    /// Makes long polls return at once, and later evicts other requests that wait.
    async fn demand_memory(&self) -> Infallible {
        struct Waiting<'a>(&'a watch::Sender<usize>);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.send_modify(|waiting| *waiting -= 1);
            }
        }
        self.waiting.send_modify(|waiting| *waiting += 1);
        let _waiting = Waiting(&self.waiting);
        loop {
            sleep(PATIENCE).await;
            self.waiters.evict_stalled();
        }
    }

    /// Declares that the holder of `share` waits, until the result is dropped. `evict` is notified
    /// if it must release the share.
    pub(super) fn hold_while_waiting(&self, share: &Share, evict: &Arc<Notify>) -> Option<Ticket> {
        let bytes = match share.overdraft {
            Some(_) => usize::MAX,
            None => share.bytes.next_multiple_of(UNIT),
        };
        (bytes > 0).then(|| self.waiters.enter(bytes, evict))
    }

    /// Waits until a share cannot grow.
    pub(super) async fn contended(&self) {
        // Waiting cannot fail while `self` holds a sender.
        let _ = self.waiting.subscribe().wait_for(|waiting| *waiting > 0).await;
    }

    /// Reserves `bytes` without waiting, halving the amount down to `least` until it fits.
    pub(crate) fn take_now(&self, bytes: usize, least: usize) -> Option<Share> {
        let mut requested = bytes.max(least);
        loop {
            let units = self.units(requested);
            if let Ok(permit) = Arc::clone(&self.kilobytes).try_acquire_many_owned(units) {
                return Some(Share { permit: Some(permit), overdraft: None, bytes: requested });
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
    use futures_util::FutureExt as _;
    use tokio::time::timeout;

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
    async fn only_one_growing_share_at_a_time_overdraws_the_budget() {
        let budget = Budget::new(8 * UNIT);
        let grows = |share: &mut Share, units| budget.grow(share, units * UNIT).now_or_never();
        let (mut first, mut second) = (Share::EMPTY, Share::EMPTY);
        assert!(grows(&mut first, 4).and(grows(&mut second, 4)).is_some());
        assert!(grows(&mut first, 5).and(grows(&mut first, 50)).is_some());
        assert!(grows(&mut second, 5).is_none());
        drop(first);
        assert!(grows(&mut second, 5).is_some());
        second.shrink_to(UNIT);
        assert_eq!(budget.take_now(7 * UNIT, 7 * UNIT).map(|rest| rest.bytes()), Some(7 * UNIT));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_requests_keep_half_of_a_budget_that_another_request_lacks() {
        let budget = Budget::new(8 * UNIT);
        let mut held = Vec::new();
        // The last share is the overdraft.
        for units in [3, 2, 1, 2, 1] {
            let (mut share, evict) = (Share::EMPTY, Arc::default());
            budget.grow(&mut share, units * UNIT).await;
            held.push((budget.hold_while_waiting(&share, &evict), share, evict));
        }
        sleep(PATIENCE * 10).await;
        let mut lacking = Share::EMPTY;
        let mut evicted_within = async |time, held: &[(_, _, Arc<Notify>)]| {
            timeout(time, budget.grow(&mut lacking, UNIT)).await.unwrap_err();
            held.iter().map(|it| it.2.notified().now_or_never().is_some()).collect::<Vec<_>>()
        };
        assert_eq!(evicted_within(PATIENCE / 2, &held).await, [false; 5]);
        assert_eq!(evicted_within(PATIENCE * 3 / 2, &held).await, [false, true, false, true, true]);

        // Requests that finish in time are only busy.
        let busy = async {
            for _ in 0..8 {
                for (ticket, share, evict) in &mut held {
                    *ticket = budget.hold_while_waiting(share, evict);
                }
                sleep(PATIENCE / 2).await;
            }
        };
        let _ = tokio::join!(busy, timeout(PATIENCE * 4, budget.grow(&mut lacking, UNIT)));
        assert!(held.iter().all(|it| it.2.notified().now_or_never().is_none()));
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
