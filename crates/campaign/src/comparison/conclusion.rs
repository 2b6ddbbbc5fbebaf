//! The sentences with which a comparison opens.

use std::collections::BTreeSet;

use checkers::{Validity, counted, listed};

use super::{Column, Row};

const MAX_ANOMALIES: usize = 3;
const MAX_TIMES: usize = 2;

/// Returns a sentence on the verdicts of each column, and then those on its times.
pub(super) fn sentences(columns: &[Column], speed: &[Row]) -> Vec<String> {
    let times = (1..columns.len()).flat_map(|at| times(columns, at, speed));
    columns.iter().map(verdicts).chain(times).collect()
}

fn verdicts(Column { name, samples }: &Column) -> String {
    let runs = counted(samples.len() as u64, "run");
    let count = |verdict| samples.iter().filter(|it| it.verdict == verdict).count();
    let unknown = match count(Validity::Unknown) {
        0 => String::new(),
        count => format!(", and UNKNOWN in {count}"),
    };
    // A night of an earlier release has not stored the numbers of writes.
    let writes: Option<Vec<_>> = samples.iter().map(|it| it.figures.writes).collect();
    let writes = writes.filter(|it| !it.is_empty()).map(|all| {
        let lost: u64 = all.iter().map(|it| it.lost).sum();
        let acknowledged =
            counted(all.iter().map(|it| it.acknowledged).sum(), "acknowledged write");
        format!(" It lost {lost} of {acknowledged}.")
    });
    // An unverified record is not counted as lost either.
    let writes = writes.filter(|_| count(Validity::Unknown) < samples.len()).unwrap_or_default();
    match count(Validity::False) {
        0 => format!("{name} is VALID in {} of {runs}{unknown}.{writes}", count(Validity::True)),
        invalid => {
            let anomalies: BTreeSet<_> = samples.iter().flat_map(|it| &it.anomalies).collect();
            let anomalies = listed(anomalies, MAX_ANOMALIES);
            format!("{name} is INVALID in {invalid} of {runs} ({anomalies}){unknown}.{writes}")
        }
    }
}

/// Names the largest of the significant differences between the first column and that `at`.
fn times(columns: &[Column], at: usize, speed: &[Row]) -> Vec<String> {
    let (first, name) = (&columns[0].name, &columns[at].name);
    let different = speed.iter().filter(|it| it.differences[at] != 0);
    let mut different: Vec<_> = different
        .filter_map(|it| Some((&it.label, it.values[at]?.median, it.values[0]?.median)))
        .collect();
    different.sort_by(|one, other| (other.1 - other.2).abs().total_cmp(&(one.1 - one.2).abs()));
    if speed.iter().all(|it| it.too_few_samples[at]) {
        return vec![format!("There are too few runs to compare the times of {name}.")];
    } else if different.is_empty() {
        return vec![format!("No time of {name} differs significantly from that of {first}.")];
    }
    let describe = |(label, own, other): (&String, f64, f64)| {
        format!("\"{label}\" is {own:.1} ms on {name}, against {other:.1} ms on {first}.")
    };
    different.into_iter().take(MAX_TIMES).map(describe).collect()
}
