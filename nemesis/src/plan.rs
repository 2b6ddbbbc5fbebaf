//! The faults of a plan: the rotation's options, or a script's timed steps.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::fault::spec::Needs;
use crate::faults::FaultKind;
use crate::generators::rhythm::{Rhythm, Rotation};
use crate::nodes::partition::PartitionKind;
use crate::nodes::target::NodeTarget;
use crate::program::script;
use crate::program::step::{Action, Program, Step};

/// The fault configuration of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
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
    pub rhythm: Rhythm,
    /// Scripted steps that replace the rotation, in the order written. See [`crate::parse_script`].
    #[serde(serialize_with = "script::serialize", deserialize_with = "script::deserialize")]
    pub script: Vec<Step>,
}

impl NemesisPlan {
    /// Returns true if the rotation or the script includes `fault`.
    pub fn uses(&self, fault: FaultKind) -> bool {
        self.faults.contains(&fault) || self.script.iter().any(|step| step.fault() == Some(fault))
    }

    /// Returns the plan's faults that require a special cluster capability, each with that
    /// capability.
    pub fn needs(&self) -> impl Iterator<Item = (FaultKind, Needs)> {
        let needed = FaultKind::all().filter(|fault| self.uses(*fault));
        let by_steps = self.script.iter().filter_map(|step| match &step.action {
            Action::FaultStep(fault_step) => Some(fault_step),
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
        script::to_track(&self.script)
    }
}
