//! Compares behavior and performance across systems or stored runs.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `mod.rs` | selects the metrics to compare | yes |
//! | `bootstrap.rs` | medians, confidence intervals and significance | yes |
//! | `stored.rs` | loads a stored run as a sample | no |
//! | `table.rs` | text and Markdown output | yes |

mod bootstrap;
mod stored;
mod table;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::report::figures::{Figures, Latencies};
pub(crate) use bootstrap::Interval;
use bootstrap::{difference, difference_of_strangers, interval};
pub(crate) use stored::sample;
pub(crate) use table::{markdown, text};

/// The result and metrics of one run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Sample {
    /// Runs with the same seed are paired across columns.
    pub(crate) seed: u64,
    /// `valid`, `invalid`, `unknown`.
    pub(crate) verdict: String,
    /// Names of the anomalies that failed the run.
    pub(crate) anomalies: Vec<String>,
    pub(crate) figures: Figures,
}

/// The runs of one system or one nightly.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) samples: Vec<Sample>,
}

/// The comparison table.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Comparison {
    pub(crate) columns: Vec<String>,
    /// Number of runs per column.
    pub(crate) runs: Vec<usize>,
    /// Rows for verdicts, anomalies, error codes and elections.
    pub(crate) behaviour: Vec<Row>,
    /// Rows for latencies and recovery times, in milliseconds.
    pub(crate) speed: Vec<Row>,
}

/// One metric across all columns.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    /// One value per column, or `None` if the metric was not observed.
    pub(crate) values: Vec<Option<Interval>>,
    /// Per column, relative to the first: significantly higher (1), lower (-1) or neither (0).
    pub(crate) differences: Vec<i8>,
}

type Values = Vec<(u64, f64)>;

/// Compares `columns`, using `seed` for bootstrap resampling.
pub(crate) fn compare(columns: &[Column], seed: u64) -> Comparison {
    let row = |name: &str, value: &dyn Fn(&Sample) -> Option<f64>| {
        let of = |column: &Column| -> Values {
            let known = |sample: &Sample| Some((sample.seed, value(sample)?));
            column.samples.iter().filter_map(known).collect()
        };
        of_values(name, &columns.iter().map(of).collect::<Vec<_>>(), seed)
    };
    let samples = || columns.iter().flat_map(|column| &column.samples);
    let mut behaviour = vec![
        row("valid runs, of 100", &|sample| share(sample.verdict == "valid")),
        row("unknown runs, of 100", &|sample| share(sample.verdict == "unknown")),
    ];
    let anomalies: BTreeSet<&String> = samples().flat_map(|sample| &sample.anomalies).collect();
    for name in anomalies {
        let found = |sample: &Sample| share(sample.anomalies.contains(name));
        behaviour.push(row(&format!("runs with {name}, of 100"), &found));
    }
    for (name, count) in COUNTS {
        behaviour.push(row(name, &|sample| Some(count(&sample.figures) as f64)));
    }
    let errors: BTreeSet<&String> =
        samples().flat_map(|sample| sample.figures.errors.keys()).collect();
    for name in errors {
        let count =
            |sample: &Sample| Some(sample.figures.errors.get(name).copied().unwrap_or(0) as f64);
        behaviour.push(row(&format!("error: {name}"), &count));
    }
    let mut times = vec![
        row("longest time without an acknowledged send", &|one| one.figures.longest_gap_ms),
        row("recovery after the last heal", &|one| one.figures.recovery_ms),
    ];
    for (name, latency) in LATENCIES {
        times.push(row(&format!("no fault: {name}"), &|one| latency(&one.figures.quiet)));
    }
    let faults: BTreeSet<&String> =
        samples().flat_map(|sample| sample.figures.faults.keys()).collect();
    for fault in faults {
        let under = |sample: &Sample| sample.figures.faults.get(fault).cloned();
        times.push(row(&format!("{fault}: longest time without an acknowledged send"), &|one| {
            under(one)?.longest_gap_ms
        }));
        times.push(row(&format!("{fault}: until the first acknowledged send"), &|one| {
            under(one)?.first_ok_ms
        }));
        times.push(row(&format!("{fault}: from the heal to whole ISRs"), &|one| {
            under(one)?.whole_isr_ms
        }));
        for (name, latency) in LATENCIES {
            times.push(row(&format!("{fault}: {name}"), &|one| latency(&under(one)?.latencies)));
        }
    }
    let is_there = |row: &Row| row.values.iter().flatten().any(|value| value.high > 0.0);
    behaviour.retain(is_there);
    times.retain(is_there);
    Comparison {
        columns: columns.iter().map(|column| column.name.clone()).collect(),
        runs: columns.iter().map(|column| column.samples.len()).collect(),
        behaviour,
        speed: times,
    }
}

