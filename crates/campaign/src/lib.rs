//! The runner and the result record shared by the commands that start many runs: `hunt`,
//! `nightly`, `compare`, `prove`, `track-record`, `replay` and `shrink`.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `job.rs` | the description of one run, and defaults per system | yes |
//! | `record.rs` | the result of one run, and how a rerun confirms it | yes |
//! | `scheduler.rs` | which run starts next | yes |
//! | `throttle.rs` | the concurrency limit for a given CPU pressure | yes |
//! | `shard.rs` | splits seeds between machines | yes |
//! | `pressure.rs` | measures CPU pressure | no |
//! | `plan_job.rs` | stores a plan for a child process | no |
//! | `process.rs` | executes one run in a child process | no |
//! | `assess.rs` | reads and diagnoses the results of a job | no |
//! | `notify.rs` | posts new findings to a webhook | no |
//! | `runner.rs` | executes runs concurrently | no |
//! | `artifacts.rs` | compresses or strips a run directory | no |
//! | `archive.rs` | keeps failed runs within a disk quota | no |

mod archive;
mod artifacts;
mod assess;
pub(crate) mod comparison;
pub(crate) mod hunt;
mod job;
pub(crate) mod known;
pub(crate) mod night;
pub(crate) mod notify;
mod plan_job;
mod pressure;
mod process;
pub(crate) mod prove;
mod record;
pub(crate) mod replay;
mod runner;
mod scheduler;
mod shard;
mod throttle;
pub(crate) mod track_record;

pub(crate) use archive::{Archive, Priority};
pub(crate) use artifacts::{copy_tree, strip};
pub(crate) use job::{Job, Timeout, command_line, cpus, default_jobs, run_flags};
pub(crate) use plan_job::{ListedFlags, plan_job, write_file};
pub(crate) use process::{end_with_parent, is_one_of_many};
#[cfg(test)]
pub(crate) use record::fixtures;
pub(crate) use record::{Assessment, Finding, Outcome, Release, RunRecord, labels};
pub(crate) use runner::{Runner, run_one};
pub(crate) use shard::{Seeds, Shard};
