//! The amount by which clock faults can change the apparent age of data.
//!
//! A clock that is behind when it stamps data, and one that is ahead when it expires that data, both
//! make it appear older. The bound is therefore the largest backward offset plus the largest forward
//! offset among the faults requested so far.

use std::sync::Arc;

use super::permission::{Permission, Size};

/// The tolerance applied to an age. Timestamps have millisecond resolution and come from the wall
/// clock, while the history uses the monotonic clock.
const TIMESTAMP_TOLERANCE_MS: u64 = 100;

/// The clock faults that raised the bound, in order, each with the bound from then on in ms.
#[derive(Clone, Debug, Default)]
pub(crate) struct Skew(Vec<(Arc<Permission>, u64)>);

impl Skew {
    pub(super) fn new<'a>(faults: impl Iterator<Item = &'a Arc<Permission>>) -> Self {
        let (mut ahead_ms, mut behind_ms) = (0_u64, 0_u64);
        let mut bounds: Vec<(Arc<Permission>, u64)> = Vec::new();
        for fault in faults {
            match fault.size {
                Size::Skew { ms } if ms < 0 => behind_ms = behind_ms.max(ms.unsigned_abs()),
                Size::Skew { ms } => ahead_ms = ahead_ms.max(ms.unsigned_abs()),
                _ => ahead_ms = u64::MAX,
            }
            let total_ms = ahead_ms.saturating_add(behind_ms);
            if bounds.last().is_none_or(|(_, known_ms)| *known_ms < total_ms) {
                bounds.push((Arc::clone(fault), total_ms));
            }
        }
        Self(bounds)
    }

    /// Returns the bound at `time_ns` in ms, with the fault that last raised it.
    pub(crate) fn at(&self, time_ns: u64) -> Option<(&Arc<Permission>, u64)> {
        let latest = self.0.iter().rfind(|(fault, _)| fault.from_ns <= time_ns);
        latest.map(|(fault, ms)| (fault, *ms))
    }

    /// Returns the earliest time at which a broker may consider `due_ns` to have passed.
    pub(crate) fn earliest(&self, due_ns: u64) -> u64 {
        let times = self.0.iter().map(|(fault, ms)| {
            due_ns.saturating_sub(ms.saturating_mul(1_000_000)).max(fault.from_ns)
        });
        times.fold(due_ns, u64::min)
    }

    /// Returns the permission under which data from `written_ns` may have expired by `time_ns`:
    /// `retention` itself, or the clock fault without which the data would be too young.
    pub(crate) fn expiry<'a>(
        &'a self,
        retention: &'a Arc<Permission>,
        written_ns: u64,
        time_ns: u64,
    ) -> Option<&'a Arc<Permission>> {
        let Size::OlderThan { ms } = retention.size else { return None };
        let due_ns = due_ns(written_ns, ms);
        if due_ns <= time_ns {
            return Some(retention);
        }
        self.at(time_ns).filter(|_| self.earliest(due_ns) <= time_ns).map(|(fault, _)| fault)
    }
}

/// Returns the time from which data from `written_ns` may expire on a correct clock.
pub(crate) const fn due_ns(written_ns: u64, retention_ms: u64) -> u64 {
    let age_ms = retention_ms.saturating_sub(TIMESTAMP_TOLERANCE_MS);
    written_ns.saturating_add(age_ms.saturating_mul(1_000_000))
}
