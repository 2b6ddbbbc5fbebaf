//! Compares a benchmark with a baseline and tests each change for significance.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use report::statistics::{Samples, Shift, Spread, spread, welch_test};
use rig::process::exit::Exit;
use serde::Serialize;

use super::conditions::{Difference, differences};
use super::metric::{Better, METRICS, Measure, Metric, STORED_ONLY};
use super::stored::{StoredBench, StoredMeasurement};

/// The result of comparing two benchmarks.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Comparison {
    /// The baseline.
    pub old: Origin,
    pub new: Origin,
    /// Differences in conditions, which make the changes less meaningful.
    pub differences: Vec<Difference>,
    /// Metrics present on both sides, in table order.
    pub changes: Vec<Change>,
    /// Systems, cases or metrics with results only in the baseline.
    pub(crate) only_old: Vec<String>,
    /// Systems, cases or metrics with results only in the new benchmark.
    pub(crate) only_new: Vec<String>,
    /// Cases that failed in at least one round.
    pub(crate) failures: Vec<Failures>,
    /// Metrics that this build does not measure. They are not compared, because it does not
    /// know whether higher or lower is better.
    pub(crate) unknown_metrics: BTreeSet<String>,
}

/// The source of one side of a comparison.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Origin {
    /// The path of the stored benchmark, or `None` for the current run.
    pub file: Option<PathBuf>,
    /// UTC, RFC 3339.
    pub started_at: String,
    /// Number of rounds started.
    pub(crate) rounds: u32,
    /// One-minute load average before the first trial.
    pub(crate) load_1min_before: Option<f64>,
}

/// The change in one metric of one system.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Change {
    /// The system's label in both plans.
    pub system: String,
    pub measure: Measure,
    pub case: String,
    /// Metric name, including the unit.
    pub metric: &'static str,
    /// Display label.
    #[serde(skip)]
    pub label: &'static str,
    pub(crate) better: Better,
    pub old: Spread,
    pub new: Spread,
    /// Relative change of the median. `None` if the old median is zero.
    pub(crate) difference_percent: Option<f64>,
    pub(crate) finding: Finding,
}

/// The classification of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Finding {
    /// A significant improvement.
    Better,
    /// A significant regression.
    Worse,
    /// Not significant given the variation between rounds.
    WithinNoise,
    /// There are too few rounds to test the change.
    TooFewRounds,
}

/// The number of rounds in which a case failed, on each side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Failures {
    /// System, measure and case.
    pub what: String,
    pub old: usize,
    pub new: usize,
}

/// System, measure and case.
type Case<'a> = (&'a str, &'a str, &'a str);

/// One benchmark's per-round values, by case and metric.
struct Side<'a>(BTreeMap<Case<'a>, BTreeMap<&'a str, Vec<f64>>>);

pub fn compare(old: &StoredBench, new: &StoredBench) -> Comparison {
    let (before, after) = (Side::of(old), Side::of(new));
    let cases = cases(new, old);
    let measured = cases.iter().flat_map(|case| {
        METRICS.iter().filter(|metric| metric.measure.name() == case.1).filter_map(|metric| {
            let baseline = before.values(*case, metric.name)?.to_vec();
            let candidate = after.values(*case, metric.name)?.to_vec();
            Some(((*case, metric), Samples { baseline, candidate }))
        })
    });
    let (rows, samples): (Vec<_>, Vec<_>) = measured.unzip();
    let tested = rows.into_iter().zip(&samples).zip(welch_test(&samples));
    let changes = tested
        .filter_map(|(((case, metric), samples), shift)| change(case, metric, samples, shift));
    let unknown = cases.iter().flat_map(|case| {
        let on_both = before.names(*case).filter(|name| after.names(*case).any(|it| it == *name));
        on_both.filter(|name| !is_known(case.1, name)).map(|name| format!("{} {name}", case.1))
    });
    Comparison {
        old: Origin::of(old),
        new: Origin::of(new),
        differences: differences(old, new),
        changes: changes.collect(),
        only_old: before.without(&after, &cases),
        only_new: after.without(&before, &cases),
        failures: cases.iter().filter_map(|case| failures(*case, old, new)).collect(),
        unknown_metrics: unknown.collect(),
    }
}

