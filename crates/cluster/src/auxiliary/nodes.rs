//! Starts, signals and supervises the auxiliary nodes of a cluster.
//!
//! The supervisor restarts a node that exits by itself, but must leave one down that a fault has
//! terminated. Each node therefore has a [`Desired`] state. The task that starts or ends a node
//! holds the lock on that state until both agree, and the supervisor reads the process's status
//! under the same lock.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::sleep;
use tracing::warn;

use super::node::{AuxiliaryNode, AuxiliarySpec};
use super::one_off;
use super::order::start_order;
use super::startup::Startup;
use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::nodes::node::NodeName;
use crate::shared::deadline::{hard_limit, watch_process};
use crate::shared::host::proc_stat::pids_in_namespace_of;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The delay before a restart doubles with each exit, between these limits.
const MIN_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(8);
/// A process that has run for this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);
/// Interval at which new child processes are added to the starvation measurement.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

/// The state in which the rig wants a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Desired {
    NotStarted,
    Running,
    /// Terminated by a fault, until its heal.
    Down,
    /// Terminated for the rest of the run.
    Retired,
}

/// The auxiliary nodes of a cluster.
pub(crate) struct AuxiliaryNodes {
    backend: Arc<dyn Backend>,
    /// The instances and services.
    nodes: Vec<AuxiliaryNode>,
    desired: BTreeMap<NodeName, Mutex<Desired>>,
    query: Option<AuxiliaryNode>,
    querying: Mutex<()>,
}

impl AuxiliaryNodes {
    pub(crate) fn empty(backend: Arc<dyn Backend>) -> Self {
        let (nodes, desired, querying) = (Vec::new(), BTreeMap::new(), Mutex::default());
        Self { backend, nodes, desired, query: None, querying }
    }

    /// Creates a node's files under `dir`. `values` are those of the cluster's placeholders.
    pub(crate) fn add(
        &mut self,
        spec: AuxiliarySpec,
        address: Ipv4Addr,
        dir: &Path,
        values: &BTreeMap<String, String>,
    ) -> Result<(), BackendError> {
        let node = AuxiliaryNode::new(spec, address, dir, values);
        let action = format!("write the files of {}", node.name);
        node.write_files().map_err(|error| BackendError::cannot(&action, &error))?;
        if node.name == NodeName::QUERY {
            self.query = Some(node);
        } else {
            self.desired.insert(node.name, Mutex::new(Desired::NotStarted));
            self.nodes.push(node);
        }
        Ok(())
    }

    pub(crate) fn all(&self) -> &[AuxiliaryNode] {
        &self.nodes
    }

    fn get(&self, name: NodeName) -> Result<(&AuxiliaryNode, &Mutex<Desired>), BackendError> {
        let node = self.nodes.iter().find(|node| node.name == name);
        let missing = || BackendError::state(name, "use it", "no such node in this cluster");
        node.zip(self.desired.get(&name)).ok_or_else(missing)
    }

    /// Prepares, starts and sets up the nodes that `is_selected` and `is_due` accept, as concurrently
    /// as the declared order of the selected ones permits.
    pub(crate) async fn bring_up(
        &self,
        is_selected: impl Fn(NodeName) -> bool,
        is_due: impl Fn(NodeName) -> bool,
        timeout: Duration,
    ) -> Result<(), BackendError> {
        let selected = self.nodes.iter().filter(|node| is_selected(node.name));
        let stages =
            start_order(selected, |&node| (node.name.service_name(), &node.definition().after[..]));
        let stages = stages.map_err(|node| {
            BackendError::state(node.name, "start it", "its `after` cannot be satisfied")
        })?;
        for stage in stages {
            let mut startups = Vec::new();
            for node in stage.into_iter().filter(|node| is_due(node.name)) {
                startups.push(self.bring_up_one(node, timeout));
            }
            try_join_all(startups).await?;
        }
        Ok(())
    }

    async fn bring_up_one(
        &self,
        node: &AuxiliaryNode,
        timeout: Duration,
    ) -> Result<(), BackendError> {
        let startup = Startup { backend: &*self.backend, node, timeout };
        startup.prepare().await?;
        self.start(node.name).await?;
        startup.finish().await
    }

    /// Starts a node unless it is retired. Returns evidence for the history.
    pub(crate) async fn start(&self, name: NodeName) -> Result<Value, BackendError> {
        let (node, desired) = self.get(name)?;
        let mut desired = desired.lock().await;
        if *desired == Desired::Retired {
            return Ok(json!({ "retired": true }));
        }
        // If the start fails, the supervisor repeats it.
        *desired = Desired::Running;
        if self.backend.status(name).await?.is_alive() {
            return Ok(json!({ "ran_already": true }));
        }
        self.spawn(node).await.map(|()| json!({ "started": true }))
    }

