//! The faults of a plan: the rotation's options, or a script's timed steps.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::generators::rhythm::{Rhythm, Rotation};
use crate::outcome::millis;
use crate::program::step::{Action, Injection, Program, Step};
use crate::script::{ScriptError, script_track};
use crate::spec::Needs;
use crate::target::NodeTarget;
use crate::{FaultKind, FaultStep, HealStep, PartitionKind};

/// A scheduled fault whose target is not yet resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inject {
    pub fault: FaultKind,
    /// The nodes to affect. For a network partition, selects the isolated nodes or the leader.
    /// `None` means any.
    pub target: Option<NodeTarget>,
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
pub struct ScriptStep {
    /// Time since the start of the workload.
    pub at_ms: u64,
    /// The fault's ID, which its injection and its heal share.
    pub id: u64,
    pub action: StepAction,
}

impl From<Injection> for Inject {
    fn from(Injection { fault, shape, target, seed, .. }: Injection) -> Self {
        Self { fault, target, partition: shape, choice: seed }
    }
}

impl From<&ScriptStep> for Step {
    fn from(step: &ScriptStep) -> Self {
        let (action, id) = match &step.action {
            StepAction::Inject(inject) => {
                let injection = Injection {
                    fault: inject.fault,
                    shape: inject.partition,
                    target: inject.target.clone(),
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
fn to_track(schedule: &[ScriptStep]) -> Program {
    let mut schedule: Vec<&ScriptStep> = schedule.iter().collect();
    schedule.sort_by_key(|step| (step.at_ms, step.id));
    Program { steps: schedule.into_iter().map(Step::from).collect() }
}

/// Converts the timed faults and heals of `track` to a schedule. A step without an ID gets its
/// number.
pub fn to_schedule(track: Program) -> Vec<ScriptStep> {
    let steps = track.steps.into_iter().zip(1..).filter_map(|(step, number)| {
        let (at_ms, id) = (millis(step.time()?), step.id.unwrap_or(number));
        let (id, action) = match step.action {
            Action::Inject(injection) => (id, StepAction::Inject(injection.into())),
            Action::FaultStep(fault) => (id, StepAction::FaultStep(fault)),
            Action::Heal(id) => (id, StepAction::Heal),
            Action::HealStep(heal) => (id, StepAction::HealStep(heal)),
            _ => return None,
        };
        Some(ScriptStep { at_ms, id, action })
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
    /// Targets to choose from. Empty means [`NodeTarget::USUAL`].
    pub targets: Vec<NodeTarget>,
    /// Network partition shapes to choose from. Empty means all that fit the cluster.
    pub partitions: Vec<PartitionKind>,
    /// Time between the starts of consecutive faults.
    pub interval_ms: u64,
    #[serde(default)]
    pub rhythm: Rhythm,
    /// Scripted steps that replace the rotation. See [`crate::parse_script`].
    pub script: Vec<ScriptStep>,
}

impl NemesisPlan {
    /// Returns true if the rotation or the script includes `fault`.
    pub fn uses(&self, fault: FaultKind) -> bool {
        let in_script = |step: &ScriptStep| match &step.action {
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
    pub fn rotation(&self) -> Rotation {
        Rotation {
            faults: self.faults.clone(),
            targets: self.targets.clone(),
            shapes: self.partitions.clone(),
            interval_ms: self.interval_ms,
            rhythm: self.rhythm,
            awaits_recovery: false,
        }
    }

    /// Returns the script as a track, which is empty if there is none.
    pub fn script_track(&self) -> Program {
        to_track(&self.script)
    }
}

/// Parses a script.
///
/// # Errors
/// Reports the first step that is invalid or out of time order.
pub fn parse_script(text: &str) -> Result<Vec<ScriptStep>, ScriptError> {
    script_track(text).map(to_schedule)
}

#[cfg(test)]
mod tests {
    use cluster::probe::CoordinatorKind;
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::generators::rhythm::rotation_track;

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
    }
}
