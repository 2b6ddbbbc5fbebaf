//! The events of the nemesis, and the faults that they describe.
//!
//! Writers and readers share these types. Descriptions, such as a step's text, are only displayed:
//! every fact that a checker needs has a field of its own.

pub(crate) mod effect;
mod event;
mod evidence;
mod interval;
mod link;
mod message_rule;
mod starts;
mod step;
mod value;

pub use event::FaultEvent;
pub(crate) use event::{CRASHED, STEP};
pub use evidence::Evidence;
pub(crate) use interval::FaultCache;
pub use interval::{Fault, Faults, Moment, Report};
pub use link::{Link, LinkEnd};
pub use message_rule::{MessageAction, MessageRule, MessageSide};
pub use starts::StartEvent;
pub use step::{StepKind, StepResult, StepValue, required_steps, step_lines};
pub use value::{CrashedValue, FaultOutcome, FaultPhase, FaultTargets, FaultValue};
