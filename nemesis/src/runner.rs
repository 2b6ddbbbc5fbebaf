//! Executes a fault schedule against a cluster and records each attempt and its outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cluster::probe::{CoordinatorKind, coordinator};
use cluster::{Cluster, NodeName};
use history::internal::fault::{CrashedValue, FaultEvent, FaultPhase, FaultTargets, FaultValue};
use history::{NodeEvent, Record};
use rand::SeedableRng;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep_until;
use tracing::{debug, info, warn};

use crate::catalog::FaultKind;
use crate::fault::{Context, Fault};
use crate::fault_step::{FaultStep, HealStep, HealTarget};
use crate::hooks::{Hooked, Hooks};
use crate::outcome::{Outcome, Status, millis};
use crate::progress::progress;
use crate::schedule::{Inject, Step, StepAction};
use crate::selector::Names;
use crate::situation::{Leadership, Situation};
use crate::spec::{HealFallback, Sampler, Victims};
use crate::synonyms::canonical_label;
use crate::target::Target;
use crate::trigger::Triggers;

/// Backoff before retrying a skipped fault.
const RETRY_BACKOFF_MS: u64 = 1_000;

const DEFAULT_RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Base ID for unscheduled end-of-run faults. Higher than any ID in a schedule.
const LAST_ID: u64 = 1 << 40;

/// The currently active faults, shared with observers.
#[derive(Debug, Default)]
pub struct ActiveFaults(Mutex<BTreeMap<u64, String>>);

impl ActiveFaults {
    /// Returns a short description of each fault, oldest first.
    pub fn list(&self) -> Vec<String> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The result of the final heal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealReport {
    /// Heal failures. They are reported but do not affect the verdict.
    pub problems: Vec<String>,
}

struct ActiveFault {
    kind: FaultKind,
    text: String,
    fault: Box<dyn Fault>,
}

impl ActiveFault {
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
    const fn fault(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Stop => "stop",
        }
    }
}

/// Injects and heals faults, and tracks the active ones.
pub struct NemesisRunner {
    cluster: Arc<Cluster>,
    context: Context,
    active: Arc<ActiveFaults>,
    open: BTreeMap<u64, ActiveFault>,
    /// Faults whose heal failed.
    failed: BTreeMap<u64, ActiveFault>,
    /// Fault IDs by step label.
    by_label: BTreeMap<String, u64>,
    /// Number of unscheduled terminations, used to assign their fault IDs.
    ended: u64,
    hooks: Option<Arc<Hooks>>,
    /// The group IDs and transactional IDs that the clients use.
    coordinated: BTreeMap<CoordinatorKind, Vec<String>>,
    triggers: Option<Triggers>,
    /// Whether a triggered fault targets the node that logged the event.
    targets_trigger: bool,
}

impl NemesisRunner {
    pub fn new(
        cluster: Arc<Cluster>,
        recorder: Arc<dyn Record>,
        active: Arc<ActiveFaults>,
    ) -> Self {
        let (open, failed, by_label) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let context =
            Context { recorder, recovery_timeout: DEFAULT_RECOVERY_TIMEOUT, step_timeout: None };
        let coordinated = BTreeMap::new();
        Self {
            cluster,
            context,
            active,
            open,
            failed,
            by_label,
            ended: 0,
            hooks: None,
            coordinated,
            triggers: None,
            targets_trigger: false,
        }
    }

    /// Lets logged events start scheduled faults early. With `targets_node`, such a fault targets
    /// the node that logged the event.
    pub fn set_triggers(&mut self, triggers: Triggers, targets_node: bool) {
        (self.triggers, self.targets_trigger) = (Some(triggers), targets_node);
    }

    /// Sets the IDs among whose coordinators a coordinator target of this `kind` chooses.
    pub fn set_coordinated_ids(&mut self, kind: CoordinatorKind, ids: Vec<String>) {
        self.coordinated.insert(kind, ids);
    }

