//! A fault on one node or link, and the values that it gives to placeholders.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::{env, fmt};

use cluster::{NodeName, no_such};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::file::{Hook, HookFile, parameters};
use crate::faults::FaultKind;

/// A fault on one node or link. It contains nothing from the hooks file or the environment, so it
/// is safe to store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Injection {
    /// The fault's id in the history.
    pub(super) id: u64,
    pub(super) fault: FaultKind,
    pub(super) node: Node,
    /// The node whose packets `node` must drop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) peer: Option<Node>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) parameters: BTreeMap<String, i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Node {
    pub(super) name: NodeName,
    /// The advertised `host:port`. Metadata has none for a dedicated controller.
    pub(super) endpoint: Option<String>,
}

/// The reason why a placeholder has no value.
#[derive(Debug, Error)]
pub enum UnresolvedPlaceholder {
    #[error("the environment variable {0} is not set, or is empty")]
    Environment(String),
    #[error("{0} advertises no valid host name and port; set `host` and `port` in [nodes.{0}]")]
    Endpoint(NodeName),
    #[error("only the `partition` hook has a peer")]
    Peer,
    #[error("[nodes.{node}] must set `{name}`")]
    Variable { node: NodeName, name: String },
    #[error("{0}")]
    Unknown(String),
}

impl Injection {
    /// Returns the node or link, as the evidence of built-in faults names it.
    pub(super) fn target(&self) -> String {
        match &self.peer {
            Some(peer) => format!("{}->{}", peer.name, self.node.name),
            None => self.node.name.to_string(),
        }
    }

    /// Returns the node, or both ends of the link.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        [&self.node].into_iter().chain(&self.peer)
    }

    pub(super) fn value(
        &self,
        file: &HookFile,
        placeholder: &str,
    ) -> Result<String, UnresolvedPlaceholder> {
        if let Some(name) = placeholder.strip_prefix("env:") {
            let value = env::var(name).ok().filter(|value| !value.is_empty());
            return value.ok_or_else(|| UnresolvedPlaceholder::Environment(name.to_owned()));
        }
        if let Some(name) = placeholder.strip_prefix("peer.") {
            return self.peer.as_ref().ok_or(UnresolvedPlaceholder::Peer)?.value(file, name);
        }
        if parameters(self.fault).contains(&placeholder) {
            return Ok(self.parameters.get(placeholder).unwrap_or(&0).to_string());
        }
        self.node.value(file, placeholder)
    }

    /// Resolves the placeholders of all actions, so that no fault is injected that cannot be healed.
    pub(super) fn resolve_all(&self, file: &HookFile) -> Result<(), UnresolvedPlaceholder> {
        let mut placeholders = file.hook(self.fault).into_iter().flat_map(Hook::placeholders);
        placeholders.try_for_each(|name| self.value(file, name).map(drop))
    }
}

impl fmt::Display for Injection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.fault, self.target())
    }
}

impl HookFile {
    /// Checks that every placeholder of the hook for `fault` has a value for broker `name`.
    pub fn check(&self, fault: FaultKind, name: NodeName) -> Result<(), UnresolvedPlaceholder> {
        // The real endpoint is validated at each injection, because it can change.
        let node = Node { name, endpoint: Some("broker:9092".to_owned()) };
        let peer = fault.has_shape().then(|| node.clone());
        Injection { id: 0, fault, node, peer, parameters: BTreeMap::new() }.resolve_all(self)
    }
}

impl Node {
    fn value(&self, file: &HookFile, name: &str) -> Result<String, UnresolvedPlaceholder> {
        let own = file.nodes.get(&self.name).and_then(|variables| variables.get(name));
        if let Some(value) = own.or_else(|| file.variables.get(name)) {
            return Ok(value.clone());
        }
        let endpoint = self.endpoint.as_deref().and_then(split_endpoint);
        let endpoint = endpoint.ok_or(UnresolvedPlaceholder::Endpoint(self.name));
        match name {
            "id" => Ok(self.name.id().to_string()),
            "host" => Ok(endpoint?.0.to_owned()),
            "port" => Ok(endpoint?.1.to_string()),
            _ if file.nodes.values().any(|variables| variables.contains_key(name)) => {
                Err(UnresolvedPlaceholder::Variable { node: self.name, name: name.to_owned() })
            }
            _ => {
                let own = file.nodes.get(&self.name).into_iter().flat_map(BTreeMap::keys);
                let defined = own.chain(file.variables.keys()).map(String::as_str);
                let known = ["id", "host", "port", "env:NAME"].into_iter().chain(defined);
                Err(UnresolvedPlaceholder::Unknown(no_such("placeholder", name, known)))
            }
        }
    }
}

/// Splits `host:port` if the host is an IP address or a DNS name. A broker can advertise any text,
/// and other text could act as an option, a URL path, or syntax for the remote shell of `ssh`.
fn split_endpoint(endpoint: &str) -> Option<(&str, u16)> {
    let (host, port) = endpoint.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let is_dns_name = host.starts_with(|c: char| c.is_ascii_alphanumeric())
        && host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    (is_dns_name || host.parse::<Ipv6Addr>().is_ok()).then_some((host, port.parse().ok()?))
}
