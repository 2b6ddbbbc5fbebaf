//! The client state of a lane's share group. `share/` has the requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;
use wire::Connection;

use crate::clients::api::ShareConsumer;
use crate::workload::context::Context;

/// The number of members. Steps select one modulo this.
pub(super) const MEMBERS: u8 = 3;

#[derive(Default)]
pub(super) struct ShareGroup {
    pub(super) is_started: bool,
    pub(super) is_unsupported: bool,
    pub(super) configs: BTreeSet<String>,
    /// The members that may have joined.
    pub(super) members: BTreeMap<u8, ShareMember>,
    /// By member and broker.
    pub(super) sessions: BTreeMap<(u8, i32), ShareSession>,
    /// Set if the members use the run's client library.
    pub(super) library: Option<Context>,
    pub(super) consumers: BTreeMap<u8, LibraryMember>,
    /// The longest acquisition lock that a broker has reported.
    pub(super) max_lock: Duration,
    /// The offset that each partition's start offset must reach on the healed cluster.
    pub(super) ends: BTreeMap<i32, i64>,
}

#[derive(Default)]
pub(super) struct ShareMember {
    /// Zero until it has joined.
    pub(super) epoch: i32,
    pub(super) assignment: BTreeMap<Uuid, Vec<i32>>,
    pub(super) last_heartbeat: Option<Instant>,
}

/// A share session. It owns its connection, because a broker ends it when that closes.
pub(super) struct ShareSession {
    pub(super) number: u32,
    pub(super) connection: Connection,
    pub(super) topic_id: Uuid,
    pub(super) epoch: i32,
    pub(super) partitions: BTreeMap<i32, SessionPartition>,
    /// The partitions that the next `ShareFetch` removes from the session.
    pub(super) forgotten: BTreeSet<i32>,
}

#[derive(Default)]
pub(super) struct SessionPartition {
    pub(super) leader_epoch: i32,
    /// The acquired offsets, each with true if it has a record.
    pub(super) held: BTreeMap<i64, bool>,
}

pub(super) struct LibraryMember {
    pub(super) number: u32,
    pub(super) consumer: Arc<dyn ShareConsumer>,
    /// No later poll returns a record that was acquired before this time.
    pub(super) fresh_ns: u64,
    /// The partitions and offsets of the last poll, until they are acknowledged.
    pub(super) held: Vec<(i32, i64)>,
}
