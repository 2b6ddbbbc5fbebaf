//! Finds the brokers of a cluster, and checks that each is reachable at its advertised address.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, select_ok};
use kafka_protocol::messages::{ApiVersionsRequest, MetadataResponse};
use wire::versions::Versions;
use wire::{Connection, Timeout, WireError, requests, security};
use wire::{OpenError, OpenStage, endpoint};

use super::features::SupportedApis;
use crate::nodes::advertised;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::versions;
use crate::shared::not_done::NotDone;

/// The live brokers of a cluster.
#[derive(Clone, Debug)]
pub struct Brokers {
    pub cluster_id: Option<String>,
    pub nodes: Vec<NodeSpec>,
    pub apis: SupportedApis,
}

/// Pairs of API key and supported versions.
type Apis = Vec<(i16, Versions)>;

/// Requests metadata from the first of the comma-separated `bootstrap` servers to respond, and then
/// from every broker that it lists. `timeout` applies to each of the two steps.
pub async fn discover(bootstrap: &str, timeout: Duration) -> Result<Brokers, NotDone> {
    security::current().await_token().await.map_err(NotDone::InTime)?;
    let attempts = bootstrap.split(',').map(|address| {
        Box::pin(async move {
            match metadata(address, timeout).await {
                // Stop at a rejection, which a later timeout of another server would hide.
                result @ (Ok(_) | Err(WireError::Refused { .. })) => Ok(result),
                Err(error) => Err(error),
            }
        })
    });
    let listed = select_ok(attempts).await.and_then(|(first, _)| first);
    let (listed, _) =
        listed.map_err(|error| NotDone::InTime(format!("cannot connect to {error}")))?;
    let nodes = nodes_of(&listed)?;
    let checks = nodes.iter().map(|node| async {
        let (id, address) = (node.name.id(), node.client_endpoint());
        match metadata(&address, timeout).await {
            Ok((own, apis)) if own.cluster_id == listed.cluster_id => Ok((node.name, apis)),
            Ok(_) => Err(format!("broker {id} advertises {address}: it is in another cluster")),
            Err(error) => Err(format!("broker {id} advertises {error}")),
        }
    });
    let results = join_all(checks).await;
    let problems: Vec<String> = results.iter().filter_map(|it| it.clone().err()).collect();
    if !problems.is_empty() {
        return Err(NotDone::InTime(format!(
            "the bootstrap server responds, but not every broker is reachable from this host; \
             check advertised.listeners and firewalls:\n  {}",
            problems.join("\n  ")
        )));
    }
    let apis = results.into_iter().flatten().collect();
    Ok(Brokers { cluster_id: listed.cluster_id.map(|id| id.to_string()), nodes, apis })
}

fn nodes_of(metadata: &MetadataResponse) -> Result<Vec<NodeSpec>, NotDone> {
    let mut by_address = BTreeMap::new();
    for broker in &metadata.brokers {
        let (id, address) = (broker.node_id.0.cast_unsigned(), endpoint(&broker.host, broker.port));
        if let Some(other) = by_address.insert(address.clone(), id) {
            return Err(NotDone::InTime(format!(
                "brokers {other} and {id} both advertise {address}; check advertised.listeners"
            )));
        }
    }
    if by_address.is_empty() {
        return Err(NotDone::InTime("the cluster's metadata lists no brokers".to_owned()));
    }
    let mut nodes: Vec<_> = by_address
        .into_iter()
        .map(|(address, id)| NodeSpec::external(NodeName::new(id), &address, Path::new("")))
        .collect();
    nodes.sort_by_key(|node| node.name);
    Ok(nodes)
}

async fn metadata(address: &str, timeout: Duration) -> Result<(MetadataResponse, Apis), WireError> {
    let exchange = async {
        let mut connection =
            Connection::open_in_stages(address).await.map_err(explain_handshake)?;
        // A SASL listener serves `ApiVersions` to any client, and disconnects at the next request.
        let request = requests::metadata(&[]);
        let response = connection.send(versions::METADATA, &request).await.map_err(|error| {
            if !matches!(error, WireError::Broken { .. }) {
                return error;
            }
            let protocol = security::current().protocol();
            let reason = format!(
                "the broker disconnected after ApiVersions, as a listener that requires SASL \
                 does; security.protocol in --command-config is {protocol}"
            );
            WireError::rejected(address, &reason)
        })?;
        let (mut round_trip, mut apis) = (Duration::MAX, Vec::new());
        for _ in 0..2 {
            let sent_at = Instant::now();
            apis = connection.send(0..=0, &ApiVersionsRequest::default()).await?.api_keys;
            round_trip = round_trip.min(sent_at.elapsed());
        }
        advertised::note_round_trip(round_trip);
        let apis = apis.iter().map(|api| (api.api_key, api.min_version..=api.max_version));
        Ok((response, apis.collect()))
    };
    Timeout::wall_clock(timeout).run(address, exchange).await
}

/// Adds the likely cause if the server accepted the TCP connection, but not the first request.
fn explain_handshake(OpenError { stage, error }: OpenError) -> WireError {
    /// The start of an HTTP status line, when it is read as the length of a frame.
    const HTTP: u32 = u32::from_be_bytes(*b"HTTP");
    let WireError::Broken { address, reason } = &error else { return error };
    let reason = match stage {
        OpenStage::Transport | OpenStage::Authentication => return error,
        OpenStage::Certificate => return WireError::rejected(address, reason),
        OpenStage::FirstRequest { oversized_length: Some(HTTP) } => {
            "the server responds with HTTP; use the address of a Kafka listener".to_owned()
        }
        OpenStage::FirstRequest { .. } if security::current().protocol().ends_with("SSL") => {
            format!(
                "{reason}; if the listener requires a client certificate, check ssl.keystore.location"
            )
        }
        OpenStage::FirstRequest { .. } => {
            format!("{reason}; if the listener uses TLS, set security.protocol in --command-config")
        }
    };
    WireError::disconnected(address, &reason)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    async fn explain_response(response: &[u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let accept = async {
            let (mut client, _) = listener.accept().await.unwrap();
            client.write_all(response).await.map(|()| client)
        };
        let (result, _client) = tokio::join!(Connection::open_in_stages(&address), accept);
        explain_handshake(result.unwrap_err()).to_string()
    }

    #[test]
    fn wording_of_an_error_does_not_choose_its_hint() {
        let reason = "frame of 1213486160 bytes, closed by the broker's certificate";
        let error = WireError::disconnected("host:1", &reason);
        let explain = |stage| explain_handshake(OpenError { stage, error: error.clone() });
        assert_eq!(explain(OpenStage::Transport), error);
        assert_eq!(explain(OpenStage::Certificate), WireError::rejected("host:1", &reason));
    }

    #[tokio::test]
    async fn http_listener_is_not_mistaken_for_tls() {
        let of_http = explain_response(b"HTTP/1.1 400 Bad Request\r\n").await;
        assert!(of_http.contains("responds with HTTP") && !of_http.contains("TLS"), "{of_http}");
        let of_tls_alert = explain_response(&[0x15, 3, 3, 0, 2, 2, 0x50]).await;
        assert!(of_tls_alert.contains("if the listener uses TLS"), "{of_tls_alert}");
    }
}
