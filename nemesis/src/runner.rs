//! Injects and heals faults, and records each attempt and its outcome.
//!
//! The tracks of a program share one runner. It holds no borrow of its state across an await, and
//! takes a fault out of that state while it works on it, so no operation waits for another.

mod final_heal;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cluster::probe::{CoordinatorKind, Placement, View, coordinator};
use cluster::{Cluster, NodeName};
use history::fault::{Evidence, FaultEvent, FaultPhase, FaultTargets, FaultValue};
use history::{NodeEvent, Record};
use rand::SeedableRng;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use tracing::{debug, info};

use crate::catalog::FaultKind;
use crate::episode::Episode;
use crate::fault::{Context, Fault};
use crate::fault_step::{FaultStep, HealStep, HealTarget};
use crate::hooks::{Hooked, Hooks};
use crate::outcome::{Outcome, Status};
use crate::program::step::{Action, Injection};
use crate::progress::{progress, summary};
use crate::selector::Names;
use crate::situation::Situation;
use crate::spec::Sampler;
use crate::target::{LocatedTarget, NodeTarget};

const DEFAULT_RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Base ID for unscheduled end-of-run faults. Higher than any ID in a program.
const LAST_ID: u64 = 1 << 40;
/// First ID of the attempts of an upgrade.
const FIRST_UPGRADE_ID: u64 = 1 << 41;

/// The currently active faults, shared with observers. Each has its request and its summary.
#[derive(Debug, Default)]
pub struct ActiveFaults(Mutex<BTreeMap<u64, (String, String)>>);

impl ActiveFaults {
    /// Returns a short description of each fault, oldest first.
    pub fn list(&self) -> Vec<String> {
        self.lock().values().map(|(request, _)| request.clone()).collect()
    }

