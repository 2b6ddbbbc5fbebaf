//! The estimates and significance tests of `compare`, `bench` and `nightly`.
//!
//! Each test takes all metrics of a report at once, and limits the probability of reporting any
//! false difference to [`ALPHA`]. Values must not be negative.
//!
//! | file | purpose |
//! |---|---|
//! | `estimate.rs` | medians, proportions and their confidence intervals |
//! | `permutation.rs` | an exact test for metrics of any distribution |
//! | `welch.rs` | a test for benchmarks, which have too few rounds for an exact one |

mod estimate;
mod permutation;
#[cfg(test)]
mod tests;
mod welch;

pub use estimate::{Interval, Spread, median_interval, spread, wilson_interval};
pub use permutation::{Experiment, permutation_test};
pub use welch::welch_test;

/// The family-wise error rate.
const ALPHA: f64 = 0.05;

/// The observations of one metric on both sides of a comparison.
#[derive(Clone, Debug)]
pub struct Samples<T> {
    pub baseline: Vec<T>,
    pub candidate: Vec<T>,
}

/// The result of testing a candidate against its baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shift {
    Higher,
    Lower,
    NotSignificant,
    /// No difference, however large, could be significant with samples this small.
    TooFewSamples,
}

impl Shift {
    fn significant(difference: f64) -> Self {
        if difference > 0.0 { Self::Higher } else { Self::Lower }
    }
}

/// Returns the probability that two samples of these sizes from one distribution do not overlap.
fn separation_probability(one: usize, other: usize) -> f64 {
    2.0 / statrs::function::factorial::binomial((one + other) as u64, one as u64)
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}
