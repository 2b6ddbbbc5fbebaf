//! AlterPartition, by which a leader changes the ISR: R35 and R36.

use crate::controller::election::PartitionChangeBuilder;
use crate::controller::{ClusterState, ControllerError, ErrorKind, reassignment};
use crate::metadata::{PartitionState, Record};
use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionId, Recovery};

/// First request version that supports `INELIGIBLE_REPLICA` (KIP-841).
const FIRST_WITH_INELIGIBLE: i16 = 2;

/// The requested change to one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChangeRequest {
    pub id: PartitionId,
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on.
    pub partition_epoch: PartitionEpoch,
    /// The proposed ISR, with each member's broker epoch as known to the leader.
    pub isr: Vec<(NodeId, BrokerEpoch)>,
    pub recovery: Recovery,
}

/// The result for one partition.
pub type Outcome = (PartitionId, Result<PartitionState, ControllerError>);

/// Handles an `AlterPartition` request. The returned states reflect the returned records.
///
/// # Errors
///
/// `STALE_BROKER_EPOCH` fails the whole request.
pub fn alter(
    cluster: ClusterState<'_>,
    broker: NodeId,
    epoch: BrokerEpoch,
    requested: &[IsrChangeRequest],
    version: i16,
) -> Result<(Vec<Record>, Vec<Outcome>), ControllerError> {
    let known = cluster.image.broker(broker).map(|broker| broker.epoch);
    if known != Some(epoch) {
        return Err(ControllerError::new(
            ErrorKind::StaleBrokerEpoch,
            format!(
                "broker {broker} sent broker epoch {epoch}, but its registered epoch is {known:?}"
            ),
        ));
    }
    let mut image = cluster.image.clone();
    let mut records = Vec::new();
    let mut outcomes = Vec::with_capacity(requested.len());
    for requested in requested {
        // Each change is validated against the result of the previous ones.
        let now = ClusterState { image: &image, ..cluster };
        let (outcome, record) = match validate(now, broker, requested, version) {
            Ok(state) => {
                let (state, record) = take(now, state, requested);
                (Ok(state), record)
            }
            Err(error) => {
                let record = invalidate_copies(requested.id, error.kind);
                (Err(error), record)
            }
        };
        if let Some(record) = record {
            // This cannot fail, because the record was built from this image. Partition changes do
            // not use the log index, so pass 0.
            let _ = image.apply(0, &record);
            records.push(record);
        }
        outcomes.push((requested.id, outcome));
    }
    Ok((records, outcomes))
}

/// R36: bumps the partition epoch after a rejection that makes the leader abandon its proposal
/// (R15). A delayed copy of the request could otherwise succeed once the replica is eligible again,
/// although the leader has committed records without it.
fn invalidate_copies(id: PartitionId, rejection: ErrorKind) -> Option<Record> {
    matches!(rejection, ErrorKind::IneligibleReplica | ErrorKind::OperationNotAttempted)
        .then(|| Record::partition_epoch_bump(id))
}

