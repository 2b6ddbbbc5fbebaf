//! Operations inside a container's network namespace. They require root.

use std::net::{Ipv4Addr, UdpSocket};
use std::{fs, io};

use nix::unistd::geteuid;
use tokio::task::spawn_blocking;

use super::container;
use super::engine::Engine;
use crate::backend::BackendError;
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

    /// Redirects incoming TCP connections from `port` to port `to`, if the namespace exists.
    pub(super) async fn redirect(&self, port: u16, to: u16) -> Result<(), BackendError> {
        let install =
            move |namespace: &NetworkNamespace| namespace.inside(|| netlink::redirect(port, to));
        self.inside("redirect a port", install).await.map(drop)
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
        let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        let is_local = is_in_container(self.container, &read("cgroup"), &read("mountinfo"));
        // Check again, because the pid may have been reused before the namespace was opened.
        if self.pid().await? != Some(pid) {
            return Ok(None);
        }
        if !is_local {
            return Err(BackendError::Unsupported {
                backend: "docker",
                reason: format!(
                    "Docker reports pid {pid} for {}, but no process of that container has this \
                     pid here",
                    self.node
                ),
                remedy: "The engine must share this host and pid namespace, unlike Docker Desktop \
                         or a forwarded socket. Run on its host, or use --backend namespaces."
                    .into(),
            });
        }
        opened.map(Some).map_err(|error| {
            let reason = format!("cannot open the namespace of container process {pid}: {error}");
            failed(self.node, "enter its network namespace", &reason)
        })
    }

    async fn pid(&self) -> Result<Option<i32>, BackendError> {
        let inspection = container::inspect(self.engine, self.container).await?;
        Ok(inspection.and_then(|inspection| inspection.state.status().pid()))
    }
}

/// Returns true if a process with these `/proc` files belongs to container `id`. The engine's pids
/// may be those of another host, and packet filters must never reach an unrelated namespace.
fn is_in_container(id: &str, cgroup: &str, mountinfo: &str) -> bool {
    // Check the mount point, because the host's own mounts also mention container IDs.
    let is_own_hostname = |mount: &str| {
        let mut fields = mount.split(' ').skip(3);
        fields.next().is_some_and(|root| root.contains(id))
            && fields.next() == Some("/etc/hostname")
    };
    cgroup.contains(id) || mountinfo.lines().any(is_own_hostname)
}

fn failed(node: NodeName, action: &str, reason: &str) -> BackendError {
    BackendError::Failed { context: format!("{node}: cannot {action}"), reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_is_in_container_only_with_its_cgroup_or_hostname_file() {
        let hostname = "9 8 8:1 /docker/containers/c0ffee/hostname /etc/hostname rw";
        assert!(is_in_container("c0ffee", "0::/system.slice/docker-c0ffee.scope", ""));
        assert!(is_in_container("c0ffee", "0::/", hostname));
        assert!(!is_in_container("decade", "0::/docker/c0ffee", hostname), "another container");
        let of_host = "9 8 0:5 / /docker/containers/c0ffee/mounts/shm rw";
        assert!(!is_in_container("c0ffee", "0::/init.scope", of_host));
        assert!(!is_in_container("c0ffee", "", ""), "no such process");
    }
}
