//! Carries the metadata log's messages over the connections between nodes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use replication::types::NodeId;

use crate::net::connection::RequestError;
use crate::net::peers::Peers;
use crate::quorum::{Transport, TransportError};

/// The API key that marks metadata quorum messages. It is outside the range that Kafka uses.
pub(crate) const QUORUM_KEY: i16 = 0x7000;

/// A transport that sends metadata quorum messages as frames with API key [`QUORUM_KEY`].
#[derive(Debug)]
pub(crate) struct QuorumLink {
    peers: Arc<Peers>,
}

impl QuorumLink {
    /// Uses the connections of `peers`.
    pub(crate) fn new(peers: Arc<Peers>) -> Self {
        Self { peers }
    }
}

#[async_trait]
impl Transport for QuorumLink {
    async fn call(
        &self,
        _to: NodeId,
        address: &str,
        rpc: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, TransportError> {
        let transport_error = |error: RequestError| TransportError::new(error.to_string());
        let mut connection =
            self.peers.connection(address, deadline).await.map_err(transport_error)?;
        let response = connection.exchange_raw(QUORUM_KEY, &rpc, deadline).await;
        self.peers.done(connection, &response);
        response.map_err(transport_error)
    }
}
