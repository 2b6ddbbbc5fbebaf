//! Detects the changes since earlier nightlies, which the summary lists first.

use std::collections::BTreeSet;

use serde::Serialize;

use super::entry::{Entry, Why};
use crate::campaign::Outcome;
use crate::report::figures::Figures;

/// Minimum number of earlier nightlies with a metric before a regression is reported.
const NIGHTS_FOR_A_BAND: usize = 3;
/// Minimum number of runs with the metric in the current nightly.
const RUNS_FOR_A_MEDIAN: usize = 3;
/// Factor by which a regression must exceed every earlier nightly's median.
const BEYOND: f64 = 1.25;
/// Minimum absolute increase that counts as a regression.
const MIN_MS: f64 = 50.0;

/// Kinds of change, most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Change {
    /// A seed that passed earlier now fails, which suggests a change in the system or its configs.
    SeedFailsNow,
    /// The cell has an anomaly that it did not have before.
    NewFailure,
    /// The cell ran before but is now unavailable.
    CannotRun,
    /// A metric is worse than in all earlier nightlies.
    Slower,
    /// A seed that failed last time now passes.
    PassesAgain,
}

impl Change {
    /// Returns the description shown in reports.
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::SeedFailsNow => "fails with a seed that passed before",
            Self::NewFailure => "fails in a new way",
            Self::CannotRun => "cannot be run any more",
            Self::Slower => "is slower than in any night before",
            Self::PassesAgain => "passes again",
        }
    }

    /// Returns true if the change is a regression.
    pub(crate) const fn is_bad(self) -> bool {
        !matches!(self, Self::PassesAgain)
    }
}

/// One change since earlier nightlies.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct News<'a> {
    pub(crate) change: Change,
    /// Description of the change.
    #[serde(rename = "told")]
    pub(crate) detail: String,
    /// The run that shows the change.
    #[serde(flatten)]
    pub(crate) entry: &'a Entry,
}

/// Compares `tonight` with the earlier `nights`, which are ordered newest first.
pub(crate) fn news<'a>(tonight: &'a [Entry], nights: &[Vec<Entry>]) -> Vec<News<'a>> {
    let mut news = Vec::new();
    let mut reported: BTreeSet<(&str, String)> = BTreeSet::new();
    // Among runs with the same anomalies, prefer one whose seed passed before.
    for seeds_that_passed in [true, false] {
        for entry in tonight.iter().filter(|entry| entry.outcome == Outcome::Failed) {
            let names = entry.anomalies.join(", ");
            let before = || nights.iter().flatten().filter(|other| other.cell == entry.cell);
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
            // Report at most one newly failing seed per cell.
            let once = if seeds_that_passed { String::new() } else { names.clone() };
            if let Some(change) = change
                && !reported.contains(&(&entry.cell, String::new()))
                && reported.insert((&entry.cell, once))
            {
                news.push(News { change, detail: format!("{names}: {}", entry.detail), entry });
            }
        }
    }
    let cells: BTreeSet<&str> = tonight.iter().map(|entry| entry.cell.as_str()).collect();
    for cell in cells {
        let of_cell: Vec<&Entry> = tonight.iter().filter(|entry| entry.cell == cell).collect();
        let runs = |other: &Entry| other.cell == cell && other.outcome != Outcome::Unavailable;
        let ran = nights.iter().flatten().any(runs);
        if let (true, Some(entry)) =
            (ran, of_cell.iter().find(|entry| entry.outcome == Outcome::Unavailable))
        {
            news.push(News { change: Change::CannotRun, detail: entry.detail.clone(), entry });
        }
        let again =
            |entry: &&&Entry| entry.why == Why::FailedLately && entry.outcome == Outcome::Passed;
        if let Some(entry) = of_cell.iter().find(again) {
            let detail = format!("seed {}", entry.seed);
            news.push(News { change: Change::PassesAgain, detail, entry });
        }
        news.extend(slower(&of_cell, cell, nights));
    }
    news.sort_by_key(|one| one.change);
    news
}

type Figure = (&'static str, fn(&Figures) -> Option<f64>);

const WATCHED: [Figure; 3] = [
    ("recovery", |figures| figures.recovery_ms),
    ("longest time without an acknowledged send", |figures| figures.longest_gap_ms),
    ("send p99 without a fault", |figures| figures.quiet.send_p99_ms),
];

/// Returns the first metric whose median regressed against all earlier nightlies.
fn slower<'a>(tonight: &[&'a Entry], cell: &str, nights: &[Vec<Entry>]) -> Option<News<'a>> {
    WATCHED.iter().find_map(|(name, figure)| {
        let values = |entries: &mut dyn Iterator<Item = &Entry>| -> Vec<f64> {
            entries.filter_map(|entry| figure(entry.figures.as_ref()?)).collect()
        };
        let now = values(&mut tonight.iter().copied());
        if now.len() < RUNS_FOR_A_MEDIAN {
            return None;
        }
        let medians: Vec<f64> = nights
            .iter()
            .filter_map(|night| {
                median(values(&mut night.iter().filter(|entry| entry.cell == cell)))
            })
            .collect();
        if medians.len() < NIGHTS_FOR_A_BAND {
            return None;
        }
        let most = medians.into_iter().fold(0.0, f64::max);
        let now = median(now)?;
        if now <= most * BEYOND || now - most < MIN_MS {
            return None;
        }
        let worst = tonight.iter().copied().max_by(|one, other| {
            let of = |entry: &Entry| entry.figures.as_ref().and_then(figure).unwrap_or(0.0);
            of(one).total_cmp(&of(other))
        })?;
        let detail = format!("{name}: {now:.0} ms (median), previously at most {most:.0} ms");
        Some(News { change: Change::Slower, detail, entry: worst })
    })
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(cell: &str, seed: u64, anomalies: &[&str]) -> Entry {
        let outcome = if anomalies.is_empty() { Outcome::Passed } else { Outcome::Failed };
        let anomalies = anomalies.iter().map(|name| (*name).to_owned()).collect();
        Entry { seed, anomalies, ..Entry::example(cell, outcome) }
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
    fn unavailable_cell_is_reported_only_if_it_ran_before() {
        let gone = Entry { outcome: Outcome::Unavailable, ..entry("a", 4, &[]) };
        assert_eq!(
            changes(std::slice::from_ref(&gone), &[vec![entry("a", 1, &[])]]),
            [(Change::CannotRun, 4)]
        );
        assert_eq!(changes(&[gone], &[]), []);
    }
}
