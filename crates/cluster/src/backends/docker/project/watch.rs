//! Records the exits of a project's nodes, and stores their output.
//!
//! The engine reports the exit of a container. A node whose process is not its container's first can also
//! exit alone, under a supervisor or a script, so the rig watches that process too. Every exit that no
//! signal of the engine has caused is recorded, and the checkers decide what it means.
//!
//! A restart can erase data, so the rig starts only the nodes that it has faulted. If another one stays
//! down, the cluster cannot recover, and the run ends.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use history::fault::{CrashedValue, FaultEvent};
use history::{ObserverEvent, Record, Resource, ShortageValue};
use serde_json::json;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::warn;
use wire::security;

use super::super::monitor::Change;
use super::super::node_process::NodeProcess;
use super::super::output;
use super::Project;
use super::member::Member;
use crate::backend::BackendError;
use crate::nodes::config::node_secrets::hide_named_secrets;
use crate::nodes::node::NodeName;
use crate::shared::host::pidfd::WatchedProcess;
use crate::shared::host::proc_stat::start_ticks;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time in which a start script follows its node's exit.
const SCRIPT_TIME: Duration = Duration::from_secs(1);
/// The time in which a restart policy or a supervisor starts a node again.
const RESTART_TIME: Duration = Duration::from_secs(10);
/// The time in which the engine delivers a line of output.
const OUTPUT_DELAY: Duration = Duration::from_millis(200);

/// The tasks that store the nodes' output.
pub struct ProjectLogs(JoinSet<()>);

impl ProjectLogs {
    /// Waits for the last lines.
    pub async fn finish(mut self) {
        sleep(OUTPUT_DELAY).await;
        self.0.shutdown().await;
    }
}

impl Project {
    /// Starts to store each node's output since the discovery in `NODE/logs/stdout.log` under `dir`.
    pub fn follow_logs(self: &Arc<Self>, dir: &Path) -> ProjectLogs {
        let mut tasks = JoinSet::new();
        for (node, member) in &self.members {
            let (project, id) = (Arc::clone(self), member.container.id.clone());
            let (node, log) = (*node, dir.join(node.to_string()).join("logs/stdout.log"));
            let mask = |line: &str| security::current().redact(&hide_named_secrets(line));
            let following = async move {
                output::follow(project.engine().await?, &id, project.found_at, &log, mask).await
            };
            tasks.spawn(async move {
                if let Err(error) = following.await {
                    warn!("cannot store the log of {node}: {error}");
                }
            });
        }
        ProjectLogs(tasks)
    }

    /// Records the nodes' exits since the discovery, and keeps the cut links cut. Returns the reason why
    /// the run cannot go on.
    pub async fn watch(self: &Arc<Self>, recorder: Arc<dyn Record>) -> String {
        let mut tasks = JoinSet::new();
        for (&node, member) in &self.members {
            let subscribe = || self.monitor.subscribe(&member.container.id);
            let (project, changes, exits) = (Arc::clone(self), subscribe(), subscribe());
            let recorder = Arc::clone(&recorder);
            tasks.spawn(async move {
                let exits = project.follow_exits(node, exits, &*recorder);
                tokio::try_join!(project.follow_changes(node, changes, &*recorder), exits).map(drop)
            });
        }
        let project = Arc::clone(self);
        tasks.spawn(async move { project.follow_networks().await });
        let ids: Vec<_> = self.members.values().map(|it| &it.container.id).collect();
        let filters = json!({ "container": ids });
        let watching = async {
            self.monitor.start_since(self.engine().await?, filters, Some(self.found_at)).await?;
            let ended = tasks.join_next().await;
            ended
                .into_iter()
                .try_for_each(|it| it.map_err(|it| BackendError::cannot("go on", &it))?)
        };
        tokio::select! {
            biased;
            reason = self.monitor.failure() => return reason,
            ended = watching => self.monitor.report(match ended {
                Ok(()) => "the Docker engine has stopped".to_owned(),
                Err(error) => format!("cannot watch the containers: {error}"),
            }),
        }
        self.monitor.failure().await
    }

    /// Returns true if `node` has ended the run by its exit, and no heal will start it.
    pub async fn has_lost(&self, node: NodeName) -> bool {
        self.monitor.has_failed()
            && !self.held().contains(&node)
            && matches!(self.serving_process(node).await, Ok(None))
    }

