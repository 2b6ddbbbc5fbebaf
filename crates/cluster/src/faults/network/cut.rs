//! Models a network partition as a set of cuts (blocked one-way links) and derives its drop rules.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;

use history::fault::{Link, LinkEnd};
use serde::{Deserialize, Serialize};

pub use crate::nodes::link::Endpoint;
use crate::nodes::node::{
    BROKER_PORT, CLIENT_PORT, CONTROLLER_PORT, NodeName, RELAY_DISTANCE, Role,
};
use crate::shared::host::packets::{Dropped, Packets, Port, Protocol};

/// A class of traffic between nodes, identified by its listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Plane {
    /// Follower fetches and other inter-broker requests.
    Brokers,
    /// Metadata traffic: the controller quorum, broker heartbeats and ISR changes.
    Controllers,
}

impl Plane {
    pub const ALL: [Self; 2] = [Self::Brokers, Self::Controllers];

    /// Returns the port of this plane's listener.
    pub(crate) const fn port(self) -> u16 {
        match self {
            Self::Brokers => BROKER_PORT,
            Self::Controllers => CONTROLLER_PORT,
        }
    }

    /// Restricts `cuts` to this plane. Omits links that carry none of its traffic, given the nodes'
    /// roles.
    pub fn among(self, cuts: &BTreeSet<Cut>, roles: &BTreeMap<NodeName, Role>) -> BTreeSet<Cut> {
        let role = |end| match end {
            Endpoint::Node(node) => roles.get(&node).copied(),
            Endpoint::Clients => None,
        };
        let part = |cut: &Cut| {
            let (from, to) = (role(cut.from)?, role(cut.to)?);
            let replicates = from.is_broker() && to.is_broker();
            let votes = from.is_controller() || to.is_controller();
            match self {
                Self::Brokers => replicates.then_some(cut.on(self)),
                // All traffic of a dedicated controller is metadata, so block the whole link. Some
                // systems push metadata to the inter-broker listener.
                Self::Controllers if !replicates => Some(*cut),
                Self::Controllers => votes.then_some(cut.on(self)),
            }
        };
        cuts.iter().filter_map(part).collect()
    }
}

impl fmt::Display for Plane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Brokers => "brokers",
            Self::Controllers => "controllers",
        })
    }
}

/// A one-way link whose packets are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Cut {
    pub from: Endpoint,
    pub to: Endpoint,
    /// The traffic to drop between nodes, or `None` for all.
    pub plane: Option<Plane>,
}

impl Cut {
    /// Blocks all traffic in one direction.
    pub const fn one_way(from: Endpoint, to: Endpoint) -> Self {
        Self { from, to, plane: None }
    }

    /// Blocks all traffic from one node to another.
    pub const fn nodes(from: NodeName, to: NodeName) -> Self {
        Self::one_way(Endpoint::Node(from), Endpoint::Node(to))
    }

    /// Blocks both directions between two endpoints.
    pub const fn both(a: Endpoint, b: Endpoint) -> [Self; 2] {
        [Self::one_way(a, b), Self::one_way(b, a)]
    }

    /// Restricts the cut to one plane.
    #[must_use]
    pub const fn on(self, plane: Plane) -> Self {
        Self { plane: Some(plane), ..self }
    }

    /// Returns the planes of this link that the cut does not block.
    pub(super) fn spared(self) -> impl Iterator<Item = Self> {
        let cut = self.plane;
        let others =
            Plane::ALL.into_iter().filter(move |plane| cut.is_some_and(|cut| cut != *plane));
        others.map(move |plane| self.on(plane))
    }

    /// Returns true if `cuts` contains this cut or blocks its whole link.
    pub(super) fn is_among(self, cuts: &BTreeSet<Self>) -> bool {
        cuts.contains(&self) || cuts.contains(&Self { plane: None, ..self })
    }
}

/// Formats as `n1->n2` or `n1->n2:controllers`.
impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Link::from(self).fmt(f)
    }
}

impl From<&Cut> for Link {
    fn from(cut: &Cut) -> Self {
        let listener = cut.plane.map(|plane| plane.to_string());
        Self { from: cut.from.into(), to: cut.to.into(), listener }
    }
}

impl From<Endpoint> for LinkEnd {
    fn from(endpoint: Endpoint) -> Self {
        match endpoint {
            Endpoint::Node(node) => Self::Node(node.to_string()),
            Endpoint::Clients => Self::Clients,
        }
    }
}

