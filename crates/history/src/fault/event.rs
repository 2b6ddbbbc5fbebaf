//! The events of the nemesis. The `f` field of an injection or heal is the fault's name.

use serde::Deserialize as _;
use serde_json::{Value as Json, json};

use super::effect::Effect;
use super::step::{StepResult, StepValue};
use super::value::{CrashedValue, FaultPhase, FaultTargets, FaultValue};
use crate::event::{Draft, Process};

pub(crate) const STEP: &str = "step";
pub(crate) const CRASHED: &str = "crashed";

/// An event of the nemesis.
#[derive(Clone, Debug, PartialEq)]
pub enum FaultEvent {
    /// The request or the result of an injection or heal.
    Fault { name: String, value: Box<FaultValue> },
    /// The start or the end of a scenario step.
    Step(StepValue),
    /// A node that was not running although every fault had been healed.
    Crashed(CrashedValue),
}

impl FaultEvent {
    /// Creates the event for a reassignment that is neither verified nor healed. Checkers must know
    /// that a replica may now have less data than before.
    pub fn reassignment(partition: &str, replicas: &[impl std::fmt::Display]) -> Self {
        let (key, to) = (Some(partition.to_owned()), Some(FaultTargets::names(replicas)));
        let value = Box::new(FaultValue {
            effects: Some(vec![Effect::Reassignment, Effect::AdminOnly]),
            targets: FaultTargets { key, to, ..FaultTargets::default() },
            ..FaultValue::default()
        });
        Self::Fault { name: "reassign".into(), value }
    }

    /// Creates the event for something that the run had to do but could not, which leaves it
    /// incomplete.
    pub fn unmet_step(step: String, reason: String) -> Self {
        let (phase, unmet) = (Some(FaultPhase::Done), Some(reason));
        let result = Some(StepResult::Unmet);
        Self::Step(StepValue { step, phase, result, unmet, ..StepValue::default() })
    }

    /// Returns `None` if `value` does not match the event's schema, as in other tools' histories.
    pub fn parse(function: &str, value: &Json) -> Option<Self> {
        value.as_object()?;
        Some(match function {
            STEP => Self::Step(StepValue::deserialize(value).ok()?),
            CRASHED => Self::Crashed(CrashedValue::deserialize(value).ok()?),
            name => Self::Fault { name: name.to_owned(), value: Box::deserialize(value).ok()? },
        })
    }
}

impl From<FaultEvent> for Draft {
    fn from(event: FaultEvent) -> Self {
        match event {
            FaultEvent::Fault { name, value } => Self::note(Process::Nemesis, &name, json!(value)),
            FaultEvent::Step(value) => Self::note(Process::Nemesis, STEP, json!(value)),
            FaultEvent::Crashed(value) => Self::note(Process::Nemesis, CRASHED, json!(value)),
        }
    }
}
