//! The state file through which other commands find the cluster started by `cluster up`.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use campaign::migrate::CLUSTER_STATE;
use campaign::stored_file::{self, Stored};
use cluster::{NodeSpec, start_ticks};
use rig::plan::nodes::system::BackendKind;
use rig::process::exit::Failure;
use serde::{Deserialize, Serialize};

/// The stored description of a running cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ClusterState {
    pub(super) backend: BackendKind,
    /// Name and version, such as `kafka 4.4.0`.
    pub(super) system: String,
    /// Run ID used in Docker container and network names.
    pub(super) run: String,
    /// The process that keeps the namespaces alive. `None` with Docker.
    pub(super) holder: Option<Holder>,
    /// Bootstrap servers for clients.
    pub(super) bootstrap: String,
    pub(super) nodes: Vec<NodeState>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NodeState {
    pub(super) spec: NodeSpec,
    /// Process ID inside the cluster's pid namespace.
    pub(super) pid: Option<i32>,
}

/// The identity of the holder process. The start time guards against pid reuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Holder {
    /// Process id on the host.
    pub(super) pid: i32,
    /// Start time in clock ticks since boot.
    pub(super) start_ticks: u64,
}

impl Holder {
    /// Identifies the process that currently has `pid`.
    pub(super) fn of(pid: i32) -> Option<Self> {
        let start_ticks = start_ticks(pid.try_into().ok()?)?;
        Some(Self { pid, start_ticks })
    }

    pub(super) fn is_alive(&self) -> bool {
        Self::of(self.pid) == Some(*self)
    }

    /// Returns the pid of the holder's only child, the init process of the pid namespace.
    pub(super) fn inner_pid(&self) -> Option<i32> {
        let holder = procfs::process::Process::new(self.pid).ok()?;
        holder.task_main_thread().ok()?.children().ok()?.first().map(|pid| pid.cast_signed())
    }
}

impl ClusterState {
    /// Reads the state file. Returns `None` if it is missing or the holder has exited.
    pub(super) fn read() -> Result<Option<Self>, Failure> {
        let path = path()?;
        let state: Self = match stored_file::open(CLUSTER_STATE, &path)? {
            Stored::Missing => return Ok(None),
            Stored::Damaged(reason) => {
                return Err(Failure::internal(format!("{reason}; remove it")));
            }
            Stored::Intact(state) => state,
        };
        let gone = state.holder.is_some_and(|holder| !holder.is_alive());
        Ok((!gone).then_some(state))
    }

    /// Writes the state file atomically.
    pub(super) fn write(&self) -> Result<()> {
        let path = path()?;
        let write = || -> io::Result<()> {
            fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))?;
            let fresh = path.with_extension("new");
            fs::write(&fresh, serde_json::to_vec_pretty(&CLUSTER_STATE.stamp(self))?)?;
            fs::rename(&fresh, &path)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    /// Deletes the state file if it exists.
    pub(super) fn remove() -> Result<()> {
        let path = path()?;
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot remove {}", path.display()))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the path of the holder's control socket.
pub(super) fn socket() -> Result<PathBuf> {
    Ok(path()?.with_file_name("control.sock"))
}

fn path() -> Result<PathBuf> {
    let absolute =
        |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    absolute("XDG_STATE_HOME")
        .or_else(|| absolute("HOME").map(|home| home.join(".local/state")))
        .map(|state| state.join("highwater").join("cluster.json"))
        .context("no state directory: set XDG_STATE_HOME or HOME to an absolute path")
}
