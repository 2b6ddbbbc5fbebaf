//! Deletes the committed offsets of deleted topics, because a recreated topic restarts at offset 0.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use replication::types::TopicId;
use tracing::{info, warn};

use super::shard::{Change, Shard};
use super::{Committed, Coordinator, TopicPartition};
use crate::clock;

/// Returns tombstones for the offsets that match `is_gone`, also in open transactions. A tombstone
/// removes every offset of its partition, so one that is not gone, or not replicated yet, prevents it.
/// If `topics` are given, only their offsets can match.
fn deletions(
    shard: &Shard,
    topics: Option<&[&str]>,
    is_gone: impl Fn(&TopicPartition, &Committed) -> bool,
) -> Vec<Change> {
    let all = || {
        let open = shard.in_transactions.iter().map(|it| (&it.group, &it.partition, &it.committed));
        let named = topics.into_iter().flatten().flat_map(|name| shard.offsets.of_topic(name));
        let any = topics.is_none().then(|| shard.offsets.all()).into_iter().flatten();
        named.chain(any).chain(open)
    };
    let gone = all().filter(|(_, topic_partition, it)| is_gone(topic_partition, it));
    let mut gone: BTreeSet<_> = gone.map(|(group, partition, _)| (group, partition)).collect();
    if !gone.is_empty() {
        for (group, topic_partition, _) in all().filter(|it| !is_gone(it.1, it.2)) {
            gone.remove(&(group, topic_partition));
        }
    }
    gone.into_iter()
        .filter(|(group, topic_partition)| !shard.is_moving(group, topic_partition))
        .map(|(group, topic_partition)| Change::Offset {
            group: group.clone(),
            topic_partition: topic_partition.clone(),
            committed: None,
        })
        .collect()
}

impl Coordinator {
    /// Deletes the committed offsets of the given deleted topics.
    pub(crate) fn topics_deleted(&self, gone: &BTreeMap<TopicId, String>) {
        if !gone.is_empty() {
            let names: Vec<_> = gone.values().map(String::as_str).collect();
            self.forget(Some(&names), |(name, _), committed| match committed.topic {
                Some(id) => gone.contains_key(&id),
                None => gone.values().any(|gone| gone == name),
            });
        }
    }

    /// Returns false if the offset belongs to an earlier topic of the same name, which can happen
    /// until its tombstone is committed.
    pub(super) fn counts(&self, (name, index): &TopicPartition, committed: &Committed) -> bool {
        let now = self.store.topic_id(name, *index);
        let is_same = |topic: TopicId| now.is_none_or(|now| now == topic);
        committed.topic.is_none_or(is_same)
    }

    /// Deletes offsets of topics that were deleted while the group's partition was leaderless or
    /// unwritable. Keeps offsets newer than `least_age`, because the client may have learned of a
    /// topic before this node.
    pub(super) fn delete_offsets_of_deleted_topics(&self, least_age: Duration) {
        let least_age_ms = i64::try_from(least_age.as_millis()).unwrap_or(i64::MAX);
        let before_ms = clock::wall_ms().saturating_sub(least_age_ms);
        self.forget(None, |(name, index), committed| {
            committed.timestamp_ms <= before_ms
                && committed.topic.is_some()
                && committed.topic != self.store.topic_id(name, *index)
        });
    }

    /// Writes tombstones without waiting for the commit. The next sweep retries failed writes.
    fn forget(
        &self,
        topics: Option<&[&str]>,
        is_gone: impl Fn(&TopicPartition, &Committed) -> bool,
    ) {
        for (partition, shard) in self.lock().iter_mut().filter(|(_, shard)| shard.loaded) {
            if self.settle(*partition, shard).is_err() {
                continue;
            }
            let gone = deletions(shard, topics, &is_gone);
            if gone.is_empty() {
                continue;
            }
            info!(partition, offsets = gone.len(), "deleting committed offsets of deleted topics");
            if let Err(error) = self.write_all(*partition, shard, &gone) {
                warn!(partition, ?error, "cannot delete committed offsets of deleted topics yet");
            }
        }
    }
}
