//! Describes a project's container, and the node that runs in it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use serde_json::Value;
use wire::endpoint;

use super::super::engine::Engine;
use super::super::namespaces;
use super::super::node_process::{NodeProcess, ParseProperties};
use super::PROJECT_LABEL;
use crate::backend::BackendError;
use crate::nodes::node::NodeName;
use crate::shared::host::proc_stat::age;

/// What the engine says of a container.
#[derive(Debug, Default)]
pub(super) struct Container {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) project: String,
    pub(super) image: String,
    pub(super) hostname: String,
    /// Its names in lower case, and its addresses. Unlike its resolver, these outlast an exit.
    pub(super) names: BTreeSet<String>,
    /// Its address by the ID of each network. Empty unless it is running.
    pub(super) addresses: BTreeMap<String, Ipv4Addr>,
    /// The host's ports that lead to it, each with its own port.
    pub(super) published: BTreeMap<u16, u16>,
    pub(super) has_host_network: bool,
    has_ipv6: bool,
    is_removed_on_exit: bool,
    /// Zero unless it is running.
    pub(super) pid: u32,
}

impl Container {
    /// Returns `None` if the container does not exist.
    pub(super) async fn inspect(engine: &Engine, id: &str) -> Result<Option<Self>, BackendError> {
        let found: Option<Value> = engine.find(&format!("/containers/{id}/json")).await?;
        Ok(found.as_ref().map(Self::parse))
    }

    fn parse(json: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let fields = |value: &Value| value.as_object().cloned().unwrap_or_default();
        let (config, host, settings) =
            (&json["Config"], &json["HostConfig"], &json["NetworkSettings"]);
        let networks = fields(&settings["Networks"]);
        let name = text(&json["Name"]).trim_start_matches('/').to_owned();
        let address =
            |it: &Value| Some((text(&it["NetworkID"]), text(&it["IPAddress"]).parse().ok()?));
        let addresses: BTreeMap<String, Ipv4Addr> = networks.values().filter_map(address).collect();
        let aliases = networks.iter().flat_map(|(network, it)| {
            let aliases = items(&it["Aliases"]).into_iter().map(|alias| text(&alias));
            aliases.chain([name.clone()]).flat_map(move |it| [format!("{it}.{network}"), it])
        });
        let hostname = text(&config["Hostname"]);
        let qualified = format!("{hostname}.{}", text(&config["Domainname"]));
        let own = addresses.values().map(Ipv4Addr::to_string).chain([hostname.clone(), qualified]);
        let published = fields(&settings["Ports"]).into_iter().flat_map(|(port, bindings)| {
            let own = port.split('/').next().and_then(|it| it.parse::<u16>().ok());
            let bindings = items(&bindings).into_iter();
            bindings.filter_map(move |it| text(&it["HostPort"]).parse::<u16>().ok().zip(own))
        });
        Self {
            id: text(&json["Id"]),
            project: text(&config["Labels"][PROJECT_LABEL]),
            image: text(&json["Image"]),
            hostname,
            names: aliases.chain(own).map(|it| it.to_lowercase()).collect(),
            published: published.collect(),
            has_host_network: host["NetworkMode"] == "host",
            has_ipv6: networks.values().any(|it| !text(&it["GlobalIPv6Address"]).is_empty()),
            is_removed_on_exit: host["AutoRemove"] == true,
            pid: json["State"]["Pid"].as_u64().and_then(|it| it.try_into().ok()).unwrap_or(0),
            name,
            addresses,
        }
    }

    /// Returns the time since its last start, or `None` if it is not running.
    pub(super) fn age(&self) -> Option<Duration> {
        age(self.pid)
    }

    /// Returns the reason why filters in its network namespace would block too much or too little.
    pub(super) fn obstacle_to_filters(&self) -> Option<String> {
        let name = &self.name;
        if self.has_host_network || self.addresses.is_empty() {
            Some(format!("{name} has no network of its own"))
        } else {
            self.has_ipv6.then(|| format!("{name} has an IPv6 address, which is not filtered"))
        }
    }
}

