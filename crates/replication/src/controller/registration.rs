//! Broker registration, which assigns a new broker epoch.

use crate::controller::election::Leaving;
use crate::controller::sessions::Sessions;
use crate::controller::{ClusterState, ControllerError, ErrorKind, fencing};
use crate::metadata::{BrokerRegistration, Record};
use crate::types::{BrokerEpoch, Millis, NodeId};

/// Registers a broker as fenced. Does nothing if this incarnation is already registered.
///
/// A broker that registers again is removed from its ISRs. If `previous` is not the epoch of its
/// last registration, its shutdown counts as unclean and it may have lost unflushed records, so it
/// is also excluded from every ELR (KIP-966), if that feature is enabled.
///
/// The previous process is considered dead once its session expires, or if it is disconnected and
/// the new one has the same listeners, which two processes cannot share.
///
/// # Errors
/// `DUPLICATE_BROKER_REGISTRATION` while another process under the same id is alive.
pub fn register(
    cluster: ClusterState<'_>,
    sessions: &Sessions,
    requested: BrokerRegistration,
    previous: BrokerEpoch,
    now: Millis,
) -> Result<Vec<Record>, ControllerError> {
    let mut records = Vec::new();
    if let Some(known) = cluster.image.broker(requested.id) {
        if known.incarnation == requested.incarnation {
            return Ok(records);
        }
        let took_its_place =
            known.listeners == requested.listeners && !sessions.is_connected(requested.id);
        let is_live = sessions.is_live(requested.id, now) && !took_its_place;
        if !known.fenced && !known.in_controlled_shutdown && is_live {
            return Err(ControllerError::new(
                ErrorKind::DuplicateBrokerRegistration,
                format!("another live process is already registered as broker {}", requested.id),
            ));
        }
        let unclean = previous != known.epoch;
        records.extend(fencing::leave_isrs(cluster, requested.id, Leaving { unclean }));
    } else {
        // Earlier releases left an unregistered broker in its ELRs.
        records.extend(fencing::leave_isrs(cluster, requested.id, Leaving { unclean: true }));
    }
    records.push(Record::RegisterBroker(requested));
    Ok(records)
}

