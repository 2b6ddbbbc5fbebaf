//! Executes jobs in child processes, and keeps their files.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `job.rs` | the description of one run, and defaults per system | yes |
//! | `confirmation.rs` | which findings other runs have confirmed | yes |
//! | `scheduler.rs` | which run starts next | yes |
//! | `throttle.rs` | the concurrency limit for a given CPU pressure | yes |
//! | `shard.rs` | splits seeds between machines | yes |
//! | `pressure.rs` | measures CPU pressure | no |
//! | `optional_clients.rs` | sets up the client drivers that seeds may choose | no |
//! | `plan_job.rs` | stores a plan for a child process | no |
//! | `process.rs` | executes one run, or another command, in a child process | no |
//! | `recorded.rs` | in tests, returns a recorded run instead | no |
//! | `assess.rs` | reads and diagnoses the results of a job | no |
//! | `ending.rs` | what the end of a process adds to its evidence; checks unfinished runs | no |
//! | `pool.rs` | executes runs concurrently | no |
//! | `repeat.rs` | runs jobs and counts their results | no |
//! | `artifacts.rs` | compresses or strips a run directory | no |
//! | `archive.rs` | keeps failed runs within a disk quota | no |

mod archive;
pub(crate) mod artifacts;
mod assess;
mod confirmation;
mod ending;
mod job;
mod optional_clients;
mod plan_job;
mod pool;
mod pressure;
mod process;
#[cfg(test)]
pub(crate) mod recorded;
mod repeat;
mod scheduler;
mod shard;
mod throttle;

pub(crate) use archive::Archive;
pub(crate) use archive::{Priority, free_bytes};
pub use artifacts::compress;
pub(crate) use artifacts::{SCENARIO_FILE, copy_tree, strip, strip_to_histories};
#[cfg(test)]
pub(crate) use assess::Assessed;
pub(crate) use assess::assess;
pub use job::{Concurrency, Job, Timeout, cpus, default_jobs, run_flags};
pub(crate) use job::{SEEDED_BUGS, weight};
pub(crate) use optional_clients::OptionalClients;
#[cfg(test)]
pub(crate) use plan_job::resolve_plans;
pub(crate) use plan_job::{JobTemplate, expecting_job, store_plan};
pub use plan_job::{plan_job, write_file};
pub(crate) use pool::Runner;
pub use pool::run_one;
pub(crate) use process::{OUTPUT_FILE, execute, output_of};
pub use repeat::repeat;
pub(crate) use repeat::repeat_on;
pub(crate) use shard::Seeds;
pub use shard::Shard;
