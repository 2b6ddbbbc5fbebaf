//! Enters a container's namespaces from the host, which requires root.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::NixPath as _;
use nix::errno::Errno;
use nix::libc;
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::geteuid;
use tokio::time::sleep;

use super::container;
use super::engine::Engine;
use crate::backend::BackendError;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::shared::host::netns::on_own_thread;

/// The time in which the engine notices that a container has exited, also on a busy host.
const EXIT_DELAY: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Flags from `linux/mount.h`.
const OPEN_TREE_CLONE: libc::c_int = 1;
const MOVE_MOUNT_F_EMPTY_PATH: libc::c_int = 4;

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

/// The main process of a running container.
pub(super) struct Process {
    pub(super) pid: i32,
    pub(super) network: File,
    mounts: File,
}

/// Opens the namespaces of container `id`, whose network belongs to container `holder`. Returns
/// `None` if it is not running.
pub(super) async fn open(
    engine: &Engine,
    node: NodeName,
    id: &str,
    holder: &str,
) -> Result<Option<Process>, BackendError> {
    let started_at = Instant::now();
    loop {
        match try_open(engine, node, id, holder).await {
            // The engine still reports the pid of a process that has just exited.
            Err(_) if started_at.elapsed() < EXIT_DELAY => sleep(POLL_INTERVAL).await,
            opened => return opened,
        }
    }
}

async fn try_open(
    engine: &Engine,
    node: NodeName,
    id: &str,
    holder: &str,
) -> Result<Option<Process>, BackendError> {
    let current_pid = async || {
        let inspection = container::inspect(engine, id).await?;
        Ok::<_, BackendError>(inspection.and_then(|it| it.state.status().pid()))
    };
    let Some(pid) = current_pid().await? else { return Ok(None) };
    let [network, mounts] = ["net", "mnt"].map(|kind| File::open(format!("/proc/{pid}/ns/{kind}")));
    let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (cgroup, mountinfo) = (read("cgroup"), read("mountinfo"));
    // Check again, because the pid may have been reused before the namespaces were opened.
    if current_pid().await? != Some(pid) {
        return Ok(None);
    }
    if ![id, holder].iter().any(|id| is_in_container(id, &cgroup, &mountinfo)) {
        return Err(BackendError::Unsupported {
            backend: "docker",
            reason: format!(
                "Docker reports pid {pid} for {node}, but no process of that container has this \
                 pid here"
            ),
            remedy: "The engine must share this host and pid namespace, unlike Docker Desktop or \
                     a forwarded socket. Run on its host, or use --backend namespaces."
                .into(),
        });
    }
    let failed = |error| BackendError::cannot(&format!("open the namespaces of {node}"), &error);
    Ok(Some(Process { pid, network: network.map_err(failed)?, mounts: mounts.map_err(failed)? }))
}

impl Process {
    /// Mounts the node's dedicated disk in the container, if it has one. The engine cannot do that,
    /// because the disk is not mounted on the host.
    pub(super) fn attach_disk(&self, node: &NodeSpec) -> io::Result<()> {
        let data = node.data_dir();
        if fs::symlink_metadata(&data)?.dev() == fs::metadata(&node.dir)?.dev() {
            return Ok(());
        }
        let disk = clone_mount(&data)?;
        on_own_thread(|| {
            // A thread that shares its root directory cannot change its mount namespace.
            unshare(CloneFlags::CLONE_FS)?;
            setns(&self.mounts, CloneFlags::CLONE_NEWNS)?;
            attach_mount(&disk, &data)
        })
    }
}

/// Returns a detached copy of the mount at `path`.
#[expect(unsafe_code, reason = "open_tree(2) has no safe wrapper")]
fn clone_mount(path: &Path) -> io::Result<OwnedFd> {
    let flags = OPEN_TREE_CLONE | libc::O_CLOEXEC;
    // SAFETY: `path` is NUL-terminated and outlives the call.
    let result = path.with_nix_path(|path| unsafe {
        libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, path.as_ptr(), flags)
    })?;
    let descriptor = i32::try_from(Errno::result(result)?).map_err(io::Error::other)?;
    // SAFETY: the kernel has just returned this descriptor, so it has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}

/// Attaches a detached mount at `path` in this thread's mount namespace.
#[expect(unsafe_code, reason = "move_mount(2) has no safe wrapper")]
fn attach_mount(mount: &OwnedFd, path: &Path) -> io::Result<()> {
    let (from, flags) = (mount.as_raw_fd(), MOVE_MOUNT_F_EMPTY_PATH);
    // SAFETY: both paths are NUL-terminated and outlive the call.
    let result = path.with_nix_path(|to| unsafe {
        libc::syscall(libc::SYS_move_mount, from, c"".as_ptr(), libc::AT_FDCWD, to.as_ptr(), flags)
    })?;
    Errno::result(result)?;
    Ok(())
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