/// Unregisters a broker. A broker that is still running will register again.
///
/// R30: it leaves every ELR, because without its broker epoch a clean shutdown cannot be verified.
///
/// # Errors
/// `BROKER_ID_NOT_REGISTERED`.
pub fn unregister(cluster: ClusterState<'_>, id: NodeId) -> Result<Vec<Record>, ControllerError> {
    let known = cluster.image.broker(id).ok_or_else(|| {
        let reason = format!("broker {id} is not registered");
        ControllerError::new(ErrorKind::BrokerIdNotRegistered, reason)
    })?;
    let mut records = fencing::leave_isrs(cluster, id, Leaving { unclean: true });
    records.push(Record::UnregisterBroker { id, epoch: known.epoch });
    Ok(records)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::controller::testing::{Cluster, registration};

    #[test]
    fn duplicate_registration_is_rejected_until_session_expires() {
        let cluster = Cluster::of(3);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        sessions.contact(NodeId(1), Millis(0));
        let another = BrokerRegistration { incarnation: Uuid::from_u128(99), ..registration(1) };
        let at = |now| {
            register(cluster.state(), &sessions, another.clone(), BrokerEpoch(-1), Millis(now))
        };
        assert_eq!(at(50).unwrap_err().kind, ErrorKind::DuplicateBrokerRegistration);
        assert!(at(101).is_ok());
    }

    /// Regression test: a restarted single node was unavailable until its old session expired.
    #[test]
    fn same_listeners_replace_disconnected_broker_immediately() {
        let cluster = Cluster::of(3);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let next = BrokerRegistration { incarnation: Uuid::from_u128(99), ..registration(1) };
        let elsewhere = BrokerRegistration { listeners: Vec::new(), ..next.clone() };
        let is_taken = |sessions: &Sessions, requested: &BrokerRegistration| {
            let requested = requested.clone();
            register(cluster.state(), sessions, requested, BrokerEpoch(-1), Millis(1)).is_ok()
        };
        // The controller has just taken over, so the old broker process has not contacted it.
        assert!(is_taken(&sessions, &next) && !is_taken(&sessions, &elsewhere));
        sessions.contact(NodeId(1), Millis(0));
        assert!(!is_taken(&sessions, &next));
        sessions.lost(NodeId(1), Millis(0), 50);
        assert!(is_taken(&sessions, &next) && !is_taken(&sessions, &elsewhere));
    }

    #[test]
    fn repeated_registration_of_same_incarnation_is_noop() {
        let cluster = Cluster::of(3);
        let sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let again =
            register(cluster.state(), &sessions, registration(1), BrokerEpoch(-1), Millis(1));
        assert_eq!(again, Ok(Vec::new()));
    }

    #[test]
    fn a_new_incarnation_is_fenced_and_out_of_the_isr() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2, 3]]);
        cluster.fence(2);
        let sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let another = BrokerRegistration { incarnation: Uuid::from_u128(99), ..registration(2) };
        let records =
            register(cluster.state(), &sessions, another, BrokerEpoch(-1), Millis(0)).unwrap();
        let index = cluster.apply(&records);
        let broker = cluster.image().broker(NodeId(2)).unwrap();
        assert_eq!((broker.epoch, broker.fenced), (BrokerEpoch(index), true));
        assert_eq!(cluster.partition("t", 0).isr, [NodeId(1), NodeId(3)]);
    }

    #[test]
    fn unregistering_broker_moves_leadership() {
        let mut cluster = Cluster::of(3).with_topic("t", &[&[1, 2]]);
        cluster.apply(&unregister(cluster.state(), NodeId(1)).unwrap());
        assert!(cluster.image().broker(NodeId(1)).is_none());
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
        let again = unregister(cluster.state(), NodeId(1)).unwrap_err();
        assert_eq!(again.kind, ErrorKind::BrokerIdNotRegistered);
    }

    #[test]
    fn fenced_or_stopping_broker_does_not_block_registration() {
        let another = BrokerRegistration {
            incarnation: Uuid::from_u128(99),
            listeners: Vec::new(),
            ..registration(1)
        };
        let is_taken = |cluster: &Cluster| {
            let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
            sessions.contact(NodeId(1), Millis(0));
            let requested = another.clone();
            register(cluster.state(), &sessions, requested, BrokerEpoch(-1), Millis(1)).is_ok()
        };
        let mut cluster = Cluster::of(2);
        assert!(!is_taken(&cluster));
        cluster.begin_shutdown(1);
        assert!(is_taken(&cluster));
        cluster.fence(1);
        assert!(is_taken(&cluster));
    }

    /// KIP-966: reporting the previous broker epoch means that all logs were flushed.
    #[test]
    fn after_a_clean_shutdown_a_broker_keeps_its_place_in_the_elr() {
        let mut cluster = Cluster::of(2).with_elr().with_topic("t", &[&[1, 2]]);
        cluster.set("t", "min.insync.replicas", "2");
        cluster.fence(2);
        assert_eq!(cluster.partition("t", 0).elr, [NodeId(2)]);
        let another = BrokerRegistration { incarnation: Uuid::from_u128(99), ..registration(2) };
        let sessions = Sessions::default();
        let previous = cluster.epoch(2);
        let records = register(cluster.state(), &sessions, another, previous, Millis(0)).unwrap();
        cluster.apply(&records);
        assert_eq!(cluster.partition("t", 0).elr, [NodeId(2)]);
        cluster.restart_uncleanly(2);
        assert_eq!(cluster.partition("t", 0).elr, []);
    }

    /// All nodes stopped together, so no controller could complete the shutdown.
    #[test]
    fn registration_clears_controlled_shutdown() {
        let mut cluster = Cluster::of(2);
        cluster.begin_shutdown(1);
        cluster.restart_uncleanly(1);
        cluster.unfence(1);
        assert!(cluster.image().is_active(NodeId(1)));
    }

    /// The last records were acknowledged but not fsynced.
    #[test]
    fn uncleanly_restarted_leader_loses_leadership() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        cluster.restart_uncleanly(1);
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
    }

    fn with_brokers_2_and_3_in_elr() -> Cluster {
        let mut cluster = Cluster::of(3).with_elr().with_topic("t", &[&[1, 2, 3]]);
        cluster.set("t", "min.insync.replicas", "3");
        cluster.fence(2);
        cluster.fence(3);
        cluster
    }

    #[test]
    fn r30_unregistered_broker_is_not_eligible() {
        let mut cluster = with_brokers_2_and_3_in_elr();
        for id in [2, 1] {
            cluster.apply(&unregister(cluster.state(), NodeId(id)).unwrap());
            assert_eq!(cluster.partition("t", 0).elr, [NodeId(3)]);
        }
    }

    #[test]
    fn unknown_broker_leaves_the_elr_when_it_registers() {
        let mut cluster = with_brokers_2_and_3_in_elr();
        cluster.apply(&[Record::UnregisterBroker { id: NodeId(2), epoch: cluster.epoch(2) }]);
        cluster.restart_uncleanly(2);
        assert_eq!(cluster.partition("t", 0).elr, [NodeId(3)]);
    }
}
