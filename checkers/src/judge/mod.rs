//! Runs every checker on a history.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use history::lane::LaneValue;
use history::{At, History};

use crate::algorithms::parallel;
use crate::checks::custom::CustomChecker;
use crate::checks::findings::Findings;
use crate::judge::registry::{built_in, crashed};
use crate::lanes::{self, Recognize};
use crate::measure::risky_states;
use crate::measure::stats::{self, PartitionStats, Readers};
use crate::model::order::Orders;
use crate::verdict::lane_report::LaneReport;
use crate::verdict::sentence::Sentence;
use crate::verdict::stats::Stats;
use crate::verdict::{Verdict, citations, event_times, exhaustive};

/// How to check a history.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// The checkers that run after the built-in ones.
    pub custom: &'a [&'a dyn CustomChecker],
    /// The anomalies and classes that do not affect the result, besides those that the history
    /// itself allows.
    pub allow: &'a [String],
    pub detail: Detail,
}

/// How much a verdict has besides its result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// No statistics and risky states, which take most of a small history's time.
    FindingsOnly,
    #[default]
    Usual,
    /// Up to [`MAX_OCCURRENCES`](crate::MAX_OCCURRENCES) examples per anomaly, and none of allowed
    /// occurrences. The check uses one thread.
    Exhaustive,
}

impl From<Detail> for Options<'_> {
    fn from(detail: Detail) -> Self {
        Self { detail, ..Self::default() }
    }
}

/// Checks a history. The verdict depends only on the arguments, and is unknown for an empty history.
///
/// `recognize` gives the failures of lanes the signatures of their causes. `diagnosis::judge` passes
/// the one that stored verdicts have.
pub fn judge_with(history: &History, options: &Options<'_>, recognize: Recognize) -> Verdict {
    match options.detail {
        Detail::FindingsOnly => {
            let (suite, orders) = (built_in(history), Orders::new(history));
            let findings = orders.map(|order| suite.check_partition(order));
            let findings = suite.check_history(&orders, history, recognize, findings);
            suite.verdict(findings, options.custom, history, options.allow)
        }
        Detail::Usual => with_stats(history, options, recognize),
        Detail::Exhaustive => exhaustive::run(|| with_stats(history, options, recognize)),
    }
}

/// Checks a history without lanes, or one whose signatures need not name causes.
pub(crate) fn without_causes(history: &History, options: &Options<'_>) -> Verdict {
    judge_with(history, options, |_, _| None)
}

fn with_stats(
    history: &History,
    &Options { custom, allow, .. }: &Options<'_>,
    recognize: Recognize,
) -> Verdict {
    let coverage = || (risky_states::risky_states(history), risky_states::combinations(history));
    let work = || parallel::join(|| analyze(history, recognize), || catch(coverage));
    let ((findings, stats), risky_states) = match catch(|| parallel::with_pool(history, work)) {
        Ok(results) => results,
        Err(panic) => return crashed(Verdict::default(), "version-order", &*panic),
    };
    let mut verdict = built_in(history).verdict(findings, custom, history, allow);
    event_times::set_example_times(&mut verdict, history);
    verdict.episodes.clone_from(&history.episodes);
    match risky_states {
        Ok(covered) => (verdict.situations, verdict.combinations) = covered,
        Err(panic) => verdict = crashed(verdict, "situations", &*panic),
    }
    match stats {
        Ok((stats, warnings)) => {
            verdict.stats = Stats { warnings, ..stats };
            citations::cite(&mut verdict, history);
            verdict
        }
        Err(panic) => crashed(verdict, "stats", &*panic),
    }
}

/// Gives `test` a function that checks the events of one lane under the faults of `history`.
pub fn with_lane_checker<T>(
    history: &History,
    recognize: Recognize,
    test: impl FnOnce(&dyn Fn(&[At<LaneValue>]) -> LaneReport) -> T,
) -> T {
    lanes::with_checker(history, recognize, test)
}

/// Computes findings, statistics and warnings together, so that each version order is built only
/// once. A panic in the statistics does not discard the findings.
fn analyze(
    history: &History,
    recognize: Recognize,
) -> (Vec<Findings>, thread::Result<(Stats, Vec<Sentence>)>) {
    let (orders, readers) = parallel::join(|| Orders::new(history), || Readers::new(history));
    let partitions = orders.map(|order| {
        (built_in(history).check_partition(order), catch(|| PartitionStats::new(order, &readers)))
    });
    let (findings, partition_stats): (Vec<_>, Vec<_>) = partitions.into_iter().unzip();
    parallel::join(
        || built_in(history).check_history(&orders, history, recognize, findings),
        || {
            let mut stats = catch(|| stats::measure(history))?;
            for partition in partition_stats {
                partition?.add_to(&mut stats);
            }
            let warnings = catch(|| stats::warnings(history, &stats))?;
            Ok((stats, warnings))
        },
    )
}

fn catch<T>(work: impl FnOnce() -> T) -> thread::Result<T> {
    catch_unwind(AssertUnwindSafe(work))
}
pub(crate) mod registry;
