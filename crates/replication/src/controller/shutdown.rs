//! Controlled shutdown: R28.

use crate::controller::ClusterState;
use crate::controller::election::Leaving;
use crate::controller::fencing::leave_isrs;
use crate::controller::sessions::Sessions;
use crate::metadata::{Image, Record};
use crate::types::NodeId;

/// R28: records the controlled shutdown first, so that no leader adds the broker back (R2, R36),
/// then removes it from ISRs and elects new leaders. Does nothing for a fenced broker.
pub fn begin(cluster: ClusterState<'_>, broker: NodeId) -> Vec<Record> {
    let Some(known) = cluster.image.broker(broker).filter(|broker| !broker.fenced) else {
        return Vec::new();
    };
    let leaving = Record::ChangeBroker {
        id: broker,
        epoch: known.epoch,
        fenced: None,
        in_controlled_shutdown: Some(true),
    };
    std::iter::once(leaving).chain(go_on(cluster, broker)).collect()
}

/// Moves any remaining leadership away from the broker.
pub fn go_on(cluster: ClusterState<'_>, broker: NodeId) -> Vec<Record> {
    leave_isrs(cluster, broker, Leaving { unclean: false })
}

/// R28: returns true once the broker leads no partition and all active brokers have read its
/// shutdown record.
pub(crate) fn may_go(image: &Image, sessions: &Sessions, broker: NodeId) -> bool {
    let Some(shutdown_index) = image.broker(broker).and_then(|broker| broker.shutdown_index) else {
        return false;
    };
    !image.leads_any(broker)
        && image
            .brokers()
            .filter(|other| other.is_active())
            .all(|other| sessions.read_up_to(other.id) >= shutdown_index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;
    use crate::types::Millis;

    #[test]
    fn r28_shutdown_record_precedes_partition_changes() {
        let cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        let records = begin(cluster.state(), NodeId(1));
        assert!(matches!(
            records[0],
            Record::ChangeBroker { in_controlled_shutdown: Some(true), .. }
        ));
        assert!(matches!(records[1], Record::ChangePartition { .. }));
    }

    #[test]
    fn r28_shutdown_is_granted_once_all_brokers_see_the_handoff() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let index = cluster.apply(&begin(cluster.state(), NodeId(1)));
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
        assert!(!may_go(cluster.image(), &sessions, NodeId(1)));
        sessions.has_read(NodeId(2), index);
        sessions.has_read(NodeId(3), index - 1);
        assert!(
            !may_go(cluster.image(), &sessions, NodeId(1)),
            "broker 3 could still add it to an ISR"
        );
        sessions.has_read(NodeId(3), index);
        assert!(may_go(cluster.image(), &sessions, NodeId(1)));
    }

    #[test]
    fn r28_sole_replica_may_shut_down_once_partition_is_leaderless() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1]]);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let index = cluster.apply(&begin(cluster.state(), NodeId(1)));
        sessions.has_read(NodeId(2), index);
        // There is no other replica, so the partition goes offline.
        assert_eq!(cluster.partition("t", 0).leader, None);
        assert!(may_go(cluster.image(), &sessions, NodeId(1)));
    }

    #[test]
    fn r28_shutdown_is_denied_while_broker_leads() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let records = begin(cluster.state(), NodeId(1));
        let index = cluster.apply(&records[..1]);
        sessions.has_read(NodeId(2), index);
        assert!(!may_go(cluster.image(), &sessions, NodeId(1)));
        cluster.apply(&records[1..]);
        assert!(may_go(cluster.image(), &sessions, NodeId(1)));
        assert!(
            !may_go(cluster.image(), &sessions, NodeId(2)),
            "broker 2 did not request a shutdown"
        );
    }

    #[test]
    fn shutdown_of_fenced_broker_changes_no_isr() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        cluster.fence(1);
        assert_eq!(begin(cluster.state(), NodeId(1)), []);
    }
}
