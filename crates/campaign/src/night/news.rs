//! Detects the changes since earlier nightlies, which `summary.json` lists.

use std::collections::BTreeSet;

use report::figures::Figures;
use report::statistics::{Experiment, Samples, Shift, permutation_test, spread};
use serde::Serialize;

use super::entry::{Entry, Why};
use crate::result::Outcome;

/// Minimum number of earlier nightlies with a metric before a regression is reported.
const MIN_NIGHTS: usize = 3;
/// Minimum ratio to the slowest earlier nightly that counts as a regression.
const MIN_RATIO: f64 = 1.25;
/// Minimum absolute increase that counts as a regression.
const MIN_MS: f64 = 50.0;

/// Kinds of change, most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// A seed that passed earlier now fails, which suggests a change in the system or its configs.
    SeedFailsNow,
    /// The test case has an anomaly that it did not have before.
    NewFailure,
    /// The test case ran before but is now unavailable.
    CannotRun,
    /// A metric is worse than in all earlier nightlies.
    Slower,
    /// A seed that failed last time now passes.
    PassesAgain,
}

/// One change since earlier nightlies.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct News<'a> {
    pub change: Change,
    /// Description of the change.
    #[serde(rename = "told")]
    pub detail: String,
    /// The run that shows the change.
    #[serde(flatten)]
    pub entry: &'a Entry,
}

/// Compares `tonight` with the earlier `nights`, which are ordered newest first.
pub(crate) fn news<'a>(tonight: &'a [Entry], nights: &[Vec<Entry>]) -> Vec<News<'a>> {
    let mut news = Vec::new();
    let mut reported: BTreeSet<(&str, String)> = BTreeSet::new();
    // Among runs with the same anomalies, prefer one whose seed passed before.
    for seeds_that_passed in [true, false] {
        for entry in tonight.iter().filter(|entry| entry.outcome == Outcome::Failed) {
            let names = entry.anomalies.join(", ");
            let before = || nights.iter().flatten().filter(|other| other.case == entry.case);
            let change = if seeds_that_passed {
                let passed =
                    |other: &Entry| other.seed == entry.seed && other.outcome == Outcome::Passed;
                before().any(passed).then_some(Change::SeedFailsNow)
            } else {
                let known: BTreeSet<&String> =
                    before().flat_map(|other| &other.anomalies).collect();
                let is_new = entry.anomalies.iter().any(|name| !known.contains(name));
                is_new.then_some(Change::NewFailure)
            };
            // Report at most one newly failing seed per test case.
            let once = if seeds_that_passed { String::new() } else { names.clone() };
            if let Some(change) = change
                && !reported.contains(&(&entry.case, String::new()))
                && reported.insert((&entry.case, once))
            {
                news.push(News { change, detail: format!("{names}: {}", entry.detail), entry });
            }
        }
    }
    let cases: BTreeSet<&str> = tonight.iter().map(|entry| entry.case.as_str()).collect();
    for case in cases {
        let of_case: Vec<&Entry> = tonight.iter().filter(|entry| entry.case == case).collect();
        let runs = |other: &Entry| other.case == case && other.outcome != Outcome::Unavailable;
        let ran = nights.iter().flatten().any(runs);
        if let (true, Some(entry)) =
            (ran, of_case.iter().find(|entry| entry.outcome == Outcome::Unavailable))
        {
            news.push(News { change: Change::CannotRun, detail: entry.detail.clone(), entry });
        }
        let again =
            |entry: &&&Entry| entry.why == Why::FailedLately && entry.outcome == Outcome::Passed;
        if let Some(entry) = of_case.iter().find(again) {
            let detail = format!("seed {}", entry.seed);
            news.push(News { change: Change::PassesAgain, detail, entry });
        }
    }
    news.extend(slower(tonight, nights));
    news.sort_by_key(|one| one.change);
    news
}

type Figure = (&'static str, fn(&Figures) -> Option<f64>);

const WATCHED: [Figure; 4] = [
    ("recovery", |figures| figures.recovery_ms),
    ("longest time without an acknowledged send", |figures| figures.longest_gap_ms),
    ("longest stall of one partition", |figures| figures.longest_partition_gap_ms),
    ("send p99 without a fault", |figures| figures.quiet.send_p99_ms),
];

/// Returns each test case's first metric that is significantly higher than in the earlier nightlies.
/// All test cases are tested together, so that a larger suite has no more false alarms.
fn slower<'a>(tonight: &'a [Entry], nights: &[Vec<Entry>]) -> Vec<News<'a>> {
    let cases: BTreeSet<&str> = tonight.iter().map(|entry| entry.case.as_str()).collect();
    let experiment = |case: &&str| -> Experiment {
        let samples = WATCHED.iter().map(|figure| Samples {
            baseline: nights.iter().flat_map(|night| values(night, case, figure)).collect(),
            candidate: values(tonight, case, figure),
        });
        samples.collect()
    };
    // A fixed seed makes the summary a function of the stored nights.
    let shifts = permutation_test(&cases.iter().map(experiment).collect::<Vec<_>>(), 0);
    let found = cases.iter().zip(shifts).filter_map(|(case, shifts)| {
        let mut higher = WATCHED.iter().zip(shifts).filter(|(_, shift)| *shift == Shift::Higher);
        higher.find_map(|(figure, _)| regression(tonight, nights, case, figure))
    });
    found.collect()
}

