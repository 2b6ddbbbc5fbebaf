//! The result of one job. Everything here is pure.
//!
//! | file | purpose |
//! |---|---|
//! | `finding.rs` | one violation, and its names |
//! | `defect.rs` | attributes the violations of one run to defects |
//! | `lanes.rs` | which failures and gaps of a run's lanes count |
//! | `record.rs` | the result of one run, and how a rerun confirms it |
//! | `situations.rs` | counts the runs that reached each situation |
//! | `record_counts.rs` | sums the writes and the visibility evidence |
//! | `rate.rs` | how many runs rule out a defect |
//! | `command.rs` | the command that repeats a run |

mod command;
mod defect;
mod finding;
#[cfg(test)]
pub(crate) mod fixtures;
mod lanes;
mod rate;
mod record;
mod record_counts;
mod situations;

pub use command::command_line;
pub(crate) use command::plan_command;
pub(crate) use defect::{LOST_WRITE, Located, attribute, is_recovery_check};
pub use finding::Release;
pub(crate) use finding::{
    ALONE, CRASH_PREFIX, Finding, INCONCLUSIVE, LANES, RERUN_DIR, Signature, findings_of,
    is_crash_id, is_specific, labels,
};
pub(crate) use lanes::JudgedLanes;
pub(crate) use rate::{Rate, is_within};
pub use record::Outcome;
pub(crate) use record::{Assessment, RunRecord, is_open};
pub(crate) use record_counts::RecordCounts;
pub(crate) use situations::SituationCounts;
