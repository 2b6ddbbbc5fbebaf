//! The nemesis: schedules, injects and heals faults, and records evidence of their effect.
//!
//! | part | file | pure |
//! |---|---|---|
//! | the faults, one file each: injecting and healing | `faults/` | no |
//! | faults that the user implements with commands or HTTP requests | `hooks/` | no |
//! | the list of all faults | `catalog.rs` | yes |
//! | fault specifications | `spec.rs` | yes |
//! | syntax of fault and heal steps | `form.rs`, `fault_step.rs`, `synonyms.rs` | yes |
//! | node, client and partition selectors in steps | `selector.rs` | yes |
//! | how a schedule chooses its target nodes | `target.rs` | yes |
//! | network partition shapes | `partition.rs` | yes |
//! | the schedule of faults and heals, from a seed | `schedule.rs` | yes |
//! | scripted schedules | `script.rs` | yes |
//! | faults that start on a logged event | `trigger.rs` | no |
//! | execution of schedules and single steps | `runner.rs` | no |

mod catalog;
mod compat;
mod fault;
mod fault_step;
#[doc(hidden)]
pub mod faults;
mod form;
pub mod hooks;
mod outcome;
mod partition;
mod progress;
mod runner;
mod schedule;
mod script;
mod selector;
mod situation;
mod spec;
mod synonyms;
mod target;
mod trigger;

pub use catalog::FaultKind;
#[doc(hidden)]
#[allow(deprecated, reason = "kept for compatibility")]
pub use compat::{CATALOG, Conductor, FaultSummary, Strike, Undo, Undone, UndoneBy, Who};
pub use fault_step::{FaultStep, HealStep, HealTarget, spaced};
pub use form::StepForm;
pub use outcome::{Outcome, Status};
pub use partition::PartitionKind;
pub use runner::{ActiveFaults, Ending, HealReport, NemesisRunner};
pub use schedule::{Inject, NemesisPlan, Rhythm, Step, StepAction, schedule};
pub use script::{ScriptError, parse_script};
pub use selector::{Known, Names, Selector, key_of, names, nodes};
pub use situation::{Leadership, Situation};
pub use spec::{FaultSpec, HealedBy, Needs, Victims};
pub use synonyms::canonical_label;
pub use target::{Target, TargetError};
pub use trigger::Triggers;
