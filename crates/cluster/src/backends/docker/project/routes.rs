//! Chooses the listener at which this host reaches every broker of a project.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use wire::endpoint;

use super::member::Member;
use crate::nodes::node::NodeName;

const DEFAULT_LISTENERS: &str = "PLAINTEXT://:9092";
const PLAINTEXT: &str = "PLAINTEXT";

/// A way to reach a broker, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    /// A port on this host's loopback address, which survives a restart of the container.
    Loopback,
    /// The container's own address.
    Container,
    /// A published port under another name, which may or may not be this host's.
    Published,
}

/// An advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    port: u16,
    pub(super) route: Route,
}

impl Address {
    /// Returns true if only the project's networks can resolve the host.
    pub(super) fn needs_name(&self) -> bool {
        self.route == Route::Container && self.host.parse::<IpAddr>().is_err()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&endpoint(&self.host, self.port.into()))
    }
}

/// Parses `NAME://HOST:PORT,...` into the host and port of each name.
fn listeners(list: &str) -> BTreeMap<String, (&str, u16)> {
    let parsed = list.split(',').filter_map(|listener| {
        let (name, address) = listener.trim().split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        Some((name.to_uppercase(), (host.trim_matches(['[', ']']), port.parse().ok()?)))
    });
    parsed.collect()
}

/// Returns the address of each listener for brokers and clients, or `None` if it is out of reach.
fn addresses(member: &Member) -> BTreeMap<String, Option<Address>> {
    let container = &member.container;
    let bound = member.config("listeners").unwrap_or(DEFAULT_LISTENERS);
    let mut advertised = listeners(member.config("advertised.listeners").unwrap_or(bound));
    for name in member.config("controller.listener.names").unwrap_or_default().split(',') {
        advertised.remove(&name.trim().to_uppercase());
    }
    let bound = listeners(bound);
    let address = |name: &String, host: &str, port| {
        let host = if host.is_empty() { &container.hostname } else { host };
        let is_published = container.has_host_network || container.published.contains_key(&port);
        let is_own_port = bound.get(name).is_some_and(|(_, own)| *own == port);
        let route = if host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
        {
            is_published.then_some(Route::Loopback)
        } else if is_own_port && container.names.contains(host) && !container.has_host_network {
            Some(Route::Container)
        } else {
            is_published.then_some(Route::Published)
        };
        Some(Address { host: host.to_owned(), port, route: route? })
    };
    advertised
        .iter()
        .map(|(name, (host, port))| (name.clone(), address(name, host, *port)))
        .collect()
}

/// Returns the address of the listener of a controller, with the name of its container as the host.
pub(super) fn controller_address(member: &Member) -> Option<String> {
    let name = member.config("controller.listener.names")?.split(',').next()?;
    let (host, port) =
        listeners(member.config("listeners")?).remove(&name.trim().to_uppercase())?;
    let host = match host {
        _ if !member.container.has_host_network => member.container.name.as_str(),
        "" | "0.0.0.0" | "::" => "localhost",
        host => host,
    };
    Some(endpoint(host, port.into()))
}

fn protocol_of(member: &Member, listener: &str) -> String {
    let map = member.config("listener.security.protocol.map").unwrap_or_default().to_uppercase();
    let mut pairs = map.split(',').filter_map(|pair| pair.split_once(':'));
    match pairs.find(|(name, _)| name.trim() == listener) {
        Some((_, protocol)) => protocol.trim().to_owned(),
        None if listener == "SSL" || listener.starts_with("SASL_") => listener.to_owned(),
        None => PLAINTEXT.to_owned(),
    }
}

/// Returns the brokers' addresses on the best listener with the security protocol `protocol`.
pub(super) fn choose(
    members: &BTreeMap<NodeName, Member>,
    protocol: &str,
) -> Result<BTreeMap<NodeName, Address>, String> {
    let brokers: Vec<&Member> = members.values().filter(|it| it.role.is_broker()).collect();
    let Some(first) = brokers.first() else { return Ok(BTreeMap::new()) };
    let mut reasons = Vec::new();
    let on_listener = |name: String| {
        let own = protocol_of(first, &name);
        let reached = brokers.iter().map(|it| match addresses(it).remove(&name).flatten() {
            _ if !own.eq_ignore_ascii_case(protocol) => {
                Err(format!("{name} needs security.protocol={own} in --command-config"))
            }
            Some(address) => Ok((it.node, address)),
            None => Err(format!(
                "on {name}, {} advertises neither a name of its own nor a published port",
                it.container.name
            )),
        });
        reached.collect::<Result<BTreeMap<_, _>, _>>().map_err(|it| reasons.push(it)).ok()
    };
    let usable = addresses(first).into_keys().filter_map(on_listener);
    let best = usable.min_by_key(|all| all.values().map(|it| it.route).max());
    best.ok_or_else(|| {
        format!("the rig can use no listener of the brokers: {}", reasons.join("; "))
    })
}

/// Returns true if other brokers fetch through the host, where they have the address of the clients.
pub(super) fn replicates_indirectly(member: &Member) -> bool {
    let names = ["inter.broker.listener.name", "security.inter.broker.protocol"];
    let listener = names.iter().find_map(|it| member.config(it)).unwrap_or(PLAINTEXT);
    let address = addresses(member).remove(&listener.to_uppercase()).flatten();
    member.role.is_broker() && address.is_none_or(|it| it.route != Route::Container)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::member::tests::member;
    use super::*;

    const BOUND: &str = "listeners=IN://:9092,CONTROLLER://:9093,OUT://:9094 \
                         controller.listener.names=CONTROLLER inter.broker.listener.name=IN";

    fn broker(advertised: &str) -> Member {
        member(&format!("{BOUND} advertised.listeners={advertised}"), &json!({}))
    }

    #[test]
    fn published_port_is_preferred_to_the_address_of_the_container() {
        let secure = "IN://kafka-1:9092 listener.security.protocol.map=IN:SASL_SSL";
        for (advertised, expected) in [
            ("IN://kafka-1:9092,OUT://localhost:19094", "localhost:19094 Loopback"),
            ("IN://kafka-1:9092,OUT://localhost:29094", "kafka-1:9092 Container"),
            ("IN://kafka-1:9092,OUT://my-host:19094", "kafka-1:9092 Container"),
            ("IN://other:9092,OUT://kafka-1:19094", "kafka-1:19094 Published"),
            ("", "c0ffee:9092 Container"),
            (
                "CONTROLLER://kafka-1:9093,IN://other:9092",
                "on IN, team-kafka-1-1 advertises neither",
            ),
            (secure, "IN needs security.protocol=SASL_SSL"),
        ] {
            let node = NodeName::new(1);
            let chosen = choose(&[(node, broker(advertised))].into(), PLAINTEXT);
            let text =
                chosen.map_or_else(|it| it, |it| format!("{} {:?}", it[&node], it[&node].route));
            assert!(text.contains(expected), "{advertised}: {text}");
        }
    }

    #[test]
    fn replication_through_a_published_port_cannot_be_filtered() {
        assert!(replicates_indirectly(&broker("IN://my-host:19094")));
        assert!(!replicates_indirectly(&broker("IN://kafka-1:9092,OUT://my-host:19094")));
    }
}
