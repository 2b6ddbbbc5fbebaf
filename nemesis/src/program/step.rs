//! The types of a program. `reference/steps.rs` documents each step.

use std::time::Duration;

use cluster::probe::CoordinatorKind;
use cluster::{NodeName, Release};
use history::fault::StepKind;
use history::risky_state::RiskyState;
use history::{Key, NodeEvent};

use super::condition::Condition;
use super::constructors::{NodeFault, finalize_upgrade};
use super::fault_step::{FaultStep, HealStep};
use crate::fault::spec::Needs;
use crate::faults::FaultKind;
use crate::faults::reconfigure::ReconfigureArgs;
use crate::faults::restart::RestartArgs;
use crate::nodes::partition::PartitionKind;
use crate::nodes::selector::Selector;
use crate::nodes::target::NodeTarget;

/// Timeout of a step without a `within` clause.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The name of the node that logged the event that started a step.
pub const LOGGER: &str = "Logger";

/// Steps, some of which form concurrent tracks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program {
    pub steps: Vec<Step>,
}

/// The steps of one track, each with its number.
pub(crate) type Track<'a> = Vec<(u64, &'a Step)>;

impl Program {
    /// Appends `steps` as a track, unless there are none.
    pub fn add_track(&mut self, steps: Vec<Step>) {
        if !steps.is_empty() {
            self.steps.push(Action::Track.into());
            self.steps.extend(steps);
        }
    }

    /// Returns true if a step starts the background workload.
    pub fn has_load(&self) -> bool {
        self.steps.iter().any(|step| step.action == Action::Load(true))
    }

    pub fn actions(&self) -> impl Iterator<Item = &Action> {
        self.steps.iter().map(|step| &step.action)
    }

    /// Yields the faults whose nodes and parameters are chosen from a seed.
    pub fn injections(&self) -> impl Iterator<Item = &Injection> {
        self.actions().filter_map(|action| match action {
            Action::Inject(injection) => Some(injection),
            _ => None,
        })
    }

    /// Yields the values that `configure` steps give to the config `name` of `topic`.
    pub fn configured_values(&self, topic: &str, name: &str) -> impl Iterator<Item = &str> {
        self.actions().filter_map(move |action| match action {
            Action::Configure(key, config, value) if config == name => {
                (key.split()?.0 == topic).then_some(value.as_str())
            }
            _ => None,
        })
    }

    /// Yields the transactional IDs of the `begin` steps.
    pub fn transactional_ids(&self) -> impl Iterator<Item = String> {
        self.actions().filter_map(|action| match action {
            Action::Transaction(_, TransactionStep::Begin { transactional_id }) => {
                Some(transactional_id.clone())
            }
            _ => None,
        })
    }

    /// Yields the groups of the `send-offsets` steps.
    pub fn offset_groups(&self) -> impl Iterator<Item = String> {
        self.actions().filter_map(|action| match action {
            Action::Transaction(_, TransactionStep::SendOffsets { group, .. }) => {
                Some(group.clone())
            }
            _ => None,
        })
    }

    /// Postpones every timed step.
    #[must_use]
    pub fn delayed(mut self, delay: Duration) -> Self {
        for step in &mut self.steps {
            if let Start::At(time, _) = &mut step.start {
                *time = time.saturating_add(delay);
            }
        }
        self
    }

    /// Splits the steps into consecutive stages, each a set of concurrent tracks.
    pub(crate) fn stages(&self) -> Vec<Vec<Track<'_>>> {
        let (mut stages, mut tracks, mut track) = (Vec::new(), Vec::new(), Vec::new());
        let mut is_forked = false;
        for (number, step) in (1..).zip(&self.steps) {
            let forks = step.action == Action::Track;
            if !forks && step.action != Action::Join {
                track.push((number, step));
                continue;
            }
            tracks.push(std::mem::take(&mut track));
            if !(is_forked && forks) {
                stages.push(std::mem::take(&mut tracks));
            }
            is_forked = forks;
        }
        tracks.push(track);
        stages.push(tracks);
        stages
    }
}

/// An action and what starts it.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub start: Start,
    pub action: Action,
    /// `try` prefix: the program continues if this step fails.
    pub may_fail: bool,
    /// `then` prefix: the step is skipped if the previous one failed or was skipped.
    pub follows: bool,
    /// `as N` suffix: the ID of the injected fault, by which other steps refer to it.
    pub id: Option<u64>,
}

