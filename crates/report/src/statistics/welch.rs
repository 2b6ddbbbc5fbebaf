//! Welch's t-test on logarithms, with Holm's correction for multiple comparisons.
//!
//! Three rounds per side allow no exact p-value below 0.1. This test assumes instead that each
//! metric is roughly log-normal, which suits benchmark results but not metrics under faults.

use statrs::distribution::{ContinuousCDF as _, StudentsT};

use super::{ALPHA, Samples, Shift, mean, separation_probability};

/// Tests each metric, and returns the results in the same order.
pub fn welch_test(metrics: &[Samples<f64>]) -> Vec<Shift> {
    let mut shifts = vec![Shift::TooFewSamples; metrics.len()];
    let tests = metrics.iter().enumerate();
    let mut tests: Vec<_> = tests.filter_map(|(index, it)| Some((index, test(it)?))).collect();
    tests.sort_by(|(_, one), (_, other)| one.p_value.total_cmp(&other.p_value));
    let mut is_significant = true;
    for (rank, (index, test)) in tests.iter().enumerate() {
        is_significant &= test.p_value * (tests.len() - rank) as f64 <= ALPHA;
        shifts[*index] = if is_significant {
            Shift::significant(test.difference)
        } else {
            Shift::NotSignificant
        };
    }
    shifts
}

struct Test {
    difference: f64,
    p_value: f64,
}

fn test(Samples { baseline, candidate }: &Samples<f64>) -> Option<Test> {
    // A metric with zeros is not log-normal, so claim no more than an exact test could.
    let has_zero = baseline.iter().chain(candidate).any(|value| *value <= 0.0);
    let (offset, min_p_value) = if has_zero {
        (1.0, separation_probability(baseline.len(), candidate.len()))
    } else {
        (0.0, 0.0)
    };
    if baseline.len().min(candidate.len()) < 2 || min_p_value > ALPHA {
        return None;
    }
    let (old, new) = (Moments::new(baseline, offset), Moments::new(candidate, offset));
    let variance = old.variance_of_mean + new.variance_of_mean;
    let freedom = variance.powi(2)
        / (old.variance_of_mean.powi(2) / old.freedom + new.variance_of_mean.powi(2) / new.freedom);
    let difference = new.mean - old.mean;
    let tail = StudentsT::new(0.0, 1.0, freedom).ok()?.sf(difference.abs() / variance.sqrt());
    Some(Test { difference, p_value: (2.0 * tail).max(min_p_value) })
}

/// The moments of a sample's logarithms.
struct Moments {
    mean: f64,
    variance_of_mean: f64,
    freedom: f64,
}

impl Moments {
    fn new(values: &[f64], offset: f64) -> Self {
        /// The assumed relative resolution of a value that is not an integer.
        const RESOLUTION: f64 = 0.001;
        // Equal values show only that the variation is below the resolution, not that it is zero.
        let are_integers = values.iter().all(|value| value.fract() == 0.0);
        let resolution = if are_integers { 1.0 / (mean(values) + offset) } else { RESOLUTION };
        let logs: Vec<f64> = values.iter().map(|value| (value + offset).ln()).collect();
        let (mean, count) = (mean(&logs), logs.len() as f64);
        let variance = logs.iter().map(|log| (log - mean).powi(2)).sum::<f64>() / (count - 1.0);
        let variance_of_mean = variance.max(resolution.powi(2)) / count;
        Self { mean, variance_of_mean, freedom: count - 1.0 }
    }
}
