//! Broker sessions, kept in memory and reset on controller failover.

use std::collections::BTreeMap;

use crate::metadata::Image;
use crate::types::{Millis, NodeId};

/// Each broker's expiry time and metadata offset.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    session_ms: u64,
    brokers: BTreeMap<NodeId, Session>,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    /// The last time at which the session is live.
    expires_at: Millis,
    metadata_offset: i64,
    /// The broker has contacted this controller and the connection is still open.
    is_connected: bool,
}

impl Sessions {
    /// Starts a new session for every unfenced broker, because a newly active controller does not
    /// know when the previous one last received heartbeats.
    pub fn begin(session_ms: u64, image: &Image, now: Millis) -> Self {
        let fresh =
            Session { expires_at: now + session_ms, metadata_offset: -1, is_connected: false };
        let brokers = image.brokers().filter(|broker| !broker.fenced);
        Self { session_ms, brokers: brokers.map(|broker| (broker.id, fresh)).collect() }
    }

    /// Renews the session of `broker`.
    pub fn contact(&mut self, broker: NodeId, now: Millis) {
        let expires_at = now + self.session_ms;
        self.brokers
            .entry(broker)
            .and_modify(|session| {
                session.expires_at = session.expires_at.max(expires_at);
                session.is_connected = true;
            })
            .or_insert(Session { expires_at, metadata_offset: -1, is_connected: true });
    }

    /// Records that `broker` has read the metadata log up to `offset`.
    pub(crate) fn has_read(&mut self, broker: NodeId, offset: i64) {
        if let Some(session) = self.brokers.get_mut(&broker) {
            session.metadata_offset = offset;
        }
    }

    /// Returns the broker's metadata offset, or -1 if unknown.
    pub(crate) fn read_up_to(&self, broker: NodeId) -> i64 {
        self.brokers.get(&broker).map_or(-1, |session| session.metadata_offset)
    }

    /// Returns true if the broker has an unexpired session.
    pub(crate) fn is_live(&self, broker: NodeId, now: Millis) -> bool {
        self.brokers.get(&broker).is_some_and(|session| now <= session.expires_at)
    }

    pub(crate) fn is_connected(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|session| session.is_connected)
    }

    /// Records a disconnect, which may mean a crash. The session expires within `grace_ms` unless
    /// renewed.
    pub fn lost(&mut self, broker: NodeId, now: Millis, grace_ms: u64) {
        if let Some(session) = self.brokers.get_mut(&broker) {
            session.expires_at = session.expires_at.min(now + grace_ms);
            session.is_connected = false;
        }
    }

    pub fn forget(&mut self, broker: NodeId) {
        self.brokers.remove(&broker);
    }

    /// R27: returns the unfenced broker with the oldest expired session. Brokers are fenced one at
    /// a time so that each election sees the previous fencing.
    pub fn stale(&self, image: &Image, now: Millis) -> Option<NodeId> {
        self.brokers
            .iter()
            .filter(|(id, _)| image.broker(**id).is_some_and(|broker| !broker.fenced))
            .filter(|(_, session)| now > session.expires_at)
            .min_by_key(|(id, session)| (session.expires_at, **id))
            .map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::testing::Cluster;

    #[test]
    fn r27_expired_brokers_are_returned_one_at_a_time() {
        let mut cluster = Cluster::of(3);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        sessions.contact(NodeId(3), Millis(150));
        assert_eq!(sessions.stale(cluster.image(), Millis(100)), None);
        assert_eq!(sessions.stale(cluster.image(), Millis(200)), Some(NodeId(1)));
        cluster.fence(1);
        assert_eq!(sessions.stale(cluster.image(), Millis(200)), Some(NodeId(2)));
        cluster.fence(2);
        assert_eq!(sessions.stale(cluster.image(), Millis(200)), None);
    }

    #[test]
    fn disconnect_shortens_session_until_next_heartbeat() {
        let cluster = Cluster::of(2);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(1_000));
        sessions.lost(NodeId(1), Millis(1_050), 20);
        assert_eq!(sessions.stale(cluster.image(), Millis(1_070)), None);
        assert_eq!(sessions.stale(cluster.image(), Millis(1_071)), Some(NodeId(1)));
        sessions.contact(NodeId(1), Millis(1_060));
        assert_eq!(sessions.stale(cluster.image(), Millis(1_100)), None);
        // A disconnect never extends a session.
        sessions.lost(NodeId(2), Millis(1_099), 90);
        assert_eq!(sessions.stale(cluster.image(), Millis(1_101)), Some(NodeId(2)));
    }

    #[test]
    fn disconnect_shortens_a_session_that_is_longer_than_the_uptime() {
        let cluster = Cluster::of(1);
        let mut sessions = Sessions::begin(9_000, cluster.image(), Millis(0));
        sessions.lost(NodeId(1), Millis(500), 20);
        assert_eq!(sessions.stale(cluster.image(), Millis(521)), Some(NodeId(1)));
    }

    #[test]
    fn new_controller_starts_fresh_sessions() {
        let cluster = Cluster::of(3);
        let sessions = Sessions::begin(100, cluster.image(), Millis(5_000));
        assert_eq!(sessions.stale(cluster.image(), Millis(5_100)), None);
        assert!(sessions.is_live(NodeId(2), Millis(5_100)));
        assert!(!sessions.is_live(NodeId(9), Millis(5_100)));
    }

    #[test]
    fn a_broker_that_is_forgotten_has_no_session() {
        let cluster = Cluster::of(2);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        assert!(sessions.is_live(NodeId(1), Millis(100)));
        assert!(!sessions.is_live(NodeId(1), Millis(101)));
        sessions.forget(NodeId(1));
        assert!(!sessions.is_live(NodeId(1), Millis(0)));
        assert_eq!(sessions.stale(cluster.image(), Millis(101)), Some(NodeId(2)));
    }

    #[test]
    fn metadata_offset_is_unknown_until_reported() {
        let cluster = Cluster::of(1);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(0));
        assert_eq!(sessions.read_up_to(NodeId(1)), -1);
        sessions.has_read(NodeId(1), 7);
        sessions.contact(NodeId(2), Millis(0));
        assert_eq!([1, 2, 3].map(|id| sessions.read_up_to(NodeId(id))), [7, -1, -1]);
    }

    /// The broker failed together with the previous controller.
    #[test]
    fn session_expires_without_heartbeat_to_new_controller() {
        let cluster = Cluster::of(1);
        let sessions = Sessions::begin(100, cluster.image(), Millis(0));
        assert_eq!(sessions.stale(cluster.image(), Millis(101)), Some(NodeId(1)));
    }

    /// The broker's next heartbeat arrives on a new connection.
    #[test]
    fn disconnected_broker_gets_grace_period() {
        let cluster = Cluster::of(1);
        let mut sessions = Sessions::begin(100, cluster.image(), Millis(1_000));
        sessions.lost(NodeId(1), Millis(1_050), 20);
        assert_eq!(sessions.stale(cluster.image(), Millis(1_051)), None);
    }
}