impl Action {
    /// Returns the step `try ACTION`.
    pub fn may_fail(self) -> Step {
        Step { may_fail: true, ..self.into() }
    }

    /// Returns the request of an `expect rejected` step, which the cluster may accept, or else this
    /// action.
    pub fn request(&self) -> &Self {
        if let Self::ExpectRejected(request) = self { request } else { self }
    }

    /// Returns the name of the topic or broker config that the action may set.
    pub fn config_name(&self) -> Option<&str> {
        match self.request() {
            Self::Configure(_, name, _) => Some(name),
            Self::FaultStep(step) => step.args::<ReconfigureArgs>().map(|it| &*it.name),
            _ => None,
        }
    }

    /// Returns the phase of the lanes that the action runs.
    pub const fn lane_phase(&self) -> Option<usize> {
        match self {
            Self::Lanes(phase, _) | Self::LanesWithin(phase, _) => Some(*phase),
            _ => None,
        }
    }

    /// Returns the action as the history records it.
    pub(crate) fn kind(&self) -> StepKind {
        match self {
            Self::Boot(_) => StepKind::Boot,
            Self::Configure(key, name, _) => {
                StepKind::Configure { partition: key.to_string(), name: name.clone() }
            }
            Self::DeleteRecords(key, before) => {
                StepKind::DeleteRecords { partition: key.to_string(), before: *before }
            }
            _ => StepKind::Other,
        }
    }
}

impl From<Action> for Step {
    fn from(action: Action) -> Self {
        Self { start: Start::Next, action, may_fail: false, follows: false, id: None }
    }
}

impl Step {
    /// Creates a step that starts at `time` and may fail.
    pub fn at(time: Duration, action: Action) -> Self {
        Self { start: Start::At(time, None), may_fail: true, ..action.into() }
    }

    /// Returns the kind of fault that the step injects.
    pub fn fault(&self) -> Option<FaultKind> {
        match &self.action {
            Action::FaultStep(step) => Some(step.kind()),
            Action::Inject(injection) => Some(injection.fault),
            Action::Ensure(step) => Some(step.fault_step().kind()),
            _ => None,
        }
    }

    /// Returns true if the step restarts nodes with their initial release.
    pub fn is_downgrade(&self) -> bool {
        match &self.action {
            Action::FaultStep(step) => {
                step.args::<RestartArgs>().is_some_and(|it| it.release == Some(Release::Initial))
            }
            action => matches!(action, Action::Ensure(UpgradeStep::Downgrade(_))),
        }
    }

    /// Returns the cluster capabilities that the step requires.
    pub fn needs(&self) -> impl Iterator<Item = Needs> + use<> {
        let needs: Vec<Needs> = match &self.action {
            Action::FaultStep(fault_step) => fault_step.needs().collect(),
            _ => self.fault().map(|fault| fault.spec().needs).into_iter().collect(),
        };
        needs.into_iter().filter(|needs| !matches!(needs, Needs::Nothing | Needs::Namespaces))
    }

    /// Returns the conditions that the step waits for or asserts.
    pub fn conditions(&self) -> impl Iterator<Item = &Condition> {
        let start = if let Start::When(it, _) = &self.start { Some(it) } else { None };
        let action = match &self.action {
            Action::Await(it, _) | Action::Expect(it, _) | Action::ExpectFor(it, _) => Some(it),
            _ => None,
        };
        start.into_iter().chain(action)
    }

    /// Returns the risky states of an `aim` step.
    pub fn aims(&self) -> Option<&[RiskyState]> {
        if let Action::Aim(aims, _) = &self.action { Some(aims) } else { None }
    }

    /// Returns the name of the block that an `aim` step starts. It defaults to the risky states.
    pub(crate) fn block_name(&self) -> Option<String> {
        let Action::Aim(aims, name) = &self.action else { return None };
        let risky_states = || aims.iter().map(|aim| aim.name()).collect::<Vec<_>>().join("+");
        Some(name.clone().unwrap_or_else(risky_states))
    }

    /// Returns true for `expect` steps.
    pub const fn is_expectation(&self) -> bool {
        matches!(
            self.action,
            Action::Expect(..)
                | Action::ExpectFor(..)
                | Action::ExpectRejected(_)
                | Action::ExpectRecovery(_)
        )
    }