/// Returns the drop rules that `node` needs to enforce `cuts`. Packets are dropped at the receiver,
/// except that packets to clients are dropped at the sender.
pub(crate) fn dropped_at(
    node: NodeName,
    cuts: &BTreeSet<Cut>,
    addresses: &BTreeMap<NodeName, Ipv4Addr>,
) -> Dropped {
    let mut dropped = Dropped::default();
    let here = Endpoint::Node(node);
    for cut in cuts {
        match (cut.from, cut.to) {
            (Endpoint::Node(peer), to) if to == here => {
                let Some(address) = addresses.get(&peer) else { continue };
                let all = Packets::from(*address);
                let Some(port) = cut.plane.map(Plane::port) else {
                    dropped.arriving.push(all);
                    continue;
                };
                dropped.arriving.extend([
                    all.on(Protocol::Udp, Port::To(port)),
                    all.on(Protocol::Tcp, Port::To(port)),
                    // Also match the proxy's port, because packets are redirected to it before the
                    // drop rules see them.
                    all.on(Protocol::Tcp, Port::To(port + RELAY_DISTANCE)),
                    all.on(Protocol::Tcp, Port::From(port)),
                ]);
            }
            (Endpoint::Clients, to) if to == here => {
                dropped.arriving.extend(of_clients(Port::To));
            }
            (from, Endpoint::Clients) if from == here => {
                dropped.leaving.extend(of_clients(Port::From));
            }
            _ => {}
        }
    }
    dropped
}

/// Matches a node's client listener and its proxy, whose port the node's filters see after NAT.
pub(super) fn of_clients(port: fn(u16) -> Port) -> impl Iterator<Item = Packets> {
    let direct = Protocol::ALL.map(|protocol| Packets::default().on(protocol, port(CLIENT_PORT)));
    let proxied = Packets::default().on(Protocol::Tcp, port(CLIENT_PORT + RELAY_DISTANCE));
    direct.into_iter().chain([proxied])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses() -> BTreeMap<NodeName, Ipv4Addr> {
        (1..=3)
            .map(|id| (NodeName::new(id), Ipv4Addr::new(10, 0, 0, 10 + u8::try_from(id).unwrap())))
            .collect()
    }

    fn words(packets: &[Packets]) -> Vec<String> {
        packets.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn without_cuts_nothing_is_dropped() {
        assert_eq!(
            dropped_at(NodeName::new(1), &BTreeSet::new(), &addresses()),
            Dropped::default()
        );
    }

    #[test]
    fn one_way_cut_drops_packets_only_at_receiver() {
        let cuts = BTreeSet::from([Cut::nodes(NodeName::new(2), NodeName::new(1))]);
        let at_receiver = dropped_at(NodeName::new(1), &cuts, &addresses());
        assert_eq!(words(&at_receiver.arriving), ["from 10.0.0.12"]);
        assert!(at_receiver.leaving.is_empty());
        assert_eq!(dropped_at(NodeName::new(2), &cuts, &addresses()), Dropped::default());
    }

    #[test]
    fn plane_cut_drops_requests_and_responses_of_its_listener() {
        let cut = Cut::nodes(NodeName::new(2), NodeName::new(1)).on(Plane::Controllers);
        assert_eq!(cut.to_string(), "n2->n1:controllers");
        let dropped = dropped_at(NodeName::new(1), &BTreeSet::from([cut]), &addresses());
        let which =
            ["udp to port 9093", "tcp to port 9093", "tcp to port 9193", "tcp from port 9093"];
        assert_eq!(words(&dropped.arriving), which.map(|which| format!("from 10.0.0.12, {which}")));
    }

    #[test]
    fn full_cut_blocks_both_planes_and_plane_cut_only_one() {
        let whole = Cut::nodes(NodeName::new(2), NodeName::new(1));
        let replication = whole.on(Plane::Brokers);
        assert!(replication.is_among(&BTreeSet::from([whole])));
        assert!(!whole.is_among(&BTreeSet::from([replication])));
        assert_eq!(replication.spared().collect::<Vec<_>>(), [whole.on(Plane::Controllers)]);
        assert_eq!(whole.spared().count(), 0);
    }

    #[test]
    fn plane_cut_applies_only_to_links_with_its_traffic() {
        let node = NodeName::new;
        let link = |from, to| Cut::nodes(node(from), node(to));
        let all = BTreeSet::from([
            link(1, 2),
            link(1, 3),
            Cut::one_way(Endpoint::Clients, Endpoint::Node(node(1))),
        ]);
        let with = |roles: [Role; 3]| (1..).map(node).zip(roles).collect::<BTreeMap<_, _>>();
        let apart = with([Role::Broker, Role::Broker, Role::Controller]);
        assert_eq!(Plane::Brokers.among(&all, &apart), [link(1, 2).on(Plane::Brokers)].into());
        assert_eq!(Plane::Controllers.among(&all, &apart), [link(1, 3)].into());
        for plane in Plane::ALL {
            let both = [link(1, 2).on(plane), link(1, 3).on(plane)].into();
            assert_eq!(plane.among(&all, &with([Role::Combined; 3])), both);
        }
    }

    #[test]
    fn client_cut_matches_client_port_in_both_directions() {
        let cuts = BTreeSet::from(Cut::both(Endpoint::Clients, Endpoint::Node(NodeName::new(3))));
        let dropped = dropped_at(NodeName::new(3), &cuts, &addresses());
        assert_eq!(
            words(&dropped.arriving),
            ["tcp to port 9092", "udp to port 9092", "tcp to port 9192"]
        );
        assert_eq!(
            words(&dropped.leaving),
            ["tcp from port 9092", "udp from port 9092", "tcp from port 9192"]
        );
        assert_eq!(dropped_at(NodeName::new(1), &cuts, &addresses()), Dropped::default());
    }
}
