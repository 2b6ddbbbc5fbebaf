//! The host processes of nodes: all nodes of the namespaces backend, and the auxiliary nodes without
//! an image on either backend.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use nix::sys::signal;
use tokio::time::{sleep, timeout};

use super::process::NodeProcess;
use crate::backend::{BackendError, Signal, Status};
use crate::mechanisms::local_nodes::{LocalNodes, blocking};
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
use crate::nodes::node::NodeName;
use crate::shared::host::proc_stat::is_stopped;

/// Timeout for SIGSTOP or SIGCONT, which take effect at the next return to user space.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a killed process to exit. Tearing down a large address space takes time.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

/// The latest process of each node. The methods implement those of [`crate::Backend`].
#[derive(Debug, Default)]
pub(crate) struct Processes {
    slots: Mutex<BTreeMap<NodeName, Option<NodeProcess>>>,
}

impl Processes {
    pub(super) fn insert(&self, node: NodeName, process: Option<NodeProcess>) {
        self.slots().insert(node, process);
    }

    pub(crate) fn contains(&self, node: NodeName) -> bool {
        self.slots().contains_key(&node)
    }

    /// Forgets all nodes and returns their names.
    pub(crate) fn clear(&self) -> Vec<NodeName> {
        std::mem::take(&mut *self.slots()).into_keys().collect()
    }

    pub(crate) async fn start_auxiliary(
        &self,
        local: &LocalNodes,
        node: NodeName,
        launch: &AuxiliaryLaunch,
    ) -> Result<(), BackendError> {
        self.insert(node, Some(spawn_auxiliary(local, node, launch).await?));
        Ok(())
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
            if started_at.elapsed() > crate::shared::deadline::hard_limit(PAUSE_TIMEOUT) {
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

    pub(crate) fn signal(&self, node: NodeName, signal: Signal) -> Result<(), BackendError> {
        let (signal, action) = match signal {
            Signal::Term => (signal::Signal::SIGTERM, "send SIGTERM"),
            Signal::Kill => (signal::Signal::SIGKILL, "send SIGKILL"),
            Signal::Quit => (signal::Signal::SIGQUIT, "send SIGQUIT"),
        };
        self.with_process(node, action, |process| process.signal(signal))
    }

    pub(crate) async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        self.with_process(node, "pause", |process| process.signal_all(signal::Signal::SIGSTOP))?;
        self.await_stopped(node, true).await
    }

    pub(crate) async fn resume(&self, node: NodeName) -> Result<(), BackendError> {
        self.with_process(node, "resume", |process| process.signal_all(signal::Signal::SIGCONT))?;
        self.await_stopped(node, false).await
    }

    pub(crate) fn status(&self, node: NodeName) -> Result<Status, BackendError> {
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

    pub(crate) async fn wait_exit(
        &self,
        node: NodeName,
        deadline: Duration,
    ) -> Result<i32, BackendError> {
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

    pub(crate) fn was_killed_by_others(&self, node: NodeName) -> bool {
        let slots = self.slots();
        let process = slots.get(&node).and_then(Option::as_ref);
        process.is_some_and(NodeProcess::was_killed_by_others)
    }

    /// Kills every process and waits for it. Continues after an error and returns the first one.
    pub(crate) async fn kill_all(&self) -> Result<(), BackendError> {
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
            if let Err(error) = self.signal(*node, Signal::Kill) {
                first_error.get_or_insert(error);
            }
        }
        for node in alive {
            if let Err(error) = self.wait_exit(node, KILL_TIMEOUT).await {
                first_error.get_or_insert(error);
            }
        }
        first_error.map_or(Ok(()), Err)
    }
}

/// Implements [`crate::Backend::run_auxiliary`] for a host command.
pub(crate) async fn run_auxiliary(
    local: &LocalNodes,
    node: NodeName,
    launch: &AuxiliaryLaunch,
    cancel: BoxFuture<'_, ()>,
) -> Result<Option<i32>, BackendError> {
    let process = KillOnDrop(spawn_auxiliary(local, node, launch).await?);
    let mut exit = process.0.exit.clone();
    let code = async move { exit.wait_for(Option::is_some).await.ok().and_then(|code| *code) };
    tokio::select! {
        biased;
        code = code => Ok(code),
        () = cancel => Ok(None),
    }
}

struct KillOnDrop(NodeProcess);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if self.0.exit.borrow().is_none() {
            // Fails only if the process has just exited.
            let _ = self.0.signal(signal::Signal::SIGKILL);
        }
    }
}

async fn spawn_auxiliary(
    local: &LocalNodes,
    node: NodeName,
    launch: &AuxiliaryLaunch,
) -> Result<NodeProcess, BackendError> {
    if launch.image.is_some() {
        return Err(BackendError::state(node, "start", "an image needs --backend docker"));
    }
    let (namespace, launch) = (local.namespace(node)?, launch.clone());
    blocking(&format!("start {node}"), move || NodeProcess::start_auxiliary(namespace, launch))
        .await
}
