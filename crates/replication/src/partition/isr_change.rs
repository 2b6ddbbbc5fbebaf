//! ISR changes in flight, between the AlterPartition request and its response: R9 to R16.

use std::collections::BTreeSet;

use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, Recovery};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ProposalKind {
    Expand(NodeId),
    Shrink(BTreeSet<NodeId>),
}

/// An ISR change to send to the controller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IsrProposal {
    pub kind: ProposalKind,
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the proposal is based on (R35).
    pub partition_epoch: PartitionEpoch,
    /// The proposed ISR with each member's broker epoch, or -1 if it has not fetched from this
    /// leader yet (R3).
    pub isr: Vec<(NodeId, BrokerEpoch)>,
    /// Leader recovery state (KIP-704). The leader's log is authoritative, so recovery ends when a
    /// proposal is accepted.
    pub recovery: Recovery,
}

/// A successful `AlterPartition` response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterPartitionOk {
    pub leader_epoch: LeaderEpoch,
    /// The new partition epoch.
    pub partition_epoch: PartitionEpoch,
    /// The committed ISR.
    pub isr: Vec<NodeId>,
    pub recovery: Recovery,
}

/// The `AlterPartition` errors that the rules distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AlterPartitionError {
    /// `UNKNOWN_TOPIC_OR_PARTITION` (R14).
    UnknownTopicOrPartition,
    /// `UNKNOWN_TOPIC_ID` (R14).
    UnknownTopicId,
    /// `FENCED_LEADER_EPOCH` (R14).
    FencedLeaderEpoch,
    /// `INVALID_UPDATE_VERSION` (R14).
    InvalidUpdateVersion,
    /// `INVALID_REQUEST` (R14).
    InvalidRequest,
    /// `NEW_LEADER_ELECTED` (R14).
    NewLeaderElected,
    /// `OPERATION_NOT_ATTEMPTED` (R15).
    OperationNotAttempted,
    /// `INELIGIBLE_REPLICA` (R15).
    IneligibleReplica,
    /// Anything else (R16).
    Other,
}

/// The leader's reaction to an `AlterPartition` error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterError {
    /// R14: keep the proposal pending until new metadata arrives.
    Wait,
    /// R15: revert to the last committed ISR.
    FallBack,
    /// R16: resend the proposal.
    Retry,
}

/// R14 to R16: returns the leader's reaction to an `AlterPartition` error.
pub fn after_error(error: AlterPartitionError) -> AfterError {
    match error {
        AlterPartitionError::UnknownTopicOrPartition
        | AlterPartitionError::UnknownTopicId
        | AlterPartitionError::FencedLeaderEpoch
        | AlterPartitionError::InvalidUpdateVersion
        | AlterPartitionError::InvalidRequest
        | AlterPartitionError::NewLeaderElected => AfterError::Wait,
        AlterPartitionError::OperationNotAttempted | AlterPartitionError::IneligibleReplica => {
            AfterError::FallBack
        }
        AlterPartitionError::Other => AfterError::Retry,
    }
}

/// R9 and R10: returns the replicas that a write must reach while `pending` is unconfirmed. An
/// expansion applies immediately, since a larger set is safe; a shrink applies only once confirmed.
pub fn maximal_isr(
    committed: &BTreeSet<NodeId>,
    pending: Option<&IsrProposal>,
) -> BTreeSet<NodeId> {
    let mut maximal = committed.clone();
    if let Some(ProposalKind::Expand(joiner)) = pending.map(|proposal| &proposal.kind) {
        maximal.insert(*joiner);
    }
    maximal
}

/// R12: returns true if the response is for the pending proposal, has the current leader epoch, and
/// its partition epoch is not stale.
pub fn counts(
    pending: Option<&IsrProposal>,
    proposal: &IsrProposal,
    response: &AlterPartitionOk,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
) -> bool {
    pending == Some(proposal)
        && response.leader_epoch == leader_epoch
        && response.partition_epoch >= partition_epoch
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[i32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn proposal(kind: ProposalKind) -> IsrProposal {
        IsrProposal {
            kind,
            leader_epoch: LeaderEpoch(3),
            partition_epoch: PartitionEpoch(8),
            isr: Vec::new(),
            recovery: Recovery::Recovered,
        }
    }

    fn ok(leader_epoch: i32, partition_epoch: i32) -> AlterPartitionOk {
        AlterPartitionOk {
            leader_epoch: LeaderEpoch(leader_epoch),
            partition_epoch: PartitionEpoch(partition_epoch),
            isr: Vec::new(),
            recovery: Recovery::Recovered,
        }
    }

    #[test]
    fn r9_maximal_isr_includes_pending_addition() {
        let pending = proposal(ProposalKind::Expand(NodeId(3)));
        assert_eq!(maximal_isr(&ids(&[1, 2]), Some(&pending)), ids(&[1, 2, 3]));
    }

    #[test]
    fn r10_maximal_isr_includes_pending_removals() {
        let pending = proposal(ProposalKind::Shrink(ids(&[2, 3])));
        assert_eq!(maximal_isr(&ids(&[1, 2, 3]), Some(&pending)), ids(&[1, 2, 3]));
    }

    #[test]
    fn r12_stale_response_is_ignored() {
        let pending = proposal(ProposalKind::Expand(NodeId(3)));
        let other = proposal(ProposalKind::Expand(NodeId(2)));
        let judge = |pending: Option<&IsrProposal>, response: AlterPartitionOk| {
            counts(
                pending,
                &proposal(ProposalKind::Expand(NodeId(3))),
                &response,
                LeaderEpoch(3),
                PartitionEpoch(8),
            )
        };
        assert!(judge(Some(&pending), ok(3, 9)));
        assert!(judge(Some(&pending), ok(3, 8)));
        assert!(!judge(Some(&pending), ok(2, 9)), "stale leader epoch");
        assert!(!judge(Some(&pending), ok(3, 7)), "stale partition epoch");
        assert!(!judge(Some(&other), ok(3, 9)), "a different proposal is pending");
        assert!(!judge(None, ok(3, 9)), "no proposal is pending");
    }

    #[test]
    fn r14_stale_state_errors_wait_for_metadata() {
        for error in [
            AlterPartitionError::UnknownTopicOrPartition,
            AlterPartitionError::UnknownTopicId,
            AlterPartitionError::FencedLeaderEpoch,
            AlterPartitionError::InvalidUpdateVersion,
            AlterPartitionError::InvalidRequest,
            AlterPartitionError::NewLeaderElected,
        ] {
            assert_eq!(after_error(error), AfterError::Wait, "{error:?}");
        }
    }

    #[test]
    fn r15_definite_rejections_revert_to_committed_isr() {
        for error in
            [AlterPartitionError::OperationNotAttempted, AlterPartitionError::IneligibleReplica]
        {
            assert_eq!(after_error(error), AfterError::FallBack, "{error:?}");
        }
    }

    #[test]
    fn r16_other_errors_are_retried() {
        assert_eq!(after_error(AlterPartitionError::Other), AfterError::Retry);
    }
}
