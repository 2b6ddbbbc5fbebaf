//! The `Backend` implementation for namespaces: a bridge, and one network namespace and process per
//! node.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;

use super::process::{NodeProcess, run_to_end};
use super::processes::{Processes, run_auxiliary};
use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::mechanisms::local_nodes::{LocalNodes, NODE_LINK, blocking};
use crate::mechanisms::netlink;
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
use crate::nodes::node::{Launch, NodeName, NodeSpec};
use crate::nodes::node_name::as_members;
use crate::shared::host::netns::NetworkNamespace;
use crate::shared::host::packets::Dropped;

/// The private subnet, which exists only inside the sandbox.
const SUBNET: [u8; 3] = [10, 117, 0];
/// The rig's address on the bridge.
const DRIVER_ADDRESS: Ipv4Addr = Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], 1);
/// Host number offset: node 1 is `.11`.
const FIRST_NODE: u32 = 10;
const BRIDGE: &str = "hw0";

/// The `namespaces` backend. Create it only inside the sandbox (see [`super::sandbox`]).
#[derive(Debug, Default)]
pub struct Namespaces {
    processes: Processes,
    local: LocalNodes,
}

impl Namespaces {
    /// Creates a backend without nodes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Enables fault injection at file system calls, which adds a small overhead to each
    /// intercepted call.
    #[must_use]
    pub const fn watching_file_calls(mut self) -> Self {
        self.local.watches_file_calls = true;
        self
    }
}

#[async_trait]
impl Backend for Namespaces {
    fn name(&self) -> &'static str {
        "namespaces"
    }

    fn local_nodes(&self) -> Result<&LocalNodes, BackendError> {
        Ok(&self.local)
    }

    async fn create_network(
        &self,
        nodes: &[NodeName],
    ) -> Result<(Vec<Ipv4Addr>, Ipv4Addr), BackendError> {
        let created = blocking("create the network", {
            let nodes = nodes.to_vec();
            move || make_network(&nodes)
        })
        .await?;
        let mut addresses = Vec::new();
        for (node, namespace, address) in created {
            self.local.insert(node, namespace, address, DRIVER_ADDRESS);
            self.processes.insert(node, None);
            addresses.push(address);
        }
        Ok((addresses, DRIVER_ADDRESS))
    }

    async fn start(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        dropped: &Dropped,
    ) -> Result<(), BackendError> {
        if self.status(node.name).await?.is_alive() {
            return Err(BackendError::state(node.name, "start", "it is already running"));
        }
        self.drop_packets(node.name, dropped).await?;
        let namespace = self.local.namespace(node.name)?;
        let (spec, launch) = (node.clone(), launch.clone());
        let file_calls = self.local.file_calls(node.name).ok();
        let process = blocking(&format!("start {}", node.name), move || {
            NodeProcess::start(&namespace, &spec, &launch, file_calls.as_ref())
        })
        .await?;
        self.processes.insert(node.name, Some(process));
        Ok(())
    }

    async fn exec(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        deadline: Duration,
    ) -> Result<Output, BackendError> {
        let namespace = self.local.namespace(node.name)?;
        let (spec, launch) = (node.clone(), launch.clone());
        let program = launch.argv.first().cloned().unwrap_or_default();
        let output = blocking(&format!("run `{program}` on {}", node.name), move || {
            run_to_end(&namespace, &spec, &launch, deadline)
        })
        .await?;
        output.ok_or_else(|| BackendError::Deadline {
            node: node.name,
            awaited: format!("`{program}` to exit"),
            waited_ms: deadline.as_millis(),
        })
    }

    async fn start_auxiliary(
        &self,
        node: NodeName,
        launch: &AuxiliaryLaunch,
    ) -> Result<(), BackendError> {
        self.processes.start_auxiliary(&self.local, node, launch).await
    }

    async fn run_auxiliary(
        &self,
        node: NodeName,
        launch: &AuxiliaryLaunch,
        cancel: BoxFuture<'_, ()>,
    ) -> Result<Option<i32>, BackendError> {
        run_auxiliary(&self.local, node, launch, cancel).await
    }

    async fn signal(&self, node: NodeName, signal: Signal) -> Result<(), BackendError> {
        self.processes.signal(node, signal)
    }

    async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        self.processes.pause(node).await
    }

    async fn resume(&self, node: NodeName) -> Result<(), BackendError> {
        self.processes.resume(node).await
    }

    async fn status(&self, node: NodeName) -> Result<Status, BackendError> {
        self.processes.status(node)
    }

    async fn wait_exit(&self, node: NodeName, deadline: Duration) -> Result<i32, BackendError> {
        self.processes.wait_exit(node, deadline).await
    }

    async fn was_killed_by_others(&self, node: NodeName) -> Result<bool, BackendError> {
        Ok(self.processes.was_killed_by_others(node))
    }

    async fn collect(&self, _node: &NodeSpec) -> Result<Vec<PathBuf>, BackendError> {
        // There is nothing to collect: nodes write all output directly to their directories.
        Ok(Vec::new())
    }

    async fn destroy(&self) -> Result<(), BackendError> {
        let killed = self.processes.kill_all().await;
        // Delete the links before releasing the namespaces. The kernel cleans up a released
        // namespace asynchronously, so its links could collide with those of the next network.
        let created = self.processes.clear();
        let removed = blocking("remove the network", move || remove_network(&created)).await;
        self.local.clear();
        killed.and(removed)
    }
}

fn make_network(nodes: &[NodeName]) -> io::Result<Vec<(NodeName, NetworkNamespace, Ipv4Addr)>> {
    let mut created = Vec::new();
    let members = as_members(nodes);
    for (node, member) in nodes.iter().zip(&members) {
        let last = u8::try_from(FIRST_NODE.saturating_add(member.id())).map_err(|_| {
            io::Error::other(format!("{node} exceeds the subnet's limit of 244 nodes"))
        })?;
        let address = Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], last);
        created.push((*node, NetworkNamespace::create()?, address));
    }
    netlink::add_bridge(BRIDGE)?;
    netlink::add_address(BRIDGE, DRIVER_ADDRESS)?;
    for ((_, namespace, address), member) in created.iter().zip(members) {
        netlink::add_pair(&link_of(member), BRIDGE, NODE_LINK, namespace.as_fd())?;
        namespace.inside(|| {
            netlink::set_link_up("lo")?;
            netlink::set_link_up(NODE_LINK)?;
            netlink::add_address(NODE_LINK, *address)
        })?;
    }
    Ok(created)
}

/// Returns the name of the bridge-side end of a node's veth pair.
fn link_of(node: NodeName) -> String {
    format!("{BRIDGE}-{node}")
}

fn remove_network(nodes: &[NodeName]) -> io::Result<()> {
    if nodes.is_empty() {
        return Ok(());
    }
    let links = as_members(nodes).into_iter().map(link_of).chain([BRIDGE.to_owned()]);
    links.map(|link| netlink::remove_link(&link)).fold(Ok(()), Result::and)
}
