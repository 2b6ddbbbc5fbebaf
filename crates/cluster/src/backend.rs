//! The interface to the environment that runs the nodes: Linux namespaces or Docker.

use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use tokio::net::TcpSocket;

use crate::mechanisms::file_calls::{AtCall, AwaitedCalls, CallMet, CallSeen};
use crate::mechanisms::impairer::{Impairer, Impairment};
use crate::mechanisms::local_nodes::LocalNodes;
use crate::mechanisms::netlink;
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
pub use crate::nodes::backend_error::BackendError;
use crate::nodes::link::Endpoint;
use crate::nodes::node::{Launch, NodeName, NodeSpec};
use crate::shared::host::packets::{Dropped, Packets};

/// Interval at which SIGTERM is resent to a node that has not exited.
const SIGTERM_INTERVAL: Duration = Duration::from_secs(2);

/// A signal to a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGTERM, which requests a graceful shutdown.
    Term,
    /// SIGKILL.
    Kill,
    /// SIGQUIT, which makes a JVM print a thread dump and continue.
    Quit,
}

/// The state of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    NotStarted,
    Running {
        /// Process id in the rig's pid namespace.
        pid: i32,
    },
    Paused {
        pid: i32,
    },
    Exited {
        /// Exit code, or 128 + the number of the terminating signal.
        code: i32,
    },
}

impl Status {
    /// Returns true if the process is running or paused.
    pub const fn is_alive(&self) -> bool {
        matches!(self, Self::Running { .. } | Self::Paused { .. })
    }

    /// Returns the process id if the process is running or paused.
    pub const fn pid(&self) -> Option<i32> {
        match self {
            Self::Running { pid } | Self::Paused { pid } => Some(*pid),
            Self::NotStarted | Self::Exited { .. } => None,
        }
    }
}

/// The exit code and output of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// Exit code, or 128 + signal.
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// An environment that runs nodes. Faults are implemented once against this trait.
///
/// Every method that waits has its own timeout, and the error names the awaited condition. The
/// built-in backends implement only the life cycle of nodes, and share the provided methods for
/// network and file system faults.
#[async_trait]
pub trait Backend: Send + Sync {
    /// `namespaces` or `docker`.
    fn name(&self) -> &'static str;

    /// Returns the nodes on the rig's kernel, on which the provided methods act.
    fn local_nodes(&self) -> Result<&LocalNodes, BackendError> {
        Err(BackendError::Unsupported {
            backend: self.name(),
            reason: "it does not support this fault".to_owned(),
            remedy: "Use --backend namespaces or docker.".to_owned(),
        })
    }

    /// Selects the node's software for its next start, if the backend provides it.
    fn select_release(&self, _node: NodeName, _is_upgraded: bool) {}

    /// Resolves once the environment has failed, or another program has interfered with it, and says
    /// how. The nodes' behavior means nothing from then on. Cancel safe.
    async fn failure(&self) -> String {
        std::future::pending().await
    }

    /// Creates the network without starting any node. Returns the nodes' addresses, in order, and
    /// the rig's address on that network.
    async fn create_network(
        &self,
        nodes: &[NodeName],
    ) -> Result<(Vec<Ipv4Addr>, Ipv4Addr), BackendError>;

    /// Starts or restarts the node's process. The `dropped` packet filters are installed before the
    /// process runs its first instruction.
    async fn start(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        dropped: &Dropped,
    ) -> Result<(), BackendError>;

    /// Runs a command to completion with the node's files and network, for example to format its
    /// storage before the first start. The node need not be running.
    async fn exec(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        deadline: Duration,
    ) -> Result<Output, BackendError>;

    /// Starts or restarts the process of an auxiliary node.
    async fn start_auxiliary(
        &self,
        node: NodeName,
        _launch: &AuxiliaryLaunch,
    ) -> Result<(), BackendError> {
        Err(BackendError::state(node, "start", "this backend has no auxiliary nodes"))
    }

    /// Runs another process in an auxiliary node's network, and returns its exit code. Kills it and
    /// returns `None` once `cancel` resolves.
    async fn run_auxiliary(
        &self,
        node: NodeName,
        _launch: &AuxiliaryLaunch,
        _cancel: BoxFuture<'_, ()>,
    ) -> Result<Option<i32>, BackendError> {
        Err(BackendError::state(node, "run a command", "this backend has no auxiliary nodes"))
    }

    /// Sends a signal to the node's process.
    async fn signal(&self, node: NodeName, signal: Signal) -> Result<(), BackendError>;

    /// Freezes every process of the node.
    async fn pause(&self, node: NodeName) -> Result<(), BackendError>;