    /// Returns false for a step that only waits, observes or structures the program.
    pub const fn acts(&self) -> bool {
        !matches!(
            self.action,
            Action::Track
                | Action::Join
                | Action::Aim(..)
                | Action::Let(..)
                | Action::LetCoordinator(..)
                | Action::Read(_)
                | Action::Probe
                | Action::Wait(_)
                | Action::Await(..)
                | Action::AwaitHealed
                | Action::AwaitCycle(_)
                | Action::AwaitProgress(_)
                | Action::Expect(..)
                | Action::ExpectFor(..)
                | Action::ExpectRecovery(_)
        )
    }

    /// Returns the time at which the step is due, if it has one.
    pub const fn time(&self) -> Option<Duration> {
        if let Start::At(time, _) = self.start { Some(time) } else { None }
    }

    /// Returns the time that the step takes even on an ideal cluster.
    pub const fn fixed_duration(&self) -> Duration {
        match self.action {
            Action::Wait(time) | Action::ExpectFor(_, time) | Action::Lanes(_, time) => time,
            _ => Duration::ZERO,
        }
    }
}

/// What starts a step. No step starts while another step of its track is running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// The end of the previous step.
    Next,
    /// A time on the program's clock, or a trigger shortly before it.
    At(Duration, Option<Trigger>),
    /// A condition. The step fails after the timeout.
    When(Condition, Duration),
    /// One of these logged events, or any if there are none. The step fails after the timeout.
    Logged(Vec<NodeEvent>, Duration),
    /// The start of the fault with this ID.
    With(u64),
}

/// The logged events that start a timed step early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    /// Empty means any.
    pub events: Vec<NodeEvent>,
    /// How much earlier the step may start.
    pub lead: Duration,
}

/// The action of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Starts a track.
    Track,
    /// Waits for all tracks.
    Join,
    /// Ends the program. Steps that are running in other tracks are completed.
    End,
    /// Starts a block of steps that tries to reach these risky states, and may have a name. See
    /// `steering.rs`.
    Aim(Vec<RiskyState>, Option<String>),
    /// Waits until another track has completed each kind of its blocks, for at most this long.
    AwaitCycle(Duration),
    /// Binds one name to all selected nodes, or several names to one node each.
    Let(Vec<String>, Vec<Selector>),
    /// Binds a name to the coordinator of this group or transactional ID.
    LetCoordinator(String, CoordinatorKind, String),
    /// Produces `count` records. If `must` is set, all must be acknowledged.
    Send {
        count: usize,
        key: Key,
        acks: Acks,
        limit: Duration,
        must: bool,
        record_key: Option<RecordKey>,
    },
    /// An action of the transactional producer with this name.
    Transaction(String, TransactionStep),
    /// Reads the partition.
    Read(Key),
    /// Starts or stops the background workload.
    Load(bool),
    /// Resumes or pauses the workload's writes.
    Writes(bool),
    /// Resumes the workload's transactions, or ends the open ones and begins no more.
    Transactions(bool),
    /// Restarts the program's clock, and stops it at this time until every workload has made
    /// progress.
    AwaitProgress(Duration),
    /// Injects a fault whose nodes and parameters the step names.
    FaultStep(FaultStep),
    /// Injects a fault whose nodes and parameters are chosen from a seed.
    Inject(Injection),
    /// Repeats a step of an upgrade until it succeeds.
    Ensure(UpgradeStep),
    /// Heals faults by their nodes, kind or arguments.
    HealStep(HealStep),
    /// Heals the fault with this ID.
    Heal(u64),
    /// Heals all faults.
    HealAll,
    /// Reassigns a partition.
    Reassign(Key, Vec<Selector>),
    /// Cancels a reassignment in progress.
    CancelReassign(Key),
    /// Deletes a topic.
    Delete(String),
    /// Recreates a deleted topic.
    Create(String),
    /// Creates (`true`) or deletes (`false`) a SCRAM user.
    User(String, bool),
    /// Runs a preferred leader election.
    Elect(Key),
    /// Runs a preferred leader election for every partition of the run.
    ElectAll,
    /// Records the state of every replica.
    Probe,
    /// Sets a config (name, value) on the partition's topic.
    Configure(Key, String, String),
    /// Deletes the records before this offset.
    DeleteRecords(Key, i64),
    /// Syncs disks.
    Sync(Vec<Selector>),
    /// Starts the nodes' processes without healing their other faults.
    Boot(Vec<Selector>),
    /// Removes the registrations of these brokers.
    Unregister(Vec<Selector>),
    /// Waits until no fault is active.
    AwaitHealed,
    /// An action that needs an application under test.
    Application(ApplicationStep),
    /// Waits for a condition. A timeout is not an anomaly.
    Await(Condition, Duration),
    /// Asserts that the condition holds within the timeout.
    Expect(Condition, Duration),
    /// Asserts that the condition holds for the whole duration.
    ExpectFor(Condition, Duration),
    /// Asserts that the cluster rejects the action, regardless of active faults.
    ExpectRejected(Box<Action>),
    /// Asserts that the cluster fully recovers within the timeout.
    ExpectRecovery(Duration),
    /// Sleeps.
    Wait(Duration),
    /// Runs this phase of every lane, with its steps spread over the duration.
    Lanes(usize, Duration),
    /// Starts this phase of every lane, and waits for it for at most the duration.
    LanesWithin(usize, Duration),
}

