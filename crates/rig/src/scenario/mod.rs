//! Scenarios: plans in files, as steps, with conditions in place of sleeps. The `nemesis` crate
//! defines the steps and runs them.
//!
//! | part | file | pure |
//! |---|---|---|
//! | file format: cluster, steps, expected verdicts | `file.rs` | yes |
//! | parsing and serialization | `parse.rs`, `write.rs` | yes |
//! | validation | `validate.rs` | yes |
//! | validation and layout of `[[lane]]` tables | `lanes.rs` | yes |
//! | all errors in a file, by line | `problems.rs` | yes |
//! | reduction to fewer brokers | `shape.rs` | yes |
//! | lookup by name or path | `lookup.rs` | reads files |
//! | evaluating a condition on a sample | `condition.rs` | yes |
//! | polling until a condition holds | `poll.rs` | no |
//! | executing the steps that need clients | `play.rs` | no |
//! | admin operations | `play/operations.rs` | no |
//! | `await` and `expect` steps, and their events | `play/expectations.rs` | no |
//! | sampling partition states for comparisons | `states.rs` | no |
//! | conversion to a run plan | `plan.rs` | yes |
//! | conversion from a run plan | `from_plan.rs` | yes |
//! | comparing a run with the expectation | `outcome.rs` | reads files |
//! | the violations that an expectation accepts | `accepted.rs` | yes |

mod accepted;
mod condition;
mod file;
mod from_plan;
mod lanes;
mod lookup;
#[cfg(test)]
mod option_tests;
mod outcome;
mod parse;
mod plan;
mod play;
mod poll;
mod problems;
mod shape;
pub mod states;
mod support;
mod unknown_name;
mod validate;
mod write;

pub use file::{Bug, Expectation, LoadShape, Scenario, guide, ours, source_of, track_record};
pub use from_plan::scenario_file;
pub use lookup::{find, with_files};
pub use outcome::{Outcome, compare, compare_run};
pub use plan::{PlannedScenario, plan_all};
pub(crate) use play::{Observers, Player};
pub use problems::{problems, system_problems};
pub use shape::CommonShape;
pub use validate::{partitions_of, selectors_of};
