//! Derives each node's packet filter from the cut links and the addresses in the project's networks.
//!
//! A container gets a new network namespace at each start, and perhaps another address. Its process runs
//! before the rig can filter that namespace, so the other end of a cut link must already drop its packets.
//! While a node is down, that end therefore drops every address that the engine could give it: all
//! unused ones. The engine assigns an address before it starts a container, so any other container is
//! released by the time it runs.
//!
//! That fails if both ends start at once, or if a node restarts before the rig has seen its exit.
//! [`leak`] finds those cases.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use serde_json::Value;

use crate::nodes::node::NodeName;

/// A sender and a receiver.
pub(super) type Link = (NodeName, NodeName);
type Addresses = Vec<RangeInclusive<Ipv4Addr>>;

/// The place of a node in one network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// The ID of the endpoint changes with each start.
    At { endpoint: String, address: Ipv4Addr },
    /// It is down, and will start with one of these addresses.
    Down(Addresses),
}

impl Place {
    /// Finds container `id` in the engine's description of a `network`.
    pub(super) fn of(id: &str, network: &Value) -> Self {
        let address = |endpoint: &Value| Some(parse_cidr(&endpoint["IPv4Address"])?.0);
        let own = &network["Containers"][id];
        if let Some(address) = address(own) {
            return Self::At { endpoint: own["EndpointID"].to_string(), address };
        }
        // With another driver, hosts that the engine does not know use the subnet too.
        let pools = network["IPAM"]["Config"].as_array().filter(|_| network["Driver"] == "bridge");
        let endpoints = network["Containers"].as_object().into_iter().flatten();
        // An endpoint has this prefix until the engine knows its container, which may be this one.
        let known = endpoints.filter(|(container, _)| !container.starts_with("ep-"));
        let used: BTreeSet<u32> = known.filter_map(|(_, it)| Some(address(it)?.into())).collect();
        Self::Down(pools.into_iter().flatten().flat_map(|pool| unused(pool, &used)).collect())
    }

    fn addresses(&self) -> Addresses {
        match self {
            Self::At { address, .. } => std::iter::once(*address..=*address).collect(),
            Self::Down(unused) => unused.clone(),
        }
    }

    const fn is_down(&self) -> bool {
        matches!(self, Self::Down(_))
    }
}

fn parse_cidr(text: &Value) -> Option<(Ipv4Addr, u32)> {
    let (address, prefix_bits) = text.as_str()?.split_once('/')?;
    Some((address.parse().ok()?, prefix_bits.parse().ok()?))
}

/// Returns the addresses of `pool` that are neither `used` nor that of the host, where the clients run.
fn unused(pool: &Value, used: &BTreeSet<u32>) -> Addresses {
    let Some((start, prefix_bits)) = parse_cidr(&pool["Subnet"]) else { return Vec::new() };
    let host_bits = u32::MAX.checked_shr(prefix_bits).unwrap_or(0);
    let (mut next, broadcast) =
        ((start.to_bits() & !host_bits).saturating_add(1), start.to_bits() | host_bits);
    let gateway = pool["Gateway"].as_str().and_then(|it| it.parse().ok());
    let mut used = used.clone();
    used.extend([gateway.map_or(next, Ipv4Addr::to_bits), broadcast]);
    let mut ranges = Vec::new();
    for taken in used.into_iter().filter(|it| *it <= broadcast) {
        if next < taken {
            ranges.push(next.into()..=(taken - 1).into());
        }
        next = next.max(taken.saturating_add(1));
    }
    ranges
}

/// The addresses whose packets a node drops.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) sources: Addresses,
    pub(super) destinations: Addresses,
}

/// The place of each node in each of its networks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Layout(pub(super) BTreeMap<NodeName, BTreeMap<String, Place>>);

impl Layout {
    fn place(&self, node: NodeName, network: &str) -> Option<&Place> {
        self.0.get(&node)?.get(network)
    }

    /// Iterates over the places of `node` in the networks that it shares with `peer`.
    fn shared(&self, node: NodeName, peer: NodeName) -> impl Iterator<Item = (&String, &Place)> {
        let own = self.0.get(&node).into_iter().flatten();
        own.filter(move |(network, _)| self.place(peer, network).is_some())
    }

    /// Returns the endpoints of `node`, which identify its network namespace. None if it is down.
    pub(super) fn endpoints(&self, node: NodeName) -> Vec<Place> {
        let places = self.0.get(&node).into_iter().flat_map(BTreeMap::values);
        places.filter(|it| !it.is_down()).cloned().collect()
    }

