//! Finds the `DeleteRecords` request that covers a record.
//!
//! A request covers the records below its offset that were sent until it took effect. A record that
//! is sent later can get such an offset only if the partition assigns offsets again, and needs a
//! request of its own, whose offset may be lower.
//!
//! The requests are in the order in which they were sent. A lookup skips the prefix that had ended
//! before the send, and then searches the range maxima of the offsets, in O(log² n). It repeats that
//! only for a request that ended while an earlier one was pending.

use std::iter::successors;
use std::sync::Arc;

use crate::algorithms::range_max::RangeMax;
use crate::model::permissions::Permission;

#[derive(Clone, Debug)]
struct Request {
    permission: Arc<Permission>,
    /// The latest end of this permission and the earlier ones.
    max_until_ns: u64,
}

/// The `DeleteRecords` requests of one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct Deletions {
    requests: Vec<Request>,
    /// The offset of each request.
    offsets: RangeMax<i64>,
}

impl Deletions {
    /// Takes the offset and the permission of each request, in the order of their starts.
    pub(super) fn new(requests: Vec<(i64, Arc<Permission>)>) -> Self {
        let offsets: Vec<i64> = requests.iter().map(|(offset, _)| *offset).collect();
        let mut max_until_ns = 0;
        let requests = requests.into_iter().map(|(_, permission)| {
            max_until_ns = permission.until_ns.max(max_until_ns);
            Request { permission, max_until_ns }
        });
        Self { requests: requests.collect(), offsets: RangeMax::new(&offsets) }
    }

    /// Returns the first request that covers a record at `offset` that was sent at `sent_ns`.
    pub(super) fn covering(&self, offset: i64, sent_ns: u64) -> Option<&Arc<Permission>> {
        let ended = self.requests.partition_point(|it| it.max_until_ns < sent_ns);
        let next = |from| self.offsets.first_above(from, offset);
        let above = successors(next(ended), |previous| next(previous + 1));
        above.map(|it| &self.requests[it].permission).find(|it| sent_ns <= it.until_ns)
    }

    /// Returns the highest offset that was requested by `time_ns`, or 0.
    pub(super) fn highest_by(&self, time_ns: u64) -> i64 {
        let sent = self.requests.partition_point(|it| it.permission.from_ns <= time_ns);
        self.offsets.of(0..sent).map_or(0, |offset| offset.max(0))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::permissions::{Act, Scope, Size};

    proptest! {
        #[test]
        fn lookup_finds_the_first_request_of_a_scan(
            requests in prop::collection::vec((0..8_i64, 0..8_u64), 0..8),
            offset in 0..8_i64,
            sent_ns in 0..16_u64,
        ) {
            let requests = (0..).zip(requests).map(|(from_ns, (before, pending_ns))| {
                let draft = Permission::draft(Act::RemovePrefix, "", Scope::All, Size::Below(before));
                (before, Arc::new(draft.since(from_ns, from_ns).until(from_ns + pending_ns)))
            });
            let requests: Vec<_> = requests.collect();
            let first = requests.iter().find(|(end, it)| offset < *end && sent_ns <= it.until_ns);
            let deletions = Deletions::new(requests.clone());
            prop_assert_eq!(deletions.covering(offset, sent_ns), first.map(|(_, it)| it));
        }
    }
}
