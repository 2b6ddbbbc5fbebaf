//! Type parameters for openraft.

use std::fmt;

use openraft::impls::leader_id_std::LeaderId;
use openraft::type_config::alias;
use serde::{Deserialize, Serialize};

use crate::quorum::entry::Entry;

/// Maximum size of the entries, or of the part of one entry, in a message. A message must arrive
/// within the RPC timeout, also on a slow link.
pub(super) const MAX_PAYLOAD_BYTES: usize = 64 * 1024;

/// The candidate of a vote that may have been given to anyone. No other vote in its term is granted.
pub(super) const NO_CANDIDATE: u64 = u64::MAX;

/// An entry and the term in which it was decided. It is ignored if appended in another term, since
/// it may be based on stale state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Proposal {
    pub(super) term: u64,
    pub(super) entry: Entry,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records of term {}", self.entry.records.len(), self.term)
    }
}

/// False if the entry was ignored because of a term mismatch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WasApplied(pub(super) bool);

openraft::declare_raft_types!(
    /// The openraft type configuration for the metadata log.
    pub(super) Types:
        D = Proposal,
        R = WasApplied,
        LeaderId = LeaderId<u64, u64>,
);

pub(super) type LogId = alias::LogIdOf<Types>;
pub(super) type RaftEntry = alias::EntryOf<Types>;
pub(super) type Vote = alias::VoteOf<Types>;
pub(super) type Membership = alias::StoredMembershipOf<Types>;
pub(super) type SnapshotMeta = alias::SnapshotMetaOf<Types>;
pub(super) type Snapshot = alias::SnapshotOf<Types, Vec<u8>>;

#[cfg(test)]
pub(super) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(alias::CommittedLeaderIdOf::<Types>::new(term), index)
}
