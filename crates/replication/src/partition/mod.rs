//! One partition as its leader and its followers see it: R1 to R26, R31 to R34.
//!
//! | rule | function |
//! |---|---|
//! | R1 to R5 | [`eligibility`] |
//! | R6 | [`shrink::out_of_sync`] |
//! | R7, R8 | [`progress::FollowerProgress`] |
//! | R9 to R16 | [`isr_change`] |
//! | R17 to R19 | [`high_watermark`] |
//! | R20, R33 | [`high_watermark::follower_high_watermark`] |
//! | R23 to R26 | [`truncation`] |
//! | R23 below the leader's log start offset | `deleted_epochs` |
//! | R31, R32 | [`leader_epoch`] |
//! | R34 | [`visibility`] |
//! | the leader's state machine | [`Leader`] |

mod deleted_epochs;
pub mod eligibility;
pub mod high_watermark;
pub mod isr_change;
pub mod leader;
pub mod leader_epoch;
pub mod progress;
pub mod shrink;
pub mod truncation;
pub mod visibility;

use std::collections::BTreeMap;

use crate::metadata::Broker;
use crate::types::{BrokerEpoch, NodeId};

pub use deleted_epochs::{follower_must_restart, unverifiable};
pub use high_watermark::follower_high_watermark;
pub use isr_change::{AlterPartitionError, AlterPartitionOk, IsrProposal, ProposalKind};
pub use leader::{
    Acked, Assignment, Effects, FetchRefused, FollowerFetch, FollowerSnapshot, Leader,
    NotEnoughReplicas, Settings,
};
pub use leader_epoch::{EpochMismatch, Fenced, check_leader_epoch, on_fenced};
pub use truncation::{Truncation, diverging, on_becoming_follower, on_diverging};
pub use visibility::{OffsetNotAvailable, latest_offset, visible_end};

/// A broker's state in the local metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerState {
    pub epoch: BrokerEpoch,
    pub fenced: bool,
    /// Whether the broker has started a controlled shutdown (R28).
    pub in_controlled_shutdown: bool,
}

impl From<&Broker> for BrokerState {
    fn from(broker: &Broker) -> Self {
        let Broker { epoch, fenced, in_controlled_shutdown, .. } = *broker;
        Self { epoch, fenced, in_controlled_shutdown }
    }
}

/// Broker lookup in the local metadata.
pub trait Brokers {
    /// Returns `None` if `id` is not registered.
    fn broker(&self, id: NodeId) -> Option<BrokerState>;
}

impl Brokers for BTreeMap<NodeId, BrokerState> {
    fn broker(&self, id: NodeId) -> Option<BrokerState> {
        self.get(&id).copied()
    }
}
