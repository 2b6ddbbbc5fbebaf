//! The partition to which each value of the log workload was sent.
//!
//! The incarnations of a recreated topic share one counter. A value without an acknowledgement was
//! therefore sent if it lies between two of their acknowledged values.

use std::collections::BTreeMap;

use history::PartitionName;

use crate::legacy::log_workload::survival::{LogPartitions, Written};

/// A partition, and an acknowledgement from it.
type Origin<'a> = (&'a str, &'a Written);

pub(super) struct Origins<'a> {
    acknowledged: BTreeMap<i64, Origin<'a>>,
}

impl<'a> Origins<'a> {
    pub(super) fn new(logs: &'a LogPartitions<'_>) -> Self {
        let values = logs.iter().flat_map(|(name, log)| {
            log.written.iter().filter_map(|it| Some((it.record.value?, (*name, it))))
        });
        Self { acknowledged: values.collect() }
    }

    /// Returns the origin of `value` if it was sent only once, and not to `partition`.
    pub(super) fn misplaced(&self, partition: &str, value: i64) -> Option<Origin<'a>> {
        let origin = self.acknowledged.get(&value).copied();
        origin.filter(|(name, written)| *name != partition && !written.resent)
    }

    /// Returns true if a request with `value` may have been in flight when an earlier incarnation
    /// of `partition` was deleted. Such a request names the topic, and so can reach its successor.
    pub(super) fn may_be_late(&self, partition: &str, value: i64) -> bool {
        let Some((name, number)) = incarnation(partition) else { return false };
        let of_topic = |origin| incarnation(origin).filter(|(other, _)| other.topic == name.topic);
        let earlier = |origin| of_topic(origin).filter(|(_, other)| *other < number);
        if let Some((origin, written)) = self.acknowledged.get(&value) {
            return written.resent && earlier(origin).is_some_and(|(other, _)| other == name);
        }
        let before = self.acknowledged.range(..value).next_back();
        let after = self.acknowledged.range(value..).next();
        before.is_some_and(|(_, (origin, _))| earlier(origin).is_some())
            && after.is_some_and(|(_, (origin, _))| of_topic(origin).is_some())
    }

    /// Returns true if `partition` was recreated, and `value` precedes every acknowledged value of
    /// its topic. The history does not show where the counter started.
    pub(super) fn may_be_among_first(&self, partition: &str, value: i64) -> bool {
        let Some((name, 2..)) = incarnation(partition) else { return false };
        let is_of_topic = |(_, (origin, _)): (&i64, &Origin<'_>)| {
            incarnation(origin).is_some_and(|(other, _)| other.topic == name.topic)
        };
        !self.acknowledged.range(..=value).next_back().is_some_and(is_of_topic)
            && self.acknowledged.range(value..).next().is_some_and(is_of_topic)
    }
}

/// Returns the name that brokers use for `partition`, and the number of its incarnation.
fn incarnation(partition: &str) -> Option<(PartitionName<'_>, u32)> {
    let name = PartitionName::parse(partition)?;
    Some((name.original()?, name.topic.rsplit('.').next()?.parse().ok()?))
}
