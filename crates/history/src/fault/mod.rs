//! The events of the nemesis, and the faults that they describe.

mod event;
mod interval;

pub use event::{
    CrashedValue, DISK_KEPT, FaultEvent, FaultOutcome, FaultPhase, FaultTargets, FaultValue,
    StepValue,
};
pub use interval::{Fault, FaultCache, Faults, Moment, Report};
