//! The `Backend` implementation for namespaces: a bridge, and one network namespace and process per
//! node.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use nix::sys::signal;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng as _;
use tokio::net::TcpSocket;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::process::{NodeProcess, run_to_end};
use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::file_calls::{AtCall, AwaitedCalls, CallMet, CallSeen, FileCallWatcher};
use crate::netlink;
use crate::netns::NetworkNamespace;
use crate::network::{Endpoint, Impairer, Impairment};
use crate::node::{Launch, NodeName, NodeSpec};
use crate::packets::{Dropped, Packets};
use crate::proc_stat::is_stopped;

/// The private subnet, which exists only inside the sandbox.
const SUBNET: [u8; 3] = [10, 117, 0];
/// The driver's address on the bridge.
const DRIVER_ADDRESS: Ipv4Addr = Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], 1);
/// Host number offset: node 1 is `.11`.
const FIRST_NODE: u32 = 10;
const BRIDGE: &str = "hw0";
/// Name of a node's only non-loopback interface.
const NODE_LINK: &str = "eth0";
/// Timeout for SIGSTOP or SIGCONT, which take effect at the next return to user space.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a killed process to exit. Tearing down a large address space takes time.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug)]
struct NodeSlot {
    namespace: Arc<NetworkNamespace>,
    address: Ipv4Addr,
    process: Option<NodeProcess>,
    file_calls: FileCallWatcher,
}

