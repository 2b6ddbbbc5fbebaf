//! Released types that users and stored plans construct, and deprecated names.
//!
//! These types cannot gain fields or variants, so they are converted to those of a program at the
//! boundary.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use async_trait::async_trait;
use cluster::NodeName;
use cluster::network::Cut;
use cluster::probe::CoordinatorKind;
use history::{Key, NodeEvent};
use rand::Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast::{self, Receiver};
use tokio::sync::watch;

use crate::generators::rhythm::{Rhythm, Rotation, rotation_track};
use crate::generators::timed::with_trigger;
use crate::interpreter::scope::Scope;
use crate::interpreter::{Interpreter, Mode, StepOutput, Workload};
use crate::outcome::millis;
use crate::program::step::{self, Action, Injection, Program, Trigger};
use crate::program::step_error::StepError;
use crate::script::{ScriptError, script_track};
use crate::spec::Needs;
use crate::target::{LocatedTarget, NodeTarget, coordinator_topic};
use crate::{FaultKind, FaultStep, HealStep, NemesisRunner, PartitionKind, Situation, TargetError};

/// A way to choose nodes; resolved when the fault fires and recorded as node names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Target {
    /// Any one broker.
    One,
    /// The largest minority of brokers, such as one of three.
    Minority,
    /// The smallest majority of brokers, such as two of three.
    Majority,
    /// Every broker.
    All,
    /// Any number of brokers, at least one.
    Random,
    /// The leader of the given partition, or of a random one. Reserved names stand for the targets
    /// that have no variant: the coordinators and `zone`.
    Leader(Option<Key>),
    /// The followers of the given partition, or of a random one.
    Followers(Option<Key>),
    /// The active controller.
    Controller,
    Nodes(BTreeSet<NodeName>),
}

/// Stands for the target `zone`, for which [`Target`] has no variant. No topic has this name.
const ZONE: &str = "@zone";

impl Target {
    /// Targets a schedule may choose from when the user names none.
    pub const USUAL: [Self; 8] = [
        Self::One,
        Self::Minority,
        Self::Majority,
        Self::All,
        Self::Random,
        Self::Leader(None),
        Self::Followers(None),
        Self::Controller,
    ];

    /// Returns the kind of coordinator that the target selects, if any.
    pub fn coordinator(&self) -> Option<CoordinatorKind> {
        let Self::Leader(Some(key)) = self else { return None };
        let kinds = [CoordinatorKind::Transaction, CoordinatorKind::Group];
        kinds.into_iter().find(|kind| coordinator_topic(*kind) == *key)
    }

    /// Resolves the target to nodes. Count-based targets choose only among running brokers.
    /// Deterministic for a given `rng` state.
    ///
    /// # Errors
    /// Fails if the target cannot be resolved now. The fault is then recorded as skipped.
    pub fn resolve(
        &self,
        situation: &Situation,
        rng: &mut impl Rng,
    ) -> Result<BTreeSet<NodeName>, TargetError> {
        LocatedTarget::from(Some(&self.as_encoded())).resolve(situation, rng)
    }

    /// Converts the target without decoding reserved names. A caller of [`Self::resolve`] supplies a
    /// coordinator as the leader of its topic.
    fn as_encoded(&self) -> NodeTarget {
        match self.clone() {
            Self::One => NodeTarget::One,
            Self::Minority => NodeTarget::Minority,
            Self::Majority => NodeTarget::Majority,
            Self::All => NodeTarget::All,
            Self::Random => NodeTarget::Random,
            Self::Leader(key) => NodeTarget::Leader(key),
            Self::Followers(key) => NodeTarget::Followers(key),
            Self::Controller => NodeTarget::Controller,
            Self::Nodes(nodes) => NodeTarget::Nodes(nodes),
        }
    }
}

impl From<&Target> for NodeTarget {
    fn from(target: &Target) -> Self {
        match target {
            Target::Leader(Some(key)) if key.as_str() == ZONE => Self::Zone,
            _ => target.coordinator().map_or_else(|| target.as_encoded(), Self::Coordinator),
        }
    }
}