    async fn spawn(&self, node: &AuxiliaryNode) -> Result<(), BackendError> {
        let action = format!("open the logs of {}", node.name);
        let launch = node.launch(node.definition().command.as_ref(), node.logs(""));
        let launch = launch.map_err(|error| BackendError::cannot(&action, &error))?;
        self.backend.start_auxiliary(node.name, &launch).await
    }

    /// Terminates a node, which then stays down until [`Self::start`].
    pub(crate) async fn terminate(
        &self,
        name: NodeName,
        signal: Signal,
    ) -> Result<(), BackendError> {
        let mut desired = self.get(name)?.1.lock().await;
        self.backend.signal(name, signal).await?;
        if *desired == Desired::Running {
            *desired = Desired::Down;
        }
        Ok(())
    }

    /// Resumes or starts a node that a fault has left paused or down.
    pub(crate) async fn restore(&self, name: NodeName) -> Result<(), BackendError> {
        if let Status::Paused { .. } = self.backend.status(name).await? {
            self.backend.resume(name).await?;
        }
        let desired = *self.get(name)?.1.lock().await;
        if desired == Desired::Down {
            self.start(name).await?;
        }
        Ok(())
    }

    /// Kills a node for the rest of the run.
    pub(crate) async fn retire(&self, name: NodeName) -> Result<(), BackendError> {
        let mut desired = self.get(name)?.1.lock().await;
        *desired = Desired::Retired;
        match self.backend.signal(name, Signal::Kill).await {
            Ok(()) => self.backend.wait_exit(name, hard_limit(KILL_TIMEOUT)).await.map(drop),
            Err(error) if self.backend.status(name).await?.is_alive() => Err(error),
            Err(_) => Ok(()),
        }
    }

    /// Restarts each node that exits by itself, after reporting its exit code to `on_exit`. Runs
    /// until it is dropped.
    pub(crate) async fn supervise(&self, on_exit: &(dyn Fn(NodeName, i32) + Sync)) {
        let mut supervisors = Vec::new();
        for node in &self.nodes {
            supervisors.push(self.supervise_one(node, on_exit));
        }
        tokio::join!(join_all(supervisors), self.measure_starvation());
    }

    async fn supervise_one(&self, node: &AuxiliaryNode, on_exit: &(dyn Fn(NodeName, i32) + Sync)) {
        let Some(desired) = self.desired.get(&node.name) else { return };
        let (mut backoff, mut started_at) = (MIN_BACKOFF, Instant::now());
        loop {
            sleep(POLL_INTERVAL).await;
            let state = desired.lock().await;
            let Some(status) = self.status_if_missing(node.name, *state).await else { continue };
            drop(state);
            if let Status::Exited { code } = status {
                on_exit(node.name, code);
            }
            if started_at.elapsed() >= STABLE_AFTER {
                backoff = MIN_BACKOFF;
            }
            sleep(backoff).await;
            let state = desired.lock().await;
            if self.status_if_missing(node.name, *state).await.is_some()
                && let Err(error) = self.spawn(node).await
            {
                warn!("{error}");
            }
            (backoff, started_at) = ((2 * backoff).min(MAX_BACKOFF), Instant::now());
        }
    }

    /// Returns the status of a node that should be running but is not.
    async fn status_if_missing(&self, name: NodeName, desired: Desired) -> Option<Status> {
        if desired != Desired::Running {
            return None;
        }
        self.backend.status(name).await.ok().filter(|status| !status.is_alive())
    }

    /// Slows the deadlines' clock while a node's processes wait for a CPU, so that a starved
    /// application does not appear stalled.
    async fn measure_starvation(&self) {
        loop {
            for node in &self.nodes {
                if let Ok(Status::Running { pid }) = self.backend.status(node.name).await {
                    for pid in pids_in_namespace_of(pid) {
                        watch_process(pid.cast_unsigned());
                    }
                }
            }
            sleep(SCAN_INTERVAL).await;
        }
    }

    pub(crate) async fn run_query(&self, timeout: Duration) -> Result<Output, BackendError> {
        let missing = || BackendError::state(NodeName::QUERY, "run it", "none is declared");
        let node = self.query.as_ref().ok_or_else(missing)?;
        let _querying = self.querying.lock().await;
        one_off::run(&*self.backend, node, node.definition().command.as_ref(), timeout).await
    }

    /// Fills in the placeholders as for the query, or else for the last declared node.
    pub(crate) fn expand(&self, text: &str) -> String {
        let node = self.query.as_ref().or(self.nodes.last());
        node.map_or_else(|| text.to_owned(), |node| node.expand(text))
    }
}
