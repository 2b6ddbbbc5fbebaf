//! Finds the broker or controller that runs in a container, and reads its configs.
//!
//! Images turn their variables into a properties file in many ways, but every node's command line
//! names that file. The rig therefore reads the file itself, as the process sees it.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::Duration;

use procfs::net::TcpState;
use procfs::process::{FDTarget, Process};

use super::storage;
use crate::nodes::node::Role;
use crate::shared::host::proc_stat::descendants_of;

/// A broker with `ZooKeeper` has one of these, unlike a tool that connects to `ZooKeeper` too.
const BROKER_CONFIGS: [&str; 4] = ["broker.id", "node.id", "log.dirs", "log.dir"];
const PLAINTEXT: &str = "PLAINTEXT";
// Kafka's defaults.
const DEFAULT_LISTENERS: &str = "PLAINTEXT://:9092";
const DEFAULT_LOG_DIR: &str = "/tmp/kafka-logs";
const ZOOKEEPER_PORT: &str = "2181";
const DEFAULT_SESSION_MS: u64 = 9_000;
const DEFAULT_ZOOKEEPER_SESSION_MS: u64 = 18_000;

/// A parser of Java properties.
pub type ParseProperties = fn(&[u8]) -> Result<BTreeMap<String, String>, String>;

/// The host and port of each listener, by its name in upper case.
pub(super) type Listeners<'a> = BTreeMap<String, (&'a str, u16)>;

/// The process of a node. It is not `Debug`, because its configs may hold credentials.
pub(super) struct NodeProcess {
    /// It need not be the container's first process.
    pub(super) pid: u32,
    pub(super) configs: BTreeMap<String, String>,
}

impl NodeProcess {
    /// Returns the node among the descendants of a container's `main` process.
    pub(super) fn find(main: u32, parse: ParseProperties) -> Option<Self> {
        // A shell that has started the broker may name its file too, but without the overrides.
        let mut pids = descendants_of(main).into_iter().rev();
        pids.find_map(|pid| Some(Self { pid, configs: configs_of(pid, parse)? }))
    }

    pub(super) fn config(&self, name: &str) -> Option<&str> {
        self.configs.get(name).map(|it| it.trim()).filter(|it| !it.is_empty())
    }

    /// Returns `None` if ZooKeeper generates the ID.
    pub(super) fn id(&self) -> Option<u32> {
        ["node.id", "broker.id"].iter().find_map(|name| self.config(name)?.parse().ok())
    }

    pub(super) fn role(&self) -> Role {
        let roles = self.config("process.roles").unwrap_or("broker");
        match (roles.contains("broker"), roles.contains("controller")) {
            (true, true) => Role::Combined,
            (false, true) => Role::Controller,
            (_, false) => Role::Broker,
        }
    }

    pub(super) fn uses_zookeeper(&self) -> bool {
        self.config("process.roles").is_none()
    }

    /// Returns the time after which the cluster gives up on a silent broker.
    pub(super) fn session_timeout(&self) -> Duration {
        let (name, default) = if self.uses_zookeeper() {
            ("zookeeper.session.timeout.ms", DEFAULT_ZOOKEEPER_SESSION_MS)
        } else {
            ("broker.session.timeout.ms", DEFAULT_SESSION_MS)
        };
        Duration::from_millis(self.config(name).and_then(|it| it.parse().ok()).unwrap_or(default))
    }