    /// Like [`Self::list`], with resolved nodes in place of selectors.
    pub fn summaries(&self) -> Vec<String> {
        self.lock().values().map(|(_, summary)| summary.clone()).collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, (String, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct ActiveFault {
    kind: FaultKind,
    text: String,
    fault: Box<dyn Fault>,
}

impl ActiveFault {
    /// Describes the fault on the nodes that its next heal covers.
    fn summary(&mut self) -> String {
        let mut targets = self.fault.targets();
        if let Some(nodes) = self.fault.injected().filter(|nodes| !nodes.is_empty()) {
            targets.nodes = Some(FaultTargets::names(&*nodes));
        }
        summary(self.kind, &targets)
    }

    /// Returns the fields that identify this fault in its heal events.
    fn heal_fields(&self) -> FaultValue {
        let heals = Some(self.kind.spec().effects.to_vec());
        FaultValue { of: Some(self.text.clone()), heals, ..FaultValue::default() }
    }
}

/// A way to terminate several nodes at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// SIGKILL.
    Kill,
    /// Controlled shutdown with SIGTERM.
    Stop,
}

impl Ending {
    const fn fault(self) -> FaultKind {
        match self {
            Self::Kill => FaultKind::KILL,
            Self::Stop => FaultKind::STOP,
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
    /// Number of unscheduled terminations, used to assign their fault IDs.
    ended: u64,
    next_upgrade_id: Cell<u64>,
    hooks: Option<Arc<Hooks>>,
    /// The group IDs and transactional IDs that the clients use.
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
    ) -> Self {
        let context = Context {
            recorder,
            recovery_timeout: DEFAULT_RECOVERY_TIMEOUT,
            step_timeout: None,
            placement: Placement::Automatic,
        };
        Self {
            cluster,
            context,
            active,
            open: RefCell::default(),
            failed: RefCell::default(),
            by_label: RefCell::default(),
            ended: 0,
            next_upgrade_id: Cell::new(FIRST_UPGRADE_ID),
            hooks: None,
            coordinated: BTreeMap::new(),
            zones: Vec::new(),
            episode: RefCell::default(),
        }
    }

    /// Sets the nodes of each zone, among which the target `zone` chooses.
    pub fn set_zones(&mut self, zones: Vec<Vec<NodeName>>) {
        self.zones = zones;
    }

    /// Sets the placement of the partitions that faults add.
    pub const fn set_placement(&mut self, placement: Placement) {
        self.context.placement = placement;
    }

    /// Sets the IDs among whose coordinators a coordinator target of this `kind` chooses.
    pub fn set_coordinated_ids(&mut self, kind: CoordinatorKind, ids: Vec<String>) {
        self.coordinated.insert(kind, ids);
    }

    /// Injects all faults through `hooks` instead of the cluster's backend.
    pub fn set_hooks(&mut self, hooks: Hooks) {
        self.hooks = Some(Arc::new(hooks));
    }

    pub(crate) fn hooks(&self) -> Option<&Hooks> {
        self.hooks.as_deref()
    }

    /// Sets the time that a rolling restart allows each node to rejoin its ISRs.
    pub const fn set_recovery_timeout(&mut self, timeout: Duration) {
        self.context.recovery_timeout = timeout;
    }

    /// Sets the time that a `stop` waits for its nodes to exit. With `None` it waits only briefly,
    /// so that a slow shutdown does not delay the schedule.
    pub const fn set_step_timeout(&mut self, timeout: Option<Duration>) {
        self.context.step_timeout = timeout;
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

    /// Terminates all nodes at once and restarts them, so that only on-disk state survives.
    pub async fn restart_all(&mut self, by: Ending) {
        let every = self.cluster.nodes().iter().map(|node| node.name).collect();
        self.end(every, by).await;
        self.start_ended().await;
    }

    /// Terminates `nodes` at the same time.
    pub async fn end(&mut self, nodes: BTreeSet<NodeName>, by: Ending) {
        let fault = by.fault();
        let target = Some(NodeTarget::Nodes(nodes));
        let injection = Injection { fault, shape: None, target, prefers_logger: false, seed: 0 };
        self.ended += 1;
        self.inject(LAST_ID + self.ended, &injection, None).await;
    }

    /// Restarts the nodes terminated by the last call to [`Self::end`].
    pub async fn start_ended(&mut self) {
        self.heal(LAST_ID + self.ended).await;
    }

    /// Injects `step` as fault `id`. `request` is the step's source text, and `seed` seeds its random
    /// choices.
    ///
    /// # Errors
    /// Fails without injecting anything if the targets cannot be resolved in `situation`.
    pub async fn inject_step(
        &self,
        id: u64,
        request: &str,
        step: &FaultStep,
        seed: u64,
        (situation, names): (&Situation, &Names),
    ) -> Result<Outcome, String> {
        let fault = step.fault(id, seed, situation, names)?;
        Ok(self.execute_step(id, request, step, Ok(fault), None).await)
    }

    /// Injects the `fault` of `step`, or records why there is none. `timeout` overrides the step
    /// timeout.
    pub(crate) async fn execute_step(
        &self,
        id: u64,
        request: &str,
        step: &FaultStep,
        fault: Result<Box<dyn Fault>, String>,
        timeout: Option<Duration>,
    ) -> Outcome {
        if fault.is_ok() && id < FIRST_UPGRADE_ID {
            self.by_label.borrow_mut().insert(step.label().to_owned(), id);
        }
        let origin = FaultValue { step: Some(request.to_owned()), ..FaultValue::default() };
        self.execute(id, step.kind(), request, origin, fault, timeout).await
    }

    /// Injects a step of an upgrade, waits for its background work unless `ended` resolves first,
    /// and heals it. Returns the outcomes of the injection and the heal.
    pub(crate) async fn complete(
        &self,
        request: &str,
        step: &FaultStep,
        ended: impl Future<Output = ()>,
    ) -> Result<(Outcome, Option<Outcome>), String> {
        let id = self.next_upgrade_id.replace(self.next_upgrade_id.get() + 1);
        let fault = step.fault(id, 0, &self.situation().await, &Names::new())?;
        let timeout = Some(self.context.recovery_timeout);
        let injected = self.execute_step(id, request, step, Ok(fault), timeout).await;
        let Some(mut open) = self.open.borrow_mut().remove(&id) else {
            return Ok((injected, None));
        };
        tokio::select! {
            () = open.fault.completion() => {}
            () = ended => {}
        }
        self.open.borrow_mut().insert(id, open);
        Ok((injected, self.heal(id).await))
    }

    /// Executes a heal step and returns one outcome per affected fault.
    ///
    /// # Errors
    /// Fails if a selector cannot be resolved in `situation`, or the label is unknown.
    pub async fn heal_step(
        &self,
        step: &HealStep,
        (situation, names): (&Situation, &Names),
    ) -> Result<Vec<Outcome>, String> {
        match &step.what {
            HealTarget::Nodes(who) => {
                let mut nodes = BTreeSet::new();
                for one in who {
                    nodes.extend(one.nodes(situation, names)?);
                }
                Ok(self.release(&nodes).await)
            }
            HealTarget::All(kind) => Ok(self.heal_kind(*kind).await),
            HealTarget::Label(words) => {
                let id = self.by_label(words)?;
                self.by_label.borrow_mut().remove(words);
                Ok(self.heal(id).await.into_iter().collect())
            }
        }
    }

    /// Returns the ID of the fault with this step label.
    ///
    /// # Errors
    /// Fails if the label is unknown or a heal step has already used it.
    pub(crate) fn by_label(&self, words: &str) -> Result<u64, String> {
        self.by_label
            .borrow()
            .get(words)
            .copied()
            .ok_or_else(|| format!("no active fault step has the arguments `{words}`"))
    }

    /// Heals all per-node faults on `nodes`, leaving them active on other nodes. Returns one
    /// outcome per affected fault.
    async fn release(&self, nodes: &BTreeSet<NodeName>) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        for id in self.active_ids() {
            if let Some(later) = self.narrow(id, nodes) {
                outcomes.extend(self.heal_in_part(id, &later).await);
            }
        }
        outcomes
    }

    /// Restricts the next heal of fault `id` to `nodes`, and returns its other nodes. Returns `None`
    /// if the fault has none of `nodes`.
    fn narrow(&self, id: u64, nodes: &BTreeSet<NodeName>) -> Option<BTreeSet<NodeName>> {
        let mut open = self.open.borrow_mut();
        let affected = open.get_mut(&id)?.fault.injected().filter(|it| !it.is_disjoint(nodes))?;
        let later = &*affected - nodes;
        affected.retain(|node| nodes.contains(node));
        Some(later)
    }

    /// Heals every fault of this kind and returns one outcome per fault.
    async fn heal_kind(&self, kind: FaultKind) -> Vec<Outcome> {
        // Kinds that share a heal verb are healed together.
        let healed_by = kind.spec().healed_by;
        let matches = |(id, open): (&u64, &ActiveFault)| {
            (open.kind.spec().healed_by == healed_by).then_some(*id)
        };
        let ids: Vec<u64> = self.open.borrow().iter().filter_map(matches).collect();
        let mut outcomes = Vec::new();
        for id in ids {
            outcomes.extend(self.heal(id).await);
        }
        outcomes
    }

    /// Chooses the nodes and parameters of `injection`, and injects it as fault `id`. `trigger` is
    /// the event that started it.
    pub(crate) async fn inject(
        &self,
        id: u64,
        injection: &Injection,
        trigger: Option<(NodeName, NodeEvent)>,
    ) -> Outcome {
        let Injection { fault: kind, shape, prefers_logger, seed, .. } = *injection;
        let target = match trigger {
            Some((node, _)) if prefers_logger => Some(NodeTarget::Nodes([node].into())),
            _ => injection.target.clone(),
        };
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut situation = self.situation().await;
        // Chance picks no partition of an application: `add-partitions`, for one, would move its keys.
        if !matches!(target, Some(NodeTarget::Leader(Some(_)) | NodeTarget::Followers(Some(_)))) {
            situation.keys.retain(|key, _| !self.cluster.application_keys().contains(key));
        }
        let situation = &situation;
        let nodes = &self.locate(target.as_ref(), rng).await;
        let auxiliary = &self.auxiliary();
        let located = LocatedTarget { target: target.as_ref(), nodes, auxiliary };
        let ids = self.coordinated.get(&CoordinatorKind::Transaction);
        let has_transactions = ids.is_some_and(|ids| !ids.is_empty());
        let sampler = Sampler { target: located, shape, situation, has_transactions, rng };
        let fault = sampler.build(kind.spec(), id);
        // A replay needs the seed of a fault whose events lack its parameters.
        let resolved = Injection { target: target.clone(), prefers_logger: false, ..*injection };
        let origin = FaultValue {
            step: Some(Action::Inject(resolved).to_string()),
            target: target.as_ref().map(ToString::to_string),
            partition: shape.as_ref().map(ToString::to_string),
            trigger: trigger.map(|(node, event)| format!("{event} on {node}")),
            ..FaultValue::default()
        };
        let words = match origin.partition.as_ref().or(origin.target.as_ref()) {
            Some(word) => format!("{kind} {word}"),
            None => kind.to_string(),
        };
        self.execute(id, kind, &words, origin, fault, None).await
    }

    /// Chooses the nodes of a coordinator or zone target.
    async fn locate(&self, target: Option<&NodeTarget>, rng: &mut ChaCha8Rng) -> Vec<NodeName> {
        match target {
            Some(NodeTarget::Coordinator(kind)) => {
                let id = self.coordinated.get(kind).and_then(|ids| ids.choose(rng));
                let Some(id) = id else { return Vec::new() };
                coordinator(self.cluster.nodes(), *kind, id).await.into_iter().collect()
            }
            Some(NodeTarget::Zone) => self.zones.choose(rng).cloned().unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    /// Records the attempt, injects the fault and records the outcome.
    async fn execute(
        &self,
        id: u64,
        kind: FaultKind,
        words: &str,
        origin: FaultValue,
        fault: Result<Box<dyn Fault>, String>,
        timeout: Option<Duration>,
    ) -> Outcome {
        let name = kind.spec().name;
        let fault = fault.map(|fault| match &self.hooks {
            Some(hooks) => Box::new(Hooked::new(hooks, id, kind, &*fault)),
            None => fault,
        });
        let affected = FaultValue {
            effects: Some(kind.spec().effects.to_vec()),
            targets: fault.as_ref().map_or_default(|fault| fault.targets()),
            ..FaultValue::default()
        };
        let FaultValue { effects, targets, .. } = affected.clone();
        let summary = summary(kind, &targets);
        self.note_request(name, id, FaultValue { effects, targets, ..origin });
        let outcome = match fault {
            Ok(mut fault) => {
                let step_timeout = timeout.or(self.context.step_timeout);
                fault.configure(&Context { step_timeout, ..self.context.clone() });
                // The cluster reacts to a graceful shutdown long before that has an outcome.
                if kind == FaultKind::STOP && self.episode.borrow().is_none() {
                    info!(target: "nemesis", "requested: {summary}");
                }
                let outcome = fault.inject(&self.cluster).await;
                if outcome.status != Status::Skipped {
                    if let Some(episode) = &mut *self.episode.borrow_mut() {
                        episode.add_fault(kind, &affected.targets);
                    }
                    let text = describe(words, &affected);
                    self.active.lock().insert(id, (text.clone(), summary.clone()));
                    self.open.borrow_mut().insert(id, ActiveFault { kind, text, fault });
                }
                outcome
            }
            Err(why) => Outcome::skipped(why),
        };
        self.note_outcome(name, id, &outcome, &affected, &summary);
        outcome
    }

    /// Heals fault `id` if it is still active.
    pub(crate) async fn heal(&self, id: u64) -> Option<Outcome> {
        self.heal_in_part(id, &BTreeSet::new()).await
    }

    /// Heals fault `id`, but keeps it active for the nodes in `later`.
    async fn heal_in_part(&self, id: u64, later: &BTreeSet<NodeName>) -> Option<Outcome> {
        let mut open = self.open.borrow_mut().remove(&id)?;
        let name = open.kind.spec().heal_name;
        let of = FaultValue { later: FaultTargets::names(later), ..open.heal_fields() };
        let summary = open.summary();
        self.note_request(name, id, of.clone());
        let outcome = open.fault.heal(&self.cluster).await;
        self.note_outcome(name, id, &outcome, &of, &summary);
        if open.kind == FaultKind::INTERCEPT
            && let Some(episode) = &mut *self.episode.borrow_mut()
            && outcome
                .evidence
                .values()
                .any(|it| Evidence::from_stored(it.clone()).stopped == Some(0))
        {
            episode.add_unmatched(open.kind, &open.fault.targets());
        }
        match open.fault.injected() {
            Some(affected) if !later.is_empty() => {
                affected.clone_from(later);
                self.open.borrow_mut().insert(id, open);
            }
            _ => {
                self.active.lock().remove(&id);
                if outcome.status == Status::Failed {
                    self.failed.borrow_mut().insert(id, open);
                }
            }
        }
        Some(outcome)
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

/// Describes a fault as it was requested, for its heal event, such as `kill leader: n2`.
fn describe(words: &str, affected: &FaultValue) -> String {
    match affected.targets.nodes.as_deref() {
        None | Some([]) => words.to_owned(),
        Some(names) => format!("{words}: {}", names.join(" ")),
    }
}
