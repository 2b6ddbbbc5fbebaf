//! Adapts the wire client to the rig's nodes, partition names and deadlines.

use std::net::Ipv4Addr;
use std::time::Duration;

use history::Key;
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::protocol::Request;
use wire::requests::Target;
use wire::versions::Versions;
use wire::{Api, Call, Connection, Pool, Timeout, WireError};

use crate::nodes::advertised::latency_allowance;
use crate::nodes::node::{NodeSpec, OBSERVER_PORT};
use crate::shared::deadline::Deadline;

/// Timeout after which a broker counts as unresponsive. A healthy one responds in milliseconds.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_millis(1500);

/// Returns a request timeout that is extended while the run is starved of CPU.
pub(crate) const fn request_timeout(duration: Duration) -> Timeout {
    Timeout {
        duration,
        sleep: |budget| {
            Box::pin(async move {
                Deadline::for_attempt(budget.saturating_add(latency_allowance())).expired().await;
            })
        },
    }
}

pub(super) fn observer_address(node: &NodeSpec) -> String {
    node.endpoint(OBSERVER_PORT)
}

/// Sends a request to a broker's observer listener over a pooled connection.
pub(crate) fn send<'a, R: Api>(
    node: &NodeSpec,
    versions: Versions,
    request: &'a R,
    timeout: Duration,
) -> Call<'a, R::Response> {
    send_to_port(node, OBSERVER_PORT, versions, request, timeout)
}

pub(super) fn send_to_port<'a, R: Api>(
    node: &NodeSpec,
    port: u16,
    versions: Versions,
    request: &'a R,
    timeout: Duration,
) -> Call<'a, R::Response> {
    let address = node.endpoint(port);
    request_timeout(timeout).apply(&address, Pool::shared().send(&address, versions, request))
}

/// Sends any request on a new connection, using the newest of `versions` that the node supports.
/// CPU starvation extends `timeout`.
pub async fn send_once<R: Request>(
    address: Ipv4Addr,
    port: u16,
    versions: Versions,
    request: &R,
    timeout: Duration,
) -> Result<R::Response, WireError> {
    let address = format!("{address}:{port}");
    let exchange =
        async { Connection::open(&address).await?.send_generic(versions, request).await };
    request_timeout(timeout).run(&address, exchange).await
}

/// Converts a partition name and leader epoch to a request target. Returns `None` if `partition`
/// does not have the form `topic-index`.
pub(crate) fn target(partition: &Key, leader_epoch: i32) -> Option<Target<'_>> {
    partition.split().map(|(topic, partition)| Target { topic, partition, leader_epoch })
}

pub(crate) fn fetched_partitions(
    response: &FetchResponse,
) -> impl Iterator<Item = (Key, &PartitionData)> {
    response.responses.iter().flat_map(|topic| {
        topic.partitions.iter().map(|data| (Key::new(&topic.topic, data.partition_index), data))
    })
}
