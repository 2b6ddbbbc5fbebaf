//! The `Backend` implementation for namespaces: a bridge, and one network namespace and process per
//! node.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use nix::sys::signal;
use tokio::time::{sleep, timeout};

use super::process::{NodeProcess, run_to_end};
use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::local_nodes::{LocalNodes, NODE_LINK, blocking};
use crate::netlink;
use crate::netns::NetworkNamespace;
use crate::node::{Launch, NodeName, NodeSpec};
use crate::packets::Dropped;
use crate::proc_stat::is_stopped;

/// The private subnet, which exists only inside the sandbox.
const SUBNET: [u8; 3] = [10, 117, 0];
/// The driver's address on the bridge.
const DRIVER_ADDRESS: Ipv4Addr = Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], 1);
/// Host number offset: node 1 is `.11`.
const FIRST_NODE: u32 = 10;
const BRIDGE: &str = "hw0";
/// Timeout for SIGSTOP or SIGCONT, which take effect at the next return to user space.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a killed process to exit. Tearing down a large address space takes time.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

/// The `namespaces` backend. Create it only inside the sandbox (see [`super::sandbox`]).
#[derive(Debug, Default)]
pub struct Namespaces {
    slots: Mutex<BTreeMap<NodeName, Option<NodeProcess>>>,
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

    fn slots(&self) -> MutexGuard<'_, BTreeMap<NodeName, Option<NodeProcess>>> {
        // Poisoning is harmless, because the map is never left partially updated.
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies `apply` to the node's process. Fails if it was never started or has exited.
    fn with_process<T>(
        &self,
        node: NodeName,
        action: &'static str,
        apply: impl FnOnce(&NodeProcess) -> io::Result<T>,
    ) -> Result<T, BackendError> {
        let slots = self.slots();
        let process = slots
            .get(&node)
            .and_then(Option::as_ref)
            .ok_or_else(|| BackendError::state(node, action, "it was never started"))?;
        if process.exit.borrow().is_some() {
            return Err(BackendError::state(node, action, "its process has exited"));
        }
        apply(process).map_err(|error| BackendError::cannot(&format!("{action} ({node})"), &error))
    }

    async fn await_stopped(&self, node: NodeName, stopped: bool) -> Result<(), BackendError> {
        let started_at = Instant::now();
        loop {
            let watched = self.with_process(node, "watch", |process| Ok(process.is_stopped()));
            // Treat an exited process as resumed: a signal that was pending during the pause may
            // have terminated it.
            if !stopped && matches!(watched, Err(BackendError::State { .. })) {
                return Ok(());
            }
            let now = watched?;
            if now == stopped {
                return Ok(());
            }
            if stopped {
                // Resend SIGSTOP, because a concurrently forked child may have missed it.
                self.with_process(node, "pause", |process| {
                    process.signal_all(signal::Signal::SIGSTOP)
                })?;
            }
            if started_at.elapsed() > crate::deadline::hard_limit(PAUSE_TIMEOUT) {
                let what = if stopped { "to pause" } else { "to resume" };
                return Err(BackendError::Deadline {
                    node,
                    awaited: format!("every process of the node {what}"),
                    waited_ms: started_at.elapsed().as_millis(),
                });
            }
            sleep(Duration::from_millis(2)).await;
        }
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
            self.slots().insert(node, None);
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
        if let Some(slot) = self.slots().get_mut(&node.name) {
            *slot = Some(process);
        }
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

    async fn signal(&self, node: NodeName, signal: Signal) -> Result<(), BackendError> {
        let (signal, action) = match signal {
            Signal::Term => (signal::Signal::SIGTERM, "send SIGTERM"),
            Signal::Kill => (signal::Signal::SIGKILL, "send SIGKILL"),
            Signal::Quit => (signal::Signal::SIGQUIT, "send SIGQUIT"),
        };
        self.with_process(node, action, |process| process.signal(signal))
    }

    async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        self.with_process(node, "pause", |process| process.signal_all(signal::Signal::SIGSTOP))?;
        self.await_stopped(node, true).await
    }