    /// Resumes a paused node.
    async fn resume(&self, node: NodeName) -> Result<(), BackendError>;

    /// Returns the current state of the node's process.
    async fn status(&self, node: NodeName) -> Result<Status, BackendError>;

    /// Waits for the node's process to exit and returns its exit code.
    async fn wait_exit(&self, node: NodeName, deadline: Duration) -> Result<i32, BackendError>;

    /// Waits up to `limit` for a node to exit after SIGTERM and returns its exit code.
    ///
    /// Resends the signal periodically. The process is pid 1 of its namespace, so the kernel
    /// discards a signal that arrives before the process has installed a handler.
    async fn wait_stopped(&self, node: NodeName, limit: Duration) -> Result<i32, BackendError> {
        let started_at = Instant::now();
        loop {
            let (signalled_at, left) = (Instant::now(), limit.saturating_sub(started_at.elapsed()));
            let wait = left.min(SIGTERM_INTERVAL);
            let ended = self.wait_exit(node, wait).await;
            if ended.is_ok() || left <= SIGTERM_INTERVAL || signalled_at.elapsed() < wait {
                return ended;
            }
            // Resending is safe, because a process that is shutting down ignores the signal. Ignore
            // an error: if the process has exited, the next iteration detects it.
            let _ = self.signal(node, Signal::Term).await;
        }
    }

    /// Returns true if the node's last process was killed externally, typically by the OOM killer.
    async fn was_killed_by_others(&self, node: NodeName) -> Result<bool, BackendError>;

    /// Replaces the rig's drop rules in the node's network namespace, leaving other rules in place.
    async fn drop_packets(&self, node: NodeName, dropped: &Dropped) -> Result<(), BackendError> {
        let dropped = dropped.clone();
        let install = move || netlink::drop_packets(&dropped);
        self.local_nodes()?.in_network(node, "install packet filters", install).await
    }

    /// Limits the node's egress bandwidth, or removes the limit if `kbit_per_s` is `None`. The
    /// limit survives restarts.
    async fn shape(&self, node: NodeName, kbit_per_s: Option<u32>) -> Result<(), BackendError> {
        self.local_nodes()?.shape(node, kbit_per_s).await
    }

    /// Applies `impairment` to the matching `packets` sent by `from`, using netfilter queue
    /// `number`, until the returned handle is dropped. `seed` determines which packets are
    /// affected.
    async fn impair(
        &self,
        from: Endpoint,
        number: u16,
        packets: Vec<Packets>,
        impairment: Impairment,
        seed: u64,
    ) -> Result<Impairer, BackendError> {
        self.local_nodes()?.impair(from, number, packets, impairment, seed).await
    }

    /// Redirects incoming traffic for `port` to port `to`, across restarts. Call it before the
    /// node's first start. Traffic that originates on the node is not redirected.
    async fn redirect(&self, node: NodeName, port: u16, to: u16) -> Result<(), BackendError> {
        let install = move || netlink::redirect(port, to);
        self.local_nodes()?.in_network(node, "redirect connections", install).await
    }

    /// Creates an unbound, unconnected TCP socket in the node's network namespace.
    async fn open_tcp(&self, node: NodeName) -> Result<TcpSocket, BackendError> {
        self.local_nodes()?.in_network(node, "open a TCP socket", TcpSocket::new_v4).await
    }

    /// Binds a UDP socket for connectivity probes to the node's address and `port` (0 for any),
    /// inside its network namespace. Returns `None` if the node currently has no namespace.
    async fn open_udp(&self, node: NodeName, port: u16) -> Result<Option<UdpSocket>, BackendError> {
        self.local_nodes()?.open_udp(node, port).await.map(Some)
    }

    /// Injects the fault `then` at the next file system call in the node's directory that matches
    /// `calls`, and returns that call. Fails if none occurs within `deadline`.
    async fn at_file_call(
        &self,
        node: NodeName,
        calls: &AwaitedCalls,
        then: AtCall,
        deadline: Duration,
    ) -> Result<CallMet, BackendError> {
        self.local_nodes()?.at_file_call(node, calls, then, deadline).await
    }

    /// Returns the node's file system call counts since the cluster started, by kind of file.
    fn file_calls_seen(&self, node: NodeName) -> Result<Vec<CallSeen>, BackendError> {
        Ok(self.local_nodes()?.file_calls(node)?.seen())
    }

    /// Writes the backend's diagnostics for the node to its `logs` directory. Returns the new
    /// files.
    async fn collect(&self, node: &NodeSpec) -> Result<Vec<PathBuf>, BackendError>;

    /// Kills every process and removes all resources. Continues after an error and returns the
    /// first one.
    async fn destroy(&self) -> Result<(), BackendError>;
}
