//! Decides whether a node of an existing cluster serves its clients.
//!
//! An open port proves nothing, because the kernel accepts connections for a process that is paused
//! or still starting. Nor does a broker's own metadata, which is stale after a pause. A broker
//! therefore serves if it responds, and another one lists it as alive. Whether its replicas catch up
//! is for the checkers to decide.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use wire::{Connection, WireError, requests};

use super::visibility::BROKER_TIMEOUT;
use crate::nodes::node::NodeName;
use crate::probe::client::request_timeout;
use crate::probe::versions;

/// The frame of an `ApiVersions` v0 request without a client ID.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

/// Checks that broker `node` is listed by one of the other `brokers`, unless none responds, and
/// that it responds at the listed address. `endpoint` is its last known one.
pub async fn check_serving(
    node: NodeName,
    endpoint: &str,
    brokers: &[String],
) -> Result<(), String> {
    let others = brokers.iter().filter(|other| *other != endpoint);
    let mut views: FuturesUnordered<_> = others.map(|it| listed_address(node, it)).collect();
    let mut address = Some(endpoint.to_owned());
    while let Some(view) = views.next().await {
        if let Ok(listed) = view {
            address = listed;
            if address.is_some() {
                break;
            }
        }
    }
    let address = address.ok_or("the other brokers do not list it as alive")?;
    let own = listed_address(node, &address).await.map_err(|error| error.to_string())?;
    own.map(drop).ok_or_else(|| "it does not list itself as alive".to_owned())
}

/// Returns the address of `node` in the metadata of `broker`.
async fn listed_address(node: NodeName, broker: &str) -> Result<Option<String>, WireError> {
    let listed = listed_brokers(broker, broker, BROKER_TIMEOUT).await?;
    let own = listed.into_iter().find(|it| it.0 == node);
    Ok(own.map(|(_, host, port)| wire::endpoint(&host, port.into())))
}

/// Returns the ID, host and port of each broker in the metadata of `broker`, which listens at `target`.
pub(crate) async fn listed_brokers(
    broker: &str,
    target: &str,
    timeout: Duration,
) -> Result<Vec<(NodeName, String, u16)>, WireError> {
    let request = requests::metadata(&[]);
    let exchange = async {
        Connection::open_via(broker, target).await?.send(versions::METADATA, &request).await
    };
    let brokers = request_timeout(timeout).run(broker, exchange).await?.brokers;
    let listed = brokers.iter().filter_map(|it| {
        let node = NodeName::new(it.node_id.0.cast_unsigned());
        Some((node, it.host.to_string(), it.port.try_into().ok()?))
    });
    Ok(listed.collect())
}

/// Checks that the listener at `address` processes requests, for a caller that cannot request
/// metadata. It needs no credentials: SASL permits `ApiVersions`, and TLS responds with an alert.
pub async fn check_listening(address: &str) -> Result<(), String> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&API_VERSIONS).await?;
        stream.read_u8().await
    };
    let exchange = async { exchange.await.map_err(|it| WireError::disconnected(address, &it)) };
    let response = request_timeout(BROKER_TIMEOUT).run(address, exchange).await;
    response.map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::MetadataResponse;
    use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
    use tokio::net::TcpListener;
    use wire::mock::MockBroker;

    use super::*;

    /// Starts a broker that lists node 1 at `listed`, if that is given.
    async fn broker(listed: Option<&str>) -> MockBroker {
        let listed = listed.and_then(|it| it.rsplit_once(':')).map(|(host, port)| {
            let broker = MetadataResponseBroker::default().with_node_id(1.into());
            broker.with_host(host.to_owned().into()).with_port(port.parse().unwrap())
        });
        let response = MetadataResponse::default().with_brokers(listed.into_iter().collect());
        MockBroker::start(move |request| request.reply(&response)).await.unwrap()
    }

    /// Starts a listener that sends `bytes` to each client, and disconnects.
    async fn listener(bytes: &'static [u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let _ = client.read(&mut [0; 100]).await;
                let _ = client.write_all(bytes).await;
            }
        });
        address
    }

    #[tokio::test]
    async fn broker_serves_only_if_it_responds_and_is_listed() {
        let down = listener(&[]).await;
        let own = broker(Some(&down)).await;
        let own = own.address().to_string();
        let (aware, unaware) = (broker(Some(&own)).await, broker(None).await);
        let (aware, unaware) = (aware.address().to_string(), unaware.address().to_string());
        for (endpoint, others, serves) in [
            (&own, vec![&own, &unaware], false),
            (&own, vec![&unaware, &aware], true),
            (&own, vec![&down], true),
            (&down, vec![], false),
            (&unaware, vec![], false),
            // Its address has changed with a restart.
            (&down, vec![&aware], true),
        ] {
            let others: Vec<String> = others.into_iter().cloned().collect();
            let result = check_serving(NodeName::new(1), endpoint, &others).await;
            assert_eq!(result.is_ok(), serves, "{endpoint} {others:?}: {result:?}");
        }
    }

    #[tokio::test]
    async fn tls_alert_is_a_response_but_an_accepted_connection_is_not() {
        assert_eq!(check_listening(&listener(&[0x15, 3, 3, 0, 2, 2, 0x50]).await).await, Ok(()));
        assert!(check_listening(&listener(&[]).await).await.is_err());
    }
}
