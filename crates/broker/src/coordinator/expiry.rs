//! Expiration of committed offsets (KIP-211).

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::group::GroupState;
use super::shard::{Change, Shard};
use super::{Coordinator, TopicPartition};
use crate::clock;

/// Maximum number of records per batch.
pub(super) const MAX_BATCH_RECORDS: usize = 500;

/// The current monotonic and wall-clock times, and the offset retention period.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpiryClock {
    pub(super) now: Instant,
    pub(super) now_ms: i64,
    pub(super) retention: Duration,
}

/// Returns tombstones for the expired offsets of empty groups, and for empty groups left without
/// offsets. Retention counts from when the last member left or, if the group never had members
/// or is a consumer group, from each commit. Skips groups with pending writes or open transactions.
pub(super) fn expired(shard: &Shard, when: ExpiryClock) -> Vec<Change> {
    let mut changes = Vec::new();
    for (name, group) in &shard.groups {
        let is_in_use =
            group.state != GroupState::Empty || !group.is_abandoned() || shard.has_consumers(name);
        if is_in_use || shard.is_changing(name) || !shard.unstable(name).is_empty() {
            continue;
        }
        let retention_ms = i64::try_from(when.retention.as_millis()).unwrap_or(i64::MAX);
        let left_for_long = group
            .empty_since
            .is_some_and(|since| when.now.saturating_duration_since(since) >= when.retention);
        let offsets = shard.offsets.of(name);
        let all = offsets.map_or(0, BTreeMap::len);
        let topic_partitions: Vec<TopicPartition> = offsets
            .into_iter()
            .flatten()
            .filter(|(_, committed)| {
                if group.empty_since.is_some() {
                    left_for_long
                } else {
                    when.now_ms.saturating_sub(committed.timestamp_ms) >= retention_ms
                }
            })
            .map(|(topic_partition, _)| topic_partition.clone())
            .collect();
        let is_gone = topic_partitions.len() == all;
        changes.extend(topic_partitions.into_iter().map(|topic_partition| Change::Offset {
            group: name.clone(),
            topic_partition,
            committed: None,
        }));
        if is_gone {
            changes.push(Change::GroupGone(name.clone()));
        }
    }
    changes
}

/// Expires offsets periodically until the coordinator is dropped.
pub(super) async fn run(coordinator: Weak<Coordinator>, every: Duration) {
    loop {
        sleep(every).await;
        let Some(this) = coordinator.upgrade() else { return };
        this.delete_offsets_of_deleted_topics(every);
        this.expire();
    }
}

impl Coordinator {
    fn expire(&self) {
        let when = ExpiryClock {
            now: Instant::now(),
            now_ms: clock::wall_ms(),
            retention: self.settings.offsets_retention,
        };
        let mut shards = self.lock();
        for (partition, shard) in shards.iter_mut().filter(|(_, shard)| shard.loaded) {
            if self.settle(*partition, shard).is_err() {
                continue;
            }
            let gone = expired(shard, when);
            if gone.is_empty() {
                continue;
            }
            info!(partition, records = gone.len(), "deleting expired committed offsets");
            // Do not wait for the commit. The next sweep retries failed writes.
            if let Err(error) = self.write_all(*partition, shard, &gone) {
                warn!(partition, ?error, "cannot delete expired committed offsets yet");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::Committed;
    use replication::types::{LeaderEpoch, Offset};

    const RETENTION: Duration = Duration::from_secs(100);

    fn shard(timestamp_ms: i64) -> Shard {
        let mut shard = Shard::new(LeaderEpoch(1));
        let metadata = String::new();
        let committed =
            Committed { offset: 5, leader_epoch: -1, metadata, timestamp_ms, topic: None };
        let topic_partition = ("t".to_owned(), 0);
        let group = "g".to_owned();
        shard.wrote(
            Offset(1),
            vec![Change::Offset { group, topic_partition, committed: Some(committed) }],
        );
        shard.settle(Offset(1), Instant::now());
        shard
    }

    fn count(shard: &Shard, now: Instant, now_ms: i64) -> usize {
        expired(shard, ExpiryClock { now, now_ms, retention: RETENTION }).len()
    }

    #[tokio::test(start_paused = true)]
    async fn standalone_offset_expires_relative_to_commit_time() {
        let shard = shard(1_000);
        assert_eq!(count(&shard, Instant::now(), 100_999), 0);
        assert_eq!(
            count(&shard, Instant::now(), 101_000),
            2,
            "one tombstone for the offset and one for the group"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn empty_group_expires_relative_to_last_member_leaving() {
        let mut shard = shard(0);
        let left = Instant::now();
        shard.groups.get_mut("g").unwrap().empty_since = Some(left);
        let later = left + RETENTION;
        assert_eq!(count(&shard, later - Duration::from_millis(1), i64::MAX), 0);
        assert_eq!(count(&shard, later, 0), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn offsets_of_stable_group_do_not_expire() {
        let mut shard = shard(0);
        shard.groups.get_mut("g").unwrap().state = GroupState::Stable;
        assert_eq!(count(&shard, Instant::now() + RETENTION * 9, i64::MAX), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn group_with_pending_write_does_not_expire() {
        let mut shard = shard(0);
        shard.wrote(Offset(2), vec![Change::GroupGone("g".to_owned())]);
        assert_eq!(count(&shard, Instant::now(), i64::MAX), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn offsets_of_recently_emptied_group_do_not_expire() {
        let mut shard = shard(0);
        shard.groups.get_mut("g").unwrap().empty_since = Some(Instant::now());
        assert_eq!(count(&shard, Instant::now(), 100_000), 0);
    }
}
