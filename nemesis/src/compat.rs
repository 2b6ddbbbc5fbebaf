//! Released types that users and stored plans construct, and deprecated names.
//!
//! These types cannot gain fields or variants, so they are converted to those of a program at the
//! boundary.

use std::collections::BTreeSet;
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

use crate::generators::timed::timed_track;
use crate::program::interpreter::{Interpreter, Mode, StepOutput, Workload};
use crate::program::scope::Scope;
use crate::program::step::{self, Action, Injection, Program, Trigger};
use crate::program::step_error::StepError;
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

/// Stands for the target `zone`. No topic has this name.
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
        self.triggers = Some((triggers, targets_node));
    }

    /// Executes `steps`, timed from now, until all are done or `stop_signal` is true. Call
    /// [`NemesisRunner::heal_all`] afterwards to heal any remaining faults.
    ///
    /// A skipped fault, such as one whose targets are all down, is retried every second until its
    /// heal is due.
    pub async fn run(&mut self, steps: &[Step], mut stop_signal: watch::Receiver<bool>) {
        let (_, no_events) = broadcast::channel(1);
        let (events, trigger, targets_node) = match &self.triggers {
            Some((Triggers { events, lead }, targets_node)) => {
                (events, Some(Trigger { events: Vec::new(), lead: *lead }), *targets_node)
            }
            None => (&no_events, None, false),
        };
        let program = Program { steps: timed_track(steps, trigger.as_ref(), targets_node) };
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
