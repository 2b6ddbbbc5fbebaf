//! Derives the permissions to remove data on purpose.
//!
//! - `remove-prefix`: `retention.ms`, `retention.bytes` and `DeleteRecords` cover the records of
//!   that age, distance from the log end or offset, and only below the highest log start offset
//!   that a replica reported. For `retention.bytes`, the largest possible record size is assumed.
//!   Retention applies only while `cleanup.policy` includes `delete`.
//! - `compact`: `cleanup.policy=compact` covers superseded records, and tombstones after
//!   `delete.retention.ms`.
//! - `delete-topic` covers that incarnation of the topic, and `expire-offsets` the commits older
//!   than `offsets.retention.minutes`.
//!
//! A permission from a topic config lasts for the period of its value (`model/cleanup_configs.rs`),
//! and so has no end if the value was never seen to be replaced. A record that could be removed
//! before the end may be missing at any later time.

use std::collections::BTreeSet;

use history::{CleanupConfig, topic_of};
use history::{ExtraValue, History, RunConfigValue};

use super::delete_records;
use super::permission::{Act, Permission, Scope, Size};
use crate::model::cleanup_configs::{CleanupConfigs, Period};
use crate::model::compaction::{is_only_compacted, tombstone_retention_ms};

pub(super) fn permissions(history: &History) -> Vec<Permission> {
    let mut permissions = Vec::new();
    if let Some(run) = &history.run_config {
        let configs = CleanupConfigs::new(history);
        let topics = history.names.iter().map(topic_of).chain(configs.topics()).collect();
        permissions.extend(retention(history, run, &configs, &topics));
        permissions.extend(topics.iter().flat_map(|topic| compaction(history, &configs, topic)));
        permissions.extend(run.offsets_retention_ms.map(|ms| {
            let cause = "offsets.retention.minutes";
            Permission::draft(Act::ExpireOffsets, cause, Scope::All, Size::OlderThan { ms })
                .open("the config cannot be changed while brokers run")
        }));
    }
    permissions.extend(delete_records::permissions(history));
    permissions.extend(topic_deletions(history));
    permissions.extend(log_workload(history));
    permissions
}

fn retention(
    history: &History,
    run: &RunConfigValue,
    configs: &CleanupConfigs<'_>,
    all: &BTreeSet<&str>,
) -> Vec<Permission> {
    let topics: Vec<_> = all.iter().map(|it| (*it, deleting(history, configs, it))).collect();
    let always_deletes =
        topics.iter().all(|(_, deleting)| deleting.iter().any(Period::is_whole_run));
    let (mut periods, mut by_topic) = (Vec::new(), Vec::new());
    for config in run.retention.limits() {
        let initial = topics.iter().map(|it| (it, configs.initial(it.0, config)));
        if always_deletes && initial.clone().all(|(_, period)| period.is_whole_run()) {
            periods.push((Scope::All, Period::whole_run(config)));
        } else {
            by_topic.extend(initial);
        }
    }
    for topic in &topics {
        by_topic.extend(configs.periods(topic.0).into_iter().map(|period| (topic, period)));
    }
    for ((topic, deleting), period) in by_topic {
        let overlaps = deleting.iter().filter_map(|it| period.within(it));
        periods.extend(overlaps.map(|it| (Scope::Topic((*topic).to_owned()), it)));
    }
    let permissions = periods.into_iter().filter_map(|(scope, period)| {
        let (limit, size) = match period.config {
            CleanupConfig::RetentionMs(Some(ms)) => (ms, Size::OlderThan { ms }),
            CleanupConfig::RetentionBytes(Some(bytes)) => {
                (bytes, Size::AllButLast(bytes / run.max_record_bytes.max(1)))
            }
            _ => return None,
        };
        let cause = format!("{}={limit}", period.config.name());
        Some(during(period, Act::RemovePrefix, &cause, scope, size))
    });
    permissions.collect()
}

/// Returns the periods in which the `cleanup.policy` of `topic` may have included `delete`.
fn deleting(history: &History, configs: &CleanupConfigs<'_>, topic: &str) -> Vec<Period> {
    use CleanupConfig::Delete;
    if is_only_compacted(history, topic) {
        return Vec::new();
    }
    let mut periods = configs.periods(topic);
    let is_stated = periods.iter().any(|it| matches!(it.config, Delete(_)));
    periods.retain(|it| it.config == Delete(true));
    if !is_stated || periods.iter().any(Period::is_whole_run) {
        return vec![Period::whole_run(Delete(true))];
    }
    periods
}

/// Returns one permission for each `delete.retention.ms` that applied while `topic` was compacted.
fn compaction(history: &History, configs: &CleanupConfigs<'_>, topic: &str) -> Vec<Permission> {
    use CleanupConfig::{Compact, DeleteRetentionMs};
    let mut periods = configs.periods(topic);
    if !periods.iter().any(|period| matches!(period.config, Compact(_)))
        && let Some(ms) = tombstone_retention_ms(history, topic)
    {
        periods.extend([Compact(true), DeleteRetentionMs(ms)].map(Period::whole_run));
    }
    let compacted = periods.iter().filter(|period| period.config == Compact(true));
    let overlaps = compacted.flat_map(|outer| periods.iter().filter_map(|it| it.within(outer)));
    let permissions = overlaps.filter_map(|period| {
        let DeleteRetentionMs(tombstone_ms) = period.config else { return None };
        let (scope, size) = (Scope::Topic(topic.into()), Size::Superseded { tombstone_ms });
        Some(during(period, Act::Compact, "cleanup.policy=compact", scope, size))
    });
    permissions.collect()
}

fn during(period: Period, act: Act, cause: &str, scope: Scope, size: Size) -> Permission {
    let mut permission = Permission::draft(act, cause, scope, size);
    if let Some(at) = period.requested {
        permission = permission.since(at.index, at.time_ns);
    }
    permission.until(period.until_ns.unwrap_or(u64::MAX))
}

fn topic_deletions(history: &History) -> impl Iterator<Item = Permission> {
    history.deleted.iter().map(|partition| {
        let scope = Scope::Partition(partition.clone());
        Permission::draft(Act::DeleteTopic, "DeleteTopics", scope, Size::Unbounded)
            .open("it covers one incarnation of the topic")
    })
}

/// Permits retention and compaction on the topics of the log workload, which states the expiry time
/// and the key of each record.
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
        Permission::draft(act, cause, Scope::Partition(partition.clone()), size)
            .open("the workload never alters this config")
    })
}