/// Runs the R35 checks in order, then R36, and returns the first error.
pub fn validate<'a>(
    cluster: ClusterState<'a>,
    broker: NodeId,
    requested: &IsrChangeRequest,
    version: i16,
) -> Result<&'a PartitionState, ControllerError> {
    let reject = |kind, reason: String| Err(ControllerError::new(kind, reason));
    if cluster.image.topic(requested.id.topic).is_none() {
        return reject(
            ErrorKind::UnknownTopicId,
            format!("topic {} does not exist", requested.id.topic),
        );
    }
    let Some(state) = cluster.image.partition(requested.id) else {
        return reject(
            ErrorKind::UnknownTopicOrPartition,
            format!("partition {} does not exist", requested.id),
        );
    };
    if requested.leader_epoch > state.leader_epoch
        || requested.partition_epoch > state.partition_epoch
    {
        return reject(
            ErrorKind::NotController,
            format!("broker {broker} has newer metadata than this controller"),
        );
    }
    if requested.leader_epoch < state.leader_epoch {
        return reject(
            ErrorKind::FencedLeaderEpoch,
            format!("the current leader epoch is {}", state.leader_epoch),
        );
    }
    if state.leader != Some(broker) {
        return reject(ErrorKind::InvalidRequest, format!("broker {broker} is not the leader"));
    }
    if requested.partition_epoch < state.partition_epoch {
        return reject(
            ErrorKind::InvalidUpdateVersion,
            format!("the current partition epoch is {}", state.partition_epoch),
        );
    }
    let ids: Vec<NodeId> = requested.isr.iter().map(|(id, _)| *id).collect();
    let malformed = ids.iter().enumerate().any(|(index, id)| ids[..index].contains(id))
        || ids.iter().any(|id| !state.replicas.contains(id));
    if malformed {
        return reject(
            ErrorKind::InvalidRequest,
            format!("invalid ISR {ids:?} for replicas {:?}", state.replicas),
        );
    }
    if !ids.contains(&broker) {
        return reject(ErrorKind::InvalidRequest, "the ISR must include the leader".to_owned());
    }
    if requested.recovery == Recovery::Recovering && state.recovery == Recovery::Recovered {
        return reject(
            ErrorKind::InvalidRequest,
            "the leader recovery state cannot change from RECOVERED to RECOVERING".to_owned(),
        );
    }
    if requested.recovery == Recovery::Recovering && ids.len() > 1 {
        return reject(
            ErrorKind::InvalidRequest,
            "the ISR must contain only the leader while it is RECOVERING".to_owned(),
        );
    }
    if let Some((id, cause)) = requested.isr.iter().find_map(|member| ineligible(cluster, *member))
    {
        let kind = if version >= FIRST_WITH_INELIGIBLE {
            ErrorKind::IneligibleReplica
        } else {
            ErrorKind::OperationNotAttempted
        };
        return reject(kind, format!("replica {id} is {cause}"));
    }
    Ok(state)
}

/// R36: returns the reason why a replica is ineligible for the ISR, if any.
pub fn ineligible(
    cluster: ClusterState<'_>,
    (id, epoch): (NodeId, BrokerEpoch),
) -> Option<(NodeId, &'static str)> {
    let reason = match cluster.image.broker(id) {
        None => "not registered",
        Some(broker) if broker.in_controlled_shutdown => "in controlled shutdown",
        Some(broker) if broker.fenced => "fenced",
        Some(broker) if epoch != BrokerEpoch::BYPASS && epoch != broker.epoch => {
            "registered with a different broker epoch"
        }
        Some(_) => return None,
    };
    Some((id, reason))
}