    pub(super) fn filter(&self, node: NodeName, cuts: &BTreeSet<Link>) -> Filter {
        let of = |peer| self.shared(peer, node).flat_map(|(_, place)| place.addresses());
        Filter {
            sources: cuts.iter().filter(|it| it.1 == node).flat_map(|it| of(it.0)).collect(),
            destinations: cuts.iter().filter(|it| it.0 == node).flat_map(|it| of(it.1)).collect(),
        }
    }
}

/// The filters after one update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Applied {
    pub(super) layout: Layout,
    pub(super) cuts: BTreeSet<Link>,
    /// The nodes that have their filter.
    pub(super) filtered: BTreeSet<NodeName>,
}

/// Returns a cut link that may have been open between the `last` layout and the one `now`. An update takes
/// time, so the filters of the one before, `earlier`, were in force for a part of that interval.
pub(super) fn leak([earlier, last]: &[Applied; 2], now: &Layout) -> Option<Link> {
    let was_open = |node, peer| {
        now.shared(node, peer).any(|(network, place)| {
            let Place::At { address, .. } = place else { return false };
            let (before, after) = (last.layout.place(peer, network), now.place(peer, network));
            let drops = |applied: &Applied| {
                let expected = applied.layout.place(node, network).map(Place::addresses);
                applied.filtered.contains(&peer)
                    && expected.unwrap_or_default().iter().any(|it| it.contains(address))
            };
            let is_down = |place: Option<&Place>| place.is_some_and(Place::is_down);
            let has_started = last.layout.place(node, network) != Some(place);
            let stayed_down = is_down(before) && is_down(after);
            let kept_filter = (before == after || is_down(after)) && drops(earlier) && drops(last);
            has_started && !stayed_down && !kept_filter
        })
    };
    last.cuts.iter().copied().find(|&(from, to)| was_open(from, to) || was_open(to, from))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const N1: NodeName = NodeName::new(1);
    const N2: NodeName = NodeName::new(2);

    /// Parses `CONTAINER=HOST/START ...`, where `START` tells the starts of a container apart.
    fn layout(containers: &str) -> Layout {
        let mut network =
            json!({ "Driver": "bridge", "IPAM": { "Config": [{ "Subnet": "10.0.0.0/29" }] } });
        for (name, own) in containers.split(' ').filter_map(|it| it.split_once('=')) {
            let address = format!("10.0.0.{}/29", &own[..1]);
            network["Containers"][name] = json!({ "IPv4Address": address, "EndpointID": own });
        }
        let of = |node: NodeName| [(String::new(), Place::of(&node.to_string(), &network))].into();
        Layout([N1, N2].map(|node| (node, of(node))).into())
    }

    #[test]
    fn filter_covers_every_address_that_a_stopped_peer_can_get_and_no_other() {
        let cuts = [(N1, N2)].into();
        for (containers, expected) in [
            ("n1=2 n2=3", vec![(2, 2)]),
            ("n2=3", vec![(2, 2), (4, 6)]),
            ("n2=3 ep-1=2", vec![(2, 2), (4, 6)]),
            ("n2=3 app=2 job=5", vec![(4, 4), (6, 6)]),
            ("n2=3 app=2 n1=4", vec![(4, 4)]),
        ] {
            let Filter { sources, destinations } = layout(containers).filter(N2, &cuts);
            let hosts = sources.iter().map(|it| (it.start().octets()[3], it.end().octets()[3]));
            assert_eq!((hosts.collect(), destinations), (expected, vec![]), "{containers}");
        }
    }

    #[test]
    fn start_leaks_unless_the_peer_was_down_or_dropped_the_new_address() {
        let applied = |containers| {
            let layout = layout(containers);
            let filtered = [N1, N2].into_iter().filter(|it| !layout.endpoints(*it).is_empty());
            Applied { filtered: filtered.collect(), cuts: [(N1, N2)].into(), layout }
        };
        for (earlier, last, now, leaks) in [
            ("n2=3", "n2=3", "n2=3 app=2 n1=4", false),
            ("", "", "n1=2", false),
            ("n1=2 n2=3", "n1=2 n2=3", "n1=2/2 n2=3", false),
            ("n1=2 n2=3", "n1=2 n2=3", "n1=4/2 n2=3", true),
            ("n1=2 n2=3", "n2=3", "n1=4/2 n2=3", true),
            ("n2=3 app=2", "n2=3 app=2", "n2=3 n1=2", true),
            ("", "", "n1=2 n2=3", true),
            ("n1=2 n2=3", "n1=2 n2=3", "n1=2/2 n2=3/2", true),
        ] {
            let found = leak(&[applied(earlier), applied(last)], &layout(now));
            assert_eq!(found.is_some(), leaks, "{earlier}; {last}; {now}");
        }
    }
}
