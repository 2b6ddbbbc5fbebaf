//! Seeded simulations of the tests' error rates and power.

use std::f64::consts::TAU;

use rand::RngExt as _;
use workloads::rng::{Stream, stream};

use super::permutation::test_with_shuffles;
use super::{Experiment, Samples, Shift, median_interval, permutation_test, welch_test};

const ROWS: usize = 40;
const TABLES: usize = 200;

/// A distribution, as a function of a standard normal variable.
type Shape = fn(f64) -> f64;

const SHAPES: [(&str, Shape); 5] = [
    ("normal", |z| 100.0 + 10.0 * z),
    ("skewed", |z| 100.0 * (1.5 * z).exp()),
    ("discrete", |z| (4.0 + z).round().max(0.0)),
    ("zero-heavy", |z| if z < 0.5 { 0.0 } else { 500.0 * z }),
    ("bimodal", |z| if z < 0.0 { 8.0 + z / 10.0 } else { 3_000.0 + z }),
];

fn normal(rng: &mut Stream) -> f64 {
    (-2.0 * (1.0 - rng.random::<f64>()).ln()).sqrt() * (TAU * rng.random::<f64>()).cos()
}

fn table<T: From<f64>>(shape: Shape, runs: usize, rng: &mut Stream) -> Vec<Samples<T>> {
    let mut side = || (0..runs).map(|_| shape(normal(rng)).into()).collect();
    (0..ROWS).map(|_| Samples { baseline: side(), candidate: side() }).collect()
}

/// Uses few shuffles, which costs power but leaves the error rate unchanged.
fn quick_test(table: Experiment, rng: &mut Stream) -> Vec<Shift> {
    test_with_shuffles(&[table], 99, rng).concat()
}

/// Returns the percentage of tables with any difference.
fn percent_flagged(mut test: impl FnMut() -> Vec<Shift>) -> f64 {
    let differs = |shift: &Shift| matches!(shift, Shift::Higher | Shift::Lower);
    100.0 * (0..TABLES).filter(|_| test().iter().any(differs)).count() as f64 / TABLES as f64
}

#[test]
fn permutation_test_flags_about_five_percent_of_identical_tables() {
    let mut rates = Vec::new();
    for (name, shape) in SHAPES {
        for runs in [4, 5, 8] {
            let rng = &mut stream(runs as u64, name);
            rates.push(percent_flagged(|| quick_test(table(shape, runs, rng), rng)));
        }
    }
    // 9.5% is three standard errors above 5%.
    assert!(rates.iter().all(|rate| *rate <= 9.5), "{rates:?}");
    assert!((2.5..=6.0).contains(&super::mean(&rates)), "{rates:?}");
}

#[test]
fn shared_seeds_and_missing_values_do_not_raise_the_error_rate() {
    let rng = &mut stream(1, "paired");
    let rate = percent_flagged(|| {
        let mut table: Experiment = table(SHAPES[1].1, 6, rng);
        for row in &mut table {
            for (one, other) in row.baseline.iter_mut().zip(&mut row.candidate) {
                let effect = rng.random_bool(0.8).then(|| normal(rng).exp());
                [*one, *other] = [*one, *other].map(|value| Some(value? * effect?));
            }
        }
        quick_test(table, rng)
    });
    assert!(rate <= 6.0, "{rate}");
}

#[test]
fn welch_test_flags_at_most_about_five_percent_of_identical_tables() {
    for (name, shape) in &SHAPES[..4] {
        for runs in [2, 3, 5] {
            let rng = &mut stream(runs as u64, name);
            let rate = percent_flagged(|| welch_test(&table(*shape, runs, rng)));
            assert!(rate <= 9.5, "{name}, {runs} rounds: {rate}");
        }
    }
}

#[test]
fn one_doubled_metric_among_forty_is_detected_with_five_runs() {
    let rng = &mut stream(1, "power");
    let exact = percent_flagged(|| {
        let mut table: Experiment = table(SHAPES[0].1, 5, rng);
        table[0].candidate.iter_mut().flatten().for_each(|value| *value *= 2.0);
        quick_test(table, rng)[..1].to_vec()
    });
    let welch = percent_flagged(|| {
        let mut table: Vec<Samples<f64>> = table(SHAPES[0].1, 5, rng);
        table[0].candidate.iter_mut().for_each(|value| *value *= 2.0);
        welch_test(&table)[..1].to_vec()
    });
    assert!(exact >= 90.0 && welch >= 90.0, "{exact} {welch}");
}

#[test]
fn exact_test_needs_four_runs_per_side_and_reports_the_direction() {
    let shift = |baseline: &[f64], candidate: &[f64]| {
        let [baseline, candidate] =
            [baseline, candidate].map(|side| side.iter().copied().map(Some).collect());
        permutation_test(&[vec![Samples { baseline, candidate }]], 1)[0][0]
    };
    let (low, high) = ([1.0, 2.0, 3.0, 2.0], [90.0, 80.0, 70.0, 75.0]);
    assert_eq!(shift(&low, &high), Shift::Higher);
    assert_eq!(shift(&high, &low), Shift::Lower);
    assert_eq!(shift(&low[..3], &high[..3]), Shift::TooFewSamples);
    assert_eq!(shift(&[7.1; 5], &[7.1; 5]), Shift::NotSignificant);
    assert_eq!(shift(&[], &[]), Shift::TooFewSamples);
}

#[test]
fn median_interval_is_the_range_until_there_are_nine_values() {
    let bounds = |count: u32| {
        let interval = median_interval(&(1..=count).map(f64::from).collect::<Vec<_>>())?;
        Some((interval.low, interval.high))
    };
    let expected = [None, Some((1.0, 1.0)), Some((1.0, 8.0)), Some((2.0, 8.0)), Some((6.0, 15.0))];
    assert_eq!([0, 1, 8, 9, 20].map(bounds), expected);
}
