//! Proxies that observe, hold, delay, drop or reject single messages: between nodes, between
//! clients and brokers, and between brokers and services. They target a message that packet-level
//! faults would hit only by chance.
//!
//! In each node's network namespace, a NAT rule redirects a listener's connections to a proxy in
//! the rig. Every connection runs the same loop (`connection`), which offers each message to one
//! set of rules (`rule_set`).
//! A connection to a service has the same rules, applied to its bytes (`service`) or to its HTTP
//! requests (`http`).
//!
//! Invariants:
//! - Messages are forwarded whole and in order, so a held message blocks its connection, as a lost
//!   packet would.
//! - Responses reach the peer in request order, including those that the proxy makes up.
//! - Rules never apply to a node's connections to itself, nor to the rig's probes.

mod api;
mod client_rule;
mod connection;
mod error_response;
mod http;
mod isr_changes;
mod listener;
mod node_rule;
pub(crate) mod produce_errors;
mod request;
mod rule;
mod rule_set;
mod service;
#[cfg(test)]
mod service_tests;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use history::IsrChangeValue;
use tokio::io::copy_bidirectional;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{debug, warn};

use crate::auxiliary::definition::Protocol;
use crate::auxiliary::node::AuxiliaryNode;
use crate::backend::{Backend, BackendError};
use crate::faults::network::Endpoint;
use crate::nodes::node::{
    BROKER_PORT, CLIENT_PORT, CONTROLLER_PORT, NodeName, NodeSpec, RELAY_DISTANCE,
};
use connection::Connection;
use isr_changes::IsrChanges;
use listener::{Accepted, ProxyListener};
use produce_errors::ProduceErrors;
use service::ServiceLink;

pub use client_rule::{ClientApi, ClientRule};
pub use node_rule::Message;
pub use rule::ProxyRule;
pub use rule::{ClientAction, ErrorCode, Side};
pub(crate) use rule_set::ClientRules;
pub use rule_set::Stopped;

/// The traffic that a set of proxies carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traffic {
    Nodes,
    Clients,
}

/// The proxies of a cluster.
#[derive(Default)]
pub(crate) struct Proxies {
    shared: Arc<Shared>,
    installed: Vec<Traffic>,
    tasks: JoinSet<()>,
    /// Their proxies start while the cluster is already shared.
    services: Mutex<ServiceProxies>,
}

#[derive(Default)]
struct ServiceProxies {
    /// Describes a connection that did not use the declared protocol.
    mismatch: watch::Sender<Option<String>>,
    protocols: BTreeMap<NodeName, Protocol>,
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Shared {
    rules: Arc<ClientRules>,
    isr_changes: IsrChanges,
    produce_errors: ProduceErrors,
}

impl Proxies {
    /// Starts the proxies for `traffic`. Established connections are not redirected.
    pub(crate) async fn install(
        &mut self,
        traffic: Traffic,
        backend: &Arc<dyn Backend>,
        nodes: &[NodeSpec],
        auxiliary: &[AuxiliaryNode],
    ) -> Result<(), BackendError> {
        let names: Arc<BTreeMap<Ipv4Addr, NodeName>> =
            Arc::new(nodes.iter().map(|node| (node.address, node.name)).collect());
        for node in nodes {
            let ports = [
                (CLIENT_PORT, Traffic::Clients, node.role.is_broker()),
                (BROKER_PORT, Traffic::Nodes, node.role.is_broker()),
                (CONTROLLER_PORT, Traffic::Nodes, node.role.is_controller()),
            ];
            for (port, ..) in
                ports.into_iter().filter(|(_, of, is_open)| *of == traffic && *is_open)
            {
                let listener = ProxyListener::bind(backend, node, port, auxiliary).await?;
                let (shared, names) = (Arc::clone(&self.shared), Arc::clone(&names));
                self.tasks.spawn(listener.serve(move |accepted: Accepted| {
                    let peer = match (traffic, accepted.from.ip()) {
                        (Traffic::Clients, _) => Some(Endpoint::Clients),
                        (_, IpAddr::V4(from)) => names.get(&from).copied().map(Endpoint::Node),
                        (_, IpAddr::V6(_)) => None,
                    };
                    proxy(Arc::clone(&shared), accepted, peer, port)
                }));
            }
        }
        self.installed.push(traffic);
        Ok(())
    }

    /// Starts a proxy for the connections of `brokers` to `service`, if that declares a protocol.
    pub(crate) async fn install_for_service(
        &self,
        backend: &Arc<dyn Backend>,
        service: &AuxiliaryNode,
        brokers: BTreeMap<IpAddr, NodeName>,
    ) -> Result<(), BackendError> {
        let Some((protocol, port)) = service.definition().proxied() else { return Ok(()) };
        let listener = ProxyListener::bind_service(backend, service, port).await?;
        let rules = Arc::clone(&self.shared.rules);
        let mut services = self.services();
        services.protocols.insert(service.name, protocol);
        let mismatch = services.mismatch.clone();
        services.tasks.spawn(listener.serve(move |accepted: Accepted| {
            let link = brokers.get(&accepted.from.ip()).map(|&broker| ServiceLink {
                rules: Arc::clone(&rules),
                broker,
                service: accepted.node,
            });
            proxy_service(accepted, link, protocol, mismatch.clone())
        }));
        Ok(())
    }