fn values(night: &[Entry], case: &str, (_, value): &Figure) -> Vec<Option<f64>> {
    let runs = night.iter().filter(|entry| entry.case == case);
    runs.filter_map(|entry| entry.figures.as_ref()).map(value).collect()
}

/// Describes a significant increase if it is also large. The runs of one night share a host and its
/// load, so nights differ significantly without any change to the system.
fn regression<'a>(
    tonight: &'a [Entry],
    nights: &[Vec<Entry>],
    case: &str,
    figure: &Figure,
) -> Option<News<'a>> {
    let summarize = |night: &[Entry]| {
        spread(&values(night, case, figure).into_iter().flatten().collect::<Vec<_>>())
    };
    let now = summarize(tonight)?;
    let earlier: Vec<_> = nights.iter().filter_map(|night| summarize(night)).collect();
    let slowest = earlier.iter().map(|night| night.median).fold(0.0, f64::max);
    if earlier.len() < MIN_NIGHTS || now.median < (slowest * MIN_RATIO).max(slowest + MIN_MS) {
        return None;
    }
    let (name, value) = figure;
    let is_worst = |entry: &&Entry| entry.figures.as_ref().and_then(value) >= Some(now.max);
    let entry = tonight.iter().filter(|entry| entry.case == case).find(is_worst)?;
    let detail = format!(
        "{name}: {:.0} ms (median of {} runs), previously at most {slowest:.0} ms ({} runs)",
        now.median,
        now.values,
        earlier.iter().map(|night| night.values).sum::<usize>()
    );
    Some(News { change: Change::Slower, detail, entry })
}

#[cfg(test)]
mod tests {
    use rand::RngExt as _;

    use super::*;

    fn entry(case: &str, seed: u64, anomalies: &[&str]) -> Entry {
        let outcome = if anomalies.is_empty() { Outcome::Passed } else { Outcome::Failed };
        let anomalies = anomalies.iter().map(|name| (*name).to_owned()).collect();
        Entry { seed, anomalies, ..Entry::example(case, outcome) }
    }

    fn changes(tonight: &[Entry], nights: &[Vec<Entry>]) -> Vec<(Change, u64)> {
        news(tonight, nights).iter().map(|one| (one.change, one.entry.seed)).collect()
    }

    #[test]
    fn newly_failing_seed_ranks_first_and_known_failures_are_omitted() {
        let before =
            vec![entry("a", 1, &[]), entry("a", 2, &["duplicate"]), entry("b", 3, &["lost-write"])];
        let tonight = [
            entry("a", 7, &["lost-write"]),
            entry("a", 1, &["lost-write"]),
            entry("a", 8, &["duplicate"]),
            entry("b", 9, &["lost-write"]),
            entry("c", 10, &["lost-write"]),
            Entry { why: Why::FailedLately, ..entry("b", 3, &[]) },
        ];
        assert_eq!(
            changes(&tonight, &[before]),
            [(Change::SeedFailsNow, 1), (Change::NewFailure, 10), (Change::PassesAgain, 3)]
        );
    }

    #[test]
    fn regression_must_exceed_all_previous_nightly_medians() {
        let with = |seed, ms: f64| Entry {
            figures: Some(Figures { recovery_ms: Some(ms), ..Figures::default() }),
            ..entry("a", seed, &[])
        };
        let night = |ms: f64| vec![with(1, ms), with(2, ms + 1.0), with(3, ms + 2.0)];
        let nights = [night(500.0), night(800.0), night(600.0)];
        assert_eq!(changes(&night(900.0), &nights), []);
        assert_eq!(changes(&night(1_100.0), &nights), [(Change::Slower, 3)]);
        assert_eq!(changes(&night(1_100.0), &nights[..2]), [], "too few earlier nights");
    }

    #[test]
    fn planted_regression_is_the_only_news_among_noisy_cases() {
        let mut rng = workloads::rng::stream(1, "nights");
        let mut night = |slowdown: f64| -> Vec<Entry> {
            let runs = (0..90).map(|seed| {
                let (case, noise) = (seed / 3, rng.random::<f64>());
                let ms =
                    if case == 0 { slowdown * (1.0 + noise / 2.0) } else { (4.0 * noise).exp() };
                let figures = Some(Figures { recovery_ms: Some(500.0 * ms), ..Figures::default() });
                Entry { figures, ..entry(&case.to_string(), seed, &[]) }
            });
            runs.collect()
        };
        let nights = [night(1.0), night(1.0), night(1.0)];
        assert_eq!(changes(&night(1.0), &nights), []);
        let found = changes(&night(2.0), &nights);
        assert!(matches!(found[..], [(Change::Slower, 0..3)]), "{found:?}");
    }

    #[test]
    fn unavailable_case_is_reported_only_if_it_ran_before() {
        let gone = Entry { outcome: Outcome::Unavailable, ..entry("a", 4, &[]) };
        assert_eq!(
            changes(std::slice::from_ref(&gone), &[vec![entry("a", 1, &[])]]),
            [(Change::CannotRun, 4)]
        );
        assert_eq!(changes(&[gone], &[]), []);
    }
}