    /// Injects all faults through `hooks` instead of the cluster's backend.
    pub fn set_hooks(&mut self, hooks: Hooks) {
        self.hooks = Some(Arc::new(hooks));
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

    /// Executes `steps`, timed from now, until all are done or `stop_signal` is true. Call
    /// [`NemesisRunner::heal_all`] afterwards to heal any remaining faults.
    ///
    /// A skipped fault, such as one whose targets are all down, is retried every second until its
    /// heal is due.
    pub async fn run(&mut self, steps: &[Step], mut stop_signal: watch::Receiver<bool>) {
        let started_at = Instant::now();
        let mut pending: BTreeMap<(u64, u64), Step> =
            steps.iter().map(|step| ((step.at_ms, step.id), step.clone())).collect();
        let time_of = |(at_ms, _): (u64, u64)| (started_at + Duration::from_millis(at_ms)).into();
        while let Some(first) = pending.keys().next().copied() {
            let injection =
                pending.iter().find(|(_, it)| matches!(it.action, StepAction::Inject(_)));
            let next_trigger = async {
                match self.triggers.as_mut().zip(injection) {
                    Some((triggers, (key, _))) => (*key, Some(triggers.next(time_of(*key)).await)),
                    None => std::future::pending().await,
                }
            };
            let (key, trigger) = tokio::select! {
                biased;
                _ = stop_signal.wait_for(|stopped| *stopped) => return,
                () = sleep_until(time_of(first)) => (first, None),
                early = next_trigger => early,
            };
            let Some(step) = pending.remove(&key) else { continue };
            match &step.action {
                StepAction::Inject(inject) => {
                    let status = self.inject(step.id, inject, trigger).await;
                    // Back off from the current time, since a slow fault may have delayed this
                    // step.
                    let again_ms = millis(started_at.elapsed())
                        .max(step.at_ms)
                        .saturating_add(RETRY_BACKOFF_MS);
                    let heal_is_later =
                        pending.values().any(|later| later.id == step.id && later.at_ms > again_ms);
                    if status == Status::Skipped && heal_is_later {
                        pending.insert((again_ms, step.id), Step { at_ms: again_ms, ..step });
                    }
                }
                StepAction::Heal => drop(self.heal(step.id).await),
                StepAction::FaultStep(fault_step) => {
                    self.inject_scheduled(step.id, fault_step).await;
                }
                StepAction::HealStep(heal_step) => self.heal_scheduled(heal_step).await,
            }
        }
    }

    /// Terminates all nodes at once and restarts them, so that only on-disk state survives.
    pub async fn restart_all(&mut self, by: Ending) {
        let every = self.cluster.nodes().iter().map(|node| node.name).collect();
        self.end(every, by).await;
        self.start_ended().await;
    }

    /// Terminates `nodes` at the same time.
    pub async fn end(&mut self, nodes: BTreeSet<NodeName>, by: Ending) {
        let Ok(fault) = by.fault().parse() else { return };
        let inject =
            Inject { fault, target: Some(Target::Nodes(nodes)), partition: None, choice: 0 };
        self.ended += 1;
        self.inject(LAST_ID + self.ended, &inject, None).await;
    }

    /// Restarts the nodes terminated by the last call to [`Self::end`].
    pub async fn start_ended(&mut self) {
        self.heal(LAST_ID + self.ended).await;
    }

    /// Restarts nodes that exited unexpectedly.
    async fn ensure_running(&self, report: &mut HealReport) {
        for node in self.cluster.nodes() {
            match self.cluster.ensure_running(node.name).await {
                Ok(None) => {}
                Ok(Some(found)) => {
                    warn!(target: "nemesis", "{} was started again: {found}", node.name);
                    let (node, done) = (node.name.to_string(), "started again".to_owned());
                    let event = FaultEvent::Crashed(CrashedValue { node, found, done });
                    self.context.recorder.record(event.into());
                }
                Err(error) => report.problems.push(error.to_string()),
            }
        }
    }

    /// Heals all active faults, newest first, then restores every link and starts any node that is
    /// down. Finally applies the fallback of each fault whose heal failed, now or earlier.
    pub async fn heal_all(&mut self) -> HealReport {
        let mut report = HealReport::default();
        while let Some(id) = self.open.keys().next_back().copied() {
            self.heal(id).await;
        }
        match self.cluster.network().reset().await {
            Ok(links) => report.problems.extend(
                links
                    .iter()
                    .filter(|link| link.holds() == Some(false))
                    .map(|link| format!("{}: the link is still blocked after the heal", link.link)),
            ),
            Err(error) => report.problems.push(error.to_string()),
        }
        self.ensure_running(&mut report).await;
        let is_healthy = report.problems.is_empty();
        for (id, mut open) in std::mem::take(&mut self.failed) {
            // The backend cannot see a hook's fault, so a healthy cluster proves nothing.
            let fallback = if self.hooks.is_some() {
                HealFallback::Retry
            } else {
                open.kind.spec().heal_fallback
            };
            let outcome = match fallback {
                HealFallback::Retry => open.fault.heal(&self.cluster).await,
                HealFallback::AcceptIfHealthy if is_healthy => Outcome::of_healthy_cluster(),
                HealFallback::AcceptIfHealthy | HealFallback::Nothing => {
                    report.problems.push(format!("{} could not be healed", open.text));
                    continue;
                }
            };
            self.note_outcome(open.kind.spec().heal_name, id, &outcome, &open.heal_fields());
            let problems = outcome.problems.iter();
            report.problems.extend(problems.map(|(target, why)| format!("{target}: {why}")));
            // Check the nodes again: a fault that was active until now, such as a full disk, may
            // have crashed one since the last check.
            self.ensure_running(&mut report).await;
        }
        for problem in &report.problems {
            warn!(target: "nemesis", "heal: {problem}");
        }
        report
    }

    /// Injects `step` as fault `id`. `request` is the step's source text, and `seed` seeds its random
    /// choices.
    ///
    /// # Errors
    /// Fails without injecting anything if the targets cannot be resolved in `situation`.
    pub async fn inject_step(
        &mut self,
        id: u64,
        request: &str,
        step: &FaultStep,
        seed: u64,
        (situation, names): (&Situation, &Names),
    ) -> Result<Outcome, String> {
        let fault = step.fault(id, seed, situation, names)?;
        self.by_label.insert(step.label().to_owned(), id);
        let origin = FaultValue { step: Some(request.to_owned()), ..FaultValue::default() };
        Ok(self.execute(id, step.kind(), request, origin, Ok(fault)).await)
    }

    /// Executes a heal step and returns one outcome per affected fault.
    ///
    /// # Errors
    /// Fails if a selector cannot be resolved in `situation`, or the label is unknown.
    pub async fn heal_step(
        &mut self,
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
                self.by_label.remove(words);
                Ok(self.heal(id).await.into_iter().collect())
            }
        }
    }

    /// Returns the ID of the fault with this step label.
    ///
    /// # Errors
    /// Fails if the label is unknown or a heal step has already used it.
    pub fn by_label(&self, words: &str) -> Result<u64, String> {
        self.by_label
            .get(&canonical_label(words))
            .copied()
            .ok_or_else(|| format!("no active fault step has the arguments `{words}`"))
    }

    /// Executes a script's fault step. Records it as skipped if its targets cannot be resolved.
    async fn inject_scheduled(&mut self, id: u64, step: &FaultStep) {
        let situation = self.situation().await;
        let request = step.to_string();
        let names = Names::new();
        if let Err(why) = self.inject_step(id, &request, step, id, (&situation, &names)).await {
            let origin = FaultValue { step: Some(request.clone()), ..FaultValue::default() };
            self.execute(id, step.kind(), &request, origin, Err(why)).await;
        }
    }

    async fn heal_scheduled(&mut self, step: &HealStep) {
        let situation = self.situation().await;
        if let Err(why) = self.heal_step(step, (&situation, &Names::new())).await {
            warn!(target: "nemesis", "{step}: {why}");
        }
    }

    /// Heals all per-node faults on `nodes`, leaving them active on other nodes. Returns one
    /// outcome per affected fault.
    async fn release(&mut self, nodes: &BTreeSet<NodeName>) -> Vec<Outcome> {
        let ids: Vec<u64> = self.open.keys().rev().copied().collect();
        let mut outcomes = Vec::new();
        for id in ids {
            let Some(affected) = self.open.get_mut(&id).and_then(|open| open.fault.injected())
            else {
                continue;
            };
            let (now, later): (BTreeSet<_>, BTreeSet<_>) =
                affected.iter().copied().partition(|node| nodes.contains(node));
            if now.is_empty() {
                continue;
            }
            *affected = now;
            outcomes.extend(self.heal_in_part(id, &later).await);
        }
        outcomes
    }

    /// Heals every fault of this kind and returns one outcome per fault.
    async fn heal_kind(&mut self, kind: FaultKind) -> Vec<Outcome> {
        // Kinds that share a heal verb are healed together.
        let healed_by = kind.spec().healed_by;
        let open = self.open.iter().filter(|(_, open)| open.kind.spec().healed_by == healed_by);
        let ids: Vec<u64> = open.map(|(id, _)| *id).collect();
        let mut outcomes = Vec::new();
        for id in ids {
            outcomes.extend(self.heal(id).await);
        }
        outcomes
    }

    async fn inject(
        &mut self,
        id: u64,
        inject: &Inject,
        trigger: Option<(NodeName, NodeEvent)>,
    ) -> Status {
        let mut inject = inject.clone();
        if let Some((node, _)) = trigger
            && self.targets_trigger
            && inject.fault.spec().victims == Victims::Target
        {
            inject.target = Some(Target::Nodes([node].into()));
        }
        let mut rng = ChaCha8Rng::seed_from_u64(inject.choice);
        let mut situation = self.situation().await;
        let (target, shape) = (inject.target.as_ref(), inject.partition);
        if let Some(target @ Target::Leader(Some(key))) = target
            && let Some(kind) = target.coordinator()
        {
            let leader = match self.coordinated.get(&kind).and_then(|ids| ids.choose(&mut rng)) {
                Some(id) => coordinator(self.cluster.nodes(), kind, id).await,
                None => None,
            };
            let replicas = situation.brokers();
            situation.keys.insert(key.clone(), Leadership { leader, replicas });
        }
        let mut sampler = Sampler { id, target, shape, situation: &situation, rng: &mut rng };
        let fault = match inject.fault.spec().by_schedule {
            Some(build) => build(&mut sampler).map_err(|error| error.to_string()),
            None => Err("this fault cannot be scheduled".to_owned()),
        };
        let origin = FaultValue {
            target: inject.target.as_ref().map(ToString::to_string),
            partition: inject.partition.as_ref().map(ToString::to_string),
            trigger: trigger.map(|(node, event)| format!("{event} on {node}")),
            ..FaultValue::default()
        };
        self.execute(id, inject.fault, &inject.to_string(), origin, fault).await.status
    }

    /// Records the attempt, injects the fault and records the outcome. Shared by schedules and
    /// steps.
    async fn execute(
        &mut self,
        id: u64,
        kind: FaultKind,
        words: &str,
        origin: FaultValue,
        fault: Result<Box<dyn Fault>, String>,
    ) -> Outcome {
        let name = kind.spec().name;
        let fault = fault.map(|fault| match &self.hooks {
            Some(hooks) => Box::new(Hooked::new(hooks, id, kind, &*fault)),
            None => fault,
        });
        let affected = FaultValue {
            effects: Some(kind.spec().effects.to_vec()),
            targets: fault.as_ref().map(|fault| fault.targets()).unwrap_or_default(),
            ..FaultValue::default()
        };
        let FaultValue { effects, targets, .. } = affected.clone();
        self.note_request(name, id, FaultValue { effects, targets, ..origin });
        let outcome = match fault {
            Ok(mut fault) => {
                fault.configure(&self.context);
                let outcome = fault.inject(&self.cluster).await;
                if outcome.status != Status::Skipped {
                    let text = describe(words, &affected);
                    self.active.lock().insert(id, text.clone());
                    self.open.insert(id, ActiveFault { kind, text, fault });
                }
                outcome
            }
            Err(why) => Outcome::skipped(why),
        };
        self.note_outcome(name, id, &outcome, &affected);
        outcome
    }

    /// Waits until fault `id`, such as a rolling restart, has finished its background work.
    pub async fn completion(&mut self, id: u64) {
        if let Some(open) = self.open.get_mut(&id) {
            open.fault.completion().await;
        }
    }

    /// Heals fault `id` if it is still active.
    pub async fn heal(&mut self, id: u64) -> Option<Outcome> {
        self.heal_in_part(id, &BTreeSet::new()).await
    }

    /// Heals fault `id`, but keeps it active for the nodes in `later`.
    async fn heal_in_part(&mut self, id: u64, later: &BTreeSet<NodeName>) -> Option<Outcome> {
        let mut open = self.open.remove(&id)?;
        let name = open.kind.spec().heal_name;
        let of = FaultValue { later: FaultTargets::names(later), ..open.heal_fields() };
        self.note_request(name, id, of.clone());
        let outcome = open.fault.heal(&self.cluster).await;
        self.note_outcome(name, id, &outcome, &of);
        match open.fault.injected() {
            Some(affected) if !later.is_empty() => {
                affected.clone_from(later);
                self.open.insert(id, open);
            }
            _ => {
                self.active.lock().remove(&id);
                if outcome.status == Status::Failed {
                    self.failed.insert(id, open);
                }
            }
        }
        Some(outcome)
    }

    /// Queries the cluster's current state.
    pub async fn situation(&self) -> Situation {
        let view = self.cluster.view().await;
        let mut alive = BTreeSet::new();
        for node in self.cluster.nodes() {
            if let Ok(cluster::Status::Running { .. }) =
                self.cluster.backend().status(node.name).await
                && !self.hooks.as_ref().is_some_and(|hooks| hooks.is_down(node.name))
            {
                alive.insert(node.name);
            }
        }
        Situation {
            alive,
            nodes: self.cluster.nodes().iter().map(|node| (node.name, node.role)).collect(),
            controller: view.controller,
            keys: view
                .keys
                .into_iter()
                .map(|(key, seen)| {
                    (key, Leadership { leader: seen.leader, replicas: seen.replicas })
                })
                .collect(),
        }
    }

    fn note_request(&self, name: &str, id: u64, value: FaultValue) {
        self.note(name, FaultValue { id: Some(id), phase: Some(FaultPhase::Requested), ..value });
    }

    fn note_outcome(&self, name: &str, id: u64, outcome: &Outcome, affected: &FaultValue) {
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
        if let Some(progress) = progress(name, &value) {
            info!(target: "nemesis", "{progress}");
        }
        debug!(target: "nemesis", "{name} {}", json!(value));
        let event = FaultEvent::Fault { name: name.to_owned(), value: Box::new(value) };
        self.context.recorder.record(event.into());
    }
}

/// Describes a fault for progress output and its heal event, such as `kill leader: n2`.
fn describe(words: &str, affected: &FaultValue) -> String {
    match affected.targets.nodes.as_deref() {
        None | Some([]) => words.to_owned(),
        Some(names) => format!("{words}: {}", names.join(" ")),
    }
}