    /// Waits until a connection to an HTTP service has started with another protocol.
    pub(crate) async fn protocol_mismatch(&self) -> String {
        let mut mismatch = self.services().mismatch.subscribe();
        let found = mismatch.wait_for(Option::is_some).await;
        found.ok().and_then(|it| it.clone()).unwrap_or_default()
    }

    fn services(&self) -> MutexGuard<'_, ServiceProxies> {
        self.services.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the port at which a client's connection must arrive in a broker's network.
    pub(crate) fn client_entry_port(&self) -> u16 {
        let is_proxied = self.installed.contains(&Traffic::Clients);
        if is_proxied { CLIENT_PORT + RELAY_DISTANCE } else { CLIENT_PORT }
    }

    /// Returns the rules of all proxies. Fails unless some proxy can apply `rule`, which is between
    /// nodes, or between nodes and services.
    pub(crate) fn rules_for(&self, rule: &ProxyRule) -> Result<&ClientRules, BackendError> {
        if rule.services().next().is_none() {
            return self.rules(Traffic::Nodes);
        }
        for service in rule.services() {
            let remedy = match self.services().protocols.get(&service) {
                Some(Protocol::Tcp) | None if rule.needs_http() => "`protocol = \"http\"`",
                None => "a `protocol`",
                Some(_) => continue,
            };
            let reason = format!("give {service} {remedy} in system.toml");
            return Err(BackendError::cannot("intercept messages", &reason));
        }
        Ok(&*self.shared.rules)
    }

    /// Returns the rules of all proxies. Fails unless nodes or services have one.
    pub(crate) fn node_rules(&self) -> Result<&ClientRules, BackendError> {
        if self.services().protocols.is_empty() {
            self.rules(Traffic::Nodes)
        } else {
            Ok(&*self.shared.rules)
        }
    }

    /// Returns the rules of all proxies. Fails unless `traffic` is proxied.
    pub(crate) fn rules(&self, traffic: Traffic) -> Result<&ClientRules, BackendError> {
        if self.installed.contains(&traffic) {
            return Ok(&*self.shared.rules);
        }
        let reason = "the cluster has no proxies; start it with `cluster up --intercept`";
        Err(BackendError::cannot("intercept messages", &reason))
    }

    pub(crate) fn produce_errors(&self) -> &ProduceErrors {
        &self.shared.produce_errors
    }

    /// Subscribes to the results of proxied `AlterPartition` requests. Only the latest subscriber
    /// receives them.
    pub(crate) fn isr_changes(&self) -> Option<UnboundedReceiver<IsrChangeValue>> {
        self.installed.contains(&Traffic::Nodes).then(|| {
            let (subscriber, receiver) = unbounded_channel();
            self.shared.isr_changes.subscribe(subscriber);
            receiver
        })
    }
}

/// Proxies one connection to `port`. Without a known `peer`, it is forwarded unchanged.
async fn proxy(shared: Arc<Shared>, accepted: Accepted, peer: Option<Endpoint>, port: u16) {
    let Accepted { mut client, from, mut server, node, instance, .. } = accepted;
    let Shared { rules, isr_changes, produce_errors } = &*shared;
    let result = match peer {
        Some(peer) => {
            Connection { rules, isr_changes, produce_errors, peer, node, port, instance }
                .run(client, server)
                .await
        }
        None => copy_bidirectional(&mut client, &mut server).await.map(drop).map_err(Into::into),
    };
    if let Err(error) = result {
        debug!(%from, %node, %error, "proxied connection closed");
    }
}

/// Proxies one connection to a service. Without a `link`, it is forwarded unchanged.
async fn proxy_service(
    accepted: Accepted,
    link: Option<ServiceLink>,
    mut protocol: Protocol,
    mismatch: watch::Sender<Option<String>>,
) {
    let Accepted { mut client, from, mut server, node, upstream, .. } = accepted;
    if link.is_some()
        && protocol == Protocol::Http
        && let Some(found) = http::other_protocol(&client).await
    {
        let reason = format!("{node} gets {found}, not HTTP/1.1; give it `protocol = \"tcp\"`");
        if mismatch.send_replace(Some(reason.clone())).is_none() {
            warn!("{reason}");
        }
        // After the startup, the run goes on. The broker must not appear broken then.
        protocol = Protocol::Tcp;
    }
    let reconnect = move || {
        let upstream = upstream.clone();
        async move { upstream.open(None).await }
    };
    let result = match (link, protocol) {
        (Some(link), Protocol::Tcp) => link.run(client, server).await,
        (Some(link), Protocol::Http) => http::run(link, client, server, reconnect).await,
        (None, _) => {
            copy_bidirectional(&mut client, &mut server).await.map(drop).map_err(Into::into)
        }
    };
    if let Err(error) = result {
        debug!(%from, %node, %error, "proxied connection to a service closed");
    }
}