fn is_known(measure: &str, name: &str) -> bool {
    let mut known = METRICS.iter().map(|metric| (metric.measure, metric.name)).chain(STORED_ONLY);
    known.any(|it| (it.0.name(), it.1) == (measure, name))
}

/// Returns the distinct cases of both sides, ordered by system and then by measure.
fn cases<'a>(new: &'a StoredBench, old: &'a StoredBench) -> Vec<Case<'a>> {
    let mut seen = BTreeSet::new();
    let mut cases: Vec<Case<'a>> =
        taken(new).chain(taken(old)).map(|(case, _)| case).filter(|it| seen.insert(*it)).collect();
    let systems: Vec<&str> = cases.iter().map(|case| case.0).collect();
    cases.sort_by_key(|(system, measure, _)| {
        let measure = Measure::ALL.into_iter().position(|known| known.name() == *measure);
        (systems.iter().position(|one| one == system), measure.unwrap_or(usize::MAX))
    });
    cases
}

fn taken(bench: &StoredBench) -> impl Iterator<Item = (Case<'_>, &StoredMeasurement)> {
    bench.turns.iter().flat_map(|turn| {
        turn.measurements.iter().map(|one| ((&*turn.system, &*one.measure, &*one.case), one))
    })
}

fn failures(case: Case<'_>, old: &StoredBench, new: &StoredBench) -> Option<Failures> {
    let failed = |bench| taken(bench).filter(|(it, one)| *it == case && one.has_failed()).count();
    let (system, measure, name) = case;
    Some(Failures {
        what: format!("{system} {measure} {name}"),
        old: failed(old),
        new: failed(new),
    })
    .filter(|failures| failures.old + failures.new > 0)
}

fn change(case: Case<'_>, metric: &Metric, samples: &Samples<f64>, shift: Shift) -> Option<Change> {
    let (before, after) = (spread(&samples.baseline)?, spread(&samples.candidate)?);
    // The t-test compares means. If an outlier moves the mean and the median in different
    // directions, treat the change as noise.
    let finding = match (shift, after.median.total_cmp(&before.median), metric.better) {
        (Shift::TooFewSamples, ..) => Finding::TooFewRounds,
        (Shift::Higher, Ordering::Greater, Better::Higher)
        | (Shift::Lower, Ordering::Less, Better::Lower) => Finding::Better,
        (Shift::Higher, Ordering::Greater, _) | (Shift::Lower, Ordering::Less, _) => Finding::Worse,
        _ => Finding::WithinNoise,
    };
    Some(Change {
        system: case.0.to_owned(),
        measure: metric.measure,
        case: case.2.to_owned(),
        metric: metric.name,
        label: metric.label,
        better: metric.better,
        old: before,
        new: after,
        difference_percent: Some((after.median / before.median - 1.0) * 100.0)
            .filter(|percent| percent.is_finite()),
        finding,
    })
}

impl<'a> Side<'a> {
    fn of(bench: &'a StoredBench) -> Self {
        let mut all: BTreeMap<Case<'a>, BTreeMap<&'a str, Vec<f64>>> = BTreeMap::new();
        for (case, measurement) in taken(bench) {
            let numbers = all.entry(case).or_default();
            for (name, value) in &measurement.values {
                // Null values cannot be compared.
                if let Some(value) = value {
                    numbers.entry(name).or_default().push(*value);
                }
            }
        }
        Self(all)
    }

    fn values(&self, case: Case<'a>, name: &str) -> Option<&[f64]> {
        self.0.get(&case)?.get(name).map(Vec::as_slice)
    }

    fn names(&self, case: Case<'a>) -> impl Iterator<Item = &'a str> + '_ {
        self.0.get(&case).into_iter().flat_map(|numbers| numbers.keys().copied())
    }

