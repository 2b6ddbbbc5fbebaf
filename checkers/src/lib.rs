//! Checks a history for anomalies and produces a verdict.
#![forbid(unsafe_code)]

mod check_report;
mod checks;
mod citations;
mod class;
mod compat;
mod cursor;
mod custom;
mod event_times;
mod faults;
mod findings;
mod graph;
mod headline;
mod horizon;
mod ledger;
mod log_ends;
mod losses;
mod lost_records;
mod min_isr;
mod order;
mod parallel;
mod passes;
mod ranks;
mod removal;
mod starvation;
mod stats;
mod survival;
mod topic_ids;
mod verdict;

pub use check_report::{CheckReport, CheckStatus};
#[allow(deprecated, reason = "kept for compatibility")]
pub use checks::asked_in;
pub use checks::{ANOMALIES, Violation, is_gray_box, violations};
pub use class::Class;
pub use custom::{CustomChecker, CustomFindings};
pub use event_times::times_of;
pub use ledger::Ledger;
pub use lost_records::{LostRecord, lost_records};
pub use stats::{
    Availability, FaultWindow, FunctionStats, KeyStats, Latency, Outcomes, RealtimeLag, Stats,
};
pub use verdict::{Anomaly, CheckerReport, Example, MAX_EXAMPLES, SHORTAGE, Validity, Verdict};

use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};

use history::{History, ReadError};

use order::Orders;

/// Reads a plain or compressed history and checks it. The verdict depends only on the history, and
/// is unknown for an empty one.
///
/// # Errors
/// Fails on an I/O error or a malformed line.
pub fn check(reader: impl Read) -> Result<Verdict, ReadError> {
    History::read(reader).map(|history| judge(&history))
}

/// Checks a parsed history.
pub fn judge(history: &History) -> Verdict {
    judge_allowing(history, &[])
}

/// Like [`judge`], but the anomalies and classes named in `allow` do not affect the result, in
/// addition to those that the history itself allows.
pub fn judge_allowing(history: &History, allow: &[String]) -> Verdict {
    check_with_allowing(history, &[], allow)
}

/// Checks a parsed history with the built-in checkers and with `custom`.
pub fn check_with(history: &History, custom: &[&dyn CustomChecker]) -> Verdict {
    check_with_allowing(history, custom, &[])
}

/// Like [`check_with`], with `allow` as in [`judge_allowing`].
pub fn check_with_allowing(
    history: &History,
    custom: &[&dyn CustomChecker],
    allow: &[String],
) -> Verdict {
    let orders = match catch_unwind(AssertUnwindSafe(|| Orders::new(history))) {
        Ok(orders) => orders,
        Err(panic) => return checks::crashed(Verdict::default(), "version-order", &*panic),
    };
    let mut verdict = checks::run(custom, &orders, history, allow);
    event_times::set_example_times(&mut verdict, history);
    match catch_unwind(AssertUnwindSafe(|| stats::measure(&orders, history))) {
        Ok(stats) => {
            verdict.stats = stats;
            citations::cite(&mut verdict, history);
            verdict
        }
        Err(panic) => checks::crashed(verdict, "stats", &*panic),
    }
}
