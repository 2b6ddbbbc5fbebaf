//! Chooses the listener at which this host reaches every broker of a cluster.
//!
//! A config need not have the broker's ID, or the host that it advertises. The rig therefore requests
//! Metadata at each bound port. The container's resolver then shows whether a listed host is the container.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use wire::endpoint;

use super::super::node_process::is_loopback;
use super::ProjectError;
use super::member::{Container, Member};
use super::resolver::resolve;
use crate::external::service::listed_brokers;
use crate::nodes::node::NodeName;

const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

/// A way to reach a broker, best first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    /// A port on this host's loopback address, which survives a restart of the container.
    Loopback,
    /// The container's own address in the network with this ID.
    Container(String),
    /// A published port under another name, which may or may not be this host's.
    Published,
}

impl Route {
    /// Returns the route to port `bound` of `container` that an advertised `host`, which has the
    /// addresses `resolved` there, and an advertised `port` give.
    fn of(
        container: &Container,
        bound: u16,
        (host, port): (&str, u16),
        resolved: &[Ipv4Addr],
    ) -> Option<Self> {
        let is_published = container.has_host_network || container.published.contains_key(&port);
        match container.addresses.iter().find(|(_, own)| resolved.contains(own)) {
            _ if is_loopback(host) => is_published.then_some(Self::Loopback),
            Some((network, _)) if port == bound => Some(Self::Container(network.clone())),
            _ => is_published.then_some(Self::Published),
        }
    }

    async fn find(container: &Container, bound: u16, advertised: (&str, u16)) -> Option<Self> {
        Self::of(container, bound, advertised, &resolve(container, advertised.0).await)
    }
}

/// An advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    port: u16,
    pub(super) route: Route,
}

impl Address {
    /// Returns the ID of the network that alone can resolve the host.
    pub(super) fn network_of_name(&self) -> Option<&String> {
        let Route::Container(network) = &self.route else { return None };
        self.host.parse::<IpAddr>().is_err().then_some(network)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&endpoint(&self.host, self.port.into()))
    }
}

/// Returns the address of the listener of a controller, with the name of its container as the host.
pub(super) fn controller_address(Member { container, process, .. }: &Member) -> Option<String> {
    let (host, port) = process.bound_listeners().remove(&process.controller_listener()?)?;
    let host = if container.has_host_network { on_this_host(host) } else { &container.name };
    Some(endpoint(host, port.into()))
}

/// Returns the host at which this host reaches its own listener that is bound to `host`.
fn on_this_host(host: &str) -> &str {
    if ["", "0.0.0.0", "::"].contains(&host) { "localhost" } else { host }
}

/// Returns the host and port that the config of `member` advertises on `listener`.
fn configured<'a>(member: &'a Member, listener: &str) -> Option<(&'a str, u16)> {
    let (host, port) = member.process.advertised_listeners().remove(listener)?;
    Some((if host.is_empty() { &member.container.hostname } else { host }, port))
}

/// Returns the ID and the address that `member` lists for itself on `listener`.
async fn identify(
    member: &Member,
    listener: &str,
    protocol: &str,
) -> Result<(NodeName, Address), ProjectError> {
    let Member { container: container @ Container { name, .. }, process, .. } = member;
    let unsuitable = |reason| Err(ProjectError::Unsuitable(reason));
    let (bound, own) = (process.bound_listeners().remove(listener), process.protocol_of(listener));
    let (Some((bound_host, bound)), Some((host, port))) = (bound, configured(member, listener))
    else {
        return unsuitable(format!("{name} has no listener {listener}"));
    };
    if !own.eq_ignore_ascii_case(protocol) {
        return unsuitable(format!("{listener} needs security.protocol={own} in --command-config"));
    }
    let mut targets: Vec<String> = container.addresses.values().map(ToString::to_string).collect();
    if targets.is_empty() && !container.has_host_network {
        return unsuitable(format!("{name} has no network of its own"));
    }
    targets.extend(container.has_host_network.then(|| on_this_host(bound_host).to_owned()));
    let address = &endpoint(host, port.into());
    let requests = targets.iter().map(|target| {
        let target = endpoint(target, bound.into());
        Box::pin(async move { listed_brokers(address, &target, METADATA_TIMEOUT).await })
    });
    let listed = select_ok(requests).await;
    let (listed, _) =
        listed.map_err(|it| ProjectError::Starting(format!("cannot connect to {it}")))?;
    let mut found = Vec::new();
    for (node, host, port) in listed {
        // A broker with a generated ID is the one whose address leads to its container.
        let may_be_own = !container.has_host_network || port == bound;
        if process.id().map_or(may_be_own, |id| id == node.id()) {
            match Route::find(container, bound, (&host, port)).await {
                Some(route) => found.push((node, Address { host, port, route })),
                None if process.id().is_none() => {}
                None => {
                    return unsuitable(format!(
                        "on {listener}, {name} advertises neither a name of its own nor a published port"
                    ));
                }
            }
        }
    }
    let own = found.into_iter().min_by_key(|(_, address)| address.route.clone());
    own.ok_or_else(|| ProjectError::Starting(format!("{name} does not list itself on {listener}")))
}