    /// Lists the systems, cases and metrics that have values here but not in `other`.
    fn without(&self, other: &Self, cases: &[Case<'a>]) -> Vec<String> {
        let mut found: Vec<String> = Vec::new();
        for case @ (system, measure, name) in cases.iter().copied() {
            if self.names(case).next().is_none() {
                continue;
            }
            let has_system =
                other.0.iter().any(|(case, numbers)| case.0 == system && !numbers.is_empty());
            if !has_system {
                found.push(system.to_owned());
            } else if other.names(case).next().is_none() {
                found.push(format!("{system} {measure} {name}"));
            } else {
                let missing = self.names(case).filter(|name| other.values(case, name).is_none());
                found.extend(missing.map(|metric| format!("{system} {measure} {name} {metric}")));
            }
        }
        // Remove duplicates: a missing system was added once for each of its cases.
        found.dedup();
        found
    }
}

impl Origin {
    fn of(bench: &StoredBench) -> Self {
        Self {
            file: bench.file.clone(),
            started_at: bench.started_at.clone(),
            rounds: bench.turns.iter().map(|turn| turn.round).max().unwrap_or_default(),
            load_1min_before: bench.turns.first().and_then(|turn| turn.load_1min_before),
        }
    }
}

impl Comparison {
    /// Returns the significant regressions larger than `percent`.
    pub fn regressions(&self, percent: f64) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(move |change| {
            change.finding == Finding::Worse
                && change.difference_percent.is_none_or(|changed| changed.abs() > percent)
        })
    }

