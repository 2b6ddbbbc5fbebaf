//! The [`System`] and [`Backend`] of nodes whose files, processes and network the rig cannot access.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use history::{Capability, LogPattern};

use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::nodes::node::{Launch, NodeName, NodeSpec};
use crate::nodes::node_logs::log_patterns;
use crate::nodes::system::{ClockSource, System, SystemError};
use crate::shared::host::packets::Dropped;

/// A system that is known only by the capabilities that probing it has shown.
#[derive(Clone, Debug, Default)]
pub struct ExternalSystem(pub Vec<Capability>);

impl System for ExternalSystem {
    fn name(&self) -> &'static str {
        "existing cluster"
    }

    fn version(&self) -> &'static str {
        ""
    }

    fn settings(&self, _: &NodeSpec, _: &[NodeSpec]) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn write_config(&self, _: &NodeSpec, _: &[NodeSpec]) -> Result<(), SystemError> {
        Ok(())
    }

    fn prepare(&self, _: &NodeSpec, _: &[NodeSpec]) -> Vec<Launch> {
        Vec::new()
    }

    fn clock(&self) -> ClockSource {
        ClockSource::ThreadDump
    }

    fn launch(&self, _: &NodeSpec, _: &[NodeSpec]) -> Launch {
        Launch::new(Vec::<String>::new())
    }

    fn capabilities(&self) -> &[Capability] {
        &self.0
    }

    fn unobserved(&self) -> BTreeMap<String, String> {
        [("node-crash".into(), "the brokers' processes and logs are not observed".into())].into()
    }

    fn log_patterns(&self) -> Vec<LogPattern> {
        Vec::new()
    }

    fn is_unmanaged(&self) -> bool {
        true
    }
}

/// An [`ExternalSystem`] whose brokers may lack the API versions that some checkers need.
#[derive(Clone, Debug, Default)]
pub struct DiscoveredSystem {
    pub base: ExternalSystem,
    /// The reason why each of those checkers has no evidence.
    pub skipped: BTreeMap<String, String>,
    /// True if the rig sees the exits and the logs of the nodes.
    pub is_watched: bool,
}

impl System for DiscoveredSystem {
    fn name(&self) -> &'static str {
        self.base.name()
    }

    fn version(&self) -> &str {
        self.base.version()
    }

    fn settings(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String> {
        self.base.settings(node, all)
    }

    fn other_configs(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<(String, String)> {
        self.base.other_configs(node, all)
    }

    fn write_config(&self, node: &NodeSpec, all: &[NodeSpec]) -> Result<(), SystemError> {
        self.base.write_config(node, all)
    }

    fn prepare(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<Launch> {
        self.base.prepare(node, all)
    }

    fn clock(&self) -> ClockSource {
        self.base.clock()
    }

    fn launch(&self, node: &NodeSpec, all: &[NodeSpec]) -> Launch {
        self.base.launch(node, all)
    }

    fn capabilities(&self) -> &[Capability] {
        self.base.capabilities()
    }

    fn unobserved(&self) -> BTreeMap<String, String> {
        let resign = "its probe writes a quota, and the rig did not start the cluster";
        let own = [("leaders.resign".to_owned(), resign.to_owned())].into();
        let mut unobserved = if self.is_watched { own } else { self.base.unobserved() };
        unobserved.extend(self.skipped.clone());
        unobserved
    }

    fn log_patterns(&self) -> Vec<LogPattern> {
        if self.is_watched { log_patterns::any_broker() } else { self.base.log_patterns() }
    }

    fn is_unmanaged(&self) -> bool {
        self.base.is_unmanaged()
    }
}

/// A backend that assumes that its nodes are running, and rejects every change.
pub(crate) struct Unmanaged;

fn rejected<T>(action: &str) -> Result<T, BackendError> {
    Err(BackendError::Failed {
        context: format!("cannot {action}"),
        reason: "the rig does not control an existing cluster".to_owned(),
    })
}

#[async_trait]
impl Backend for Unmanaged {
    fn name(&self) -> &'static str {
        "external"
    }

    async fn create_network(
        &self,
        _: &[NodeName],
    ) -> Result<(Vec<Ipv4Addr>, Ipv4Addr), BackendError> {
        rejected("create a network")
    }

    async fn start(&self, _: &NodeSpec, _: &Launch, _: &Dropped) -> Result<(), BackendError> {
        rejected("start a node")
    }

    async fn exec(&self, _: &NodeSpec, _: &Launch, _: Duration) -> Result<Output, BackendError> {
        rejected("run a command on a node")
    }

    async fn signal(&self, _: NodeName, _: Signal) -> Result<(), BackendError> {
        rejected("signal a node")
    }

    async fn pause(&self, _: NodeName) -> Result<(), BackendError> {
        rejected("pause a node")
    }

    async fn resume(&self, _: NodeName) -> Result<(), BackendError> {
        rejected("resume a node")
    }

    async fn status(&self, _: NodeName) -> Result<Status, BackendError> {
        // No local process has this pid. Zero or -1 would address many, if passed to `kill`.
        Ok(Status::Running { pid: i32::MAX })
    }

    async fn wait_exit(&self, _: NodeName, _: Duration) -> Result<i32, BackendError> {
        rejected("wait for a node to exit")
    }

    async fn was_killed_by_others(&self, _: NodeName) -> Result<bool, BackendError> {
        Ok(false)
    }

    async fn drop_packets(&self, _: NodeName, dropped: &Dropped) -> Result<(), BackendError> {
        if *dropped == Dropped::default() { Ok(()) } else { rejected("drop packets") }
    }

    async fn open_udp(&self, _: NodeName, _: u16) -> Result<Option<UdpSocket>, BackendError> {
        Ok(None)
    }

    async fn collect(&self, _: &NodeSpec) -> Result<Vec<PathBuf>, BackendError> {
        Ok(Vec::new())
    }

    async fn destroy(&self) -> Result<(), BackendError> {
        Ok(())
    }
}
