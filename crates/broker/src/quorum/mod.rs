//! The metadata log: openraft, with our log store, state machine and transport around it.
//!
//! | subject | module |
//! |---|---|
//! | type parameters for openraft | `types` |
//! | the entries, and the image that results from them | `entry` |
//! | the log on disk: entries, vote | [`store`], `log_format` |
//! | reading those files at startup, and signs of a loss | `files` |
//! | telling a cluster from a later one of the same name | `incarnation` |
//! | the state machine, and snapshots of it | `state_machine` |
//! | the latest applied entries, for observers | `journal` |
//! | messages between nodes, sending and handling them | `messages`, `network`, `inbound` |
//! | entries and snapshots that are too large for one message | `parts`, `chunks` |
//! | a voter that may have lost entries or its vote | `standing`, `rejoin` |
//! | rules for elections, pre-votes and timeouts | `elections` |
//! | the election and heartbeat timer | `raft_timer` |
//! | time of the last contact with each node | `contacts` |
//! | one node's part of the quorum | [`Quorum`] |

mod chunks;
mod contacts;
mod elections;
pub(crate) mod entry;
mod files;
mod inbound;
pub(crate) mod incarnation;
mod journal;
mod log_format;
mod messages;
mod network;
mod node;
mod parts;
mod raft_timer;
mod rejoin;
mod standing;
mod state_machine;
pub mod store;
#[cfg(test)]
mod tests;
mod types;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use replication::types::NodeId;
use thiserror::Error;

use crate::quorum::entry::Metadata;

pub(crate) use node::{Quorum, QuorumConfig};

/// Upper bound on the size of a message. JSON escapes at most double the part of an entry, and a
/// snapshot's bytes take up to four characters each.
pub(crate) const MAX_MESSAGE_BYTES: u32 = 256 * 1024;

/// Carries messages between the nodes of the quorum.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends `rpc` to node `to` at `address`. Fails if there is no response within `deadline`.
    async fn call(
        &self,
        to: NodeId,
        address: &str,
        rpc: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, TransportError>;
}

/// An RPC that received no usable response.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct TransportError(String);

impl TransportError {
    pub(crate) const fn new(reason: String) -> Self {
        Self(reason)
    }
}

/// The state applied on this node.
#[derive(Clone, Debug)]
pub struct Applied {
    pub state: Arc<Metadata>,
    /// Index of the last applied entry, or -1.
    pub index: i64,
}

/// This node's view of quorum leadership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader's id and address.
    pub leader: Option<(NodeId, String)>,
    pub term: u64,
    /// True if this node is the leader.
    pub i_lead: bool,
}

/// A failed or indeterminate write to the metadata log.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum WriteError {
    /// The entry did not take effect because this node is not the leader.
    #[error("not the quorum leader; the current leader is {leader:?}")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// The entry may or may not be committed.
    #[error("timed out waiting for the quorum to commit the entry")]
    Unknown,
    /// Raft has stopped on this node.
    #[error("the metadata log has stopped: {0}")]
    Fatal(String),
}

/// An error that prevents this node from joining the quorum.
#[derive(Debug, Error)]
pub enum QuorumError {
    /// An I/O error or corrupt file.
    #[error("{}: {reason}", path.display())]
    Disk { path: PathBuf, reason: String },
    /// Openraft failed to start or has stopped.
    #[error("metadata log failure: {0}")]
    Raft(String),
}

/// The quorum as its leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumView {
    pub leader: Option<NodeId>,
    /// The Raft term.
    pub leader_epoch: u64,
    /// Index of the last committed entry.
    pub high_watermark: i64,
    pub voters: Vec<QuorumNode>,
    /// Nodes that replicate the log without voting.
    pub observers: Vec<QuorumNode>,
}

/// A node of the quorum, as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumNode {
    pub id: NodeId,
    /// The index after the node's last log entry.
    pub log_end: i64,
    /// Time of last contact, in Unix milliseconds.
    pub last_contact_ms: Option<i64>,
    /// Last time the node was caught up, in Unix milliseconds.
    pub last_caught_up_ms: Option<i64>,
}
