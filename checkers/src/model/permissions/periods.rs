//! An index of permissions by time.

use std::sync::Arc;

use super::Permission;

#[derive(Clone, Copy)]
struct Interval<'a> {
    own: &'a Arc<Permission>,
    /// The permission that ends last among those started so far.
    latest: &'a Arc<Permission>,
}

/// Some permissions, in order of their start.
pub(crate) struct Periods<'a>(Vec<Interval<'a>>);

impl<'a> Periods<'a> {
    pub(super) fn new(permissions: impl Iterator<Item = &'a Arc<Permission>>) -> Self {
        let mut intervals: Vec<_> = permissions.map(|own| Interval { own, latest: own }).collect();
        intervals.sort_by_key(|it| it.own.from_ns);
        for position in 1..intervals.len() {
            if intervals[position - 1].latest.until_ns >= intervals[position].own.until_ns {
                intervals[position].latest = intervals[position - 1].latest;
            }
        }
        Self(intervals)
    }

    /// Iterates over the permissions that overlap the inclusive interval.
    pub(super) fn overlapping(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> impl Iterator<Item = &'a Arc<Permission>> {
        let started = &self.0[..self.0.partition_point(|it| it.own.from_ns <= to_ns)];
        let ended = started.partition_point(|it| it.latest.until_ns < from_ns);
        started[ended..].iter().map(|it| it.own).filter(move |it| from_ns <= it.until_ns)
    }

    /// Returns the period that contains the whole inclusive interval, as the number of earlier
    /// permissions, or else a permission that overlaps the interval.
    pub(crate) fn containing(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> Result<usize, &'a Arc<Permission>> {
        let started = self.0.partition_point(|it| it.own.from_ns <= to_ns);
        match self.0[..started].last() {
            Some(last) if last.latest.until_ns >= from_ns => Err(last.latest),
            _ => Ok(started),
        }
    }
}