impl From<NodeTarget> for Target {
    fn from(target: NodeTarget) -> Self {
        match target {
            NodeTarget::One => Self::One,
            NodeTarget::Minority => Self::Minority,
            NodeTarget::Majority => Self::Majority,
            NodeTarget::All => Self::All,
            NodeTarget::Random => Self::Random,
            NodeTarget::Leader(key) => Self::Leader(key),
            NodeTarget::Followers(key) => Self::Followers(key),
            NodeTarget::Controller => Self::Controller,
            NodeTarget::Coordinator(kind) => Self::Leader(Some(coordinator_topic(kind))),
            NodeTarget::Zone => Self::Leader(Some(Key::from(ZONE))),
            NodeTarget::Nodes(nodes) => Self::Nodes(nodes),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        NodeTarget::from(self).fmt(f)
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse::<NodeTarget>().map(Self::from)
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        target.to_string()
    }
}

impl TryFrom<String> for Target {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl PartitionKind {
    /// Returns the links to block. `target` selects the nodes to isolate, or the partition whose
    /// leader is affected. Deterministic for a given `rng` state.
    ///
    /// # Errors
    /// Fails if the target cannot be resolved in `situation`.
    pub fn cuts(
        self,
        situation: &Situation,
        target: Option<&Target>,
        rng: &mut impl Rng,
    ) -> Result<BTreeSet<Cut>, TargetError> {
        self.links(situation, target.map(Target::as_encoded).as_ref().into(), rng)
    }
}

/// A scheduled fault whose target is not yet resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inject {
    pub fault: FaultKind,
    /// The nodes to affect. For a network partition, selects the isolated nodes or the leader.
    /// `None` means any.
    pub target: Option<Target>,
    /// The shape, for network partitions only.
    pub partition: Option<PartitionKind>,
    /// Seed for the random choices made at injection time.
    pub choice: u64,
}

impl fmt::Display for Inject {
    /// Formats the fault with its shape or unresolved target, such as `kill leader`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.fault)?;
        match (&self.partition, &self.target) {
            (Some(shape), _) => write!(f, " {shape}"),
            (None, Some(target)) => write!(f, " {target}"),
            (None, None) => Ok(()),
        }
    }
}

/// The action of a schedule entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepAction {
    /// Inject a fault.
    Inject(Inject),
    /// Inject a fault written in scenario syntax.
    #[serde(rename = "strike")]
    FaultStep(FaultStep),
    /// Heal the fault with the same ID.
    Heal,
    /// Run a heal step written in scenario syntax.
    #[serde(rename = "undo")]
    HealStep(HealStep),
}

/// A schedule entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Time since the start of the workload.
    pub at_ms: u64,
    /// The fault's ID, which its injection and its heal share.
    pub id: u64,
    pub action: StepAction,
}

impl From<Injection> for Inject {
    fn from(Injection { fault, shape, target, seed, .. }: Injection) -> Self {
        Self { fault, target: target.map(Target::from), partition: shape, choice: seed }
    }
}

impl From<&Step> for step::Step {
    fn from(step: &Step) -> Self {
        let (action, id) = match &step.action {
            StepAction::Inject(inject) => {
                let injection = Injection {
                    fault: inject.fault,
                    shape: inject.partition,
                    target: inject.target.as_ref().map(NodeTarget::from),
                    prefers_logger: false,
                    seed: inject.choice,
                };
                (Action::Inject(injection), Some(step.id))
            }
            StepAction::FaultStep(fault) => (Action::FaultStep(fault.clone()), Some(step.id)),
            StepAction::Heal => (Action::Heal(step.id), None),
            StepAction::HealStep(heal) => (Action::HealStep(heal.clone()), None),
        };
        Self { id, ..Self::at(Duration::from_millis(step.at_ms), action) }
    }
}

/// Converts a schedule to a track. Steps with the same time run in the order of their IDs.
fn to_track(schedule: &[Step]) -> Program {
    let mut schedule: Vec<&Step> = schedule.iter().collect();
    schedule.sort_by_key(|step| (step.at_ms, step.id));
    Program { steps: schedule.into_iter().map(step::Step::from).collect() }
}

