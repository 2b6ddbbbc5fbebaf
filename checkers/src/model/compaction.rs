//! The records of a partition that log compaction may remove.

use std::collections::BTreeMap;

use history::{At, CleanupConfig, CleanupValue, History, KeyLog, KeyedRecordsValue, Outcome};
use history::{PartitionName, original_topic};

/// Maps the invocation index of each send whose record may be compacted to the time from which that
/// is permitted: when a later record with its key was sent, or when a tombstone expires.
/// `expires_ns` maps the time of a tombstone's send to that time. Sends after `until_ns` neither are
/// compacted nor supersede a record.
pub(crate) fn compactable(
    history: &History,
    partition: &str,
    log: &KeyLog,
    until_ns: u64,
    expires_ns: impl Fn(u64) -> u64,
) -> BTreeMap<u32, u64> {
    let groups = history.keyed_records.iter().filter(|group| group.partition == partition);
    let keyed: BTreeMap<i64, &KeyedRecordsValue> =
        groups.flat_map(|group| group.values.iter().map(move |value| (*value, group))).collect();
    let polled = log.records.iter().filter(|(_, value)| keyed.contains_key(value));
    let polled: BTreeMap<i64, i64> = polled.map(|(offset, value)| (*value, *offset)).collect();
    let mut records = Vec::new();
    for sent in log.sends.iter().filter(|sent| history.op(sent.op).invoked_ns <= until_ns) {
        let send = history.op(sent.op);
        let Some(group) = keyed.get(&sent.value).filter(|_| send.outcome != Outcome::Fail) else {
            continue;
        };
        // Skip an indeterminate record that was never read, unless it is a tombstone. Had it
        // superseded another record, it would have been read.
        let offset = sent.offset().or(polled.get(&sent.value).copied());
        if offset.is_some() || send.outcome == Outcome::Ok || group.tombstones {
            records.push((offset, send, *group));
        }
    }
    // A record with an unknown offset is assumed to follow those that were sent before it.
    records.sort_by_key(|(_, send, _)| send.invoked);
    let mut highest = None;
    let positions = records.into_iter().map(|(offset, send, group)| {
        highest = highest.max(offset);
        ((offset.or(highest), send.invoked), (offset.is_some(), send, group))
    });
    let by_position: BTreeMap<_, _> = positions.collect();

    let mut superseded_ns: BTreeMap<&str, u64> = BTreeMap::new();
    let mut removable = BTreeMap::new();
    for (has_offset, send, group) in by_position.into_values().rev() {
        let expires_ns = if group.tombstones { expires_ns(send.invoked_ns) } else { u64::MAX };
        let next_ns = superseded_ns.entry(&group.key).or_insert(u64::MAX);
        removable.insert(send.invoked, expires_ns.min(*next_ns));
        // An indeterminate tombstone that was never read explains missing records only after it
        // expires. Until then, it would be visible in the log.
        let is_written = has_offset || send.outcome == Outcome::Ok;
        *next_ns = (*next_ns).min(if is_written { send.invoked_ns } else { expires_ns });
    }
    removable.retain(|_, from_ns| *from_ns < u64::MAX);
    removable
}

/// Returns the lowest `delete.retention.ms` of `topic`, if the run enables compaction on it.
pub(crate) fn tombstone_retention_ms(history: &History, topic: &str) -> Option<u64> {
    let config = history.run_config.as_ref()?;
    let compacted = config.compacted_topics.iter().find(|(name, _)| refers_to(topic, name));
    compacted.map(|(_, ms)| *ms)
}

/// Returns the `delete.retention.ms` of an imported topic that is stated to be compacted. Unless that is
/// stated too, it is Kafka's default.
pub(crate) fn assumed_tombstone_retention_ms(history: &History, topic: &str) -> Option<u64> {
    const DEFAULT_MS: u64 = 86_400_000;
    let config = |name| history.source.topic_config(topic, name);
    config("cleanup.policy").filter(|it| it.contains("compact"))?;
    config("delete.retention.ms").map_or(Some(DEFAULT_MS), |it| it.parse().ok())
}

/// Returns true if every broker reported a `cleanup.policy` without `delete` for `topic`, and no step
/// sets another. Retention then does not apply.
pub(crate) fn is_only_compacted(history: &History, topic: &str) -> bool {
    let reports = history.reported_configs.iter().map(|it| &it.value);
    let mut policies = reports
        .filter(|it| it.name == "cleanup.policy" && it.topics.iter().any(|it| refers_to(topic, it)))
        .peekable();
    let sets_policy = |event: &At<CleanupValue>| {
        matches!(&event.value, CleanupValue::Requested { topic: name, config: CleanupConfig::Compact(_) }
            if name == topic)
    };
    policies.peek().is_some()
        && policies.all(|it| it.value.trim() == "compact" && !it.differs())
        && !history.cleanup_configs.iter().any(sets_policy)
}

/// Returns true if `name` is `topic`, which client operations call `TOPIC.N` once it is recreated.
fn refers_to(name: &str, topic: &str) -> bool {
    name == topic || original_topic(name) == Some(topic)
}

/// Returns true if compaction may have rewritten batches of `partition`, as the brokers name it.
/// Replicas compact independently, so their batches cannot then be compared.
pub(crate) fn may_rewrite(history: &History, partition: &str) -> bool {
    let Some(PartitionName { topic, index }) = PartitionName::parse(partition) else {
        return false;
    };
    let mut keyed =
        history.keyed_records.iter().filter_map(|group| PartitionName::parse(&group.partition));
    // Even if every key is unique, the cleaner removes aborted records and obsolete markers.
    tombstone_retention_ms(history, topic).is_some()
        && (history.transactions.is_recorded()
            || keyed.any(|name| name.index == index && refers_to(name.topic, topic)))
}
