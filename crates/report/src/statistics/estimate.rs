//! Medians, proportions and their 95% confidence intervals.

use serde::Serialize;
use statrs::distribution::{Binomial, DiscreteCDF as _};

use super::ALPHA;

/// The median and range of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
    /// Number of values.
    pub values: usize,
}

/// Summarizes the finite `values`. Returns `None` if there are none.
pub fn spread(values: &[f64]) -> Option<Spread> {
    let mut sorted: Vec<f64> = values.iter().copied().filter(|value| value.is_finite()).collect();
    sorted.sort_by(f64::total_cmp);
    let (min, max) = (*sorted.first()?, *sorted.last()?);
    let middle = sorted.len() / 2;
    let upper = *sorted.get(middle)?;
    let median = if sorted.len() % 2 == 1 {
        upper
    } else {
        f64::midpoint(*sorted.get(middle.checked_sub(1)?)?, upper)
    };
    Some(Spread { median, min, max, values: sorted.len() })
}

/// An estimate and its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Interval {
    pub median: f64,
    pub low: f64,
    pub high: f64,
}

/// Returns the median and its distribution-free confidence interval. Up to eight values that is
/// their range, which covers less than 95% for fewer than six.
pub fn median_interval(values: &[f64]) -> Option<Interval> {
    let median = spread(values)?.median;
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let count = sorted.len() as u64;
    let below_median = Binomial::new(0.5, count).ok()?;
    let trimmed = (1..count).take_while(|rank| below_median.cdf(*rank) <= ALPHA / 2.0).count();
    Some(Interval { median, low: sorted[trimmed], high: sorted[sorted.len() - 1 - trimmed] })
}

/// Returns the confidence interval of a `rate` observed in `n` trials (Wilson 1927).
pub fn wilson_interval(rate: f64, n: f64) -> (f64, f64) {
    const Z: f64 = 1.96;
    let middle = rate + Z * Z / (2.0 * n);
    let half = Z * (rate * (1.0 - rate) / n + Z * Z / (4.0 * n * n)).sqrt();
    let denominator = 1.0 + Z * Z / n;
    (((middle - half) / denominator).max(0.0), ((middle + half) / denominator).min(1.0))
}
