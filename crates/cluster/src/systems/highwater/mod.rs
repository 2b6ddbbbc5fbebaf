//! The in-repo broker as a system under test. Nodes run this executable as `highwater broker`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use history::{Capability, LogPattern};

use crate::nodes::config::server_properties::{self, config_file};
use crate::nodes::node::{Launch, NodeSpec};
use crate::nodes::node_logs::log_patterns;
use crate::nodes::system::{ClockSource, System, SystemError, SystemOptions};
use crate::systems::kafka::FAULT_FRIENDLY;

/// Enables the replication invariant assertions. Brokers inherit it from the rig.
const ASSERT_INVARIANTS: &str = "HIGHWATER_ASSERT_INVARIANTS";
/// Path of the executable in the Docker image.
pub(crate) const PROGRAM_IN_IMAGE: &str = "/usr/local/bin/highwater";
/// Port of a node's HTTP admin endpoint.
pub(crate) const ADMIN_PORT: u16 = crate::nodes::node::ADMIN_PORT;

/// Configs that the rig sets for Kafka but this broker lacks: those for the JVM and share groups,
/// and the fetch timeout of the pull-based KRaft quorum.
const KAFKA_ONLY_CONFIGS: [&str; 7] = [
    "controller.quorum.fetch.timeout.ms",
    "log.cleaner.dedupe.buffer.size",
    "num.network.threads",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.num.partitions",
    "share.coordinator.state.topic.replication.factor",
    "listener.security.protocol.map",
];

/// The location of the broker executable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    /// An absolute path on the host.
    OnHost(PathBuf),
    /// Inside the nodes' Docker image.
    InImage,
}

/// The in-repo broker and its cluster-wide options.
#[derive(Clone, Debug)]
pub struct Highwater {
    program: Program,
    version: String,
    options: SystemOptions,
    cluster_id: String,
    log_filter: Option<String>,
}

impl Highwater {
    /// The value of [`System::capabilities`], for planning a run before the system is installed.
    pub const CAPABILITIES: &[Capability] = &[
        Capability::ReplicaProbes,
        Capability::ReplicaStatusEndpoint,
        Capability::KafkaDiskFormat,
        Capability::SmallSegments,
        Capability::ImmediateRetention,
        Capability::ShutdownWithoutController,
        Capability::Transactions,
        Capability::DynamicBrokerConfigs,
        Capability::ConsumerGroupProtocol,
    ];

    /// Creates the system. The cluster id is derived from `seed`.
    pub fn new(
        program: Program,
        version: impl Into<String>,
        options: SystemOptions,
        seed: u64,
    ) -> Self {
        let cluster_id = format!("highwater-{seed}");
        Self { program, version: version.into(), options, cluster_id, log_filter: None }
    }

    /// Sets the nodes' `RUST_LOG` filter, such as `info,broker::log=debug`. `None` keeps the
    /// default.
    #[must_use]
    pub fn logging(mut self, filter: Option<String>) -> Self {
        self.log_filter = filter;
        self
    }
}

impl System for Highwater {
    fn name(&self) -> &'static str {
        "highwater"
    }

    fn version(&self) -> &str {
        &self.version
    }

    fn settings(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String> {
        let own = [
            ("cluster.id", self.cluster_id.clone()),
            ("admin.listener", format!("{}:{ADMIN_PORT}", node.address)),
        ];
        let defaults = FAULT_FRIENDLY
            .iter()
            .filter(|default| !(default.is_timeout && self.options.stock_timeouts))
            .filter(|default| !KAFKA_ONLY_CONFIGS.contains(&default.key))
            .map(|default| (default.key.to_owned(), default.rig.to_owned()))
            .chain(own.map(|(key, value)| (key.to_owned(), value)))
            .chain(self.options.own_clocks.then(|| {
                ("clock.offset.file".to_owned(), node.clock_file().display().to_string())
            }));
        server_properties::settings(node, all, defaults, &self.options)
    }

    fn write_config(&self, node: &NodeSpec, all: &[NodeSpec]) -> Result<(), SystemError> {
        server_properties::write(node, &self.settings(node, all))
    }

    fn capabilities(&self) -> &[Capability] {
        Self::CAPABILITIES
    }

    fn log_patterns(&self) -> Vec<LogPattern> {
        [log_patterns::rust(), log_patterns::libc(), log_patterns::highwater_events()].concat()
    }

    fn clock(&self) -> ClockSource {
        ClockSource::Page
    }

    fn prepare(&self, _node: &NodeSpec, _all: &[NodeSpec]) -> Vec<Launch> {
        Vec::new()
    }

    fn launch(&self, node: &NodeSpec, _all: &[NodeSpec]) -> Launch {
        let config = config_file(node).display().to_string();
        let run = |program: String| {
            let mut launch =
                Launch::new([program, "broker".to_owned(), "--config".to_owned(), config]);
            let filter =
                self.log_filter.iter().map(|filter| ("RUST_LOG".to_owned(), filter.clone()));
            launch.env.extend(filter);
            if let Ok(value) = std::env::var(ASSERT_INVARIANTS) {
                launch.env.insert(ASSERT_INVARIANTS.to_owned(), value);
            }
            launch
        };
        match &self.program {
            Program::OnHost(path) => run(path.display().to_string()).reading(path),
            Program::InImage => run(PROGRAM_IN_IMAGE.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::nodes::node::{NodeName, Role};

    #[test]
    fn node_launches_broker_subcommand_with_its_config() {
        let node = NodeSpec::new(
            NodeName::new(1),
            Role::Combined,
            Ipv4Addr::new(10, 0, 0, 11),
            "/run/n1".into(),
        );
        let options = SystemOptions::default();
        let system = Highwater::new(Program::OnHost("/x/highwater".into()), "0.1.0", options, 7);
        let all = [node.clone()];
        let settings = system.settings(&node, &all);
        assert_eq!(settings["node.id"], "1");
        assert_eq!(settings["admin.listener"], "10.0.0.11:9644");
        assert_eq!(settings["min.insync.replicas"], "1");
        assert!(!settings.contains_key("num.network.threads"));
        assert_eq!(
            system.launch(&node, &all).argv,
            ["/x/highwater", "broker", "--config", "/run/n1/config/server.properties"]
        );
        assert!(system.launch(&node, &all).env.keys().all(|name| name == ASSERT_INVARIANTS));
        let talking = system.logging(Some("broker=debug".to_owned()));
        assert_eq!(talking.launch(&node, &all).env["RUST_LOG"], "broker=debug");
    }
}
