//! Log compaction: the topics to which it applies, and what it may and must remove.
//!
//! | file | purpose |
//! |---|---|
//! | `table.rs` | the table of keys, which the queue, scenarios, lanes, imports and dumps share |
//! | `sends.rs` | that table for the sends and polls of a partition |

pub(crate) mod sends;
pub mod table;

use history::{At, CleanupConfig, CleanupValue, History, PartitionName, original_topic};

/// Returns the lowest `delete.retention.ms` of `topic`, if the run enables compaction on it.
pub fn tombstone_retention_ms(history: &History, topic: &str) -> Option<u64> {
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
pub fn may_rewrite(history: &History, partition: &str) -> bool {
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
