//! Injects and heals faults, and records each attempt and its outcome.
//!
//! The tracks of a program share one runner. It holds no borrow of its state across an await, and
//! takes a fault out of that state while it works on it, so no operation waits for another.

mod active;
pub(crate) mod episode;
mod final_heal;
mod heal;
mod inject;
pub(crate) mod progress;
pub(crate) mod supervisor;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::probe::{CoordinatorKind, Placement, View};
use cluster::{Cluster, NodeName};
use history::Record;
use history::fault::{FaultEvent, FaultPhase, FaultValue};
use serde_json::json;
use tracing::{debug, info};

use crate::external::hooks::Hooks;
use crate::fault::Context;
use crate::fault::outcome::{Outcome, Status};
use crate::nodes::situation::Situation;
use active::ActiveFault;
pub use active::ActiveFaults;
use episode::Episode;
pub use inject::Ending;
use progress::progress;

/// The faults that no program lists are numbered from here, so that they count as the newest. A
/// replay recognizes them by an ID beyond 32 bits.
const FIRST_UNLISTED_ID: u64 = 1 << 40;

/// What a runner must know besides its cluster.
pub struct RunnerOptions {
    /// If set, these inject all faults instead of the cluster's backend.
    pub hooks: Option<Hooks>,
    /// The nodes of each zone, among which the target `zone` chooses.
    pub zones: Vec<Vec<NodeName>>,
    /// The group IDs and transactional IDs among whose coordinators a target chooses.
    pub coordinated: BTreeMap<CoordinatorKind, Vec<String>>,
    /// The placement of the partitions that faults add.
    pub placement: Placement,
    /// The time that a rolling restart allows each node to rejoin its ISRs.
    pub recovery_timeout: Duration,
    /// The time that a `stop` waits for its nodes to exit. With `None` it waits only briefly, so
    /// that a slow shutdown does not delay the schedule.
    pub step_timeout: Option<Duration>,
}

impl Default for RunnerOptions {
    fn default() -> Self {
        Self {
            hooks: None,
            zones: Vec::new(),
            coordinated: BTreeMap::new(),
            placement: Placement::Automatic,
            recovery_timeout: Duration::from_secs(30),
            step_timeout: None,
        }
    }
}

/// Injects and heals faults, and tracks the active ones.
pub struct NemesisRunner {
    cluster: Arc<Cluster>,
    context: Context,
    active: Arc<ActiveFaults>,
    open: RefCell<BTreeMap<u64, ActiveFault>>,
    /// Faults whose heal failed.
    failed: RefCell<BTreeMap<u64, ActiveFault>>,
    /// Fault IDs by step label.
    by_label: RefCell<BTreeMap<String, u64>>,
    /// The fault of the last call to [`Self::end`].
    ended: Option<u64>,
    next_unlisted_id: Cell<u64>,
    hooks: Option<Arc<Hooks>>,
    coordinated: BTreeMap<CoordinatorKind, Vec<String>>,
    zones: Vec<Vec<NodeName>>,
    /// The current steered episode. Its faults are summarized instead of printed one by one.
    pub(crate) episode: RefCell<Option<Episode>>,
}

impl NemesisRunner {
    pub fn new(
        cluster: Arc<Cluster>,
        recorder: Arc<dyn Record>,
        active: Arc<ActiveFaults>,
        options: RunnerOptions,
    ) -> Self {
        let RunnerOptions { hooks, zones, coordinated, placement, recovery_timeout, step_timeout } =
            options;
        Self {
            cluster,
            context: Context { recorder, recovery_timeout, step_timeout, placement },
            active,
            open: RefCell::default(),
            failed: RefCell::default(),
            by_label: RefCell::default(),
            ended: None,
            next_unlisted_id: Cell::new(FIRST_UNLISTED_ID),
            hooks: hooks.map(Arc::new),
            coordinated,
            zones,
            episode: RefCell::default(),
        }
    }

    pub(crate) fn hooks(&self) -> Option<&Hooks> {
        self.hooks.as_deref()
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the names of the instances and services.
    pub(crate) fn auxiliary(&self) -> Vec<NodeName> {
        self.cluster.auxiliary().iter().map(|node| node.name).collect()
    }

    pub(crate) fn is_active(&self, id: u64) -> bool {
        self.open.borrow().contains_key(&id)
    }

    /// Returns the IDs of the active faults, newest first.
    pub(crate) fn active_ids(&self) -> Vec<u64> {
        self.open.borrow().keys().rev().copied().collect()
    }

    pub(crate) fn has_active_faults(&self) -> bool {
        !self.open.borrow().is_empty()
    }

    pub(crate) fn record(&self, event: FaultEvent) {
        self.context.recorder.record(event.into());
    }

    /// Queries the cluster's current state.
    pub async fn situation(&self) -> Situation {
        let mut situation = self.describe(self.cluster.view().await);
        for node in self.cluster.nodes() {
            let status = self.cluster.backend().status(node.name).await;
            if !matches!(status, Ok(cluster::Status::Running { .. })) {
                situation.alive.remove(&node.name);
            }
        }
        situation.alive.retain(|node| !self.hooks.as_ref().is_some_and(|it| it.is_down(*node)));
        situation
    }

    /// Describes the nodes as `view` shows them, assuming that all are running.
    pub(crate) fn describe(&self, view: View) -> Situation {
        let mut situation = Situation::new(self.cluster.nodes(), view);
        let roles = self.hooks.as_ref().map_or_default(|hooks| hooks.roles());
        situation.alive.extend(roles.keys());
        situation.nodes.extend(roles);
        situation
    }

    fn note_request(&self, name: &str, id: u64, value: FaultValue) {
        self.note(name, FaultValue { id: Some(id), phase: Some(FaultPhase::Requested), ..value });
    }

    fn note_outcome(
        &self,
        name: &str,
        id: u64,
        outcome: &Outcome,
        affected: &FaultValue,
        summary: &str,
    ) {
        let is_routine = matches!(outcome.status, Status::Installed | Status::Healed)
            && outcome.problems.is_empty();
        if is_routine && self.episode.borrow().is_some() {
            debug!(target: "nemesis", "{}", progress(summary, outcome));
        } else {
            info!(target: "nemesis", "{}", progress(summary, outcome));
        }
        let value = FaultValue {
            id: Some(id),
            phase: Some(FaultPhase::Done),
            outcome: Some(outcome.status.recorded()),
            evidence: Some(outcome.evidence.clone()),
            problems: outcome.problems.clone(),
            ..affected.clone()
        };
        self.note(name, value);
    }

    fn note(&self, name: &str, value: FaultValue) {
        debug!(target: "nemesis", "{name} {}", json!(value));
        self.record(FaultEvent::Fault { name: name.to_owned(), value: Box::new(value) });
    }
}
