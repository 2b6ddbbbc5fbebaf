//! Degraded links: packet delay, loss, duplication, reordering, corruption and rate limits.
//!
//! Not every kernel has netem, so the rig always implements these effects in user space with
//! `NFQUEUE`.

mod measure;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

pub use measure::Measured;

use super::cut::{Cut, Endpoint, of_clients};
use super::link_probe::{self, ProbeSocket};
use crate::backend::{Backend, BackendError};
use crate::mechanisms::impairer::Impairment;
use crate::nodes::node::{CLIENT_PORT, NodeName};
use crate::shared::host::packets::{Packets, Port};

const MAX_MEASUREMENTS: usize = 3;

/// Returns the filters that match a sender's packets to these endpoints.
pub(super) fn matches(
    from: Endpoint,
    to: &BTreeSet<Endpoint>,
    addresses: &BTreeMap<NodeName, Ipv4Addr>,
    driver: Ipv4Addr,
) -> Vec<Packets> {
    let mut all = Vec::new();
    for end in to {
        let address = match end {
            Endpoint::Node(node) => addresses.get(node).copied(),
            Endpoint::Clients => Some(driver),
        };
        let Some(there) = address.map(Packets::to) else { continue };
        // Match clients by port, because they share the rig's address with the probes.
        let port = match (from, end) {
            (Endpoint::Clients, _) => Port::To,
            (_, Endpoint::Clients) => Port::From,
            _ => {
                all.push(there);
                continue;
            }
        };
        all.extend(of_clients(port).map(|packets| Packets { port: packets.port, ..there }));
    }
    all
}

/// Repeats `probe` until it shows the `configured` impairment. A stall of the rig hides the
/// jitter of a single measurement, and chance can hide its losses.
pub(super) async fn confirm<F: Future<Output = Result<Option<Measured>, BackendError>>>(
    configured: &Impairment,
    mut probe: impl FnMut() -> F,
) -> Result<Option<Measured>, BackendError> {
    for _ in 1..MAX_MEASUREMENTS {
        match probe().await? {
            // If nothing arrives, another fault blocks the link.
            Some(seen) if seen.arrived > 0 && seen.differs(configured).is_some() => {}
            settled => return Ok(settled),
        }
    }
    probe().await
}

/// Measures a link. Returns `None` if an endpoint has no network namespace.
pub(super) async fn probe(
    backend: &dyn Backend,
    driver: Ipv4Addr,
    link: Cut,
    configured: &Impairment,
) -> Result<Option<Measured>, BackendError> {
    let failed = |error: std::io::Error| BackendError::Failed {
        context: format!("cannot measure the link {link}"),
        reason: error.to_string(),
    };
    // Use fresh ephemeral ports, so that delayed datagrams of an earlier measurement are not
    // counted.
    let probe_socket = |end, peer| match (end, peer) {
        (Endpoint::Clients, _) => ProbeSocket::Driver,
        (Endpoint::Node(node), Endpoint::Clients) => ProbeSocket::Node(node, CLIENT_PORT),
        (Endpoint::Node(node), Endpoint::Node(_)) => ProbeSocket::Node(node, 0),
    };
    let from = link_probe::open(backend, driver, probe_socket(link.from, link.to)).await?;
    let to = link_probe::open(backend, driver, probe_socket(link.to, link.from)).await?;
    let (Some(from), Some(to)) = (from, to) else { return Ok(None) };
    measure::measure(&from, &to, configured).await.map(Some).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_matched_by_port_and_nodes_by_address() {
        let node = NodeName::new;
        let addresses = BTreeMap::from([
            (node(1), Ipv4Addr::new(10, 0, 0, 11)),
            (node(2), Ipv4Addr::new(10, 0, 0, 12)),
        ]);
        let driver = Ipv4Addr::new(10, 0, 0, 1);
        let of = |from, to: &[Endpoint]| {
            let to = to.iter().copied().collect();
            let all = matches(from, &to, &addresses, driver);
            all.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let (one, two) = (Endpoint::Node(node(1)), Endpoint::Node(node(2)));
        assert_eq!(
            of(one, &[two, Endpoint::Clients]),
            [
                "to 10.0.0.12",
                "to 10.0.0.1, tcp from port 9092",
                "to 10.0.0.1, udp from port 9092",
                "to 10.0.0.1, tcp from port 9192"
            ]
        );
        assert_eq!(
            of(Endpoint::Clients, &[one]),
            [
                "to 10.0.0.11, tcp to port 9092",
                "to 10.0.0.11, udp to port 9092",
                "to 10.0.0.11, tcp to port 9192"
            ]
        );
    }

    #[tokio::test]
    async fn measurement_that_misses_the_impairment_is_repeated_twice() {
        let configured = "jitter=30ms".parse().unwrap();
        for (spreads, expected) in [([1, 20, 25, 26], 20), ([1, 2, 3, 26], 3)] {
            let seen =
                |spread_ms| Measured { sent: 1, arrived: 1, spread_ms, ..Measured::default() };
            let mut spreads = spreads.into_iter().map(f64::from);
            let probe = || std::future::ready(Ok(spreads.next().map(seen)));
            assert_eq!(confirm(&configured, probe).await.unwrap(), Some(seen(f64::from(expected))));
        }
    }
}
