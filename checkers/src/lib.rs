//! Checks a history for anomalies and produces a verdict.
#![forbid(unsafe_code)]

mod algorithms;
mod checks;
mod compat;
mod diagnosis;
mod model;
mod permissions;
mod stats;
mod verdict;
mod windows;

#[allow(deprecated, reason = "kept for compatibility")]
pub use checks::asked_in;
pub use checks::custom::{CustomChecker, CustomFindings};
pub use checks::{ANOMALIES, Violation, is_gray_box, violations};
pub use model::application::ledger::{ApplicationLedger, FailoverLedger};
pub use model::survival::lost_records::{LostRecord, lost_records};
pub use permissions::UsedPermission;
pub use stats::{
    Availability, FaultWindow, FunctionStats, GapTracker, KeyStats, Latency, Outcomes, RealtimeLag,
    Stats, cluster_gaps, partition_gaps,
};
pub use verdict::check_report::{CheckReport, CheckStatus};
pub use verdict::class::Class;
pub use verdict::event_times::times_of;
pub use verdict::exhaustive::{MAX_OCCURRENCES, judge_exhaustively};
pub use verdict::gaps::{Gap, GapOrigin};
pub use verdict::ledger::{Ledger, TransactionLedger};
pub use verdict::{Anomaly, CheckerReport, Example, MAX_EXAMPLES, SHORTAGE, Validity, Verdict};
pub use windows::{CheckedWindow, Windowing, check_in_windows};

/// Items that only Highwater's own crates use. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::checks::reader_of;
    pub use crate::verdict::anomaly::definition_of;

    pub mod diagnosis {
        pub use crate::diagnosis::*;
    }
}

use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use history::{History, ReadError};

use algorithms::parallel;
use checks::built_in;
use model::order::Orders;
use stats::{PartitionStats, Readers};
use verdict::findings::Findings;
use verdict::{citations, event_times};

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
    let (findings, stats) = match catch(|| parallel::with_pool(history, || analyze(history))) {
        Ok(results) => results,
        Err(panic) => return checks::crashed(Verdict::default(), "version-order", &*panic),
    };
    let mut verdict = built_in(history).verdict(findings, custom, history, allow);
    event_times::set_example_times(&mut verdict, history);
    match stats {
        Ok(stats) => {
            verdict.stats = stats;
            citations::cite(&mut verdict, history);
            verdict
        }
        Err(panic) => checks::crashed(verdict, "stats", &*panic),
    }
}

/// Computes findings and statistics together, so that each version order is built only once. A
/// panic in the statistics does not discard the findings.
fn analyze(history: &History) -> (Vec<Findings>, thread::Result<Stats>) {
    let (orders, readers) = parallel::join(|| Orders::new(history), || Readers::new(history));
    let partitions = orders.map(|order| {
        (built_in(history).check_partition(order), catch(|| PartitionStats::new(order, &readers)))
    });
    let (findings, partition_stats): (Vec<_>, Vec<_>) = partitions.into_iter().unzip();
    parallel::join(
        || built_in(history).check_history(&orders, history, findings),
        || {
            let mut stats = catch(|| stats::measure(history))?;
            for partition in partition_stats {
                partition?.add_to(&mut stats);
            }
            Ok(stats)
        },
    )
}

fn catch<T>(work: impl FnOnce() -> T) -> thread::Result<T> {
    catch_unwind(AssertUnwindSafe(work))
}