/// A broker or a controller, as it was found.
pub(super) struct Member {
    pub(super) container: Container,
    pub(super) process: NodeProcess,
    /// Finds its process again after a restart.
    pub(super) parse: ParseProperties,
}

impl Member {
    /// Returns the node in `container`, or else the container.
    pub(super) async fn read(
        engine: &Engine,
        container: Container,
        parse: ParseProperties,
    ) -> Result<Result<Self, Container>, BackendError> {
        // This also checks that the pid is one of this host.
        let (id, any_node) = (&container.id, NodeName::new(0));
        let main = namespaces::open(engine, any_node, id, id).await?;
        Ok(match main.and_then(|it| NodeProcess::find(it.pid.cast_unsigned(), parse)) {
            Some(process) => Ok(Self { container, process, parse }),
            None => Err(container),
        })
    }

    /// Returns true if `address` is one that it advertises, or has a name of its container.
    pub(super) fn is_named_by(&self, address: &str) -> bool {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let mut advertised = self.process.advertised_listeners().into_values();
        self.container.names.contains(&host.to_lowercase())
            || advertised
                .any(|(host, port)| endpoint(host, port.into()).eq_ignore_ascii_case(address))
    }

    pub(super) fn obstacle_to_kills(&self) -> Option<String> {
        let Container { name, is_removed_on_exit, .. } = &self.container;
        if *is_removed_on_exit {
            return Some(format!("the engine removes {name} when it exits"));
        }
        self.process.volatile_data(name)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    /// Returns node 1 in the container `kafka-1`, which publishes port 19094.
    pub(in super::super) fn member(configs: &str, host_config: &Value) -> Member {
        let network =
            json!({ "NetworkID": "net", "IPAddress": "172.18.0.2", "Aliases": ["kafka-1"] });
        let container = Container::parse(&json!({
            "Name": "/team-kafka-1-1",
            "Config": { "Hostname": "c0ffee" },
            "HostConfig": host_config,
            "NetworkSettings": {
                "Networks": { "team_default": network },
                "Ports": { "9092/tcp": null, "9094/tcp": [{ "HostPort": "19094" }] },
            },
        }));
        let pairs = configs.split(' ').chain(["node.id=1"]).filter_map(|it| it.split_once('='));
        let configs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let process = NodeProcess { pid: std::process::id(), configs };
        Member { container, process, parse: |_| Ok(BTreeMap::new()) }
    }

    #[test]
    fn node_is_not_killed_if_that_would_remove_its_container_or_its_data() {
        // The sources and the temporary directory may be in memory.
        let dir = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let disk = dir.path().display();
        let controller = "process.roles=controller log.dirs=/missing metadata.log.dir";
        for (configs, host_config, expected) in [
            (format!("log.dirs={disk}"), json!({}), ""),
            (format!("log.dirs={disk},/dev/shm"), json!({}), "keeps /dev/shm in memory"),
            (format!("log.dir={disk} metadata.log.dir=/dev/shm"), json!({}), "keeps /dev/shm"),
            ("log.dirs=/missing".to_owned(), json!({}), "cannot tell whether /missing"),
            (format!("{controller}={disk}"), json!({}), ""),
            (format!("log.dirs={disk}"), json!({ "AutoRemove": true }), "removes team-kafka-1-1"),
        ] {
            let obstacle = member(&configs, &host_config).obstacle_to_kills().unwrap_or_default();
            assert!(obstacle.contains(expected), "{configs}: {obstacle}");
            assert_eq!(obstacle.is_empty(), expected.is_empty(), "{configs}: {obstacle}");
        }
    }

    #[test]
    fn network_of_the_host_is_never_filtered() {
        for (mode, is_allowed) in [("host", false), ("team_default", true)] {
            let container = member("", &json!({ "NetworkMode": mode })).container;
            assert_eq!(container.obstacle_to_filters().is_none(), is_allowed);
        }
    }
}