/// Returns the ID and the address of each of `brokers`, on the best listener with the security protocol
/// `protocol`. One with an address in `bootstrap` is best.
pub(super) async fn choose(
    brokers: &[&Member],
    protocol: &str,
    bootstrap: &str,
) -> Result<Vec<(NodeName, Address)>, ProjectError> {
    let listeners = brokers.iter().flat_map(|it| it.process.advertised_listeners().into_keys());
    let on_listeners = listeners.collect::<BTreeSet<_>>().into_iter().map(|listener| async move {
        let results = join_all(brokers.iter().map(|it| identify(it, &listener, protocol))).await;
        results.into_iter().collect::<Result<Vec<_>, _>>()
    });
    let (mut usable, mut problems) = (Vec::new(), Vec::new());
    for result in join_all(on_listeners).await {
        match result {
            Ok(all) => usable.push(all),
            Err(problem) => problems.push(problem),
        }
    }
    let is_named = |address: &Address| {
        bootstrap.split(',').any(|it| it.eq_ignore_ascii_case(&address.to_string()))
    };
    let best = usable.into_iter().min_by_key(|all| {
        let addresses = || all.iter().map(|(_, address)| address);
        (!addresses().any(is_named), addresses().map(|it| it.route.clone()).max())
    });
    best.ok_or_else(|| {
        let reasons = problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        if problems.iter().any(|it| matches!(it, ProjectError::Starting(_))) {
            return ProjectError::Starting(reasons);
        }
        ProjectError::Unsuitable(format!("the rig can use no listener of the brokers: {reasons}"))
    })
}

/// Returns true if other brokers fetch through the host, where they have the address of the clients.
pub(super) async fn replicates_indirectly(member: &Member) -> bool {
    let listener = member.process.replication_listener();
    let bound = member.process.bound_listeners().remove(&listener);
    let Some(((_, bound), advertised)) = bound.zip(configured(member, &listener)) else {
        return true;
    };
    !matches!(Route::find(&member.container, bound, advertised).await, Some(Route::Container(_)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::member::tests::member;
    use super::*;

    #[test]
    fn route_follows_from_the_resolved_address_and_the_published_ports() {
        let container = member("", &json!({})).container;
        let (own, other) = (Ipv4Addr::new(172, 18, 0, 2), Ipv4Addr::new(172, 18, 0, 3));
        for (advertised, resolved, expected) in [
            (("LOCALHOST", 19094), other, Some(Route::Loopback)),
            (("localhost", 29094), other, None),
            (("any.name", 9092), own, Some(Route::Container("net".to_owned()))),
            (("kafka-1", 9092), other, None),
            (("kafka-1", 19094), own, Some(Route::Published)),
        ] {
            let route = Route::of(&container, 9092, advertised, &[resolved]);
            assert_eq!(route, expected, "{advertised:?}");
        }
    }

    #[tokio::test]
    async fn listener_with_another_protocol_is_not_used() {
        let configs = "listeners=IN://:9092 listener.security.protocol.map=IN:SASL_SSL";
        let error = choose(&[&member(configs, &json!({}))], "PLAINTEXT", "").await.unwrap_err();
        assert!(error.to_string().contains("IN needs security.protocol=SASL_SSL"), "{error}");
    }

    #[tokio::test]
    async fn replication_through_a_published_port_cannot_be_filtered() {
        let bound = "listeners=IN://:9092,OUT://:9094 inter.broker.listener.name=IN";
        for (advertised, expected) in
            [("IN://10.0.0.1:19094", true), ("IN://172.18.0.2:9092,OUT://10.0.0.1:19094", false)]
        {
            let broker = member(&format!("{bound} advertised.listeners={advertised}"), &json!({}));
            assert_eq!(replicates_indirectly(&broker).await, expected, "{advertised}");
        }
    }
}
