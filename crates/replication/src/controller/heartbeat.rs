//! BrokerHeartbeat: fencing, unfencing and controlled shutdown on request.

use crate::controller::sessions::Sessions;
use crate::controller::{ClusterState, ControllerError, ErrorKind, fencing, shutdown};
use crate::metadata::Record;
use crate::types::{BrokerEpoch, Millis, NodeId};

/// A `BrokerHeartbeat` request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    pub broker: NodeId,
    pub epoch: BrokerEpoch,
    /// The highest metadata offset that the broker has applied.
    pub metadata_offset: i64,
    pub want_fence: bool,
    pub want_shut_down: bool,
}

/// A `BrokerHeartbeat` response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The broker has applied its own registration record.
    pub is_caught_up: bool,
    pub is_fenced: bool,
    pub should_shut_down: bool,
}

/// Handles a `BrokerHeartbeat` request.
///
/// # Errors
///
/// `BROKER_ID_NOT_REGISTERED`, or `STALE_BROKER_EPOCH` if the broker has a newer registration.
pub fn decide(
    cluster: ClusterState<'_>,
    sessions: &mut Sessions,
    beat: &Heartbeat,
    now: Millis,
) -> Result<(Vec<Record>, Reply), ControllerError> {
    let broker = cluster.image.broker(beat.broker).ok_or_else(|| {
        ControllerError::new(
            ErrorKind::BrokerIdNotRegistered,
            format!("broker {} is not registered", beat.broker),
        )
    })?;
    if broker.epoch != beat.epoch {
        return Err(ControllerError::new(
            ErrorKind::StaleBrokerEpoch,
            format!("broker {} is registered with epoch {}", beat.broker, broker.epoch),
        ));
    }
    sessions.contact(beat.broker, now);
    sessions.has_read(beat.broker, beat.metadata_offset);
    let is_caught_up = beat.metadata_offset >= broker.epoch.0;
    let reply = |records: Vec<Record>, is_fenced, should_shut_down| {
        Ok((records, Reply { is_caught_up, is_fenced, should_shut_down }))
    };
    if broker.fenced {
        return match (beat.want_shut_down, beat.want_fence || !is_caught_up) {
            // A fenced broker leads nothing, so it can shut down immediately.
            (true, _) => reply(Vec::new(), true, true),
            (false, true) => reply(Vec::new(), true, false),
            (false, false) => reply(fencing::unfence(cluster, beat.broker), false, false),
        };
    }
    if beat.want_shut_down || broker.in_controlled_shutdown {
        if !broker.in_controlled_shutdown {
            return reply(shutdown::begin(cluster, beat.broker), false, false);
        }
        if shutdown::may_go(cluster.image, sessions, beat.broker) {
            return reply(fencing::fence(cluster, beat.broker), true, true);
        }
        return reply(shutdown::go_on(cluster, beat.broker), false, false);
    }
    if beat.want_fence {
        return reply(fencing::fence(cluster, beat.broker), true, false);
    }
    reply(Vec::new(), false, false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;

    fn beat(cluster: &Cluster, broker: i32, offset: i64) -> Heartbeat {
        let id = NodeId(broker);
        Heartbeat {
            broker: id,
            epoch: cluster.image().broker(id).unwrap().epoch,
            metadata_offset: offset,
            want_fence: false,
            want_shut_down: false,
        }
    }

    #[test]
    fn broker_is_unfenced_once_it_has_applied_its_registration() {
        let mut cluster = Cluster::fenced(1);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let epoch = cluster.image().broker(NodeId(1)).unwrap().epoch.0;
        let behind = beat(&cluster, 1, epoch - 1);
        let (records, reply) = decide(cluster.state(), &mut sessions, &behind, Millis(1)).unwrap();
        assert!(records.is_empty() && reply.is_fenced && !reply.is_caught_up);
        let there = beat(&cluster, 1, epoch);
        let (records, reply) = decide(cluster.state(), &mut sessions, &there, Millis(1)).unwrap();
        assert!(!reply.is_fenced && reply.is_caught_up);
        cluster.apply(&records);
        assert!(cluster.image().is_active(NodeId(1)));
    }

    #[test]
    fn a_stale_broker_epoch_is_refused() {
        let cluster = Cluster::of(1);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let stale = Heartbeat { epoch: BrokerEpoch(0), ..beat(&cluster, 1, 9) };
        let error = decide(cluster.state(), &mut sessions, &stale, Millis(1)).unwrap_err();
        assert_eq!(error.kind, ErrorKind::StaleBrokerEpoch);
        let unknown = Heartbeat { broker: NodeId(9), ..stale };
        let error = decide(cluster.state(), &mut sessions, &unknown, Millis(1)).unwrap_err();
        assert_eq!(error.kind, ErrorKind::BrokerIdNotRegistered);
    }

    #[test]
    fn broker_stays_fenced_while_want_fence_is_set() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let serves = beat(&cluster, 1, 99);
        let fenced = Heartbeat { want_fence: true, ..serves };
        let mut say = |cluster: &mut Cluster, beat: &Heartbeat| {
            let (records, reply) = decide(cluster.state(), &mut sessions, beat, Millis(1)).unwrap();
            cluster.apply(&records);
            (records.len(), reply.is_fenced, reply.should_shut_down)
        };
        assert_eq!(say(&mut cluster, &serves), (0, false, false));
        assert_eq!(say(&mut cluster, &fenced), (2, true, false));
        assert_eq!(cluster.partition("t", 0).isr, [NodeId(2)]);
        assert_eq!(say(&mut cluster, &fenced), (0, true, false));
        let goes = Heartbeat { want_shut_down: true, ..serves };
        assert_eq!(
            say(&mut cluster, &goes),
            (0, true, true),
            "the broker may shut down immediately"
        );
        assert_eq!(say(&mut cluster, &serves), (1, false, false));
        assert!(cluster.image().is_active(NodeId(1)));
    }

    #[test]
    fn r28_shutdown_is_granted_once_other_brokers_catch_up() {
        let mut cluster = Cluster::of(2).with_topic("t", &[&[1, 2]]);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        let goes = Heartbeat { want_shut_down: true, ..beat(&cluster, 1, 99) };
        let other = beat(&cluster, 2, 99);
        let mut say = |cluster: &mut Cluster, beat: &Heartbeat| {
            let (records, reply) = decide(cluster.state(), &mut sessions, beat, Millis(1)).unwrap();
            cluster.apply(&records);
            (reply.is_fenced, reply.should_shut_down)
        };
        assert_eq!(say(&mut cluster, &Heartbeat { metadata_offset: 0, ..other }), (false, false));
        assert_eq!(say(&mut cluster, &goes), (false, false));
        assert_eq!(cluster.partition("t", 0).leader, Some(NodeId(2)));
        assert_eq!(
            say(&mut cluster, &goes),
            (false, false),
            "broker 2 has not seen the shutdown record"
        );
        assert_eq!(say(&mut cluster, &other), (false, false));
        // Controlled shutdown continues even if later heartbeats omit the flag.
        let on = Heartbeat { want_shut_down: false, ..goes };
        assert_eq!(say(&mut cluster, &on), (true, true));
        assert!(cluster.image().broker(NodeId(1)).unwrap().fenced);
    }

    #[test]
    fn heartbeat_unfences_expired_broker() {
        let mut cluster = Cluster::of(1);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        cluster.fence(1);
        let beat = beat(&cluster, 1, 99);
        assert!(!decide(cluster.state(), &mut sessions, &beat, Millis(101)).unwrap().1.is_fenced);
    }
}
