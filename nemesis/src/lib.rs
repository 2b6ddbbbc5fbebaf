//! The nemesis: schedules, injects and heals faults, and records evidence of their effect.
//!
//! | module | content | pure |
//! |---|---|---|
//! | `plan.rs` | the faults of a plan, and their conversion to programs | yes |
//! | `interpreter/` | runs the tracks of a program | partly |
//! | `runner/` | injects, heals and records one fault | no |
//! | `external/` | faults on a user's cluster, by hooks or on pods | no |
//! | `generators/` | programs from rhythms, episodes, rounds and upgrades | yes |
//! | `reference/` | the manual's tables of faults and steps | yes |
//! | `program/` | programs: their steps and syntax | yes |
//! | `faults/` | one file for each fault, and the list of them | no |
//! | `fault/` | what a fault is: its trait, specification, arguments and outcome | yes |
//! | `nodes/` | which nodes and links a step or a schedule means | yes |
//!
//! A module imports only from those below it, which `tests/tidy/` checks.
//!
//! This crate has no stable API.

mod external;
mod fault;
mod faults;
mod generators;
mod interpreter;
mod nodes;
mod plan;
mod program;
mod reference;
mod runner;

pub use external::hooks;
pub use external::hooks::limits::Limits;
pub use external::hooks::project::PROJECT_FAULTS;
pub use external::pods::faults::PodFaults;
pub use external::pods::recovery::{READY_TIMEOUT, await_restored, unrestored};
pub use fault::outcome::{Outcome, Status};
pub use fault::spec::{Needs, Victims};
pub use faults::{FaultKind, display_name};
pub use generators::application::{APPLICATION_FAULTS, ApplicationConfig, application_episodes};
pub use generators::black_box::{BlackBoxConfig, black_box_episodes};
pub use generators::episodes::steered::{
    Aim, Focus, STEERED_FAULTS, SteeredConfig, steered_episodes,
};
pub use generators::episodes::{EPISODE_FAULTS, EPISODE_SHAPES, EpisodeConfig, episodes};
pub use generators::instances::{check_auxiliary_targets, with_instance_faults};
pub use generators::rhythm::Rhythm;
pub use generators::rhythm::{Rotation, rotation_track};
pub use generators::rounds::precise::{FaultClass, Point, Site, least_tried};
pub use generators::rounds::{PowerLoss, Round, RoundConfig, generate_round};
pub use generators::services::{SERVICE_FAULTS, with_service_faults, without_roles};
pub use generators::timed::{pause_track, under_load, with_trigger};
pub use generators::upgrade::upgrade_track;
pub use interpreter::scope::Scope;
pub use interpreter::upgrade::RemainingUpgrade;
pub use interpreter::{Interpreter, Logged, Mode, StepOutput, Workload};
pub use nodes::partition::PartitionKind;
pub use nodes::selector::{Known, Names, Selector, names, nodes};
pub use nodes::situation::{Leadership, Situation};
pub use nodes::target::NodeTarget;
pub use plan::NemesisPlan;
pub use program::condition::{Condition, OffsetKind};
pub use program::constructors;
pub use program::fault_step::{FaultStep, HealStep, HealTarget, spaced};
pub use program::parse::{numbered_steps, parse_steps};
pub use program::script::{ScriptError, parse_script, script_of, script_text};
pub use program::step::{
    Acks, Action, ApplicationStep, DEFAULT_TIMEOUT, Injection, LOGGER, Program, RecordKey, Start,
    Step, TransactionStep, Trigger,
};
pub use program::step_error::StepError;
pub use reference::faults::{TARGETS, shape_meaning, step_syntax};
pub use reference::steps::step_reference;
pub use runner::progress::describe_traffic;
pub use runner::supervisor::supervise;
pub use runner::{ActiveFaults, Ending, NemesisRunner, RunnerOptions};