    async fn follow_changes(
        &self,
        node: NodeName,
        mut changes: UnboundedReceiver<Change>,
        recorder: &dyn Record,
    ) -> Result<(), BackendError> {
        while let Some(change) = changes.recv().await {
            match change {
                Change::Started => self.follow_address(node).await?,
                Change::OutOfMemory => {
                    let told_by = "the OOM killer has killed a process of its container".to_owned();
                    let value =
                        ShortageValue { node: node.to_string(), of: Resource::Memory, told_by };
                    recorder.record(ObserverEvent::Shortage(value).into());
                }
                Change::Exited { .. } => {}
            }
        }
        Ok(())
    }

    async fn follow_exits(
        &self,
        node: NodeName,
        mut changes: UnboundedReceiver<Change>,
        recorder: &dyn Record,
    ) -> Result<(), BackendError> {
        let member = self.member(node)?;
        // The time of the last exit, until the node is known to be back.
        let mut exited_at: Option<Instant> = None;
        // The first process of the container, and that of the node.
        let mut processes: Option<(u32, WatchedProcess)> = None;
        // True if only the node's process has exited, and none has followed it.
        let mut is_empty = false;
        loop {
            let has_process = processes.is_some();
            let code = tokio::select! {
                biased;
                change = changes.recv() => {
                    let Some(change) = change else { return Ok(()) };
                    let Change::Exited { code, is_signalled } = change else { continue };
                    let own = processes.take().and_then(|(_, process)| process.exit_code());
                    if std::mem::take(&mut is_empty) || is_signalled {
                        continue;
                    }
                    // A script can hide the node's exit code.
                    own.filter(|_| code == Some(0)).or(code)
                }
                () = exit_alone(processes.as_ref()) => {
                    is_empty = true;
                    processes.take().and_then(|(_, process)| process.exit_code())
                }
                () = sleep_until(exited_at.unwrap_or_else(Instant::now) + RESTART_TIME),
                    if exited_at.is_some() =>
                {
                    exited_at = None;
                    self.require_restart(node).await?;
                    continue;
                }
                found = self.next_process(node), if !has_process => {
                    (processes, exited_at, is_empty) = (Some(found?), None, false);
                    continue;
                }
            };
            exited_at = Some(Instant::now());
            let crash = crash_of(node, member, code);
            warn!("{node} was not killed by the rig, but {}", crash.found);
            recorder.record(FaultEvent::Crashed(crash).into());
        }
    }

    /// Ends the run unless `node`, which exited [`RESTART_TIME`] ago, has been or will be started again.
    async fn require_restart(&self, node: NodeName) -> Result<(), BackendError> {
        let container = self.inspect(node).await?;
        if container.age().is_none_or(|age| age > RESTART_TIME) && !self.held().contains(&node) {
            let name = &self.member(node)?.container.name;
            self.monitor.report(format!(
                "{node} has exited and stays down; start it with `docker restart {name}`"
            ));
        }
        Ok(())
    }

    /// Waits until `node` has a process that listens.
    async fn next_process(&self, node: NodeName) -> Result<(u32, WatchedProcess), BackendError> {
        loop {
            if let Some((main, pid)) = self.serving_process(node).await?
                && let Some(process) = WatchedProcess::open(pid)
            {
                return Ok((main, process));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the pids of the container's first process and of the node's. A tool that formats the
    /// storage names the config too, but does not listen.
    async fn serving_process(&self, node: NodeName) -> Result<Option<(u32, u32)>, BackendError> {
        let (main, parse) = (self.inspect(node).await?.pid, self.member(node)?.parse);
        if main == 0 {
            return Ok(None);
        }
        let find = move || NodeProcess::find(main, parse).filter(NodeProcess::is_listening);
        Ok(spawn_blocking(find).await.ok().flatten().map(|it| (main, it.pid)))
    }
}

/// Resolves once the node's process has exited, and its container's first one has outlived it.
async fn exit_alone(processes: Option<&(u32, WatchedProcess)>) {
    if let Some((main, process)) = processes {
        while process.is_running() {
            sleep(POLL_INTERVAL).await;
        }
        sleep(SCRIPT_TIME).await;
        if start_ticks(*main).is_some() {
            return;
        }
    }
    pending::<()>().await;
}

fn crash_of(node: NodeName, Member { process, .. }: &Member, code: Option<i32>) -> CrashedValue {
    let crash = match code {
        Some(code) => CrashedValue::exited(node.to_string(), code),
        None => CrashedValue::not_running(node.to_string(), "its process had exited".to_owned()),
    };
    let session = process.uses_zookeeper().then(|| process.session_timeout().as_millis());
    let zookeeper_session_ms = session.and_then(|it| it.try_into().ok());
    CrashedValue { done: "nothing".to_owned(), zookeeper_session_ms, ..crash }
}
