//! Derives the permissions to remove data on purpose.
//!
//! - `remove-prefix`: `retention.ms`, `retention.bytes` and `DeleteRecords` cover the records of
//!   that age, distance from the log end or offset, and only below the highest log start offset
//!   that a replica reported. For `retention.bytes`, the largest possible record size is assumed.
//! - `compact`: `cleanup.policy=compact` covers superseded records, and tombstones after
//!   `delete.retention.ms`.
//! - `delete-topic` covers that incarnation of the topic, and `expire-offsets` the commits older
//!   than `offsets.retention.minutes`.

use std::collections::BTreeSet;

use history::internal::fault::Moment;
use history::{At, ExtraValue, History, Retention};

use super::permission::{Act, Permission, Scope, Size};

pub(super) fn permissions(history: &History) -> Vec<Permission> {
    let mut permissions = Vec::new();
    retention(history, &mut permissions);
    deletions(history, &mut permissions);
    permissions.extend(log_workload(history));
    permissions
}

/// Permits what the requested retention and compaction configs remove. Brokers apply a change at
/// different times, so an earlier, shorter retention keeps applying.
fn retention(history: &History, permissions: &mut Vec<Permission>) {
    let Some(config) = &history.run_config else { return };
    let limits = |Retention { ms, bytes }: Retention, scope: Scope| {
        let records = |bytes: u64| Size::AllButLast(bytes / config.max_record_bytes.max(1));
        let by_age = ms.map(|ms| (format!("retention.ms={ms}"), Size::OlderThan { ms }));
        let by_size = bytes.map(|bytes| (format!("retention.bytes={bytes}"), records(bytes)));
        let limits = by_age.into_iter().chain(by_size);
        limits.map(move |(cause, size)| {
            Permission::new(Act::RemovePrefix, cause, scope.clone(), size)
        })
    };
    permissions.extend(limits(config.retention, Scope::All));
    for (position, change) in history.retention.iter().enumerate() {
        // After its closing writes, a watch records the shortest retention that it ever saw.
        let is_request =
            |at: &&Moment| history.closing.first().is_none_or(|it| at.index < it.index);
        let requested = history.retention_requests.get(position).filter(is_request);
        let changed = limits(change.retention, Scope::Topic(change.topic.clone()));
        permissions.extend(changed.map(|permission| match requested {
            Some(at) => permission.since(at.index, at.time_ns),
            None => permission,
        }));
    }
    let topics: BTreeSet<&str> = history.names.iter().map(super::topic_of).collect();
    for topic in topics {
        permissions.extend(
            crate::model::survival::compaction::tombstone_retention_ms(history, topic).map(|ms| {
                let (scope, size) =
                    (Scope::Topic(topic.into()), Size::Superseded { tombstone_ms: ms });
                Permission::new(Act::Compact, "cleanup.policy=compact", scope, size)
            }),
        );
    }
    permissions.extend(config.offsets_retention_ms.map(|ms| {
        let cause = "offsets.retention.minutes";
        Permission::new(Act::ExpireOffsets, cause, Scope::All, Size::OlderThan { ms })
    }));
}

/// Permits what `DeleteRecords` and `DeleteTopics` requests remove.
fn deletions(history: &History, permissions: &mut Vec<Permission>) {
    for At { index, value, .. } in &history.extra {
        if let ExtraValue::Deleted { partition, asked_ns, before } = value {
            let (scope, size) = (Scope::Partition(partition.clone()), Size::Below(*before));
            let permission = Permission::new(Act::RemovePrefix, "DeleteRecords", scope, size);
            permissions.push(permission.since(*index, *asked_ns));
        }
    }
    permissions.extend(history.deleted.iter().map(|partition| {
        let scope = Scope::Partition(partition.clone());
        Permission::new(Act::DeleteTopic, "DeleteTopics", scope, Size::Unbounded)
    }));
}

/// Permits retention and compaction on the topics of the log workload, which states the expiry time
/// and the key of each record. These have no end, because it never alters those topics.
fn log_workload(history: &History) -> impl Iterator<Item = Permission> {
    let mut grants = BTreeSet::new();
    for event in &history.extra {
        let ExtraValue::Wrote { partition, records, expires_ns, .. } = &event.value else {
            continue;
        };
        if expires_ns.is_some() {
            grants.insert((partition, Act::RemovePrefix, "retention.ms", Size::Expired));
        }
        if records.iter().any(|record| record.key.is_some()) {
            grants.insert((partition, Act::Compact, "cleanup.policy=compact", Size::Keyed));
        }
    }
    grants.into_iter().map(|(partition, act, cause, size)| {
        Permission::new(act, cause, Scope::Partition(partition.clone()), size)
    })
}
