//! The nodes of a Compose file, derived from the configs that their processes had.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wire::security::is_secret;

use super::super::connected::merge;
use super::super::node_process::{NodeProcess, is_loopback};
use super::file::ComposeFile;
use crate::nodes::config::node_secrets::hide_named_secrets;
use crate::nodes::node::{NodeName, Ports, Role};

const PLAINTEXT: &str = "PLAINTEXT";

/// The cluster in a Compose file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Layout {
    /// n1 and those after it: the brokers by their IDs, and then the dedicated controllers.
    pub nodes: Vec<SurveyedNode>,
    /// The other services that the nodes need.
    pub services: Vec<String>,
    /// The nodes of other clusters in the file.
    pub other_nodes: Vec<String>,
}

/// A broker or a controller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SurveyedNode {
    pub service: String,
    pub role: Role,
    /// `None` if ZooKeeper generates it.
    pub id: Option<u32>,
    /// Its configs, without credentials.
    pub configs: BTreeMap<String, String>,
    pub ports: Ports,
    pub session_timeout: Duration,
    pub uses_zookeeper: bool,
    /// Its only log directory, which a run replaces with one that it can read.
    pub log_dir: Option<String>,
    /// The reason why its exit could erase its data.
    pub volatile_data: Option<String>,
    /// The user and the group of its process.
    pub(super) owner: (u32, u32),
    /// A name of the host that only this broker advertises, such as `localhost`.
    pub(super) host_alias: Option<String>,
}

/// What the survey has seen of a node.
pub(super) struct Seen {
    pub(super) process: NodeProcess,
    /// Its address in the survey.
    pub(super) address: String,
    pub(super) owner: (u32, u32),
    pub(super) volatile_data: Option<String>,
}

impl Layout {
    pub fn named_nodes(&self) -> impl Iterator<Item = (NodeName, &SurveyedNode)> {
        (1..).map(NodeName::new).zip(&self.nodes)
    }

    pub fn node(&self, name: NodeName) -> Option<&SurveyedNode> {
        self.named_nodes().find(|it| it.0 == name).map(|it| it.1)
    }

    /// Returns the layout of the largest cluster among the `seen` nodes, which are named by their
    /// services.
    pub(super) fn of(file: &ComposeFile, mut seen: BTreeMap<String, Seen>) -> Result<Self, String> {
        let members = largest_cluster(file, &seen);
        let other_nodes = seen.keys().filter(|it| !members.contains(*it)).cloned().collect();
        seen.retain(|name, _| members.contains(name));
        let listener = client_listener(file, &seen)?;
        let configs = seen.values().flat_map(|it| it.process.configs.values().cloned());
        let needed = file.needed_by(&members, &configs.collect::<Vec<_>>());
        let mut nodes: Vec<_> = seen.iter().map(|it| describe(file, it, &listener)).collect();
        nodes.sort_by_key(|it| (!it.role.is_broker(), it.id));
        if let Some([one, other]) =
            nodes.windows(2).find(|it| it[0].id.is_some() && it[0].id == it[1].id)
        {
            return Err(format!("{} and {} have the same node ID", one.service, other.service));
        }
        Ok(Self { nodes, services: needed.difference(&members).cloned().collect(), other_nodes })
    }
}

/// Two nodes are in one cluster if one names the other as a controller, or both name the same ZooKeeper
/// and path.
fn largest_cluster(file: &ComposeFile, seen: &BTreeMap<String, Seen>) -> BTreeSet<String> {
    let servers = |name: &String, node: &Seen| {
        let named = node.process.metadata_servers().into_iter().flat_map(|(host, rest)| {
            let path = rest.find('/').map_or("", |at| &rest[at..]);
            let by_address = seen.iter().filter(|it| it.1.address == host).map(|it| it.0.clone());
            let services = file.named_in(&[format!("{host}:0")]).into_iter().chain(by_address);
            // Equal addresses name the same server, even if that is no service.
            let address = (!is_loopback(host)).then(|| format!("{host}:{rest}"));
            services.map(|it| it + path).chain(address).collect::<Vec<_>>()
        });
        named.chain([name.clone()]).collect()
    };
    let clusters = merge(seen.iter().map(|(name, node)| (servers(name, node), name.clone())));
    let members = clusters.into_iter().map(BTreeSet::from_iter);
    members.min_by_key(|it| (usize::MAX - it.len(), it.clone())).unwrap_or_default()
}

