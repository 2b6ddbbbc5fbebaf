//! Partition reassignment.

use crate::controller::election::PartitionChangeBuilder;
use crate::controller::{ClusterState, ControllerError, ErrorKind, topics};
use crate::metadata::{PartitionState, Record};
use crate::types::{NodeId, PartitionId};

/// Starts a reassignment to `target`, or cancels the current one if `None`. The partition keeps
/// both replica sets until the new replicas are in sync.
pub fn reassign(
    cluster: ClusterState<'_>,
    id: PartitionId,
    target: Option<&[NodeId]>,
) -> Result<Option<Record>, ControllerError> {
    let state = cluster.image.partition(id).ok_or_else(|| {
        ControllerError::new(
            ErrorKind::UnknownTopicOrPartition,
            format!("partition {id} does not exist"),
        )
    })?;
    // The assignment before any ongoing reassignment.
    let original: Vec<NodeId> =
        state.replicas.iter().copied().filter(|id| !state.adding.contains(id)).collect();
    let Some(target) = target else {
        if !state.is_reassigning() {
            return Err(ControllerError::new(
                ErrorKind::NoReassignmentInProgress,
                "no reassignment is in progress",
            ));
        }
        check_retains_committed_replica(state, &original)?;
        return Ok(settle(cluster, id, state, &original));
    };
    topics::check_replicas(cluster, target, target.len())?;
    let adding: Vec<NodeId> = target.iter().copied().filter(|id| !original.contains(id)).collect();
    let mut removing: Vec<NodeId> =
        original.iter().copied().filter(|id| !target.contains(id)).collect();
    // An ongoing reassignment may already have brought the new replicas into the ISR. Complete now,
    // since no further AlterPartition would arrive.
    let additions_in_sync = adding.iter().all(|id| state.isr.contains(id));
    if additions_in_sync && target_suffices(target, &state.isr, adding.len() < removing.len()) {
        return Ok(settle(cluster, id, state, target));
    }
    let all =
        |removing: &[NodeId]| -> Vec<NodeId> { target.iter().chain(removing).copied().collect() };
    if !all(&removing).iter().any(|id| state.isr.contains(id)) {
        // No target replica is in sync. Keep the previous reassignment's in-sync replicas until one
        // is.
        removing.extend(state.isr.iter().filter(|id| state.adding.contains(id)));
    }
    let replicas = all(&removing);
    check_retains_committed_replica(state, &replicas)?;
    let isr = state.isr.iter().copied().filter(|id| replicas.contains(id)).collect();
    let mut change = PartitionChangeBuilder::as_is(id, state);
    change.isr = Some(isr);
    change.replicas = Some([replicas, adding, removing]);
    Ok(change.build(cluster))
}

/// Fails with `INVALID_REPLICA_ASSIGNMENT` if `replicas` drops every ISR and ELR member or, when
/// both are empty, the last known leader.
fn check_retains_committed_replica(
    state: &PartitionState,
    replicas: &[NodeId],
) -> Result<(), ControllerError> {
    let mut trusted: Vec<NodeId> = state.isr.iter().chain(&state.elr).copied().collect();
    if trusted.is_empty() {
        trusted.clone_from(&state.last_known_elr);
    }
    if trusted.is_empty() || trusted.iter().any(|id| replicas.contains(id)) {
        return Ok(());
    }
    Err(ControllerError::new(
        ErrorKind::InvalidReplicaAssignment,
        format!(
            "assignment {replicas:?} removes every replica known to have all committed records \
         ({trusted:?})"
        ),
    ))
}

/// Ends the reassignment with `replicas` as the final assignment.
fn settle(
    cluster: ClusterState<'_>,
    id: PartitionId,
    state: &PartitionState,
    replicas: &[NodeId],
) -> Option<Record> {
    let isr: Vec<NodeId> = state.isr.iter().copied().filter(|id| replicas.contains(id)).collect();
    let mut change = PartitionChangeBuilder::as_is(id, state);
    change.isr = Some(isr);
    change.replicas = Some([replicas.to_vec(), Vec::new(), Vec::new()]);
    change.build(cluster)
}

