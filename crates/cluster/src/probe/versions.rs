//! The API versions of requests that may go to an existing cluster.
//!
//! Each range starts at the oldest version with the fields that its users rely on, because the codec
//! silently omits some fields, such as a leader epoch, from older versions. Requests use the newest
//! common version. Only the workloads also exercise older ones, within `wire::versions`.
//!
//! An existing cluster must support Metadata 5, Produce 3, Fetch 4, `ListOffsets` 1 (4 with
//! Metadata 7), `FindCoordinator` 1 and the classic group APIs, and for new topics `CreateTopics` 2
//! and `DeleteTopics` 1. Other evidence is left out if a broker lacks its version: Fetch probes
//! need Fetch 9, replica probes also Metadata 7, static members `JoinGroup` 5, and leader epoch
//! caches Fetch 12.

use wire::versions::Versions;

/// Version 4 can disable topic creation, and 5 reports offline replicas. Below 7, leader epochs
/// are -1, so nothing can be fenced.
pub(crate) const METADATA: Versions = 5..=12;
pub(crate) const METADATA_WITH_EPOCHS: Versions = 7..=12;
pub(crate) const METADATA_WITH_OPERATIONS: Versions = 8..=12;
/// Versions that return record batches.
pub(crate) const FETCH: Versions = 4..=12;
/// Versions that carry the current leader epoch.
pub(crate) const FENCED_FETCH: Versions = 9..=12;
/// Version 12 added the last fetched epoch, and 13 replaces topic names with IDs.
pub(crate) const DIVERGING_FETCH: Versions = 12..=12;
pub(crate) const FETCH_BY_ID: Versions = 13..=13;
pub(crate) const LIST_OFFSETS: Versions = 1..=7;
pub(crate) const FENCED_LIST_OFFSETS: Versions = 4..=7;
pub(crate) const CREATE_TOPICS: Versions = 2..=7;
pub(crate) const DELETE_TOPICS_BY_NAME: Versions = 1..=5;
pub(crate) const DELETE_TOPICS_BY_ID: Versions = 6..=6;
/// For a heartbeat without a group instance ID.
pub(crate) const HEARTBEAT: Versions = 0..=4;
