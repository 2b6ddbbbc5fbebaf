//! Scenarios: named incidents as steps, with conditions in place of sleeps.
//!
//! | part | file | pure |
//! |---|---|---|
//! | step syntax, except fault and heal steps (see `nemesis`) | `step.rs` | yes |
//! | condition syntax | `condition_syntax.rs` | yes |
//! | file format: cluster, steps, expected verdicts | `file.rs` | yes |
//! | serialization | `write.rs` | yes |
//! | validation | `validate.rs` | yes |
//! | all errors in a file, by line | `problems.rs` | yes |
//! | lookup by name or path | `lookup.rs` | reads files |
//! | evaluating a condition on a sample | `condition.rs` | yes |
//! | polling until a condition holds | `poll.rs` | no |
//! | executing and recording steps | `play.rs` | no |
//! | admin operations | `play/operations.rs` | no |
//! | `await` and `expect` steps, and their events | `play/expectations.rs` | no |
//! | sampling partition states for comparisons | `states.rs` | no |
//! | incidents generated from a seed | `incidents.rs` | yes |
//! | incidents about node outages | `incidents/outages.rs` | yes |
//! | building blocks of incidents | `incidents/faults.rs` | yes |
//! | conversion to a run plan | `plan.rs` | yes |
//! | conversion from a run plan | `from_plan.rs` | yes |
//! | comparing the verdict with the expectation | `outcome.rs` | yes |

mod condition;
mod condition_syntax;
mod file;
mod from_plan;
mod incidents;
mod lookup;
mod node_names;
mod outcome;
mod plan;
mod play;
mod poll;
mod problems;
pub(crate) mod states;
mod step;
mod step_error;
mod support;
mod validate;
mod write;

pub(crate) use file::{
    Bug, Expectation, LoadShape, Scenario, guide, ours, source_of, track_record,
};
pub(crate) use from_plan::scenario_file;
pub(crate) use incidents::{Ground, incidents};
pub(crate) use lookup::find;
pub(crate) use node_names::NodeNames;
pub(crate) use outcome::{Outcome, compare};
pub(crate) use play::Player;
pub(crate) use problems::{problems, system_problems};
pub(crate) use step::{Action, Step, parse_steps};
pub(crate) use step::{configured_values, offset_groups, transactional_ids};