/// Returns the new state and, if it differs, the change record. Completing a reassignment may move
/// leadership away from the requester.
fn take(
    cluster: ClusterState<'_>,
    state: &PartitionState,
    requested: &IsrChangeRequest,
) -> (PartitionState, Option<Record>) {
    let isr: Vec<NodeId> = state
        .replicas
        .iter()
        .copied()
        .filter(|id| requested.isr.iter().any(|(requested, _)| requested == id))
        .collect();
    let mut change = PartitionChangeBuilder::as_is(requested.id, state);
    change.recovery = Some(requested.recovery);
    let done = reassignment::completed(state, &isr);
    change.isr = Some(match &done {
        Some(replicas) => isr.iter().copied().filter(|id| replicas.contains(id)).collect(),
        None => isr,
    });
    change.replicas = done.map(|replicas| [replicas, Vec::new(), Vec::new()]);
    let record = change.build(cluster);
    let after = match &record {
        Some(Record::ChangePartition { change, .. }) => state.with(change),
        _ => state.clone(),
    };
    (after, record)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::controller::testing::Cluster;
    use crate::types::TopicId;

    fn call(cluster: &Cluster, isr: &[(i32, i64)]) -> IsrChangeRequest {
        let state = cluster.partition("t", 0);
        IsrChangeRequest {
            id: cluster.id("t", 0),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: isr.iter().map(|(id, epoch)| (NodeId(*id), BrokerEpoch(*epoch))).collect(),
            recovery: Recovery::Recovered,
        }
    }

    fn rejection(
        cluster: &Cluster,
        broker: i32,
        requested: &IsrChangeRequest,
    ) -> Option<ErrorKind> {
        validate(cluster.state(), NodeId(broker), requested, 3).err().map(|error| error.kind)
    }

    fn cluster() -> Cluster {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.shrink("t", 0, &[1, 2]);
        cluster
    }

    #[test]
    fn r35_checks_in_order() {
        let cluster = cluster();
        let good = call(&cluster, &[(1, -1), (2, -1), (3, -1)]);
        let with = |change: &dyn Fn(&mut IsrChangeRequest)| {
            let mut requested = good.clone();
            change(&mut requested);
            requested
        };
        assert_eq!(rejection(&cluster, 1, &good), None);
        let cases: &[(IsrChangeRequest, i32, ErrorKind)] = &[
            (with(&|a| a.id.index = 9), 1, ErrorKind::UnknownTopicOrPartition),
            (with(&|a| a.id.topic = TopicId(Uuid::nil())), 1, ErrorKind::UnknownTopicId),
            (with(&|a| a.leader_epoch.0 += 1), 1, ErrorKind::NotController),
            (with(&|a| a.partition_epoch.0 += 1), 1, ErrorKind::NotController),
            // The following cases also fail later checks.
            (
                with(&|a| {
                    a.leader_epoch.0 -= 1;
                    a.isr.clear();
                }),
                2,
                ErrorKind::FencedLeaderEpoch,
            ),
            (with(&|a| a.partition_epoch.0 -= 1), 2, ErrorKind::InvalidRequest),
            (
                with(&|a| {
                    a.partition_epoch.0 -= 1;
                    a.isr.clear();
                }),
                1,
                ErrorKind::InvalidUpdateVersion,
            ),
            (with(&|a| a.isr.push((NodeId(9), BrokerEpoch(-1)))), 1, ErrorKind::InvalidRequest),
            (with(&|a| a.isr.push((NodeId(1), BrokerEpoch(-1)))), 1, ErrorKind::InvalidRequest),
            (with(&|a| a.isr.retain(|(id, _)| id.0 != 1)), 1, ErrorKind::InvalidRequest),
            (with(&|a| a.recovery = Recovery::Recovering), 1, ErrorKind::InvalidRequest),
        ];
        for (requested, broker, expected) in cases {
            assert_eq!(rejection(&cluster, *broker, requested), Some(*expected), "{requested:?}");
        }
    }

    /// KIP-704: an uncleanly elected leader is the only ISR member until it reports recovery.
    #[test]
    fn r35_recovering_leader_is_sole_isr_member_and_recovery_is_final() {
        let recovering = |requested: IsrChangeRequest| IsrChangeRequest {
            recovery: Recovery::Recovering,
            ..requested
        };
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        let has_recovered = recovering(call(&cluster, &[(1, -1)]));
        assert_eq!(rejection(&cluster, 1, &has_recovered), Some(ErrorKind::InvalidRequest));
        cluster.set("t", "unclean.leader.election.enable", "true");
        cluster.shrink("t", 0, &[1]);
        cluster.fence(1);
        assert_eq!(cluster.partition("t", 0).recovery, Recovery::Recovering);
        let (alone, two) = (call(&cluster, &[(2, -1)]), call(&cluster, &[(2, -1), (3, -1)]));
        assert_eq!(rejection(&cluster, 2, &recovering(alone.clone())), None);
        assert_eq!(
            rejection(&cluster, 2, &recovering(two.clone())),
            Some(ErrorKind::InvalidRequest)
        );
        assert_eq!(rejection(&cluster, 2, &two), None);
        let epoch = cluster.epoch(2);
        let (records, _) = alter(cluster.state(), NodeId(2), epoch, &[alone], 3).unwrap();
        cluster.apply(&records);
        assert_eq!(cluster.partition("t", 0).recovery, Recovery::Recovered);
    }

    #[test]
    fn r35_concurrent_fencing_fails_isr_expansion() {
        let mut cluster = cluster();
        let expand = call(&cluster, &[(1, -1), (2, -1), (3, -1)]);
        cluster.fence(2);
        assert_eq!(rejection(&cluster, 1, &expand), Some(ErrorKind::InvalidUpdateVersion));
    }

    #[test]
    fn r35_stale_broker_epoch_fails_the_whole_request() {
        let cluster = cluster();
        let requested = [call(&cluster, &[(1, -1)])];
        let error = alter(cluster.state(), NodeId(1), BrokerEpoch(0), &requested, 3).unwrap_err();
        assert_eq!(error.kind, ErrorKind::StaleBrokerEpoch);
    }

    #[test]
    fn r36_fenced_stopping_or_restarted_replica_is_ineligible() {
        let mut cluster = cluster();
        let epoch = cluster.image().broker(NodeId(3)).unwrap().epoch.0;
        let expand = |cluster: &Cluster, epoch| {
            rejection(cluster, 1, &call(cluster, &[(1, -1), (2, -1), (3, epoch)]))
        };
        assert_eq!(expand(&cluster, epoch), None);
        assert_eq!(expand(&cluster, epoch - 1), Some(ErrorKind::IneligibleReplica));
        assert_eq!(expand(&cluster, -1), None, "broker epoch -1 bypasses R3");
        cluster.fence(3);
        assert_eq!(expand(&cluster, -1), Some(ErrorKind::IneligibleReplica));
        cluster.unfence(3);
        cluster.begin_shutdown(3);
        assert_eq!(expand(&cluster, -1), Some(ErrorKind::IneligibleReplica));
        // `INELIGIBLE_REPLICA` was added in request version 2 (KIP-841).
        let in_version = |version| {
            let requested = call(&cluster, &[(1, -1), (2, -1), (3, -1)]);
            validate(cluster.state(), NodeId(1), &requested, version).unwrap_err().kind
        };
        assert_eq!(in_version(1), ErrorKind::OperationNotAttempted);
        assert_eq!(in_version(2), ErrorKind::IneligibleReplica);
    }

    #[test]
    fn response_matches_committed_state() {
        let mut cluster = cluster();
        let epoch = cluster.image().broker(NodeId(1)).unwrap().epoch;
        let requested = [call(&cluster, &[(1, -1), (2, -1), (3, -1)])];
        let (records, outcomes) = alter(cluster.state(), NodeId(1), epoch, &requested, 3).unwrap();
        cluster.apply(&records);
        assert_eq!(outcomes[0].1.as_ref().unwrap(), cluster.partition("t", 0));
        assert_eq!(cluster.partition("t", 0).isr, [NodeId(1), NodeId(2), NodeId(3)]);
    }

    #[test]
    fn later_changes_in_request_see_earlier_ones() {
        let cluster = cluster();
        let expand = call(&cluster, &[(1, -1), (2, -1), (3, -1)]);
        let requested = [expand.clone(), expand];
        let (records, outcomes) =
            alter(cluster.state(), NodeId(1), cluster.epoch(1), &requested, 3).unwrap();
        assert_eq!(records.len(), 1);
        let kinds: Vec<Option<ErrorKind>> = outcomes
            .into_iter()
            .map(|(_, outcome)| outcome.err().map(|error| error.kind))
            .collect();
        assert_eq!(kinds, [None, Some(ErrorKind::InvalidUpdateVersion)]);
    }

    #[test]
    fn r36_delayed_copy_of_a_rejected_expansion_is_rejected() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        cluster.fence(2);
        let expansion = |cluster: &Cluster| IsrChangeRequest {
            id: cluster.id("t", 0),
            leader_epoch: cluster.partition("t", 0).leader_epoch,
            partition_epoch: cluster.partition("t", 0).partition_epoch,
            isr: [1, 2].map(|id| (NodeId(id), cluster.epoch(id))).into(),
            recovery: Recovery::Recovered,
        };
        let send = |request, cluster: &mut Cluster| {
            let (records, mut outcomes) =
                alter(cluster.state(), NodeId(1), cluster.epoch(1), &[request], 3).unwrap();
            cluster.apply(&records);
            (records.len(), outcomes.remove(0).1.err().map(|error| error.kind))
        };
        let copy = expansion(&cluster);
        assert_eq!(send(copy.clone(), &mut cluster), (1, Some(ErrorKind::IneligibleReplica)));
        cluster.unfence(2);
        assert_eq!(send(copy, &mut cluster), (0, Some(ErrorKind::InvalidUpdateVersion)));
        assert_eq!(send(expansion(&cluster), &mut cluster), (1, None));
    }
}
