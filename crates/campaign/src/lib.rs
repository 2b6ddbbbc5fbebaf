//! The runner and the result record shared by the commands that start many runs: `hunt`,
//! `nightly`, `compare`, `prove`, `track-record`, `replay`, `shrink` and `bisect`.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `job.rs` | the description of one run, and defaults per system | yes |
//! | `record.rs` | the result of one run, and how a rerun confirms it | yes |
//! | `lanes.rs` | which failures and gaps of a run's lanes count | yes |
//! | `confirmation.rs` | which findings other runs have confirmed | yes |
//! | `scheduler.rs` | which run starts next | yes |
//! | `throttle.rs` | the concurrency limit for a given CPU pressure | yes |
//! | `shard.rs` | splits seeds between machines | yes |
//! | `situations.rs` | counts the runs that reached each situation | yes |
//! | `record_counts.rs` | sums the writes and the visibility evidence | yes |
//! | `rate.rs` | how many runs rule out a defect | yes |
//! | `pressure.rs` | measures CPU pressure | no |
//! | `optional_clients.rs` | sets up the client drivers that seeds may choose | no |
//! | `plan_job.rs` | stores a plan for a child process | no |
//! | `process.rs` | executes one run in a child process | no |
//! | `assess.rs` | reads and diagnoses the results of a job | no |
//! | `inconclusive.rs` | which unknown results are findings; checks unfinished runs | no |
//! | `crash.rs` | identifies a crash by its stack trace | no |
//! | `notify.rs` | posts new findings to a webhook | no |
//! | `runner.rs` | executes runs concurrently | no |
//! | `repeat.rs` | runs jobs and counts their results | no |
//! | `artifacts.rs` | compresses or strips a run directory | no |
//! | `archive.rs` | keeps failed runs within a disk quota | no |

mod archive;
mod artifacts;
mod assess;
mod bisect;
mod comparison;
mod confirmation;
mod crash;
mod findings;
mod hunt;
mod inconclusive;
mod job;
mod known;
mod lanes;
mod night;
mod notify;
mod optional_clients;
mod plan_job;
mod pressure;
mod process;
mod prove;
mod rate;
mod record;
mod record_counts;
mod repeat;
mod replay;
mod reporting;
mod rounds;
mod runner;
mod scheduler;
mod shard;
mod situations;
mod throttle;
mod track_record;

use archive::{Archive, Priority};
use artifacts::{copy_tree, strip};
use job::{Job, Timeout, command_line, default_jobs, run_flags};
use plan_job::{JobTemplate, plan_job};
#[cfg(test)]
use record::fixtures;
use record::{Assessment, Finding, Outcome, Release, RunRecord, labels};
use repeat::repeat;
use runner::Runner;
use shard::{Seeds, Shard};

/// Items that only Highwater's own crates use.
#[doc(hidden)]
pub mod internal {
    pub use crate::archive::Archive;
    pub use crate::job::{Job, Timeout, command_line, cpus, default_jobs, run_flags};
    pub use crate::optional_clients::OptionalClients;
    pub use crate::plan_job::{plan_job, write_file};
    pub use crate::record::{Outcome, Release};
    pub use crate::repeat::repeat;
    pub use crate::runner::run_one;
    pub use crate::shard::Shard;

    pub mod bisect {
        pub use crate::bisect::{Bisection, Conclusion, Options, Subject, bisect};
    }
    pub mod comparison {
        pub use crate::comparison::{
            Column, Comparison, Row, Sample, compare, directory_names, markdown, sample, text,
        };

        pub mod behavior {
            pub use crate::comparison::behavior::{
                Deliberate, Side, compare, compared_rounds, page,
            };
        }
    }
    pub mod findings {
        pub use crate::findings::{Ledger, State, Tracked};
    }
    pub mod hunt {
        pub use crate::hunt::{Findings, Hunt, Opening, hunt};
    }
    pub mod known {
        pub use crate::known::{KnownIssues, built_in, candidates, defect_of, load};
    }
    pub mod night {
        pub use crate::night::{
            BUILT_IN, Cell, Entry, Frame, Manifest, Night, SUMMARY_FILE, Store, Suite, Summary,
            cells_of_shard, conclude, entries, fetch, junit, merge, point, prepare_cells, progress,
            run, stored_report, subdirectories, summary, trend,
        };
    }
    pub mod notify {
        pub use crate::notify::{Payload, URL_VARIABLE, Webhook};
    }
    pub mod prove {
        pub use crate::prove::{BugResult, Case, Proof, Settings, catalog, page, prove, text};
    }
    pub mod replay {
        pub use crate::replay::{
            Attempts, ClusterTrials, Criteria, Hypothesis, Minimized, Parameter, Summary, Tally,
            Target, Trials, headline, infer, is_fault, is_same_cause, minimize, override_acks,
            recorded_steps, suspected_episodes, to_scenario,
        };
    }
    pub mod reporting {
        pub use crate::reporting::{
            Extent, Links, Point, Report, STYLE, Status, page_body, status_label,
        };
    }
    pub mod rounds {
        pub use crate::rounds::{Search, Session, conflicting_option};
    }
    pub mod track_record {
        pub use crate::track_record::{Case, Row, page, play, text};
    }
}