/// Converts the timed faults and heals of `track` to a schedule. A step without an ID gets its
/// number.
pub fn to_schedule(track: Program) -> Vec<Step> {
    let steps = track.steps.into_iter().zip(1..).filter_map(|(step, number)| {
        let (at_ms, id) = (millis(step.time()?), step.id.unwrap_or(number));
        let (id, action) = match step.action {
            Action::Inject(injection) => (id, StepAction::Inject(injection.into())),
            Action::FaultStep(fault) => (id, StepAction::FaultStep(fault)),
            Action::Heal(id) => (id, StepAction::Heal),
            Action::HealStep(heal) => (id, StepAction::HealStep(heal)),
            _ => return None,
        };
        Some(Step { at_ms, id, action })
    });
    steps.collect()
}

/// The fault configuration of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NemesisPlan {
    /// Faults to rotate through. If empty, none are generated.
    pub faults: Vec<FaultKind>,
    /// Faults omitted from `all` because they are unavailable, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub left_out: BTreeMap<FaultKind, String>,
    /// Targets to choose from. Empty means [`Target::USUAL`].
    pub targets: Vec<Target>,
    /// Network partition shapes to choose from. Empty means all that fit the cluster.
    pub partitions: Vec<PartitionKind>,
    /// Time between the starts of consecutive faults.
    pub interval_ms: u64,
    #[serde(default)]
    pub rhythm: Rhythm,
    /// Scripted steps that replace the rotation. See [`crate::parse_script`].
    pub script: Vec<Step>,
}

impl NemesisPlan {
    /// Returns true if the rotation or the script includes `fault`.
    pub fn uses(&self, fault: FaultKind) -> bool {
        let in_script = |step: &Step| match &step.action {
            StepAction::Inject(inject) => inject.fault == fault,
            StepAction::FaultStep(fault_step) => fault_step.kind() == fault,
            StepAction::Heal | StepAction::HealStep(_) => false,
        };
        self.faults.contains(&fault) || self.script.iter().any(in_script)
    }

    /// Returns the plan's faults that require a special cluster capability, each with that
    /// capability.
    pub fn needs(&self) -> impl Iterator<Item = (FaultKind, Needs)> {
        let needed = FaultKind::all().filter(|fault| self.uses(*fault));
        let by_steps = self.script.iter().filter_map(|step| match &step.action {
            StepAction::FaultStep(fault_step) => Some(fault_step),
            _ => None,
        });
        needed
            .map(|fault| (fault, fault.spec().needs))
            .chain(by_steps.flat_map(|step| step.needs().map(|needs| (step.kind(), needs))))
            .filter(|(_, needs)| *needs != Needs::Nothing)
    }

    /// Returns the configuration of the generated faults.
    #[doc(hidden)]
    pub fn rotation(&self) -> Rotation {
        Rotation {
            faults: self.faults.clone(),
            targets: self.targets.iter().map(NodeTarget::from).collect(),
            shapes: self.partitions.clone(),
            interval_ms: self.interval_ms,
            rhythm: self.rhythm,
            awaits_recovery: false,
        }
    }

    /// Returns the script as a track, which is empty if there is none.
    #[doc(hidden)]
    pub fn script_track(&self) -> Program {
        to_track(&self.script)
    }
}

/// Returns the plan's script, or generates the time-ordered schedule for a run of `time_limit_ms` on
/// `nodes` nodes. All generated faults are healed by the time limit.
pub fn schedule(
    plan: &NemesisPlan,
    nodes: usize,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) -> Vec<Step> {
    if !plan.script.is_empty() {
        return plan.script.clone();
    }
    to_schedule(rotation_track(&plan.rotation(), nodes, time_limit_ms, rng))
}

/// Parses a script.
///
/// # Errors
/// Reports the first step that is invalid or out of time order.
pub fn parse_script(text: &str) -> Result<Vec<Step>, ScriptError> {
    script_track(text).map(to_schedule)
}

