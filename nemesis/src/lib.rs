//! The nemesis: schedules, injects and heals faults, and records evidence of their effect.
//!
//! | part | file | pure |
//! |---|---|---|
//! | the faults, one file each: injecting and healing | `faults/` | no |
//! | faults that the user implements with commands or HTTP requests | `hooks/` | no |
//! | faults on the pods of a cluster in Kubernetes, which run as hooks do | `pods/` | partly |
//! | the list of all faults | `catalog.rs` | yes |
//! | fault specifications | `spec.rs` | yes |
//! | typed arguments of faults, and steps built from them | `args.rs`, `steps.rs` | yes |
//! | syntax of fault and heal steps | `form.rs`, `fault_step.rs` | yes |
//! | node, client and partition selectors in steps | `selector.rs` | yes |
//! | how a schedule chooses its target nodes | `target.rs` | yes |
//! | network partition shapes | `partition.rs` | yes |
//! | programs: their steps and syntax | `program/` | yes |
//! | running a program | `interpreter/` | partly |
//! | programs from rhythms, episodes, rounds and upgrades | `generators/` | yes |
//! | descriptions of targets, shapes and steps for users | `reference.rs`, `program/reference.rs` | yes |
//! | scripted schedules | `script.rs` | yes |
//! | injecting, healing and recording one fault | `runner.rs` | no |
//! | recording the exits of instances and services | `supervisor.rs` | no |
//! | the faults of a plan, and their conversion to programs | `plan.rs` | yes |
//!
//! This crate has no stable API.

mod args;
mod catalog;
mod episode;
mod fault;
mod fault_step;
mod faults;
mod form;
mod generators;
pub mod hooks;
mod interpreter;
mod outcome;
mod partition;
mod plan;
mod pods;
mod program;
mod progress;
mod reference;
mod runner;
mod script;
mod selector;
mod situation;
mod spec;
pub mod steps;
mod supervisor;
mod target;

pub use catalog::FaultKind;
pub use catalog::display_name;
pub use fault_step::{FaultStep, HealStep, HealTarget, spaced};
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
pub use hooks::limits::Limits;
pub use hooks::project::PROJECT_FAULTS;
pub use interpreter::scope::Scope;
pub use interpreter::upgrade::RemainingUpgrade;
pub use interpreter::{Interpreter, Logged, Mode, StepOutput, Workload};
pub use outcome::{Outcome, Status};
pub use partition::PartitionKind;
pub use plan::NemesisPlan;
pub use pods::faults::PodFaults;
pub use pods::recovery::{READY_TIMEOUT, await_restored, unrestored};
pub use program::condition::{Condition, OffsetKind};
pub use program::parse::{numbered_steps, parse_steps};
pub use program::reference::step_reference;
pub use program::step::{
    Acks, Action, ApplicationStep, DEFAULT_TIMEOUT, Injection, LOGGER, Program, RecordKey, Start,
    Step, TransactionStep, Trigger,
};
pub use program::step_error::StepError;
pub use progress::describe_traffic;
pub use reference::{TARGETS, shape_meaning, step_syntax};
pub use runner::{ActiveFaults, Ending, NemesisRunner};
pub use script::{ScriptError, parse_script, script_of, script_text};
pub use selector::{Known, Names, Selector, names, nodes};
pub use situation::{Leadership, Situation};
pub use spec::{Needs, Victims};
pub use supervisor::supervise;
pub use target::NodeTarget;
