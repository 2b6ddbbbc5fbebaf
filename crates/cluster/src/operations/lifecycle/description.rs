//! Queries a broker that may differ from Kafka for its API versions and its address.

use std::time::Duration;

use kafka_protocol::messages::{ApiKey, MetadataResponse};
use tokio::net::lookup_host;
use wire::tolerate_trailing_bytes;
use wire::versions::Versions;
use wire::{Connection, WireError, requests};

use crate::nodes::node::NodeSpec;
use crate::probe::client::request_timeout;
use crate::probe::versions;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// One broker's description of itself.
pub(super) struct Description {
    pub(super) apis: Vec<(i16, Versions)>,
    /// It has the addresses of the hosts whose names resolve.
    pub(super) metadata: MetadataResponse,
}

impl Description {
    /// Queries the node's client port. Trailing bytes in its responses are tolerated from now on.
    pub(super) async fn of(node: &NodeSpec) -> Result<Self, WireError> {
        tolerate_trailing_bytes(&any_port(node));
        let (address, request) = (node.client_endpoint(), requests::metadata(&[]));
        let exchange = async {
            let mut connection = Connection::open(&address).await?;
            let mut metadata = connection.send(versions::METADATA, &request).await?;
            for broker in &mut metadata.brokers {
                broker.host = resolved(&broker.host).await.map_or(broker.host.clone(), Into::into);
            }
            let keys = ApiKey::iter().map(|api| api as i16);
            let apis = keys.filter_map(|key| Some((key, connection.supported_versions(key)?)));
            Ok(Self { apis: apis.collect(), metadata })
        };
        request_timeout(ATTEMPT_TIMEOUT).run(&address, exchange).await
    }

    /// Returns the ID and the port with which `node` is listed.
    pub(super) fn entry(&self, node: &NodeSpec) -> Option<(i32, i32)> {
        let host = node.address.to_string();
        let found = self.metadata.brokers.iter().find(|broker| broker.host.as_str() == host);
        found.map(|broker| (broker.node_id.0, broker.port))
    }
}

/// Returns the address at which clients would look for `host`, unless that is on this host.
async fn resolved(host: &str) -> Option<String> {
    let mut addresses = lookup_host((host, 0)).await.ok()?.map(|it| it.ip());
    addresses.next().filter(|it| !it.is_loopback()).map(|it| it.to_string())
}

/// Returns the prefix of all endpoints of `node`.
pub(super) fn any_port(node: &NodeSpec) -> String {
    format!("{}:", node.address)
}