/// The events that trigger the faults of a schedule.
#[derive(Debug)]
pub struct Triggers {
    events: Receiver<(NodeName, NodeEvent)>,
    lead: Duration,
}

impl Triggers {
    /// Lets each of `events` start the next fault, if that is due within `lead`.
    pub const fn new(events: Receiver<(NodeName, NodeEvent)>, lead: Duration) -> Self {
        Self { events, lead }
    }
}

impl NemesisRunner {
    /// Lets logged events start scheduled faults early. With `targets_node`, such a fault targets
    /// the node that logged the event.
    pub fn set_triggers(&mut self, triggers: Triggers, targets_node: bool) {
        let trigger = Trigger { events: Vec::new(), lead: triggers.lead };
        self.triggers = Some((triggers.events, trigger, targets_node));
    }

    /// Executes `steps`, timed from now, until all are done or `stop_signal` is true. Call
    /// [`NemesisRunner::heal_all`] afterwards to heal any remaining faults.
    ///
    /// A skipped fault, such as one whose targets are all down, is retried every second until its
    /// heal is due.
    pub async fn run(&mut self, steps: &[Step], mut stop_signal: watch::Receiver<bool>) {
        let (_, no_events) = broadcast::channel(1);
        let (events, program) = match &self.triggers {
            Some((events, trigger, targets_node)) => {
                (events, with_trigger(to_track(steps), trigger, *targets_node))
            }
            None => (&no_events, to_track(steps)),
        };
        let stopped = async { drop(stop_signal.wait_for(|stopped| *stopped).await) };
        let interpreter = Interpreter::new(self, &NoWorkload, events, Mode::Schedule, 0);
        drop(interpreter.run(&program, stopped).await);
    }
}

/// The workload of a schedule, which has only faults and heals.
struct NoWorkload;

#[async_trait(?Send)]
impl Workload for NoWorkload {
    async fn execute(&self, step: &step::Step, _: &Scope<'_>) -> Result<StepOutput, StepError> {
        Err(StepError(format!("`{step}` needs a workload")))
    }
}

#[deprecated(note = "use `NemesisRunner`")]
pub type Conductor = NemesisRunner;

#[deprecated(note = "use `FaultSpec`")]
pub type FaultSummary = crate::FaultSpec;

#[deprecated(note = "use `FaultStep`")]
pub type Strike = FaultStep;

#[deprecated(note = "use `HealStep`")]
pub type Undo = HealStep;

#[deprecated(note = "use `HealTarget`")]
pub type Undone = crate::HealTarget;

#[deprecated(note = "use `HealedBy`")]
pub type UndoneBy = crate::HealedBy;

#[deprecated(note = "use `Selector`")]
pub type Who = crate::Selector;

#[deprecated(note = "use `FaultKind::all`")]
pub static CATALOG: &[&crate::FaultSpec] = crate::catalog::CATALOG;

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// The serialized names must not change, because stored plans use them.
    #[test]
    fn scenario_steps_serialize_as_strike_and_undo() {
        for json in [r#"{"strike":"kill n1"}"#, r#"{"undo":"start n1"}"#] {
            let action: StepAction = serde_json::from_str(json).unwrap();
            assert_eq!(serde_json::to_string(&action).unwrap(), json);
        }
    }

    #[test]
    fn generated_track_survives_conversion_to_a_schedule() {
        let rotation = Rotation {
            faults: FaultKind::scheduled().collect(),
            targets: vec![NodeTarget::Zone, NodeTarget::Coordinator(CoordinatorKind::Group)],
            interval_ms: 1_000,
            ..Rotation::default()
        };
        let track = rotation_track(&rotation, 3, 60_000, &mut ChaCha8Rng::seed_from_u64(1));
        assert!(track.injections().any(|it| it.target == Some(NodeTarget::Zone)));
        assert_eq!(to_track(&to_schedule(track.clone())), track);
        assert_eq!(NodeTarget::USUAL.map(Target::from), Target::USUAL);
    }
}
