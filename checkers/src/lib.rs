//! Checks a history for anomalies and produces a verdict.
//!
//! A history lists what clients requested and received, which faults were injected, and what an
//! observer sampled from the brokers. It contains no judgments. This crate reads nothing else, so a
//! stored run can be checked again at any time.
//!
//! # The model (`model/`)
//!
//! Every sent value is unique within its partition, and acknowledgements and polls return offsets.
//! No search over possible orders is needed, and three structures follow directly:
//!
//! - The *version order* (`order/`) gives the value at each offset, with its writer and readers.
//! - The *fate* of a record (`survival/`) is read back, removed on purpose, lost or unverified.
//! - The *timeline* (`timeline.rs`) lists each claim that an offset is committed, beside the high
//!   watermarks, log ends and leader epochs that brokers reported (`replicas/`).
//!
//! An operation takes effect between its invocation and its completion. One that timed out may take
//! effect at any later time, or never. Two observations are compared only if their order is certain.
//!
//! # The checks (`checks/`)
//!
//! Each directory tests one guarantee. The verdict starts with two of them:
//!
//! - **Durability.** An acknowledged record survives. The ledger counts the fate of each, and a
//!   record is lost only if a read went past it or the leader's offsets exclude it.
//! - **Visibility.** Consumers read only committed records, and those stay committed. Suppose that
//!   a poll returns offset 21. If that leader then reports high watermark 21, or a member of its ISR
//!   log end offset 21, the record was exposed too early, even if it is never lost.
//!
//! The others cover the order and content of records, replication, groups, transactions, the
//! protocol and liveness. `coverage/` tests the run itself.
//!
//! # Permissions (`model/permissions/`)
//!
//! A correct cluster deletes expired records, and a replica without power loses unsynced ones. A
//! check excuses such an event only with a permission, which has a cause, a scope, a start and an
//! end. The verdict lists each permission on which it relies.
//!
//! # The verdict (`verdict/`)
//!
//! The result is invalid if the history proves an anomaly, and each example cites the events that
//! prove it. It is valid only if every acknowledged record is accounted for and no check was
//! inconclusive. Otherwise it is unknown.
//!
//! The crate `diagnosis` then groups the anomalies into incidents and names their causes. It never
//! changes the result, and contributes only the signatures of lanes.
//!
//! # Layout
//!
//! Each module imports only from those below it.
//!
//! | module | content |
//! |---|---|
//! | `windows/` | the same checks for a history that does not fit into memory |
//! | `judge/` | the list of all checkers, and how their findings become a verdict |
//! | `legacy/` | checks of events that only stored histories have |
//! | `application/`, `lanes/` | the model and the checks of one feature |
//! | `checks/` | one directory per guarantee |
//! | `measure/` | what a run did: its latency and availability, and the risky states that it reached |
//! | `model/` | facts that several checks share, and the permissions |
//! | `algorithms/` | graphs, ranks and parallelism |
//! | `verdict/` | the schema of `verdict.json` |
//!
//! Only the names that `examples/custom_test.rs` uses are a stable API.
#![forbid(unsafe_code)]

mod algorithms;
pub mod application;
mod checks;
#[cfg(test)]
#[allow(dead_code, reason = "the tests of the diagnosis and of the reports use the rest")]
mod fixture;
mod judge;
pub mod lanes;
mod legacy;
mod measure;
pub mod model;
mod verdict;
mod windows;

pub use checks::coverage::libraries::{DIRECT_READS_FEATURE, LIBRDKAFKA_FEATURE};
pub use checks::custom::{CustomChecker, CustomFindings, StoredChecker};
pub use checks::decisions::rule::Rule as ControllerRule;
pub use checks::liveness::expectation::{Violation, violations};
pub use judge::registry::{ANOMALIES, is_gray_box};
#[cfg(test)]
use judge::without_causes as judge;
pub use judge::{Detail, Options, judge_with, with_lane_checker};
pub use lanes::LaneSignature;
pub use measure::risky_states::RiskyStateTracker;
pub use measure::stats::{GapTracker, cluster_gaps, partition_gaps};
pub use model::decisions::state::describe_decision;
pub use model::survival::lost_records::{LostRecord, lost_records};
pub use verdict::Verdict;
pub use verdict::anomaly::{AnomalyKind, clause_of, definition_of, is_of_commits};
pub use verdict::application_ledger::ApplicationLedger;
pub use verdict::application_ledger::FailoverLedger;
pub use verdict::check_report::{CheckReport, CheckStatus};
pub use verdict::class::Class;
pub use verdict::event_times::times_of;
pub use verdict::exhaustive::MAX_OCCURRENCES;
pub use verdict::gaps::{Gap, GapOrigin};
pub use verdict::guarantees::{Durability, Visibility};
pub use verdict::lane_report::{FailedLaneCheck, LaneGap, LaneReport};
pub use verdict::ledger::{Ledger, TransactionLedger};
pub use verdict::ledger::{counted, first_of, is_zero, listed};
pub use verdict::names::{APPLICATION, DECISIONS_COMPLETE, OBLIGATIONS_PLAN, SCENARIO_STEPS};
pub use verdict::pairs::Pairs;
pub use verdict::sentence::Sentence;
pub use verdict::situation_report::SituationReport;
pub use verdict::stats::{Availability, FaultWindow, Latency, Outcomes, Stats};
pub use verdict::used_permission::UsedPermission;
pub use verdict::{Anomaly, CheckerReport, Example, MAX_EXAMPLES, SHORTAGE, Validity};
pub use verdict::{HOST_CHECKERS, RIG};
pub use windows::Windowing;
pub use windows::{CheckedWindow, check_in_windows};
