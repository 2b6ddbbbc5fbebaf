//! The commands that start many runs, and what they share. A module imports only those below it.
//!
//! | module | purpose |
//! |---|---|
//! | `night/` | the nightly runs |
//! | `follow_up/` | finds a failure's owner, commit and test |
//! | `bisect/`, `prove/`, `hunt/`, `comparison/`, `replay/`, `track_record/` | the other commands |
//! | `rounds/` | sessions of rounds on one cluster |
//! | `runner/` | executes jobs in child processes |
//! | `code_coverage/` | which of Kafka's code the runs have executed |
//! | `notify.rs` | posts a result to a webhook |
//! | `reporting/` | the report of a night or a hunt |
//! | `findings/` | the register, which follows each defect from night to night |
//! | `known/` | known issues |
//! | `run_findings/` | the findings of a stored run |
//! | `migrate/` | the formats of the stored JSON files, and their upgrades |
//! | `stored_file.rs` | reads those files |
//! | `result/` | findings, and the result of one job |
//! | `directories.rs` | lists directories |
//!
//! This crate has no stable API.

pub mod bisect;
mod code_coverage;
pub mod comparison;
mod directories;
pub mod findings;
pub mod follow_up;
pub mod hunt;
pub mod known;
pub mod migrate;
pub mod night;
pub mod notify;
pub mod prove;
pub mod replay;
pub mod reporting;
mod result;
pub mod rounds;
mod run_findings;
mod runner;
pub mod stored_file;
pub mod track_record;

pub use code_coverage::CoverageFiles;
pub use directories::subdirectories;
pub use result::bisection::Conclusion;
pub use result::{Outcome, Release, Target, command_line};
pub use runner::{
    Concurrency, Job, Shard, Timeout, compress, cpus, default_jobs, plan_job, repeat, run_flags,
    run_one, write_file,
};
