//! Locates partition leaders in the local metadata and sends them requests.

use std::time::Duration;

use kafka_protocol::messages::TopicName;
use kafka_protocol::protocol::{Request, StrBytes};
use replication::types::NodeId;
use tokio::sync::watch;
use tracing::debug;

use crate::config::Config;
use crate::net::peers::Peers;
use crate::quorum::Applied;

/// Timeout of a request to another broker. All these requests can be retried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Each concurrent transaction uses a connection, so a small pool would reconnect constantly.
const MAX_IDLE_CONNECTIONS: usize = 64;

/// The location of a partition's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    Local,
    Remote(NodeId),
    Leaderless,
    /// The partition does not exist.
    Unknown,
}

/// A client for the leaders of partitions.
#[derive(Debug)]
pub(crate) struct Leaders {
    me: NodeId,
    listener: String,
    metadata: watch::Receiver<Applied>,
    peers: Peers,
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

impl Leaders {
    pub(crate) fn new(config: &Config, metadata: watch::Receiver<Applied>) -> Self {
        let peers = Peers::with_max_idle(MAX_IDLE_CONNECTIONS);
        Self { me: config.node, listener: config.inter_broker_listener.clone(), metadata, peers }
    }

    pub(super) fn route(&self, topic: &str, index: i32) -> Route {
        self.route_in(&self.metadata.borrow(), topic, index)
    }

    fn route_in(&self, applied: &Applied, topic: &str, index: i32) -> Route {
        let topic = applied.state.0.topic_by_name(topic);
        match topic.and_then(|topic| topic.partitions.get(&index)).map(|state| state.leader) {
            Some(Some(leader)) if leader == self.me => Route::Local,
            Some(Some(leader)) => Route::Remote(leader),
            Some(None) => Route::Leaderless,
            None => Route::Unknown,
        }
    }

    fn address(&self, broker: NodeId) -> Option<String> {
        let applied = self.metadata.borrow();
        let listener = applied.state.0.broker(broker)?.listener(&self.listener)?;
        Some(format!("{}:{}", listener.host, listener.port))
    }

    /// Sends `request` to `leader`. Returns `None` if that fails, or as soon as `leader` no longer
    /// leads the partition, so that a failover does not have to wait for the timeout.
    pub(super) async fn call<R: Request>(
        &self,
        leader: NodeId,
        (topic, index): (&str, i32),
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let address = self.address(leader)?;
        let exchange = async {
            let mut connection = self.peers.connection(&address, REQUEST_TIMEOUT).await?;
            let response = connection.call(version, request, REQUEST_TIMEOUT).await;
            self.peers.done(connection, &response);
            response
        };
        let mut metadata = self.metadata.clone();
        let has_moved = |now: &Applied| self.route_in(now, topic, index) != Route::Remote(leader);
        tokio::select! {
            biased;
            response = exchange => {
                response.inspect_err(|error| debug!(%error, "transaction request failed")).ok()
            }
            _ = metadata.wait_for(has_moved) => None,
        }
    }
}
