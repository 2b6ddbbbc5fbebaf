//! The amount by which clock faults can change the apparent age of data.
//!
//! A clock that is behind when it stamps data, and one that is ahead when it expires that data, both
//! make it appear older. The bound is therefore the largest backward offset plus the largest forward
//! offset among the faults that were active during the life of that data.

use std::sync::Arc;

use super::permission::{Permission, Size};

/// The tolerance applied to an age. Timestamps have millisecond resolution and come from the wall
/// clock, while the history uses the monotonic clock.
const TIMESTAMP_TOLERANCE_MS: u64 = 100;

/// The permissions of the clock faults, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Skew(Vec<Arc<Permission>>);

impl Skew {
    pub(super) fn new<'a>(faults: impl Iterator<Item = &'a Arc<Permission>>) -> Self {
        Self(faults.cloned().collect())
    }

    /// Iterates over the faults that raised the bound for data from `written_ns`, each with the
    /// bound from then on in ms.
    fn bounds(&self, written_ns: u64) -> impl Iterator<Item = (&Arc<Permission>, u64)> {
        let (mut ahead_ms, mut behind_ms, mut known_ms) = (0_u64, 0_u64, None);
        self.0.iter().filter(move |fault| written_ns <= fault.until_ns).filter_map(move |fault| {
            match fault.size {
                Size::Skew { ms } if ms < 0 => behind_ms = behind_ms.max(ms.unsigned_abs()),
                Size::Skew { ms } => ahead_ms = ahead_ms.max(ms.unsigned_abs()),
                _ => ahead_ms = u64::MAX,
            }
            let total_ms = ahead_ms.saturating_add(behind_ms);
            (known_ms.replace(total_ms) < Some(total_ms)).then_some((fault, total_ms))
        })
    }

    /// Returns the bound at `time_ns` for data of any age in ms, with the fault that last raised it.
    pub(crate) fn at(&self, time_ns: u64) -> Option<(&Arc<Permission>, u64)> {
        self.bounds(0).take_while(|(fault, _)| fault.from_ns <= time_ns).last()
    }

    /// Returns the earliest time at which a broker may consider `due_ns` to have passed, for data
    /// from `written_ns`.
    pub(crate) fn earliest(&self, written_ns: u64, due_ns: u64) -> u64 {
        let times = self.bounds(written_ns).map(|(fault, ms)| {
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
        let (fault, _) =
            self.bounds(written_ns).take_while(|(it, _)| it.from_ns <= time_ns).last()?;
        (self.earliest(written_ns, due_ns) <= time_ns).then_some(fault)
    }
}

/// Returns the time from which data from `written_ns` may expire on a correct clock.
pub(crate) const fn due_ns(written_ns: u64, retention_ms: u64) -> u64 {
    let age_ms = retention_ms.saturating_sub(TIMESTAMP_TOLERANCE_MS);
    written_ns.saturating_add(age_ms.saturating_mul(1_000_000))
}