    /// Returns the exit status for `--fail-if-worse`. Without a regression larger than `percent`,
    /// the status is unknown if a new measurement failed or no metric has enough rounds.
    pub fn exit(&self, percent: f64) -> Exit {
        let is_judged = |change: &Change| change.finding != Finding::TooFewRounds;
        if self.regressions(percent).next().is_some() {
            Exit::Invalid
        } else if self.failures.iter().any(|it| it.new > 0) || !self.changes.iter().any(is_judged) {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::stored::StoredTurn;

    /// Builds a benchmark from (system, measure, case, metric, per-round values). An empty metric
    /// name denotes a failed measurement.
    pub(crate) fn bench(taken: &[(&str, &str, &str, &str, &[f64])]) -> StoredBench {
        let turns = taken.iter().flat_map(|(system, measure, case, metric, values)| {
            (1..).zip(*values).map(move |(round, value)| StoredTurn {
                round,
                system: (*system).to_owned(),
                load_1min_before: Some(0.5),
                measurements: vec![StoredMeasurement {
                    measure: (*measure).to_owned(),
                    case: (*case).to_owned(),
                    values: (!metric.is_empty())
                        .then(|| ((*metric).to_owned(), Some(*value)))
                        .into_iter()
                        .collect(),
                }],
            })
        });
        StoredBench { turns: turns.collect(), ..StoredBench::default() }
    }

    /// System, metric, old and new median, difference in percent, finding.
    type Described<'a> = (&'a str, &'a str, f64, f64, Option<f64>, Finding);

    fn describe(change: &Change) -> Described<'_> {
        let Change { system, metric, old, new, difference_percent, finding, .. } = change;
        (system, metric, old.median, new.median, *difference_percent, *finding)
    }

    #[test]
    fn comparison_classifies_change_of_each_metric() {
        let old = bench(&[
            ("b", "produce", "1KiB", "throughput_mb_per_s", &[39.0, 40.0, 41.0]),
            ("b", "start", "cold", "cold_start_ms", &[99.0, 100.0, 101.0]),
            ("a", "produce", "1KiB", "throughput_mb_per_s", &[39.0, 40.0, 41.0]),
            ("a", "consume", "1KiB", "throughput_mb_per_s", &[39.0, 40.0, 41.0]),
            ("a", "latency", "500/s", "ack_p50_ms", &[0.0, 0.0]),
        ]);
        let new = bench(&[
            ("a", "produce", "1KiB", "throughput_mb_per_s", &[49.0, 50.0, 51.0]),
            ("a", "consume", "1KiB", "throughput_mb_per_s", &[10.0, 50.0, 55.0]),
            ("a", "latency", "500/s", "ack_p50_ms", &[1.0, 1.0]),
            ("b", "produce", "1KiB", "throughput_mb_per_s", &[30.0]),
            ("b", "start", "cold", "cold_start_ms", &[124.0, 125.0, 126.0]),
        ]);
        assert_eq!(
            compare(&old, &new).changes.iter().map(describe).collect::<Vec<_>>(),
            [
                ("a", "throughput_mb_per_s", 40.0, 50.0, Some(25.0), Finding::Better),
                ("a", "throughput_mb_per_s", 40.0, 50.0, Some(25.0), Finding::WithinNoise),
                ("a", "ack_p50_ms", 0.0, 1.0, None, Finding::TooFewRounds),
                ("b", "cold_start_ms", 100.0, 125.0, Some(25.0), Finding::Worse),
                ("b", "throughput_mb_per_s", 40.0, 30.0, Some(-25.0), Finding::TooFewRounds),
            ]
        );
    }

    #[test]
    fn unmatched_results_are_grouped_by_system_or_case() {
        let two = [1.0, 1.0];
        let old = bench(&[
            ("a", "start", "cold", "cold_start_ms", &two),
            ("a", "start", "cold", "boot_ms", &two),
            ("a", "start", "cold", "old_ms", &two),
            ("a", "produce", "1KiB", "throughput_mb_per_s", &two),
            ("a", "latency", "500/s", "ack_p50_ms", &two),
            ("kafka", "start", "cold", "cold_start_ms", &two),
            ("kafka", "memory", "idle", "rss_sum_mib", &two),
            ("dead", "start", "cold", "cold_start_ms", &two),
        ]);
        let new = bench(&[
            ("a", "start", "cold", "cold_start_ms", &two),
            ("a", "start", "cold", "boot_ms", &two),
            ("a", "produce", "10KiB", "throughput_mb_per_s", &two),
            ("a", "latency", "500/s", "", &two),
            ("dead", "start", "cold", "", &two),
        ]);
        let comparison = compare(&old, &new);
        assert_eq!(
            comparison.only_old,
            ["a start cold old_ms", "a produce 1KiB", "a latency 500/s", "dead", "kafka"]
        );
        assert_eq!(comparison.only_new, ["a produce 10KiB"]);
        let failed = |what: &str| Failures { what: what.to_owned(), old: 0, new: 2 };
        assert_eq!(comparison.failures, ["a latency 500/s", "dead start cold"].map(failed));
        assert_eq!(comparison.unknown_metrics, ["start boot_ms".to_owned()].into());
        assert_eq!(comparison.changes.len(), 1);
    }

    #[test]
    fn exit_is_invalid_only_for_regression_above_threshold() {
        let of = |values: &[f64]| bench(&[("a", "start", "cold", "cold_start_ms", values)]);
        let exit = |old: &[f64], new: &[f64], percent| compare(&of(old), &of(new)).exit(percent);
        let (old, slower) = ([99.0, 100.0, 101.0], [109.0, 110.0, 111.0]);
        assert_eq!(exit(&old, &slower, 0.0), Exit::Invalid);
        assert_eq!(exit(&old, &slower, 15.0), Exit::Valid);
        assert_eq!(exit(&slower, &old, 0.0), Exit::Valid);
        assert_eq!(exit(&old, &[200.0], 0.0), Exit::Unknown, "one round is not enough");
        let failed = bench(&[
            ("a", "start", "cold", "cold_start_ms", &old),
            ("b", "start", "cold", "", &old),
        ]);
        let both = bench(&[
            ("a", "start", "cold", "cold_start_ms", &old),
            ("b", "start", "cold", "cold_start_ms", &old),
        ]);
        assert_eq!(compare(&both, &failed).exit(0.0), Exit::Unknown);
        assert_eq!(compare(&failed, &both).exit(0.0), Exit::Valid);
    }

    #[test]
    fn stored_rate_in_records_is_known_only_for_the_measurements_that_have_it() {
        assert!(is_known("fetch", "throughput_records_per_s"));
        assert!(!is_known("latency", "throughput_records_per_s"));
    }
}
