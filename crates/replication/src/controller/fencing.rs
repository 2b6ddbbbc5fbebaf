//! Fencing and unfencing of brokers: R27.

use crate::controller::ClusterState;
use crate::controller::election::{Leaving, PartitionChangeBuilder};
use crate::metadata::{PartitionState, Record};
use crate::types::{NodeId, PartitionId};

/// R27: returns the records that remove the broker from ISRs and elect new leaders, followed by the
/// record that fences it. Returns no records if the broker is already fenced or is not registered.
pub fn fence(cluster: ClusterState<'_>, broker: NodeId) -> Vec<Record> {
    let Some(known) = cluster.image.broker(broker).filter(|broker| !broker.fenced) else {
        return Vec::new();
    };
    let mut records = leave_isrs(cluster, broker, Leaving { unclean: false });
    records.push(Record::ChangeBroker {
        id: broker,
        epoch: known.epoch,
        fenced: Some(true),
        in_controlled_shutdown: Some(false),
    });
    records
}

/// Removes the broker from every ISR and elects new leaders for its partitions.
pub fn leave_isrs(cluster: ClusterState<'_>, broker: NodeId, leaving: Leaving) -> Vec<Record> {
    let concerned = |state: &PartitionState| {
        // This also covers the partitions that the broker leads, because a leader is in the ISR.
        state.isr.contains(&broker) || (leaving.unclean && state.elr.contains(&broker))
    };
    cluster
        .image
        .partitions_on(broker)
        .filter(|(_, state)| concerned(state))
        .filter_map(|(id, state)| without(cluster, id, state, broker, leaving))
        .collect()
}

fn without(
    cluster: ClusterState<'_>,
    id: PartitionId,
    state: &PartitionState,
    broker: NodeId,
    leaving: Leaving,
) -> Option<Record> {
    let isr: Vec<NodeId> = state.isr.iter().copied().filter(|id| *id != broker).collect();
    PartitionChangeBuilder {
        isr: Some(isr),
        going: Some(broker),
        unclean: leaving.unclean.then_some(broker),
        ..PartitionChangeBuilder::as_is(id, state)
    }
    .build(cluster)
}

/// Unfences the broker and runs elections for its leaderless partitions.
pub fn unfence(cluster: ClusterState<'_>, broker: NodeId) -> Vec<Record> {
    let Some(known) = cluster.image.broker(broker).filter(|broker| broker.fenced) else {
        return Vec::new();
    };
    let unfenced = Record::ChangeBroker {
        id: broker,
        epoch: known.epoch,
        fenced: Some(false),
        in_controlled_shutdown: None,
    };
    let waiting = cluster.image.partitions_on(broker).filter(|(_, state)| state.leader.is_none());
    std::iter::once(unfenced)
        .chain(waiting.filter_map(|(id, state)| {
            PartitionChangeBuilder {
                coming: Some(broker),
                ..PartitionChangeBuilder::as_is(id, state)
            }
            .build(cluster)
        }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;

    #[test]
    fn r27_partitions_change_before_the_fence_is_recorded() {
        let cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3], &[2, 3, 1]]);
        let records = fence(cluster.state(), NodeId(1));
        let fences: Vec<bool> =
            records.iter().map(|record| matches!(record, Record::ChangeBroker { .. })).collect();
        assert_eq!(fences, [false, false, true]);
    }

    #[test]
    fn r27_fencing_two_brokers_leaves_neither_as_leader() {
        // If both decisions used the same image, broker 2 would be elected although it is also
        // down.
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.fence(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
        cluster.fence(2);
        let state = cluster.partition("t", 0);
        assert_eq!((state.leader, state.isr.clone()), (Some(NodeId(3)), vec![NodeId(3)]));
    }

    #[test]
    fn fencing_twice_changes_nothing() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        cluster.fence(1);
        assert_eq!(fence(cluster.state(), NodeId(1)), []);
        assert_eq!(fence(cluster.state(), NodeId(9)), []);
    }

    /// Partitions that have since enabled unclean election are left to the bounded sweep (R29).
    #[test]
    fn fencing_ignores_unrelated_partitions() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        cluster.shrink("t", 0, &[1]);
        cluster.fence(1);
        cluster.set("t", "unclean.leader.election.enable", "true");
        cluster.fence(3);
        assert_eq!(cluster.partition("t", 0).leader, None);
        cluster.unfence(3);
        assert_eq!(cluster.partition("t", 0).leader, None);
        cluster.restart_uncleanly(3);
        assert_eq!(cluster.partition("t", 0).leader, None);
    }

    /// The topic allows unclean election, so broker 2 must be elected although it is outside the
    /// ISR.
    #[test]
    fn unclean_election_excludes_broker_being_fenced() {
        let mut cluster = Cluster::of(2).with_elr().with_topic("t", &[&[1, 2]]);
        cluster.set("t", "unclean.leader.election.enable", "true");
        cluster.shrink("t", 0, &[1]);
        cluster.fence(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
    }
}
