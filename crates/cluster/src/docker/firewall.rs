//! Operations inside a container's network namespace. They require root.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};

use nix::unistd::geteuid;
use tokio::task::spawn_blocking;

use super::container;
use super::engine::Engine;
use crate::backend::{BackendError, Status};
use crate::netlink;
use crate::netns::NetworkNamespace;
use crate::node::NodeName;
use crate::packets::Dropped;

/// Checks that this process is root, which it needs to enter a container's network namespace.
pub(super) fn check_root() -> Result<(), BackendError> {
    if geteuid().is_root() {
        return Ok(());
    }
    Err(BackendError::Unsupported {
        backend: "docker",
        reason:
            "entering a container's network namespace, to block and probe its links, needs root"
                .into(),
        remedy: "Run as root, or use the namespaces backend, which needs no root.".into(),
    })
}

/// A handle to a container's network namespace.
pub(super) struct ContainerNetwork<'a> {
    pub(super) engine: &'a Engine,
    pub(super) node: NodeName,
    /// The container's id.
    pub(super) container: &'a str,
}

impl ContainerNetwork<'_> {
    /// Replaces the rig's drop rules. Returns false if the namespace does not exist.
    pub(super) async fn drop_packets(&self, dropped: &Dropped) -> Result<bool, BackendError> {
        let dropped = dropped.clone();
        self.inside("install packet filters", move |namespace| {
            namespace.inside(|| netlink::drop_packets(&dropped))
        })
        .await
        .map(|done| done.is_some())
    }

    /// Binds a UDP socket in the namespace. Returns `None` if the namespace does not exist.
    pub(super) async fn open_udp(
        &self,
        address: Ipv4Addr,
        port: u16,
    ) -> Result<Option<UdpSocket>, BackendError> {
        self.inside("open a UDP socket", move |namespace| namespace.open_udp(address, port)).await
    }

    /// Runs `work` on the namespace. Returns `None` if the namespace does not exist.
    async fn inside<T: Send + 'static>(
        &self,
        action: &'static str,
        work: impl FnOnce(&NetworkNamespace) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>, BackendError> {
        let Some(namespace) = self.namespace().await? else {
            return Ok(None);
        };
        let done = spawn_blocking(move || work(&namespace)).await;
        match done.unwrap_or_else(|error| Err(io::Error::other(error.to_string()))) {
            Ok(value) => Ok(Some(value)),
            Err(error) => Err(failed(self.node, action, &error.to_string())),
        }
    }

    /// Opens the network namespace of the container's process, if it is alive.
    async fn namespace(&self) -> Result<Option<NetworkNamespace>, BackendError> {
        let Some(pid) = self.pid().await? else {
            return Ok(None);
        };
        let opened = NetworkNamespace::of_process(pid);
        // Check again, because the pid may have been reused before the namespace was opened.
        if self.pid().await? != Some(pid) {
            return Ok(None);
        }
        opened.map(Some).map_err(|error| {
            let reason = format!("cannot open the namespace of container process {pid}: {error}");
            failed(self.node, "enter its network namespace", &reason)
        })
    }

    async fn pid(&self) -> Result<Option<i32>, BackendError> {
        let inspection = container::inspect(self.engine, self.container).await?;
        Ok(match inspection.map(|inspection| inspection.state.status()) {
            Some(Status::Running { pid } | Status::Paused { pid }) => Some(pid),
            _ => None,
        })
    }
}

fn failed(node: NodeName, action: &str, reason: &str) -> BackendError {
    BackendError::Failed { context: format!("{node}: cannot {action}"), reason: reason.to_owned() }
}
