//! The stretches of time between permissions, within which observations can be compared.

use std::sync::Arc;

use super::Permission;

#[derive(Clone, Copy)]
struct Interval<'a> {
    from_ns: u64,
    /// The end of the permission that ends last among those started so far, and that permission.
    latest: (u64, &'a Arc<Permission>),
}

/// The intervals of some permissions, in order of their start.
pub(crate) struct Periods<'a>(Vec<Interval<'a>>);

impl<'a> Periods<'a> {
    pub(super) fn new(
        permissions: impl Iterator<Item = &'a Arc<Permission>>,
        interval_ns: fn(&Permission) -> (u64, u64),
    ) -> Self {
        let intervals = permissions.map(|permission| {
            let (from_ns, until_ns) = interval_ns(permission);
            Interval { from_ns, latest: (until_ns, permission) }
        });
        let mut intervals: Vec<_> = intervals.collect();
        intervals.sort_by_key(|it| it.from_ns);
        for position in 1..intervals.len() {
            if intervals[position - 1].latest.0 >= intervals[position].latest.0 {
                intervals[position].latest = intervals[position - 1].latest;
            }
        }
        Self(intervals)
    }

    /// Returns the earliest permission that overlaps the inclusive interval.
    pub(super) fn first_overlapping(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> Option<&'a Arc<Permission>> {
        let ended = self.0.partition_point(|it| it.latest.0 < from_ns);
        self.0.get(ended).filter(|it| it.from_ns <= to_ns).map(|it| it.latest.1)
    }

    /// Returns the period that contains the whole inclusive interval, as the number of earlier
    /// permissions, or else a permission that overlaps the interval.
    pub(crate) fn containing(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> Result<usize, &'a Arc<Permission>> {
        let started = self.0.partition_point(|it| it.from_ns <= to_ns);
        match self.0[..started].last().map(|it| it.latest) {
            Some((until_ns, permission)) if until_ns >= from_ns => Err(permission),
            _ => Ok(started),
        }
    }
}