/// The `namespaces` backend. Create it only inside the sandbox (see [`super::sandbox`]).
#[derive(Debug, Default)]
pub struct Namespaces {
    slots: Mutex<BTreeMap<NodeName, NodeSlot>>,
    watches_file_calls: bool,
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
        self.watches_file_calls = true;
        self
    }

    /// Returns the node's file system call supervisor.
    fn file_calls(&self, node: NodeName) -> Result<FileCallWatcher, BackendError> {
        let action = "intercept file system calls";
        if !self.watches_file_calls {
            return Err(state(node, action, "the cluster was created without interception"));
        }
        let slots = self.slots();
        let slot = slots.get(&node).ok_or_else(|| state(node, action, "no such node"))?;
        Ok(slot.file_calls.clone())
    }

    fn slots(&self) -> MutexGuard<'_, BTreeMap<NodeName, NodeSlot>> {
        // Poisoning is harmless, because the map is never left partially updated.
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn namespace(&self, node: NodeName) -> Result<Arc<NetworkNamespace>, BackendError> {
        self.slots()
            .get(&node)
            .map(|slot| Arc::clone(&slot.namespace))
            .ok_or_else(|| state(node, "use its network", "no such node in this cluster"))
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
            .and_then(|slot| slot.process.as_ref())
            .ok_or_else(|| state(node, action, "it was never started"))?;
        if process.exit.borrow().is_some() {
            return Err(state(node, action, "its process has exited"));
        }
        apply(process).map_err(|error| failed(&format!("{action} ({node})"), &error))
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

    async fn create_network(
        &self,
        nodes: &[NodeName],
    ) -> Result<(Vec<Ipv4Addr>, Ipv4Addr), BackendError> {
        let created = blocking("create the network", {
            let nodes = nodes.to_vec();
            move || make_network(&nodes)
        })
        .await?;
        let addresses = created.iter().map(|(_, slot)| slot.address).collect();
        self.slots().extend(created);
        Ok((addresses, DRIVER_ADDRESS))
    }

    async fn start(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        dropped: &Dropped,
    ) -> Result<(), BackendError> {
        if self.status(node.name).await?.is_alive() {
            return Err(state(node.name, "start", "it is already running"));
        }
        self.drop_packets(node.name, dropped).await?;
        let namespace = self.namespace(node.name)?;
        let (spec, launch) = (node.clone(), launch.clone());
        let file_calls = self.file_calls(node.name).ok();
        let process = blocking(&format!("start {}", node.name), move || {
            NodeProcess::start(&namespace, &spec, &launch, file_calls.as_ref())
        })
        .await?;
        if let Some(slot) = self.slots().get_mut(&node.name) {
            slot.process = Some(process);
        }
        Ok(())
    }

    async fn exec(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        deadline: Duration,
    ) -> Result<Output, BackendError> {
        let namespace = self.namespace(node.name)?;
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
        let slot = slots.get(&node).ok_or_else(|| state(node, "get its status", "no such node"))?;
        let Some(process) = &slot.process else {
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
            .and_then(|slot| slot.process.as_ref())
            .map(|process| process.exit.clone())
            .ok_or_else(|| state(node, "wait for its exit", "it was never started"))?;
        match timeout(deadline, exit.wait_for(Option::is_some)).await {
            Ok(Ok(code)) => Ok(code.unwrap_or(-1)),
            Ok(Err(_)) => {
                Err(state(node, "wait for its exit", "the thread that waits for it has exited"))
            }
            Err(_) => Err(BackendError::Deadline {
                node,
                awaited: "its process to exit".into(),
                waited_ms: deadline.as_millis(),
            }),
        }
    }

    async fn was_killed_by_others(&self, node: NodeName) -> Result<bool, BackendError> {
        let slots = self.slots();
        let process = slots.get(&node).and_then(|slot| slot.process.as_ref());
        Ok(process.is_some_and(NodeProcess::was_killed_by_others))
    }

    async fn drop_packets(&self, node: NodeName, dropped: &Dropped) -> Result<(), BackendError> {
        let namespace = self.namespace(node)?;
        let dropped = dropped.clone();
        blocking(&format!("install packet filters on {node}"), move || {
            namespace.inside(|| netlink::drop_packets(&dropped))
        })
        .await
    }

    async fn shape(&self, node: NodeName, kbit_per_s: Option<u32>) -> Result<(), BackendError> {
        let namespace = self.namespace(node)?;
        blocking(&format!("limit the bandwidth of {node}"), move || {
            namespace.inside(|| match kbit_per_s {
                Some(rate) => netlink::limit_rate(NODE_LINK, rate),
                None => netlink::lift_limit(NODE_LINK),
            })
        })
        .await
    }

    async fn impair(
        &self,
        from: Endpoint,
        number: u16,
        packets: Vec<Packets>,
        impairment: Impairment,
        seed: u64,
    ) -> Result<Impairer, BackendError> {
        let namespace = match from {
            Endpoint::Node(node) => Some(self.namespace(node)?),
            Endpoint::Clients => None,
        };
        blocking(&format!("impair packets from {from}"), move || {
            // Clients run in the driver's network namespace.
            let here = || NetworkNamespace::of_process(nix::unistd::getpid().as_raw());
            let namespace = match namespace {
                Some(namespace) => namespace,
                None => Arc::new(here()?),
            };
            let rng = ChaCha8Rng::seed_from_u64(seed);
            Impairer::start(namespace, number, &packets, impairment, rng)
        })
        .await
    }

    async fn redirect(&self, node: NodeName, port: u16, to: u16) -> Result<(), BackendError> {
        let namespace = self.namespace(node)?;
        blocking(&format!("redirect connections to {node}"), move || {
            namespace.inside(|| netlink::redirect(port, to))
        })
        .await
    }

    async fn open_tcp(&self, node: NodeName) -> Result<TcpSocket, BackendError> {
        let namespace = self.namespace(node)?;
        blocking(&format!("open a TCP socket on {node}"), move || namespace.open_tcp()).await
    }

    async fn open_udp(&self, node: NodeName, port: u16) -> Result<Option<UdpSocket>, BackendError> {
        let (namespace, address) = {
            let slots = self.slots();
            let slot =
                slots.get(&node).ok_or_else(|| state(node, "use its network", "no such node"))?;
            (Arc::clone(&slot.namespace), slot.address)
        };
        blocking(&format!("open a UDP socket on {node}"), move || {
            namespace.open_udp(address, port).map(Some)
        })
        .await
    }

    async fn at_file_call(
        &self,
        node: NodeName,
        calls: &AwaitedCalls,
        then: AtCall,
        deadline: Duration,
    ) -> Result<CallMet, BackendError> {
        let watcher = self.file_calls(node)?;
        // Extend the deadline by the delay, because a delayed call is reported only afterwards.
        let deadline = match &then {
            AtCall::Delay(delay) => deadline + *delay,
            _ => deadline,
        };
        let mut armed = watcher.arm(calls.clone(), then);
        match crate::deadline::Deadline::for_attempt(deadline).run(armed.met()).await {
            Ok(Some(Ok(met))) => Ok(met),
            Ok(Some(Err(why))) => Err(state(node, "inject a fault at a file system call", &why)),
            _ => Err(BackendError::Deadline {
                node,
                awaited: calls.to_string(),
                waited_ms: deadline.as_millis(),
            }),
        }
    }

    fn file_calls_seen(&self, node: NodeName) -> Result<Vec<CallSeen>, BackendError> {
        Ok(self.file_calls(node)?.seen())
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
                slot.process.as_ref().is_some_and(|process| process.exit.borrow().is_none())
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
        first_error.map_or(Ok(()), Err)
    }
}

fn make_network(nodes: &[NodeName]) -> io::Result<Vec<(NodeName, NodeSlot)>> {
    let mut created = Vec::new();
    for node in nodes {
        let last = u8::try_from(FIRST_NODE + node.id()).map_err(|_| {
            io::Error::other(format!("{node} exceeds the subnet's limit of 244 nodes"))
        })?;
        created.push((
            *node,
            NodeSlot {
                namespace: Arc::new(NetworkNamespace::create()?),
                address: Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], last),
                process: None,
                file_calls: FileCallWatcher::default(),
            },
        ));
    }
    netlink::add_bridge(BRIDGE)?;
    netlink::add_address(BRIDGE, DRIVER_ADDRESS)?;
    for (node, slot) in &created {
        netlink::add_pair(&link_of(*node), BRIDGE, NODE_LINK, slot.namespace.as_fd())?;
        slot.namespace.inside(|| {
            netlink::set_link_up("lo")?;
            netlink::set_link_up(NODE_LINK)?;
            netlink::add_address(NODE_LINK, slot.address)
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

async fn blocking<T: Send + 'static>(
    context: &str,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, BackendError> {
    match spawn_blocking(work).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(failed(context, &error)),
        Err(error) => Err(BackendError::Failed {
            context: format!("cannot {context}"),
            reason: error.to_string(),
        }),
    }
}

fn state(node: NodeName, action: &'static str, reason: &str) -> BackendError {
    BackendError::State { node, action, reason: reason.to_owned() }
}

fn failed(context: &str, error: &io::Error) -> BackendError {
    BackendError::Failed { context: format!("cannot {context}"), reason: error.to_string() }
}