/// Returns the final assignment if `isr` completes the reassignment, that is, contains all adding
/// replicas and enough target replicas.
pub fn completed(state: &PartitionState, isr: &[NodeId]) -> Option<Vec<NodeId>> {
    let additions_in_sync = state.adding.iter().all(|id| isr.contains(id));
    if !state.is_reassigning() || !additions_in_sync {
        return None;
    }
    let stay: Vec<NodeId> =
        state.replicas.iter().copied().filter(|id| !state.removing.contains(id)).collect();
    target_suffices(&stay, isr, state.adding.len() < state.removing.len()).then_some(stay)
}

/// Returns true if enough of `target` is in `isr` to remove the other replicas.
///
/// A lower replication factor needs all of `target`, or it could remove the only healthy replicas
/// (KAFKA-15665). Otherwise an added replica replaces each removed one, so the ISR cannot shrink and
/// an offline replica that stays must not block the reassignment (KAFKA-19975).
fn target_suffices(target: &[NodeId], isr: &[NodeId], lowers_replication_factor: bool) -> bool {
    let in_sync = target.iter().filter(|id| isr.contains(id)).count();
    in_sync > 0 && (in_sync == target.len() || !lowers_replication_factor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::alter_partition::{IsrChangeRequest, alter};
    use crate::controller::testing::Cluster;
    use crate::types::{BrokerEpoch, Recovery};

    fn ids(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn begin(cluster: &mut Cluster, target: &[i32]) {
        let id = cluster.id("t", 0);
        let record = reassign(cluster.state(), id, Some(&ids(target))).unwrap();
        cluster.apply(record.as_slice());
    }

    /// Submits `isr` in an `AlterPartition` request from the leader.
    fn propose_isr(cluster: &mut Cluster, isr: &[i32]) {
        let state = cluster.partition("t", 0).clone();
        let leader = state.leader.unwrap();
        let requested = [IsrChangeRequest {
            id: cluster.id("t", 0),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: ids(isr).into_iter().map(|id| (id, BrokerEpoch::BYPASS)).collect(),
            recovery: Recovery::Recovered,
        }];
        let epoch = cluster.epoch(leader.0);
        let (records, outcomes) = alter(cluster.state(), leader, epoch, &requested, 3).unwrap();
        outcomes[0].1.as_ref().unwrap();
        cluster.apply(&records);
    }

    #[test]
    fn a_partition_moves_once_the_new_replicas_are_in_sync() {
        let mut cluster = Cluster::of(4).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[3, 4]);
        let state = cluster.partition("t", 0);
        assert_eq!(state.replicas, ids(&[3, 4, 1, 2]));
        assert_eq!((state.adding.clone(), state.removing.clone()), (ids(&[3, 4]), ids(&[1, 2])));
        assert_eq!(state.leader, Some(NodeId(1)));
        propose_isr(&mut cluster, &[1, 2, 3]);
        assert!(cluster.partition("t", 0).is_reassigning());
        propose_isr(&mut cluster, &[1, 2, 3, 4]);
        let state = cluster.partition("t", 0);
        assert_eq!(state.replicas, ids(&[3, 4]));
        assert_eq!((state.leader, state.isr.clone()), (Some(NodeId(3)), ids(&[3, 4])));
        assert!(!state.is_reassigning());
    }

    #[test]
    fn ongoing_reassignment_can_be_cancelled_or_replaced() {
        let mut cluster = Cluster::of(4).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[1, 3]);
        begin(&mut cluster, &[1, 4]);
        assert_eq!(cluster.partition("t", 0).adding, ids(&[4]));
        let id = cluster.id("t", 0);
        let record = reassign(cluster.state(), id, None).unwrap();
        cluster.apply(record.as_slice());
        assert_eq!(cluster.partition("t", 0).replicas, ids(&[1, 2]));
        let error = reassign(cluster.state(), id, None).unwrap_err();
        assert_eq!(error.kind, ErrorKind::NoReassignmentInProgress);
    }

    #[test]
    fn reassignment_to_in_sync_replicas_completes_immediately() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[3]]);
        begin(&mut cluster, &[3, 2, 1]);
        propose_isr(&mut cluster, &[3, 2]);
        begin(&mut cluster, &[3, 2]);
        let state = cluster.partition("t", 0);
        assert_eq!((state.replicas.clone(), state.isr.clone()), (ids(&[3, 2]), ids(&[3, 2])));
        assert!(!state.is_reassigning(), "{state:?}");
    }

    /// Regression test: Kafka accepts this request.
    #[test]
    fn reassignment_can_be_reverted_while_old_replica_is_down() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1]]);
        begin(&mut cluster, &[2, 3]);
        propose_isr(&mut cluster, &[1, 2]);
        cluster.fence(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
        begin(&mut cluster, &[1]);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.isr.clone()), (Some(NodeId(2)), ids(&[2])));
        assert_eq!((state.replicas.clone(), state.removing.clone()), (ids(&[1, 2]), ids(&[2])));
        cluster.unfence(1);
        propose_isr(&mut cluster, &[2, 1]);
        let state = cluster.partition("t", 0);
        assert_eq!((state.replicas.clone(), state.leader), (ids(&[1]), Some(NodeId(1))));
    }

    #[test]
    fn the_last_known_leader_is_not_reassigned_away() {
        let mut cluster = Cluster::of(2).with_elr().with_topic("t", &[&[2]]);
        cluster.set("t", "unclean.leader.election.enable", "true");
        begin(&mut cluster, &[1]);
        cluster.restart_uncleanly(2);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(1)));
        cluster.restart_uncleanly(1);
        let state = cluster.partition("t", 0);
        assert_eq!((state.isr.len(), state.elr.len()), (0, 0));
        assert_eq!(state.last_known_elr, ids(&[1]));
        let error = reassign(cluster.state(), cluster.id("t", 0), None).unwrap_err();
        assert_eq!(error.kind, ErrorKind::InvalidReplicaAssignment);
    }

    #[test]
    fn reassignment_that_only_removes_replicas_completes_immediately() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        let before = cluster.partition("t", 0).leader_epoch;
        begin(&mut cluster, &[2]);
        let state = cluster.partition("t", 0);
        assert_eq!((state.replicas.clone(), state.leader), (ids(&[2]), Some(NodeId(2))));
        assert!(state.leader_epoch > before);
    }

    /// The target is an existing replica that is out of sync.
    #[test]
    fn replicas_are_removed_only_once_target_is_in_sync() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.shrink("t", 0, &[1, 3]);
        begin(&mut cluster, &[2]);
        let state = cluster.partition("t", 0);
        assert_eq!(
            (state.replicas.clone(), state.removing.clone()),
            (ids(&[2, 1, 3]), ids(&[1, 3]))
        );
        assert_eq!((state.leader, state.isr.clone()), (Some(NodeId(1)), ids(&[1, 3])));
        propose_isr(&mut cluster, &[1]);
        assert!(cluster.partition("t", 0).is_reassigning());
        propose_isr(&mut cluster, &[1, 2]);
        let state = cluster.partition("t", 0);
        assert_eq!((state.replicas.clone(), state.leader), (ids(&[2]), Some(NodeId(2))));
        assert!(!state.is_reassigning());
    }

    /// KAFKA-15665, both on request and on an ISR change.
    #[test]
    fn lower_replication_factor_waits_for_all_target_replicas() {
        for (target, isr) in [(&[1, 3] as &[i32], &[1, 2] as &[i32]), (&[3, 4], &[1, 2, 4])] {
            let mut cluster = Cluster::of(4).with_topic("t", &[&[1, 2, 3]]);
            cluster.shrink("t", 0, &[1, 2]);
            begin(&mut cluster, target);
            assert!(cluster.partition("t", 0).is_reassigning());
            propose_isr(&mut cluster, isr);
            assert!(cluster.partition("t", 0).isr.contains(&NodeId(2)));
            propose_isr(&mut cluster, &[isr, &[3]].concat());
            assert_eq!(cluster.partition("t", 0).replicas, ids(target));
        }
    }

    /// KAFKA-19975.
    #[test]
    fn replacement_does_not_wait_for_a_replica_that_stays() {
        let mut cluster = Cluster::of(4).with_topic("t", &[&[1, 2, 3]]);
        cluster.shrink("t", 0, &[1, 2]);
        begin(&mut cluster, &[1, 3, 4]);
        propose_isr(&mut cluster, &[1, 2, 4]);
        assert_eq!(cluster.partition("t", 0).replicas, ids(&[1, 3, 4]));
    }

    /// KIP-455: the leader epoch bump notifies removed replicas even if the leader is unchanged.
    #[test]
    fn leader_epoch_is_bumped_on_replica_removal_but_not_addition() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        let epoch = |cluster: &Cluster| {
            let state = cluster.partition("t", 0);
            assert_eq!(state.leader, Some(NodeId(1)));
            state.leader_epoch.0
        };
        let before = epoch(&cluster);
        begin(&mut cluster, &[1, 2, 3]);
        assert_eq!(epoch(&cluster), before);
        propose_isr(&mut cluster, &[1, 2, 3]);
        assert_eq!(epoch(&cluster), before);
        begin(&mut cluster, &[1, 3]);
        assert_eq!(epoch(&cluster), before + 1);
    }

    #[test]
    fn unknown_or_duplicate_target_replicas_are_rejected() {
        let cluster = Cluster::of(2).with_topic("t", &[&[1]]);
        let kind = |index: i32, target: &[i32]| {
            let id = PartitionId { index, ..cluster.id("t", 0) };
            reassign(cluster.state(), id, Some(&ids(target))).unwrap_err().kind
        };
        for target in [&[] as &[i32], &[1, 1], &[1, 9]] {
            assert_eq!(kind(0, target), ErrorKind::InvalidReplicaAssignment, "{target:?}");
        }
        assert_eq!(kind(9, &[1]), ErrorKind::UnknownTopicOrPartition);
    }

    #[test]
    fn cancellation_restores_original_replicas() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[1, 3]);
        let record = reassign(cluster.state(), cluster.id("t", 0), None).unwrap();
        cluster.apply(record.as_slice());
        assert_eq!(cluster.partition("t", 0).replicas.clone(), ids(&[1, 2]));
    }

    #[test]
    fn reassignment_survives_leader_election() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[2, 3]);
        cluster.fence(1);
        propose_isr(&mut cluster, &[2, 3]);
        assert_eq!(cluster.partition("t", 0).replicas.clone(), ids(&[2, 3]));
    }

    /// The added replica is first in the target, so it must become the preferred leader.
    #[test]
    fn reassignment_preserves_target_order() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[3, 1]);
        propose_isr(&mut cluster, &[1, 2, 3]);
        assert_eq!(cluster.partition("t", 0).replicas.clone(), ids(&[3, 1]));
    }

    /// Reordering the replicas changes the preferred leader.
    #[test]
    fn reassignment_can_reorder_existing_replicas() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[2, 1]);
        assert_eq!(cluster.partition("t", 0).replicas.clone(), ids(&[2, 1]));
    }

    #[test]
    fn removed_replica_leaves_isr() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        begin(&mut cluster, &[2, 3]);
        propose_isr(&mut cluster, &[1, 2, 3]);
        assert_eq!(cluster.partition("t", 0).isr.clone(), ids(&[2, 3]));
    }

    #[test]
    fn replica_is_elected_after_a_cancellation_removed_the_last_leader() {
        let mut cluster = Cluster::of(3).with_elr().with_topic("t", &[&[1]]);
        cluster.set("t", "min.insync.replicas", "2");
        let id = cluster.id("t", 0);
        let started = reassign(cluster.state(), id, Some(&[1, 2, 3].map(NodeId)));
        cluster.apply(started.unwrap().as_slice());
        cluster.grow("t", 0, &[1, 2]);
        cluster.fence(1);
        cluster.apply(reassign(cluster.state(), id, None).unwrap().as_slice());
        cluster.restart_uncleanly(1);
        cluster.unfence(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(1)));
    }
}
