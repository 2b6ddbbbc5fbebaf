//! What a lane's model has observed about one failure. The diagnosis decides what that shows.

use std::ops::RangeInclusive;

use history::lane::DelayedApi;

use super::log::Removal;
use super::rules::broken::{Detail, Fate};
use super::rules::rule::Rule;
use crate::verdict::anomaly::AnomalyKind;

/// A committed record that the leader lacks.
#[derive(Clone, Copy, Debug)]
pub struct LostRecord {
    pub fate: Fate,
    /// The index and the start of its first attempt.
    pub sent: (u64, u64),
    /// The time of the event that showed it to be committed.
    pub committed_ns: u64,
}

/// What an occurrence concerns.
#[derive(Clone, Debug)]
pub struct Site {
    pub topic: String,
    pub partition: Option<String>,
    pub offset: Option<i64>,
    /// The ID of the topic, which may have been recreated.
    pub topic_id: String,
    pub lost: Option<LostRecord>,
    /// The anomaly that shows the same state to be wrong in the other workloads.
    pub like: AnomalyKind,
}

/// The state of a lane's model when a rule broke. A failed wait names no partition, so the
/// observations of every partition count for it.
#[derive(Clone, Debug)]
pub struct LaneEvidence {
    pub lane: String,
    pub rule: Rule,
    pub detail: Option<Detail>,
    pub site: Site,
    pub time_ns: u64,
    /// The index of the event that the failure contradicts.
    pub earlier: Option<u64>,
    /// True if a node may have restarted before the failure.
    pub follows_restart: bool,
    /// True if the cleanup configs of a deleted topic would permit the failure (`inheritance.rs`).
    pub fits_former_configs: bool,
    pub configs: TopicConfigs,
    pub changes: TopicChanges,
    pub record: RecordFacts,
    pub replicas: Replicas,
    pub transaction: Transaction,
    pub share: ShareState,
    pub members: Members,
}

#[derive(Clone, Copy, Debug)]
pub struct TopicConfigs {
    /// True if the topic may ever have been compacted.
    pub is_compacted: bool,
    /// True if it may ever have had remote storage.
    pub is_tiered: bool,
    /// True if every broker syncs each write before it acknowledges it.
    pub is_synced: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct TopicChanges {
    /// When the topic was created, if it replaced another with the same name.
    pub recreated_ns: Option<u64>,
    /// The index of the last request that may have enabled remote storage again.
    pub tiered_again_index: Option<u64>,
    /// True if it was recreated with fewer partitions.
    pub has_shrunk: bool,
    /// True if `min.insync.replicas` may have been written while a partition was offline.
    pub has_changed_min_isr_offline: bool,
    /// True if the partition's last move can have replaced one that was in progress.
    pub has_replaced_move: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct RecordFacts {
    /// The earliest time of the record's write, or else of the topic's creation.
    pub written_ns: u64,
    /// True if the record was only in the remote store.
    pub is_remote: bool,
    /// Set if two records were seen at its offset, and the earlier one was not acknowledged. The
    /// value is what may have removed the later one.
    pub divergence: Option<Removal>,
}

#[derive(Clone, Debug)]
pub struct Replicas {
    /// The nodes that may ever have had one.
    pub nodes: Vec<String>,
    /// True if one may have moved to another log directory.
    pub has_moved: bool,
    /// Set if one may have been added, or have fallen behind, since the record's write.
    pub outage: Option<OutageLength>,
    /// True if a leader or a coordinator may have moved since the share group's first event.
    pub may_have_failed_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageLength {
    Harmless,
    /// The topic is compacted, and the outage may have lasted for `delete.retention.ms`.
    OutlastsTombstones,
}

/// A delayed request that a broker did not reject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LateRequest {
    pub api: DelayedApi,
    /// The transaction version, if it belongs to a transaction.
    pub version: Option<u8>,
}

#[derive(Clone, Debug)]
pub struct Transaction {
    /// The period in which a coordinator can have sent its markers.
    pub marker_period: RangeInclusive<u64>,
    /// The last delayed request that can have caused the failure.
    pub late_request: Option<LateRequest>,
    /// The broker and the time of each of its delayed batches under transaction version 1.
    pub late_batches_v1: Vec<(i32, u64)>,
}

#[derive(Clone, Copy, Debug)]
pub struct ShareState {
    /// True if `share.auto.offset.reset` may have been `by_duration`.
    pub starts_by_duration: bool,
    /// True if the last reset deleted the group's state.
    pub was_deleted: bool,
    /// True if a `read_committed` fetch failed in the broker while it may have held the record.
    pub follows_filter_error: bool,
}

/// What has happened in a group with several members.
#[derive(Clone, Copy, Debug)]
pub struct Members {
    pub used_classic_protocol: bool,
    pub used_consumer_protocol: bool,
    /// True if the coordinator failed the join that would have created the consumer group.
    pub has_failed_first_join: bool,
}
