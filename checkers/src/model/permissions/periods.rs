//! The stretches of time between permissions, within which observations can be compared.

use std::sync::Arc;

use super::Permission;

/// The start times of some permissions in order, each with the one that ends last among those
/// started so far.
pub(crate) struct Periods<'a>(Vec<(u64, &'a Arc<Permission>)>);

impl<'a> Periods<'a> {
    pub(super) fn new(permissions: impl Iterator<Item = &'a Arc<Permission>>) -> Self {
        let mut starts: Vec<_> = permissions.map(|it| (it.from_ns, it)).collect();
        starts.sort_by_key(|(from_ns, _)| *from_ns);
        for position in 1..starts.len() {
            if starts[position - 1].1.until_ns >= starts[position].1.until_ns {
                starts[position].1 = starts[position - 1].1;
            }
        }
        Self(starts)
    }

    /// Returns the earliest permission that overlaps the inclusive interval.
    pub(super) fn first_overlapping(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> Option<&'a Arc<Permission>> {
        let ended = self.0.partition_point(|(_, permission)| permission.until_ns < from_ns);
        self.0.get(ended).filter(|(start_ns, _)| *start_ns <= to_ns).map(|(_, it)| *it)
    }

    /// Returns the period that contains the whole inclusive interval, as the number of earlier
    /// permissions, or else a permission that overlaps the interval.
    pub(crate) fn containing(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> Result<usize, &'a Arc<Permission>> {
        let started = self.0.partition_point(|(start_ns, _)| *start_ns <= to_ns);
        match self.0[..started].last() {
            Some((_, permission)) if permission.until_ns >= from_ns => Err(permission),
            _ => Ok(started),
        }
    }
}