    async fn resume(&self, node: NodeName) -> Result<(), BackendError> {
        self.with_process(node, "resume", |process| process.signal_all(signal::Signal::SIGCONT))?;
        self.await_stopped(node, false).await
    }

    async fn status(&self, node: NodeName) -> Result<Status, BackendError> {
        let slots = self.slots();
        let slot = slots
            .get(&node)
            .ok_or_else(|| BackendError::state(node, "get its status", "no such node"))?;
        let Some(process) = slot else {
            return Ok(Status::NotStarted);
        };
        if let Some(code) = *process.exit.borrow() {
            return Ok(Status::Exited { code });
        }
        let pid = process.pid;
        Ok(match is_stopped(pid) {
            Some(true) => Status::Paused { pid },
            _ => Status::Running { pid },
        })
    }

    async fn wait_exit(&self, node: NodeName, deadline: Duration) -> Result<i32, BackendError> {
        let mut exit = self
            .slots()
            .get(&node)
            .and_then(Option::as_ref)
            .map(|process| process.exit.clone())
            .ok_or_else(|| {
                BackendError::state(node, "wait for its exit", "it was never started")
            })?;
        match timeout(deadline, exit.wait_for(Option::is_some)).await {
            Ok(Ok(code)) => Ok(code.unwrap_or(-1)),
            Ok(Err(_)) => Err(BackendError::state(
                node,
                "wait for its exit",
                "the thread that waits for it has exited",
            )),
            Err(_) => Err(BackendError::Deadline {
                node,
                awaited: "its process to exit".into(),
                waited_ms: deadline.as_millis(),
            }),
        }
    }

    async fn was_killed_by_others(&self, node: NodeName) -> Result<bool, BackendError> {
        let slots = self.slots();
        let process = slots.get(&node).and_then(Option::as_ref);
        Ok(process.is_some_and(NodeProcess::was_killed_by_others))
    }

    async fn collect(&self, _node: &NodeSpec) -> Result<Vec<PathBuf>, BackendError> {
        // There is nothing to collect: nodes write all output directly to their directories.
        Ok(Vec::new())
    }

    async fn destroy(&self) -> Result<(), BackendError> {
        let alive: Vec<NodeName> = self
            .slots()
            .iter()
            .filter(|(_, slot)| {
                slot.as_ref().is_some_and(|process| process.exit.borrow().is_none())
            })
            .map(|(name, _)| *name)
            .collect();
        let mut first_error = None;
        for node in &alive {
            if let Err(error) = self.signal(*node, Signal::Kill).await {
                first_error.get_or_insert(error);
            }
        }
        for node in alive {
            if let Err(error) = self.wait_exit(node, KILL_TIMEOUT).await {
                first_error.get_or_insert(error);
            }
        }
        // Delete the links before releasing the namespaces. The kernel cleans up a released
        // namespace asynchronously, so its links could collide with those of the next network.
        let created: Vec<NodeName> = self.slots().keys().copied().collect();
        if let Err(error) = blocking("remove the network", move || remove_network(&created)).await {
            first_error.get_or_insert(error);
        }
        self.slots().clear();
        self.local.clear();
        first_error.map_or(Ok(()), Err)
    }
}

fn make_network(nodes: &[NodeName]) -> io::Result<Vec<(NodeName, NetworkNamespace, Ipv4Addr)>> {
    let mut created = Vec::new();
    for node in nodes {
        let last = u8::try_from(FIRST_NODE + node.id()).map_err(|_| {
            io::Error::other(format!("{node} exceeds the subnet's limit of 244 nodes"))
        })?;
        let address = Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], last);
        created.push((*node, NetworkNamespace::create()?, address));
    }
    netlink::add_bridge(BRIDGE)?;
    netlink::add_address(BRIDGE, DRIVER_ADDRESS)?;
    for (node, namespace, address) in &created {
        netlink::add_pair(&link_of(*node), BRIDGE, NODE_LINK, namespace.as_fd())?;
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
    let links = nodes.iter().map(|node| link_of(*node)).chain([BRIDGE.to_owned()]);
    links.map(|link| netlink::remove_link(&link)).fold(Ok(()), Result::and)
}
