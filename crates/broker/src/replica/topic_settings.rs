//! Resolves the topic config that replicas use.

use replication::metadata::Image;
use replication::metadata::settings::{effective, effective_number, find};
use replication::partition::Settings;

use crate::config::Config;
use crate::log::{Compressor, LogSettings};
use crate::replica::partition::TopicSettings;

/// Returns the effective config of `topic` on this node.
pub(super) fn topic_settings(image: &Image, topic: &str, config: &Config) -> TopicSettings {
    let defaults = &config.topic_defaults;
    let node = Some(config.node);
    let number = |name: &str| effective_number(image, defaults, node, topic, name);
    let text = |name: &str| {
        find(name).map_or_default(|setting| effective(image, defaults, node, topic, setting).0)
    };
    let positive = |number: i64| u64::try_from(number).ok();
    let policy = text("cleanup.policy");
    let has = |requested: &str| policy.split(',').any(|part| part.trim() == requested);
    TopicSettings {
        replication: Settings {
            lag_max_ms: u64::try_from(config.times.replica_lag_max.as_millis()).unwrap_or(u64::MAX),
            min_insync_replicas: usize::try_from(number("min.insync.replicas")).unwrap_or(1),
        },
        log: LogSettings {
            segment_bytes: positive(number("segment.bytes")).unwrap_or(u64::MAX),
            segment_ms: number("segment.ms"),
            segment_jitter_ms: number("segment.jitter.ms"),
            index_bytes: usize::try_from(number("segment.index.bytes")).unwrap_or(usize::MAX),
            preallocate: text("preallocate") == "true",
            flush_messages: number("flush.messages"),
            flush_ms: positive(number("flush.ms")).unwrap_or(u64::MAX),
            compression: Compressor::named(&text("compression.type"), number),
            index_interval_bytes: positive(number("index.interval.bytes")).unwrap_or(0),
            max_unpacked_bytes: usize::try_from(number("max.decompressed.message.bytes"))
                .unwrap_or(usize::MAX),
            max_message_bytes: usize::try_from(number("max.message.bytes")).unwrap_or(usize::MAX),
            retention_ms: Some(number("retention.ms")).filter(|ms| *ms >= 0),
            retention_bytes: positive(number("retention.bytes")),
            deletes: has("delete"),
            compacts: has("compact"),
            min_dirty_ratio: text("min.cleanable.dirty.ratio").parse().unwrap_or(0.5),
            delete_retention_ms: number("delete.retention.ms"),
            min_compaction_lag_ms: number("min.compaction.lag.ms"),
            max_compaction_lag_ms: number("max.compaction.lag.ms"),
            log_append_time: text("message.timestamp.type") == "LogAppendTime",
            timestamp_before_max_ms: number("message.timestamp.before.max.ms"),
            timestamp_after_max_ms: number("message.timestamp.after.max.ms"),
        },
    }
}
