//! Node roles, ports and directories.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

pub use crate::nodes::node_name::NodeName;
use crate::nodes::{advertised, private_files};

/// A node's `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Broker,
    Controller,
    /// Broker and controller in one process.
    Combined,
}

impl Role {
    pub const fn is_broker(self) -> bool {
        matches!(self, Self::Broker | Self::Combined)
    }

    pub const fn is_controller(self) -> bool {
        matches!(self, Self::Controller | Self::Combined)
    }
}

/// Listener port for workload clients only, so that they can be isolated without affecting brokers
/// or probes.
pub const CLIENT_PORT: u16 = 9092;
/// Inter-broker listener port.
pub const BROKER_PORT: u16 = 9091;
/// Controller listener port.
pub const CONTROLLER_PORT: u16 = 9093;
/// Offset from a listener's port to the port of its proxy.
pub(crate) const RELAY_DISTANCE: u16 = 100;
/// Listener port for the rig's probes. No fault blocks the rig's access to it.
pub const OBSERVER_PORT: u16 = 9094;
/// Port of the HTTP admin endpoint of the in-repo broker.
pub(crate) const ADMIN_PORT: u16 = 9644;

/// The ports at which a node serves each kind of traffic. Several kinds can share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ports {
    pub client: u16,
    pub broker: u16,
    pub controller: u16,
    pub observer: u16,
}

impl Ports {
    /// The ports of a node that the rig configures.
    pub const OWN: Self = Self {
        client: CLIENT_PORT,
        broker: BROKER_PORT,
        controller: CONTROLLER_PORT,
        observer: OBSERVER_PORT,
    };

    /// Returns the port that takes the place of the rig's own `port`, unless that is none of the four.
    pub(crate) const fn instead_of(self, port: u16) -> Option<u16> {
        Some(match port {
            CLIENT_PORT => self.client,
            BROKER_PORT => self.broker,
            CONTROLLER_PORT => self.controller,
            OBSERVER_PORT => self.observer,
            _ => return None,
        })
    }
}

impl Default for Ports {
    fn default() -> Self {
        Self::OWN
    }
}

/// One node of the cluster. Paths are the same on the host and as the node sees them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpec {
    pub name: NodeName,
    pub role: Role,
    /// The node's only address, which is stable across restarts.
    pub address: Ipv4Addr,
    /// Absolute path of the directory that contains `config`, `data` and `logs`. In a cluster with
    /// credentials, `config` and `logs` are masked copies.
    pub dir: PathBuf,
    /// They are not stored, because a cluster that outlives the rig has the rig's own.
    #[serde(skip)]
    pub ports: Ports,
}

impl NodeSpec {
    /// Describes a node with the rig's own ports.
    pub const fn new(name: NodeName, role: Role, address: Ipv4Addr, dir: PathBuf) -> Self {
        Self { name, role, address, dir, ports: Ports::OWN }
    }

    /// Describes a broker that the rig did not start, and reaches only at `endpoint` (`host:port`).
    /// Its `address` is a placeholder.
    pub(crate) fn external(name: NodeName, endpoint: &str, dir: &Path) -> Self {
        Self::new(name, Role::Broker, advertised::register(endpoint), dir.into())
    }

    pub(crate) fn is_external(&self) -> bool {
        advertised::lookup(self.address).is_some()
    }

    /// Returns the `host:port` of one of the rig's listeners. An external broker serves all
    /// requests at its advertised address.
    pub fn endpoint(&self, port: u16) -> String {
        let port = self.ports.instead_of(port).unwrap_or(port);
        advertised::lookup(self.address).unwrap_or_else(|| format!("{}:{port}", self.address))
    }

    pub fn config_dir(&self) -> PathBuf {
        private_files::parent_of_originals(&self.dir).join("config")
    }

    /// Returns the directory for persistent data (`log.dirs`).
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Returns the directory for application logs, including `stdout.log`.
    pub fn logs_dir(&self) -> PathBuf {
        private_files::parent_of_originals(&self.dir).join("logs")
    }

    /// Returns the path of the file with the node's wall clock offset in seconds, such as
    /// `+12.500`. It exists only with per-node clocks.
    pub(crate) fn clock_file(&self) -> PathBuf {
        self.dir.join("clock")
    }

    /// Returns the path of the file that collects stdout and stderr across restarts.
    pub fn stdout_log(&self) -> PathBuf {
        self.logs_dir().join("stdout.log")
    }

    /// Returns the path of [`Self::stdout_log`] in the results, where it has no credentials, after
    /// bringing it up to date.
    pub fn stored_log(&self) -> PathBuf {
        private_files::update_copies(&self.dir);
        self.dir.join("logs/stdout.log")
    }

    /// Masks the cluster's credentials in something that the node has printed.
    pub(crate) fn hide_secrets(&self, text: &str) -> String {
        private_files::hide_secrets(&self.dir, text)
    }

    /// Creates a broker spec for tests.
    #[cfg(test)]
    pub(crate) fn sample(id: u32, dir: &Path) -> Self {
        Self::new(NodeName::new(id), Role::Broker, Ipv4Addr::LOCALHOST, dir.to_owned())
    }

    /// Returns the client listener's address, such as `10.0.0.11:9092`.
    pub fn client_endpoint(&self) -> String {
        self.endpoint(CLIENT_PORT)
    }
}

/// The command and environment of a node's process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// Program and arguments. The program is a path that the node sees, or a name on its PATH.
    pub argv: Vec<String>,
    /// Environment variables. Only PATH is inherited.
    pub env: BTreeMap<String, String>,
    /// Host paths outside its directory that the node may read, visible at the same paths.
    pub read_only: Vec<PathBuf>,
}

impl Launch {
    pub fn new(argv: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            argv: argv.into_iter().map(Into::into).collect(),
            env: BTreeMap::new(),
            read_only: Vec::new(),
        }
    }

    /// Makes `path` readable for the node.
    #[must_use]
    pub fn reading(mut self, path: &Path) -> Self {
        self.read_only.push(path.to_owned());
        self
    }
}