/// A fault whose nodes and parameters are chosen when it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Injection {
    pub fault: FaultKind,
    /// The shape, for network partitions only.
    pub shape: Option<PartitionKind>,
    /// `None` means any.
    pub target: Option<NodeTarget>,
    /// If a logged event starts the step, the node that logged it replaces the target.
    pub prefers_logger: bool,
    pub seed: u64,
}

/// An action on the application under test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplicationStep {
    /// Waits for new outputs, for at most this long.
    AwaitOutputs(Duration),
    /// Waits until an active rule has intercepted a message, for at most this long.
    AwaitInterception(Duration),
    /// Removes the members of these instances from their groups.
    Evict(Vec<Selector>),
    /// From now on, does that for each instance that has exited.
    EvictExited,
    /// Writes inputs in a transaction, and aborts it.
    AbortInputs,
}

/// A step of a rolling upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeStep {
    Upgrade(NodeName),
    Downgrade(NodeName),
    Finalize,
}

impl UpgradeStep {
    /// Returns the node that the step restarts.
    pub const fn node(self) -> Option<NodeName> {
        match self {
            Self::Upgrade(node) | Self::Downgrade(node) => Some(node),
            Self::Finalize => None,
        }
    }

    /// Returns the fault step that begins one attempt.
    pub(crate) fn fault_step(self) -> FaultStep {
        match self {
            Self::Upgrade(node) => NodeFault::BeginUpgrade.on(vec![Selector::Node(node)]),
            Self::Downgrade(node) => NodeFault::BeginDowngrade.on(vec![Selector::Node(node)]),
            Self::Finalize => finalize_upgrade(),
        }
    }
}

/// The `acks` of a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    None,
    Leader,
    All,
}

/// The record key of a send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordKey {
    pub name: String,
    pub is_tombstone: bool,
}

/// An action of a named transactional producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionStep {
    Begin { transactional_id: String },
    Send { partition: Key, count: usize, record_key: Option<RecordKey> },
    SendOffsets { partition: Key, offset: i64, group: String },
    Commit,
    Abort,
    Abandon,
}

#[cfg(test)]
mod tests {
    use history::fault::FaultEvent;
    use serde_json::json;

    use super::*;

    #[test]
    fn recorded_kind_ignores_wording_and_matches_that_inferred_from_the_text() {
        for action in ["boot n1", "configure t-0 with a.b=1", "delete-records t-0 before 9"] {
            for prefix in ["", "try ", "then ", "then try ", "at 2s: "] {
                let program: Program =
                    format!("sleep 1s\n{prefix}{action} # boot").parse().unwrap();
                let step = &program.steps[1];
                let line = json!({
                    "index": 0, "time": 0, "process": "nemesis", "type": "info", "f": "step",
                    "value": { "step": step.command() },
                });
                let history = history::History::read(line.to_string().as_bytes()).unwrap();
                let old = FaultEvent::parse("step", &history.nemesis[0].value);
                let Some(FaultEvent::Step(old)) = old else { panic!("{old:?}") };
                assert_eq!(step.action.kind(), old.kind, "{step}");
                assert_ne!(old.kind, StepKind::Other, "{step}");
            }
        }
    }
}