/// A metric's name and accessor.
type Named<T, V> = (&'static str, fn(&T) -> V);

const COUNTS: [Named<Figures, u64>; 3] = [
    ("changes of an ISR", |figures| figures.isr_changes),
    ("new leader epochs", |figures| figures.elections),
    ("partitions given or taken in groups", |figures| figures.rebalances),
];

const LATENCIES: [Named<Latencies, Option<f64>>; 4] = [
    ("send p50", |latencies| latencies.send_p50_ms),
    ("send p99", |latencies| latencies.send_p99_ms),
    ("end to end p50", |latencies| latencies.end_to_end_p50_ms),
    ("end to end p99", |latencies| latencies.end_to_end_p99_ms),
];

#[expect(clippy::unnecessary_wraps, reason = "shaped like all figures")]
fn share(is_so: bool) -> Option<f64> {
    Some(if is_so { 100.0 } else { 0.0 })
}

fn of_values(name: &str, columns: &[Values], seed: u64) -> Row {
    let values = |values: &Values| values.iter().map(|(_, value)| *value).collect::<Vec<_>>();
    let first: BTreeMap<u64, f64> = columns.first().into_iter().flatten().copied().collect();
    let against_first = |other: &Values| {
        let pair = |(seed, value): &(u64, f64)| Some((*first.get(seed)?, *value));
        let pairs: Vec<(f64, f64)> = other.iter().filter_map(pair).collect();
        if pairs.is_empty() {
            let first: Vec<f64> = first.values().copied().collect();
            return difference_of_strangers(&first, &values(other), seed);
        }
        difference(&pairs, seed)
    };
    // Use the mean for percentages, because the median would hide a minority of failed runs.
    let is_share = name.ends_with("of 100");
    let of = |column: &Values| {
        let values = values(column);
        let interval = interval(&values, seed)?;
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        Some(if is_share { Interval { median: mean, ..interval } } else { interval })
    };
    Row {
        name: name.to_owned(),
        values: columns.iter().map(of).collect(),
        differences: columns.iter().map(against_first).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, p99: [f64; 4], error: Option<&str>) -> Column {
        let samples = p99.into_iter().zip(1..).map(|(p99, seed)| Sample {
            seed,
            verdict: if error.is_some() && seed == 1 { "invalid" } else { "valid" }.to_owned(),
            anomalies: Vec::new(),
            figures: Figures {
                quiet: Latencies { send_p99_ms: Some(p99), ..Latencies::default() },
                errors: error.map(|error| (error.to_owned(), 3)).into_iter().collect(),
                ..Figures::default()
            },
        });
        Column { name: name.to_owned(), samples: samples.collect() }
    }

    #[test]
    fn comparison_separates_behavior_from_speed_and_marks_significant_rows() {
        let columns = [
            column("a", [5.0, 6.0, 5.5, 5.2], None),
            column("b", [15.0, 16.0, 19.0, 15.2], Some("send not-leader")),
            column("c", [5.1, 5.9, 5.4, 5.3], None),
        ];
        let comparison = compare(&columns, 1);
        let row = |rows: &[Row], name: &str| rows.iter().find(|row| row.name == name).cloned();
        let speed = row(&comparison.speed, "no fault: send p99").unwrap();
        assert_eq!(speed.differences, [0, 1, 0]);
        let valid = row(&comparison.behaviour, "valid runs, of 100").unwrap();
        assert_eq!(valid.values[1].unwrap().median.to_bits(), 75.0_f64.to_bits());
        assert!(row(&comparison.behaviour, "error: send not-leader").is_some());
        assert!(row(&comparison.speed, "recovery after the last heal").is_none(), "never seen");
        let formatted = text(&comparison);
        assert!(formatted.lines().all(|line| line.chars().count() <= 100), "{formatted}");
        assert!(markdown(&comparison).contains("| no fault: send p99 |"));
    }
}
