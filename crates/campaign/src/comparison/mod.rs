//! Compares behavior and performance across systems or stored runs.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `mod.rs` | estimates and tests each metric | yes |
//! | `conclusion.rs` | the opening sentences | yes |
//! | `metrics.rs` | selects the metrics to compare | yes |
//! | `warnings.rs` | CPU contention, missing faults and other caveats | yes |
//! | `behavior/` | compares scenarios step by step | no |
//! | `stored.rs` | loads a stored run as a sample | no |
//! | `table.rs` | text, Markdown and HTML output | yes |

pub mod behavior;
mod conclusion;
mod metrics;
mod stored;
mod table;
mod warnings;

use checkers::Validity;
use metrics::{Metric, Unit, metrics};
use report::figures::Figures;
use report::statistics::{
    Experiment, Interval, Samples, Shift, median_interval, permutation_test, wilson_interval,
};
use serde::Serialize;
pub use stored::{differing_plans, sample};
pub use table::{markdown, page, text};

/// The result and metrics of one run.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub seed: u64,
    pub verdict: Validity,
    /// Names of the anomalies that failed the run.
    pub anomalies: Vec<String>,
    pub figures: Figures,
}

/// The runs of one system or one nightly.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    pub name: String,
    pub samples: Vec<Sample>,
}

/// The comparison table.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Comparison {
    /// The result in sentences.
    pub conclusion: Vec<String>,
    pub columns: Vec<String>,
    /// Number of runs per column.
    pub runs: Vec<usize>,
    /// Rows for verdicts, anomalies, error codes and elections.
    pub behaviour: Vec<Row>,
    /// Rows for latencies and recovery times, in milliseconds.
    pub speed: Vec<Row>,
    /// Conditions that make the rows less reliable.
    pub warnings: Vec<String>,
}

/// One metric across all columns.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    pub name: String,
    /// One value per column, or `None` if the metric was not observed.
    pub values: Vec<Option<Interval>>,
    /// Per column, relative to the first: significantly higher (1), lower (-1) or neither (0).
    pub differences: Vec<i8>,
    /// Per column, the number of runs that measured the metric.
    pub samples: Vec<usize>,
    /// Per column, true if there are too few runs to test it against the first.
    pub(crate) too_few_samples: Vec<bool>,
    /// The name in tables.
    #[serde(skip)]
    pub(crate) label: String,
    /// True if the values are percentages of the runs, which tables show as counts.
    #[serde(skip)]
    pub(crate) is_share: bool,
}

/// Compares each column with the first, using `shuffle_seed` for the permutation test.
pub fn compare(columns: &[Column], shuffle_seed: u64) -> Comparison {
    let metrics = metrics(&columns.iter().flat_map(|column| &column.samples).collect::<Vec<_>>());
    let experiment = |column: &Column| -> Experiment {
        let samples = metrics.iter().map(|metric| Samples {
            baseline: values(&columns[0], metric),
            candidate: values(column, metric),
        });
        samples.collect()
    };
    let shifts =
        permutation_test(&columns.iter().skip(1).map(experiment).collect::<Vec<_>>(), shuffle_seed);
    let (mut behaviour, mut speed) = (Vec::new(), Vec::new());
    for (index, metric) in metrics.iter().enumerate() {
        let mut row_shifts = vec![Shift::NotSignificant];
        row_shifts.extend(shifts.iter().map(|column| column[index]));
        let rows = if metric.unit == Unit::Millis { &mut speed } else { &mut behaviour };
        rows.push(row(columns, metric, &row_shifts));
    }
    Comparison {
        conclusion: conclusion::sentences(columns, &speed),
        columns: columns.iter().map(|column| column.name.clone()).collect(),
        runs: columns.iter().map(|column| column.samples.len()).collect(),
        behaviour,
        speed,
        warnings: columns.iter().flat_map(warnings::warnings).collect(),
    }
}

/// Returns a distinct directory name for each system, which may be a path or be repeated.
pub fn directory_names(systems: &[String]) -> Vec<String> {
    let mut names = Vec::new();
    for system in systems {
        let mut name = system.trim_start_matches(['.', '/']).replace([':', '/'], "-");
        while name.is_empty() || names.contains(&name) {
            name = format!("{name}_{}", names.len() + 1);
        }
        names.push(name);
    }
    names
}

fn values(column: &Column, metric: &Metric<'_>) -> Vec<Option<f64>> {
    column.samples.iter().map(&metric.value).collect()
}

fn row(columns: &[Column], metric: &Metric<'_>, shifts: &[Shift]) -> Row {
    let measured = columns.iter().map(|it| values(it, metric).into_iter().flatten().collect());
    let measured: Vec<Vec<f64>> = measured.collect();
    let sign = |shift: &Shift| i8::from(*shift == Shift::Higher) - i8::from(*shift == Shift::Lower);
    Row {
        name: metric.name.clone(),
        label: metric.label.clone(),
        is_share: metric.unit == Unit::Percent,
        values: measured.iter().map(|values| estimate(values, metric.unit)).collect(),
        differences: shifts.iter().map(sign).collect(),
        samples: measured.iter().map(Vec::len).collect(),
        too_few_samples: shifts.iter().map(|shift| *shift == Shift::TooFewSamples).collect(),
    }
}

