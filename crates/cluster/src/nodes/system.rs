//! The interface to a system under test: how its nodes are configured, formatted and launched.

use std::collections::BTreeMap;
use std::path::PathBuf;

use history::{Capability, LogPattern, SystemValue};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::backend::BackendError;
use crate::nodes::node::{Launch, NodeName, NodeSpec, Ports, Role};
use crate::nodes::node_logs::log_patterns;

/// User options for a cluster's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SystemOptions {
    /// Configs for every node, with the highest precedence.
    pub overrides: BTreeMap<String, String>,
    /// The exceptions to `overrides` on nodes with a single role.
    pub role_configs: RoleConfigs,
    /// Keep Kafka's default timeouts.
    pub stock_timeouts: bool,
    /// Use the JVM flags of Kafka's start scripts.
    pub stock_jvm: bool,
    /// Allow each node's wall clock to be skewed (see [`NodeSpec::clock_file`]).
    pub own_clocks: bool,
}

impl SystemOptions {
    /// Returns the configs of a node with `role`.
    pub fn overrides_of(&self, role: Role) -> BTreeMap<String, String> {
        let mut configs = self.overrides.clone();
        configs.retain(|name, _| role == Role::Combined || !self.role_configs.has(name));
        let own = self.role_configs.iter().filter(|it| it.0 == role);
        configs.extend(own.map(|(_, name, value)| (name.clone(), value.clone())));
        configs
    }
}

/// The configs in which brokers and dedicated controllers differ. One that only the other role has
/// is omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoleConfigs {
    pub brokers: BTreeMap<String, String>,
    pub controllers: BTreeMap<String, String>,
}

impl RoleConfigs {
    pub fn is_empty(&self) -> bool {
        self.brokers.is_empty() && self.controllers.is_empty()
    }

    /// Returns true if the roles differ in this config.
    pub fn has(&self, name: &str) -> bool {
        self.brokers.contains_key(name) || self.controllers.contains_key(name)
    }

    /// Returns the role, name and value of each config.
    pub fn iter(&self) -> impl Iterator<Item = (Role, &String, &String)> {
        let roles = [(Role::Broker, &self.brokers), (Role::Controller, &self.controllers)];
        roles.into_iter().flat_map(|(role, all)| all.iter().map(move |it| (role, it.0, it.1)))
    }

    pub fn retain(&mut self, keep: impl Fn(&str, &str) -> bool) {
        self.brokers.retain(|name, value| keep(name, value));
        self.controllers.retain(|name, value| keep(name, value));
    }
}

/// A Kafka-compatible system, described so that any backend can run it.
pub trait System: Send + Sync {
    /// Returns the system's name, such as `kafka`.
    fn name(&self) -> &'static str;

    fn version(&self) -> &str;

    /// Returns the configs for `node` in a cluster of `all` nodes.
    fn settings(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String>;

    /// Returns the names and values that the node gets in another way than its [`Self::settings`],
    /// so that the credentials among them can be kept out of the results.
    fn other_configs(&self, _node: &NodeSpec, _all: &[NodeSpec]) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Writes the node's configuration files to its directory.
    ///
    /// # Errors
    /// [`SystemError::Write`] naming the file.
    fn write_config(&self, node: &NodeSpec, all: &[NodeSpec]) -> Result<(), SystemError>;

    /// Returns the commands to run once before the first start.
    fn prepare(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<Launch>;

    /// Like [`System::prepare`], for a controller that joins a running quorum with a new disk.
    fn prepare_replacement(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<Launch> {
        self.prepare(node, all)
    }

    /// Returns the way to read a node's wall clock.
    fn clock(&self) -> ClockSource;

    /// Returns the command that runs the node.
    fn launch(&self, node: &NodeSpec, all: &[NodeSpec]) -> Launch;

    /// Returns the optional interfaces and features that the system supports. Checks that need a
    /// capability not listed here are skipped.
    fn capabilities(&self) -> &[Capability] {
        &[]
    }

    /// Returns the checkers or anomalies for which the rig gets no evidence, with the reasons.
    fn unobserved(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Returns true if the rig has not started the cluster.
    fn is_unmanaged(&self) -> bool {
        false
    }

    /// Returns the messages to look for in the nodes' logs. If several match a line, only the first
    /// is used.
    fn log_patterns(&self) -> Vec<LogPattern> {
        log_patterns::all()
    }

    /// Returns false if brokers have no listener on the observer's port. Connections to that port
    /// are then redirected to the client listener.
    fn has_observer_listener(&self) -> bool {
        true
    }

    /// Returns the ports of `node`.
    fn ports(&self, _node: NodeName) -> Ports {
        Ports::OWN
    }

    /// Returns the conditions to wait for, in order, after a node's first start.
    fn ready_checks(&self, _node: &NodeSpec, _all: &[NodeSpec]) -> Vec<ReadyCheck> {
        Vec::new()
    }

    /// Returns true if a healthy broker may be a standby, which serves no client.
    fn has_standbys(&self) -> bool {
        false
    }

    /// Passes the placeholders for the addresses of services, before any config is written.
    fn set_service_addresses(&mut self, _placeholders: &BTreeMap<String, String>) {}

    /// Describes the system for the history.
    fn describe(&self) -> SystemValue {
        SystemValue {
            name: self.name().to_owned(),
            version: self.version().to_owned(),
            capabilities: self.capabilities().to_vec(),
            log_patterns: self.log_patterns(),
            unobserved: self.unobserved(),
            unmanaged: self.is_unmanaged(),
        }
    }
}

/// A condition that shows that a node has started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadyCheck {
    /// The node has printed this text.
    Log(String),
    /// This command succeeds in the node's network.
    Command(Launch),
    /// The node's Metadata response lists a broker at the address that the rig assigned to it.
    Advertised,
}

/// A way to read a node's wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockSource {
    /// The in-repo broker's `/v1/clock` endpoint.
    Page,
    /// The first line of the thread dump that a JVM writes on SIGQUIT. The resolution is one
    /// second.
    ThreadDump,
}

/// A failure to set up a system.
#[derive(Debug, Error)]
pub enum SystemError {
    /// A file of a node could not be written.
    #[error("{node}: cannot write {}: {reason}", path.display())]
    Write { node: NodeName, path: PathBuf, reason: std::io::Error },
    /// A node's storage could not be formatted.
    #[error("{node}: formatting its storage failed with code {code}; output:\n{said}")]
    Prepare {
        node: NodeName,
        /// Exit code.
        code: i32,
        /// An excerpt of the command's stdout and stderr.
        said: String,
    },
    #[error(transparent)]
    Backend(#[from] BackendError),
}
