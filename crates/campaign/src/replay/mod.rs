//! Reproduces and minimizes an incident, given its history.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `infer.rs` | infers a plan from a history that has none | yes |
//! | `aliases.rs` | names replicas by role | yes |
//! | `faults.rs` | converts fault events to timed steps | yes |
//! | `scheduled.rs` | adds roles, and times or state conditions, to those steps | yes |
//! | `started.rs` | reads the steps that a run started | yes |
//! | `recorded.rs` | builds the program of a replay from one of the two | yes |
//! | `existing.rs` | chooses the cluster that stands in for an existing one | yes |
//! | `hypothesis.rs`, `unhealthy.rs`, `steps.rs` | derive steps from the diagnosis | yes |
//! | `outages.rs` | derives steps from broker logs | yes |
//! | `convert.rs` | converts a plan to a scenario | yes |
//! | `starts.rs` | constructs the scenarios from which `shrink` starts | yes |
//! | `library.rs` | chooses the built-in scenarios that it tries first | yes |
//! | `executed.rs`, `slice.rs` | rewrite the steps of an episode for one partition | yes |
//! | `lane_slice.rs` | varies a failed lane | yes |
//! | `removal.rs`, `reduce.rs` | generate candidates with fewer steps, and with fewer settings | yes |
//! | `search.rs`, `trial.rs` | decide which candidates to try and accept | yes |
//! | `regression.rs`, `comments.rs` | turn the result into a test, and explain its steps | yes |
//! | `observed.rs` | decides whether a run shows an outage | yes |
//! | `summary.rs` | states the result of a replay | yes |
//! | `attempts.rs` | repeats a run and counts reproductions | no |
//! | `shrink.rs` | runs the search's candidates and stores the results | no |

mod aliases;
mod attempts;
mod comments;
mod convert;
mod executed;
mod existing;
mod faults;
#[cfg(test)]
mod fixtures;
mod hypothesis;
mod infer;
mod lane_slice;
mod library;
mod observed;
mod outages;
mod recorded;
mod reduce;
mod regression;
mod removal;
mod scheduled;
mod search;
mod shrink;
mod slice;
mod started;
mod starts;
mod steps;
mod summary;
mod trial;
mod unhealthy;

use std::collections::BTreeSet;
use std::time::Duration;

use nemesis::{Program, Step};

pub use attempts::{Attempts, Tally};
pub use comments::commented;
pub use convert::{override_acks, to_scenario};
pub use existing::ExistingCluster;
pub use hypothesis::Hypothesis;
pub use infer::{Parameter, infer};
pub use recorded::{recorded_steps, suspected_episodes};
pub use regression::title;
pub use search::{Criteria, Minimized, Undecided, minimize};
pub use shrink::ClusterTrials;
pub use starts::Recording;
pub use summary::{Summary, headline};
pub use trial::Trials;

/// What starts the recorded steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// The end of the previous step, and the state of the cluster.
    Condition,
    /// Their original times. The workload ends at `limit`, or else when it did.
    Time { limit: Option<Duration> },
}

impl Pace {
    fn includes(self, step: &Step) -> bool {
        !matches!(self, Self::Time { limit: Some(limit) } if step.time() > Some(limit))
    }
}

/// The steps that repeat a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recorded {
    pub program: Program,
    /// The names of the faults that no step can repeat.
    pub unsupported: BTreeSet<String>,
}
