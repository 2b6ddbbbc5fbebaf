//! The `operator` event: a change of the cluster's nodes or log directories, or a query about one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::expiry::Expiry;

/// The value of an `operator` event. The requests about the quorum never overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperatorValue {
    Quorum(Quorum),
    /// An `AddRaftVoter` or `RemoveRaftVoter` request. `error_code` is `None` without a response.
    VoterChange {
        voter: Voter,
        adds: bool,
        error_code: Option<i16>,
    },
    /// Whether the controller accepts replicas on a stopped broker whose `UnregisterBroker` request
    /// it had acknowledged at `since_ns`.
    Unregistered {
        node: String,
        since_ns: u64,
        accepts_replicas: bool,
    },
    /// The end of a wait that started at `since_ns`. `unmet` has its last error or observation.
    Wait {
        goal: OperatorGoal,
        node: String,
        since_ns: u64,
        unmet: Option<(Expiry, String)>,
    },
}

/// A leader's `DescribeQuorum` response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    pub leader: u32,
    pub epoch: i32,
    /// -1 until the leader has committed a record of its epoch.
    pub high_watermark: i64,
    pub voters: BTreeSet<Voter>,
}

/// A node with another disk is another voter (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Voter {
    pub id: u32,
    pub directory: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperatorGoal {
    /// The quorum has committed the node's addition or removal.
    VoterChange,
    /// The broker has no future replica.
    LogDirMove,
}
