//! Translates packet filters from the rig's own ports to those that the nodes have.
//!
//! A filter's port belongs to the receiver (`To`) or to the sender (`From`). Datagrams keep the rig's
//! ports, because they only probe a link. Clients are known by their port alone, unless followers share
//! it. The filter then also names the address of each client.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use crate::nodes::node::{CLIENT_PORT, NodeName, NodeSpec, Ports};
use crate::shared::host::packets::{Packets, Port, Protocol};

/// The nodes with other ports than the rig's own.
#[derive(Default)]
pub(super) struct PortMap {
    ports: BTreeMap<Ipv4Addr, Ports>,
    clients: Vec<Ipv4Addr>,
}

impl PortMap {
    pub(super) fn new(
        nodes: &[NodeSpec],
        addresses: &BTreeMap<NodeName, Ipv4Addr>,
        driver: Ipv4Addr,
    ) -> Self {
        let others = nodes.iter().filter(|node| node.ports != Ports::OWN);
        let auxiliary = addresses.iter().filter(|(node, _)| node.is_auxiliary());
        Self {
            ports: others.map(|node| (node.address, node.ports)).collect(),
            clients: auxiliary.map(|(_, address)| *address).chain([driver]).collect(),
        }
    }

    /// `ends` are the sender and the receiver that the place of the filters implies.
    pub(super) fn translate(
        &self,
        filters: Vec<Packets>,
        ends: (Option<Ipv4Addr>, Option<Ipv4Addr>),
    ) -> Vec<Packets> {
        filters.into_iter().flat_map(|filter| self.translate_one(filter, ends)).collect()
    }

    fn translate_one(
        &self,
        filter: Packets,
        (sender, receiver): (Option<Ipv4Addr>, Option<Ipv4Addr>),
    ) -> Vec<Packets> {
        let (own, node, peer, side): (_, _, _, fn(u16) -> Port) = match filter.port {
            Some((Protocol::Tcp, Port::To(port))) => {
                (port, filter.to.or(receiver), filter.from, Port::To)
            }
            Some((Protocol::Tcp, Port::From(port))) => {
                (port, filter.from.or(sender), filter.to, Port::From)
            }
            _ => return vec![filter],
        };
        let Some(ports) = node.and_then(|it| self.ports.get(&it)) else { return vec![filter] };
        // Such a node has no proxies, and may use their ports itself.
        let Some(port) = ports.instead_of(own) else { return Vec::new() };
        let filter = filter.on(Protocol::Tcp, side(port));
        if own != CLIENT_PORT || peer.is_some() || ports.client != ports.broker {
            return vec![filter];
        }
        let of_client = |client: &Ipv4Addr| match side(port) {
            Port::To(_) => Packets { from: Some(*client), ..filter },
            Port::From(_) => Packets { to: Some(*client), ..filter },
        };
        self.clients.iter().map(of_client).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::super::cut::{Cut, Endpoint, Plane, dropped_at};
    use super::*;

    /// Returns the TCP filters of n1, if n1 has all its traffic on 9093 and n2 replicates on 9192.
    fn filters(cut: Cut) -> Vec<String> {
        let node = |id: u8, client, broker| NodeSpec {
            address: Ipv4Addr::new(10, 0, 0, 10 + id),
            ports: Ports { client, broker, controller: 9092, observer: client },
            ..NodeSpec::sample(id.into(), Path::new("/"))
        };
        let nodes = [node(1, 9093, 9093), node(2, 9094, 9192)];
        let addresses = nodes.iter().map(|it| (it.name, it.address)).collect();
        let map = PortMap::new(&nodes, &addresses, Ipv4Addr::new(10, 0, 0, 1));
        let (dropped, here) =
            (dropped_at(nodes[0].name, &BTreeSet::from([cut]), &addresses), Some(nodes[0].address));
        let all = [
            map.translate(dropped.arriving, (None, here)),
            map.translate(dropped.leaving, (here, None)),
        ];
        all.concat().iter().map(ToString::to_string).filter(|it| it.contains("tcp")).collect()
    }

    #[test]
    fn cut_of_clients_spares_the_followers_on_their_port() {
        let n1 = Endpoint::Node(NodeName::new(1));
        assert_eq!(
            filters(Cut::one_way(Endpoint::Clients, n1)),
            ["from 10.0.0.1, tcp to port 9093"]
        );
        assert_eq!(
            filters(Cut::one_way(n1, Endpoint::Clients)),
            ["to 10.0.0.1, tcp from port 9093"]
        );
    }

    #[test]
    fn cut_of_a_listener_uses_the_port_of_each_end() {
        let cut = Cut::nodes(NodeName::new(2), NodeName::new(1)).on(Plane::Brokers);
        let expected = ["from 10.0.0.12, tcp to port 9093", "from 10.0.0.12, tcp from port 9192"];
        assert_eq!(filters(cut), expected);
    }
}
