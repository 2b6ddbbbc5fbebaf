//! Describes a project's container, and finds the node that runs in it.
//!
//! Images turn their variables into a properties file in many ways, but every broker's command line
//! names that file. The rig therefore reads the file itself, through `/proc`.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use super::super::engine::Engine;
use super::super::namespaces;
use super::super::storage;
use super::PROJECT_LABEL;
use crate::backend::BackendError;
use crate::nodes::node::{NodeName, Role};
use crate::shared::host::proc_stat::{age, descendants_of};

const MAX_CONFIG_BYTES: u64 = 1 << 20;
/// Every node's file has one of these, unlike the file of a client or of Log4j.
const NODE_CONFIGS: [&str; 2] = ["process.roles", "zookeeper.connect"];
/// Kafka's default `log.dir`.
const DEFAULT_LOG_DIR: &str = "/tmp/kafka-logs";

/// A parser of Java properties.
pub(crate) type ParseProperties = fn(&[u8]) -> Result<BTreeMap<String, String>, String>;

/// What the engine says of a container.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the properties are independent")]
pub(super) struct Container {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) project: String,
    pub(super) image: String,
    pub(super) hostname: String,
    /// The names and addresses at which other containers reach it.
    pub(super) names: BTreeSet<String>,
    /// Its address in each network. Empty unless it is running.
    pub(super) addresses: Vec<Ipv4Addr>,
    /// The host's ports that lead to it, each with its own port.
    pub(super) published: BTreeMap<u16, u16>,
    pub(super) has_terminal: bool,
    pub(super) has_host_network: bool,
    has_ipv6: bool,
    is_removed_on_exit: bool,
    pid: u32,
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
        let addresses: Vec<Ipv4Addr> =
            networks.values().filter_map(|it| text(&it["IPAddress"]).parse().ok()).collect();
        let aliases = networks.iter().flat_map(|(network, it)| {
            let aliases = items(&it["Aliases"]).into_iter().map(|alias| text(&alias));
            aliases.chain([name.clone()]).flat_map(move |it| [format!("{it}.{network}"), it])
        });
        let own = addresses.iter().map(Ipv4Addr::to_string).chain([text(&config["Hostname"])]);
        let published = fields(&settings["Ports"]).into_iter().flat_map(|(port, bindings)| {
            let own = port.split('/').next().and_then(|it| it.parse::<u16>().ok());
            let bindings = items(&bindings).into_iter();
            bindings.filter_map(move |it| text(&it["HostPort"]).parse::<u16>().ok().zip(own))
        });
        Self {
            id: text(&json["Id"]),
            project: text(&config["Labels"][PROJECT_LABEL]),
            image: text(&json["Image"]),
            hostname: text(&config["Hostname"]),
            names: aliases.chain(own).collect(),
            published: published.collect(),
            has_terminal: config["Tty"] == true,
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

/// A broker or a controller. It is not `Debug`, because its configs may hold credentials.
pub(super) struct Member {
    pub(super) node: NodeName,
    pub(super) role: Role,
    pub(super) container: Container,
    /// The process of the node, which need not be the container's first.
    pid: u32,
    configs: BTreeMap<String, String>,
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
        let Some(main) = namespaces::open(engine, any_node, id, id).await? else {
            return Ok(Err(container));
        };
        // A shell that has started the broker may name its file too, but without the overrides.
        let mut pids = descendants_of(main.pid.cast_unsigned()).into_iter().rev();
        Ok(match pids.find_map(|pid| Some((pid, configs_of(pid, parse)?))) {
            Some((pid, configs)) => Self::new(container, pid, configs),
            None => Err(container),
        })
    }

    #[expect(clippy::result_large_err, reason = "the caller needs the container either way")]
    pub(super) fn new(
        container: Container,
        pid: u32,
        configs: BTreeMap<String, String>,
    ) -> Result<Self, Container> {
        let Some(id) = node_id(&configs) else { return Err(container) };
        let roles = configs.get("process.roles").map_or("broker", String::as_str);
        let role = match (roles.contains("broker"), roles.contains("controller")) {
            (true, true) => Role::Combined,
            (false, true) => Role::Controller,
            (_, false) => Role::Broker,
        };
        Ok(Self { node: NodeName::new(id), role, container, pid, configs })
    }

    pub(super) fn config(&self, name: &str) -> Option<&str> {
        self.configs.get(name).map(|it| it.trim()).filter(|it| !it.is_empty())
    }

    /// Returns the directories that have the node's data.
    fn data_dirs(&self) -> Vec<&str> {
        let logs = self.config("log.dirs").or_else(|| self.config("log.dir"));
        let logs = logs.unwrap_or(DEFAULT_LOG_DIR).split(',').map(str::trim);
        let all = self.config("metadata.log.dir").into_iter().chain(logs);
        // A dedicated controller has only the metadata log.
        let count = if self.role.is_broker() { usize::MAX } else { 1 };
        all.filter(|dir| !dir.is_empty()).take(count).collect()
    }

    pub(super) fn obstacle_to_kills(&self) -> Option<String> {
        let Container { name, is_removed_on_exit, .. } = &self.container;
        if *is_removed_on_exit {
            return Some(format!("the engine removes {name} when it exits"));
        }
        self.data_dirs().into_iter().find_map(|dir| match storage::in_memory(self.pid, dir) {
            Ok(found) => found.map(|path| {
                let path = path.to_string_lossy();
                format!(
                    "{name} keeps {} in memory, so its exit could erase the data; put it on a disk",
                    path.escape_debug()
                )
            }),
            Err(error) => Some(format!(
                "cannot tell whether {} would survive the exit of {name}: {error}",
                dir.escape_debug()
            )),
        })
    }
}

fn node_id(configs: &BTreeMap<String, String>) -> Option<u32> {
    ["node.id", "broker.id"].iter().find_map(|name| configs.get(*name)?.trim().parse().ok())
}

/// Returns the configs of process `pid`, if an argument names a node's properties file.
fn configs_of(pid: u32, parse: ParseProperties) -> Option<BTreeMap<String, String>> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
    let overrides = words.windows(2).filter(|pair| pair[0] == b"--override");
    let overrides = parse(&overrides.map(|pair| pair[1]).collect::<Vec<_>>().join(&b'\n')).ok()?;
    words.iter().skip(1).find_map(|word| {
        let path = Path::new(OsStr::from_bytes(word.strip_prefix(b"--config=").unwrap_or(word)));
        let (start, relative) = path.strip_prefix("/").map_or(("cwd", path), |it| ("root", it));
        let file = Path::new(&format!("/proc/{pid}/{start}")).join(relative);
        file.metadata().ok().filter(|it| it.is_file() && it.len() <= MAX_CONFIG_BYTES)?;
        // A script that writes the file can have a line such as `node.id=1` too.
        let text = fs::read(file).ok().filter(|it| !it.starts_with(b"#!"))?;
        let mut configs = parse(&text).ok()?;
        let is_config = NODE_CONFIGS.iter().any(|name| configs.contains_key(*name));
        configs.extend(overrides.clone());
        (is_config && node_id(&configs).is_some()).then_some(configs)
    })
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    /// Returns node 1 in the container `kafka-1`, which publishes port 19094.
    pub(in super::super) fn member(configs: &str, host_config: &Value) -> Member {
        let network = json!({ "IPAddress": "172.18.0.2", "Aliases": ["kafka-1"] });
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
        Member::new(container, std::process::id(), configs).unwrap()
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