fn estimate(values: &[f64], unit: Unit) -> Option<Interval> {
    if unit != Unit::Percent || values.is_empty() {
        return median_interval(values);
    }
    // Use the mean for percentages, because the median would hide a minority of failed runs.
    let runs = values.len() as f64;
    let percent = values.iter().sum::<f64>() / runs;
    let (low, high) = wilson_interval(percent / 100.0, runs);
    Some(Interval { median: percent, low: 100.0 * low, high: 100.0 * high })
}

#[cfg(test)]
mod tests {
    use report::figures::{Latencies, Writes};

    use super::*;

    fn column(name: &str, p99: &[f64], error: Option<&str>) -> Column {
        let samples = p99.iter().copied().zip(1..).map(|(p99, seed)| Sample {
            seed,
            verdict: if error.is_some() && seed == 1 { Validity::False } else { Validity::True },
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
    fn anomaly_in_one_of_many_runs_keeps_its_row() {
        let mut columns = [column("a", &[5.0; 40], None), column("b", &[5.0; 40], None)];
        columns[1].samples[7].anomalies.push("lost-write".to_owned());
        let table = markdown(&compare(&columns, 1));
        assert!(
            table.contains("lost-write | 0 of 40 (0 to 8.8%) | 1 of 40 (0.4 to 13%) |"),
            "{table}"
        );
    }

    #[test]
    fn comparison_opens_with_the_verdicts_the_lost_writes_and_the_times() {
        let mut columns = [column("a", &[5.0; 5], None), column("b", &[50.0; 5], Some("e"))];
        columns[1].samples[0].anomalies.push("lost-write".to_owned());
        columns[1].samples[1].verdict = Validity::Unknown;
        for (run, lost) in columns[1].samples.iter_mut().zip([7, 0, 0, 0, 0]) {
            run.figures.writes = Some(Writes { acknowledged: 20, lost });
        }
        let comparison = compare(&columns, 1);
        assert_eq!(
            comparison.conclusion,
            [
                "a is VALID in 5 of 5 runs.",
                "b is INVALID in 1 of 5 runs (lost-write), and UNKNOWN in 1. It lost 7 of 100 acknowledged writes.",
                "\"no fault: send p99\" is 50.0 ms on b, against 5.0 ms on a.",
            ]
        );
        assert!(text(&comparison).trim_start().starts_with("- a is VALID"));
        let few = [column("a", &[5.0; 2], None), column("b", &[50.0; 2], None)];
        assert!(compare(&few, 1).conclusion[2].contains("too few runs"));
    }

    #[test]
    fn label_replaces_the_name_only_in_tables() {
        let mut columns = [column("a", &[5.0], None)];
        columns[0].samples[0].figures.rebalances = 2;
        let comparison = compare(&columns, 1);
        assert_eq!(comparison.behaviour[1].name, "partitions given or taken in groups");
        assert!(text(&comparison).contains("assignments and revocations in groups"));
    }

    #[test]
    fn small_samples_contention_and_missed_faults_are_shown() {
        let mut columns = [column("a", &[5.0; 3], None), column("b", &[500.0; 3], None)];
        for run in &mut columns[1].samples {
            run.figures.missed_faults.push("pause".to_owned());
            run.figures.warnings.push(format!("host CPU was contended for {} s", run.seed));
        }
        columns[0].name = "<x>|y".to_owned();
        let comparison = compare(&columns, 1);
        assert!(markdown(&comparison).contains(r"| speed | &lt;x>\|y | b | runs |"));
        assert_eq!(comparison.speed[0].differences, [0, 0]);
        for table in [text(&comparison), markdown(&comparison)] {
            for part in ["500 ms ?", "3/3", "pause fault never ran", "b, 3 of 3 runs: host CPU"] {
                assert!(table.contains(part), "{part}: {table}");
            }
        }
    }

    #[test]
    fn comparison_separates_behavior_from_speed_and_marks_significant_rows() {
        let columns = [
            column("a", &[5.3, 5.0, 6.0, 5.5, 5.2], None),
            column("b", &[17.0, 15.0, 16.0, 19.0, 15.2], Some("send not-leader")),
            column("c", &[5.6, 5.1, 5.9, 5.4, 5.3], None),
        ];
        let comparison = compare(&columns, 1);
        let row = |rows: &[Row], name: &str| rows.iter().find(|row| row.name == name).cloned();
        let speed = row(&comparison.speed, "no fault: send p99").unwrap();
        assert_eq!(speed.differences, [0, 1, 0]);
        let valid = row(&comparison.behaviour, "valid runs, of 100").unwrap();
        assert_eq!(valid.values[1].unwrap().median.to_bits(), 80.0_f64.to_bits());
        assert!(row(&comparison.behaviour, "error: send not-leader").is_some());
        assert!(row(&comparison.speed, "recovery after the last heal").is_none(), "never seen");
        let formatted = text(&comparison);
        assert!(formatted.lines().all(|line| line.chars().count() <= 100), "{formatted}");
        assert!(markdown(&comparison).contains("| no fault: send p99 |"));
    }
}
