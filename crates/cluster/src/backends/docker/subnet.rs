//! Creates a run's bridge network on an unused private subnet.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use procfs::net::RouteEntry;
use serde::Deserialize;
use serde_json::{Value, json};

use super::engine::Engine;
use super::engine_error::EngineError;
use crate::backend::BackendError;
use crate::nodes::node::NodeName;

/// Prefix length, which leaves 254 host addresses.
const PREFIX_BITS: u8 = 24;
/// Host number offset: node 1 is `.11`, and the rig is `.1`.
const FIRST_NODE: u32 = 10;
/// The number of subnets to try. Runs that start together each take one.
const MAX_ATTEMPTS: usize = 64;

/// A block of IPv4 addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Subnet {
    network: u32,
    prefix_bits: u8,
}

impl Subnet {
    pub(super) fn new(address: Ipv4Addr, prefix_bits: u8) -> Self {
        let prefix_bits = prefix_bits.min(32);
        Self { network: u32::from(address) & mask(prefix_bits), prefix_bits }
    }

    /// Parses IPv4 CIDR notation, such as `10.0.0.0/8`. Returns `None` for anything else, including
    /// IPv6.
    fn parse(text: &str) -> Option<Self> {
        let (address, bits) = text.split_once('/')?;
        Some(Self::new(address.parse().ok()?, bits.parse().ok()?))
    }

    fn overlaps(self, other: Self) -> bool {
        let common = mask(self.prefix_bits.min(other.prefix_bits));
        self.network & common == other.network & common
    }

    /// Returns the rig's address on this subnet.
    pub(super) fn driver(self) -> Ipv4Addr {
        Ipv4Addr::from(self.network + 1)
    }

    /// Returns a node's address, or `None` if the subnet is too small.
    pub(super) fn node(self, node: NodeName) -> Option<Ipv4Addr> {
        let host = FIRST_NODE.checked_add(node.id())?;
        (host < !mask(self.prefix_bits)).then(|| Ipv4Addr::from(self.network + host))
    }

    fn text(self) -> String {
        format!("{}/{}", Ipv4Addr::from(self.network), self.prefix_bits)
    }
}

/// Creates the run's network on the first free subnet and returns that subnet.
///
/// The network is internal: nodes can reach only each other and the rig.
pub(super) async fn create(
    engine: &Engine,
    name: &str,
    labels: &BTreeMap<String, String>,
) -> Result<Subnet, BackendError> {
    let taken = taken(engine).await?;
    let free = candidates().filter(|block| !taken.iter().any(|other| block.overlaps(*other)));
    let mut last_refusal = None;
    for block in free.take(MAX_ATTEMPTS) {
        let body = json!({
            "Name": name,
            "Driver": "bridge",
            "Internal": true,
            "CheckDuplicate": true,
            "Labels": labels,
            "IPAM": { "Config": [{ "Subnet": block.text(), "Gateway": block.driver() }] },
        });
        match engine.create::<Value>("/networks/create", &[], &body).await {
            Ok(_) => return Ok(block),
            // Another process may have taken the subnet first, which each engine words differently.
            Err(EngineError::Refused { status, message, .. }) => {
                last_refusal = Some(format!("{message} (status {status})"));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(BackendError::Failed {
        context: "cannot create the container network".into(),
        reason: last_refusal.unwrap_or_else(|| {
            "every candidate subnet overlaps a route or another network; remove unused networks \
             with `docker network prune`"
                .into()
        }),
    })
}

/// Returns the private subnets to try.
fn candidates() -> impl Iterator<Item = Subnet> {
    let ranges = [[10, 118], [172, 30], [192, 168]];
    ranges.into_iter().flat_map(|[first, second]| {
        (0..=255)
            .rev()
            .map(move |third| Subnet::new(Ipv4Addr::new(first, second, third, 0), PREFIX_BITS))
    })
}

/// Returns the subnets used by Docker networks and host routes.
async fn taken(engine: &Engine) -> Result<Vec<Subnet>, EngineError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Found {
        #[serde(rename = "IPAM", default)]
        ipam: Ipam,
    }
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Ipam {
        #[serde(default)]
        config: Option<Vec<Pool>>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Pool {
        #[serde(default)]
        subnet: String,
    }
    let networks: Vec<Found> = engine.get("/networks", &[]).await?;
    let pools = networks.into_iter().flat_map(|network| network.ipam.config.unwrap_or_default());
    let mut blocks: Vec<Subnet> = pools.filter_map(|pool| Subnet::parse(&pool.subnet)).collect();
    blocks.extend(procfs::net::route().iter().flatten().filter_map(destination));
    Ok(blocks)
}

/// Returns `None` for the default route.
fn destination(route: &RouteEntry) -> Option<Subnet> {
    let bits = u8::try_from(route.mask.to_bits().leading_ones()).ok()?;
    (bits > 0).then(|| Subnet::new(route.destination, bits))
}

const fn mask(prefix_bits: u8) -> u32 {
    match prefix_bits {
        0 => 0,
        bits => u32::MAX << (32 - bits),
    }
}

#[cfg(test)]
mod tests {
    use procfs::FromRead as _;
    use procfs::net::RouteEntries;

    use super::*;

    fn block(text: &str) -> Subnet {
        Subnet::parse(text).unwrap()
    }

    #[test]
    fn subnet_overlap_is_symmetric() {
        for (a, b, overlap) in [
            ("10.118.1.0/24", "10.0.0.0/8", true),
            ("10.118.1.0/24", "10.118.1.128/25", true),
            ("10.118.1.0/24", "10.118.2.0/24", false),
            ("10.118.1.0/24", "172.17.0.0/16", false),
            ("10.118.1.0/24", "0.0.0.0/0", true),
        ] {
            assert_eq!(block(a).overlaps(block(b)), overlap, "{a} {b}");
            assert_eq!(block(b).overlaps(block(a)), overlap, "{b} {a}");
        }
        assert_eq!(Subnet::parse("fd00::/8"), None);
    }

    #[test]
    fn node_addresses_stay_within_subnet() {
        let block = block("10.118.7.0/24");
        assert_eq!(block.driver(), Ipv4Addr::new(10, 118, 7, 1));
        assert_eq!(block.node(NodeName::new(1)), Some(Ipv4Addr::new(10, 118, 7, 11)));
        assert_eq!(block.node(NodeName::new(244)), Some(Ipv4Addr::new(10, 118, 7, 254)));
        assert_eq!(block.node(NodeName::new(245)), None, "broadcast");
        assert_eq!(block.node(NodeName::new(u32::MAX)), None);
    }

    #[test]
    fn route_parsing_skips_default_route() {
        let table = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\n\
                     eth0\t00000000\t0100A8C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                     br0\t0001760A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";
        let routes = RouteEntries::from_read(table.as_bytes()).unwrap().0;
        assert!(routes.iter().filter_map(destination).eq([block("10.118.1.0/24")]));
    }
}