    pub(super) fn bound_listeners(&self) -> Listeners<'_> {
        listeners(self.config("listeners").unwrap_or(DEFAULT_LISTENERS))
    }

    /// Returns the advertised listeners for clients and other brokers.
    pub(super) fn advertised_listeners(&self) -> Listeners<'_> {
        let list = self.config("advertised.listeners");
        let mut advertised = list.map_or_else(|| self.bound_listeners(), listeners);
        for name in self.config("controller.listener.names").unwrap_or_default().split(',') {
            advertised.remove(&name.trim().to_uppercase());
        }
        advertised
    }

    /// Returns true if the process has a socket that listens on one of its listeners' ports.
    pub(super) fn is_listening(&self) -> bool {
        let Ok(process) = Process::new(self.pid.cast_signed()) else { return false };
        let ports: Vec<u16> = self.bound_listeners().into_values().map(|(_, port)| port).collect();
        let sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
        let listening = sockets
            .filter(|it| it.state == TcpState::Listen && ports.contains(&it.local_address.port()));
        let inodes: Vec<u64> = listening.map(|it| it.inode).collect();
        let mut files = process.fd().into_iter().flatten().flatten();
        files.any(|it| matches!(it.target, FDTarget::Socket(inode) if inodes.contains(&inode)))
    }

    /// Returns the host of each controller or `ZooKeeper` server, with its port and any chroot path.
    pub(super) fn metadata_servers(&self) -> Vec<(&str, String)> {
        let names = [
            "controller.quorum.voters",
            "controller.quorum.bootstrap.servers",
            "zookeeper.connect",
        ];
        let lists = names.iter().filter_map(|name| self.config(name));
        let servers = lists.flat_map(|list| {
            let (servers, chroot) = list.split_once('/').unwrap_or((list, ""));
            servers.split(',').map(move |server| {
                let server = server.rsplit('@').next().unwrap_or(server).trim();
                let (host, port) = server.rsplit_once(':').unwrap_or((server, ZOOKEEPER_PORT));
                (host, format!("{port}/{chroot}").trim_end_matches('/').to_owned())
            })
        });
        servers.collect()
    }

    /// Returns the name of the listener of the controllers.
    pub(super) fn controller_listener(&self) -> Option<String> {
        Some(self.config("controller.listener.names")?.split(',').next()?.trim().to_uppercase())
    }

    /// Returns the name of the listener from which followers fetch.
    pub(super) fn replication_listener(&self) -> String {
        let names = ["inter.broker.listener.name", "security.inter.broker.protocol"];
        names.iter().find_map(|it| self.config(it)).unwrap_or(PLAINTEXT).to_uppercase()
    }

    /// Returns the security protocol of `listener`.
    pub(super) fn protocol_of(&self, listener: &str) -> String {
        let map = self.config("listener.security.protocol.map").unwrap_or_default().to_uppercase();
        let mut pairs = map.split(',').filter_map(|pair| pair.split_once(':'));
        match pairs.find(|(name, _)| name.trim() == listener) {
            Some((_, protocol)) => protocol.trim().to_owned(),
            None if listener == "SSL" || listener.starts_with("SASL_") => listener.to_owned(),
            None => PLAINTEXT.to_owned(),
        }
    }

    /// Returns the directories of the partitions' logs.
    pub(super) fn log_dirs(&self) -> Vec<&str> {
        let dirs = self.config("log.dirs").or_else(|| self.config("log.dir"));
        let dirs = dirs.unwrap_or(DEFAULT_LOG_DIR).split(',').map(str::trim);
        dirs.filter(|dir| !dir.is_empty()).collect()
    }

    /// Returns the reason why an exit of the container `name` could erase the node's data.
    pub(super) fn volatile_data(&self, name: &str) -> Option<String> {
        let all = self.config("metadata.log.dir").into_iter().chain(self.log_dirs());
        // A dedicated controller has only the metadata log.
        let count = if self.role().is_broker() { usize::MAX } else { 1 };
        all.take(count).find_map(|dir| match storage::in_memory(self.pid, dir) {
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

/// Parses `NAME://HOST:PORT,...`.
fn listeners(list: &str) -> Listeners<'_> {
    let parsed = list.split(',').filter_map(|listener| {
        let (name, address) = listener.trim().split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        Some((name.to_uppercase(), (host.trim_matches(['[', ']']), port.parse().ok()?)))
    });
    parsed.collect()
}

/// Returns the configs of process `pid`, if an argument names a node's properties file.
fn configs_of(pid: u32, parse: ParseProperties) -> Option<BTreeMap<String, String>> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
    let overrides = words.windows(2).filter(|pair| pair[0] == b"--override");
    let overrides = parse(&overrides.map(|pair| pair[1]).collect::<Vec<_>>().join(&b'\n')).ok()?;
    words.iter().skip(1).find_map(|word| {
        let path = Path::new(OsStr::from_bytes(word.strip_prefix(b"--config=").unwrap_or(word)));
        // A script that writes the file can have a line such as `node.id=1` too.
        let text = storage::read_small(pid, path).filter(|it| !it.starts_with(b"#!"))?;
        let mut configs = parse(&text).ok()?;
        let has_mode = ["process.roles", "zookeeper.connect"].map(|it| configs.contains_key(it));
        configs.extend(overrides.clone());
        let is_broker = BROKER_CONFIGS.iter().any(|name| configs.contains_key(*name));
        (has_mode[0] || (has_mode[1] && is_broker)).then_some(configs)
    })
}

pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|it: std::net::IpAddr| it.is_loopback())
}