/// Returns true if the original's containers reach the node at `host`.
fn is_own_host(file: &ComposeFile, (service, node): (&String, &Seen), host: &str) -> bool {
    host.is_empty()
        || host == node.address
        || file.names(service).iter().any(|it| it.eq_ignore_ascii_case(host))
}

/// Chooses the listener for the clients. Faults can tell them from followers on any, by their address.
fn client_listener(file: &ComposeFile, seen: &BTreeMap<String, Seen>) -> Result<String, String> {
    let brokers: Vec<_> = seen.iter().filter(|it| it.1.process.role().is_broker()).collect();
    let Some((_, first)) = brokers.first() else {
        return Err("it has controllers, but no broker".to_owned());
    };
    // The only broker can get any name in the rig's own hosts file.
    let is_reached = |broker, host: &str| {
        is_own_host(file, broker, host)
            || (brokers.len() == 1 && host.parse::<std::net::IpAddr>().is_err())
    };
    let obstacle = |listener: &String, needs_plaintext: bool| {
        brokers.iter().find_map(|&(service, node)| {
            let protocol = node.process.protocol_of(listener);
            match node.process.advertised_listeners().get(listener) {
                _ if needs_plaintext && protocol != PLAINTEXT => Some(format!("{listener} needs {protocol}")),
                None => Some(format!("{service} lacks {listener}")),
                Some((host, port)) => (!is_reached((service, node), host)).then(|| {
                    format!("{service} advertises {host}:{port} on {listener}, which is outside the copy")
                }),
            }
        })
    };
    if let Some(reason) = obstacle(&first.process.replication_listener(), false) {
        return Err(format!("the brokers of a copy could not replicate: {reason}"));
    }
    let mut listeners = Vec::from_iter(first.process.advertised_listeners());
    listeners.sort_by_key(|(_, (host, _))| !is_own_host(file, brokers[0], host));
    let obstacles: Vec<_> = listeners.iter().map(|(name, _)| obstacle(name, true)).collect();
    let usable = obstacles.iter().position(Option::is_none);
    usable.map(|index| listeners.swap_remove(index).0).ok_or_else(|| {
        let reasons = obstacles.into_iter().flatten().collect::<Vec<_>>().join("; ");
        format!("a copy needs a PLAINTEXT listener at a name of each broker's own: {reasons}")
    })
}

fn describe(file: &ComposeFile, named: (&String, &Seen), listener: &str) -> SurveyedNode {
    let (service, Seen { process, owner, volatile_data, .. }) = named;
    let bound = process.bound_listeners();
    let port = |name: &str, default| bound.get(name).map_or(default, |it| it.1);
    let client = port(listener, Ports::OWN.client);
    let ports = Ports {
        client,
        observer: client,
        broker: port(&process.replication_listener(), Ports::OWN.broker),
        controller: port(&process.controller_listener().unwrap_or_default(), Ports::OWN.controller),
    };
    let host = process.advertised_listeners().remove(listener).map(|it| it.0);
    let mut configs = process.configs.clone();
    configs.retain(|name, value| !is_secret(name) && hide_named_secrets(value) == *value);
    let log_dir = match process.log_dirs()[..] {
        [only] if only.starts_with('/') && volatile_data.is_none() => Some(only.to_owned()),
        _ => None,
    };
    SurveyedNode {
        service: service.clone(),
        role: process.role(),
        id: process.id(),
        configs,
        ports,
        session_timeout: process.session_timeout(),
        uses_zookeeper: process.uses_zookeeper(),
        log_dir: log_dir.filter(|_| process.role().is_broker()),
        volatile_data: volatile_data.clone(),
        owner: *owner,
        host_alias: host.filter(|it| !is_own_host(file, named, it)).map(str::to_owned),
    }
}
