//! Bootstrap confidence intervals for medians and their differences (Efron 1979).

use rand::seq::IndexedRandom as _;
use serde::Serialize;
use workloads::rng::{Stream, stream};

/// Number of resamples. Estimates an interval to about 1% of its width.
const DRAWS: usize = 2_000;
/// Probability of each tail outside a 95% interval.
const TAIL: f64 = 0.025;

/// Minimum sample size for a significance test. With fewer values, resamples barely vary.
const FEWEST: usize = 3;

/// A median and its 95% confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Interval {
    pub(crate) median: f64,
    pub(crate) low: f64,
    pub(crate) high: f64,
}

/// Returns the median and its confidence interval, or `None` if `values` is empty.
pub(super) fn interval(values: &[f64], seed: u64) -> Option<Interval> {
    let median = median(values)?;
    let mut rng = stream(seed, "bootstrap");
    let drawn = (0..DRAWS).filter_map(|_| self::median(&again(values, &mut rng)));
    let (low, high) = inner(drawn.collect())?;
    Some(Interval { median, low, high })
}

/// Returns 1 if the second values are significantly higher than the first, -1 if significantly
/// lower, and 0 otherwise. Each pair shares a seed, which cancels the seed's effect on both.
pub(super) fn difference(pairs: &[(f64, f64)], seed: u64) -> i8 {
    let mut rng = stream(seed, "bootstrap, pairs");
    sign_of((0..DRAWS).filter_map(|_| {
        let (one, other): (Vec<f64>, Vec<f64>) = again(pairs, &mut rng).into_iter().unzip();
        Some(median(&other)? - median(&one)?)
    }))
    .filter(|_| pairs.len() >= FEWEST)
    .unwrap_or(0)
}

/// Unpaired version of [`difference`], for runs that have no seeds in common.
pub(super) fn difference_of_strangers(one: &[f64], other: &[f64], seed: u64) -> i8 {
    let mut rng = stream(seed, "bootstrap, strangers");
    sign_of(
        (0..DRAWS).filter_map(|_| {
            Some(median(&again(other, &mut rng))? - median(&again(one, &mut rng))?)
        }),
    )
    .filter(|_| one.len().min(other.len()) >= FEWEST)
    .unwrap_or(0)
}

fn again<T: Copy>(values: &[T], rng: &mut Stream) -> Vec<T> {
    values.iter().filter_map(|_| values.choose(rng).copied()).collect()
}

/// Returns the sign of the 95% interval of `drawn`, or 0 if it contains zero.
fn sign_of(drawn: impl Iterator<Item = f64>) -> Option<i8> {
    let (low, high) = inner(drawn.collect())?;
    Some(i8::from(low > 0.0) - i8::from(high < 0.0))
}

fn median(values: &[f64]) -> Option<f64> {
    crate::bench::spread(values).map(|spread| spread.median)
}

/// Returns the 2.5th and 97.5th percentiles.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a list index")]
fn inner(mut drawn: Vec<f64>) -> Option<(f64, f64)> {
    drawn.sort_by(f64::total_cmp);
    let place = (drawn.len() as f64 * TAIL) as usize;
    Some((*drawn.get(place)?, *drawn.get(drawn.len().checked_sub(place + 1)?)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_contains_median_and_narrows_with_more_samples() {
        let few = interval(&[9.0, 10.0, 14.0], 1).unwrap();
        assert!(few.low <= few.median && few.median <= few.high);
        assert_eq!((few.low, few.high), (9.0, 14.0));
        let many: Vec<f64> = (0..60).map(|n| f64::from(n % 6)).collect();
        let many = interval(&many, 1).unwrap();
        assert!(many.high - many.low < 3.0, "{many:?}");
        assert_eq!(interval(&[], 1), None);
    }

    #[test]
    fn difference_is_reported_only_if_significant() {
        let higher = [(10.0, 20.0), (11.0, 22.0), (30.0, 41.0), (12.0, 19.0), (10.0, 21.0)];
        assert_eq!(difference(&higher, 1), 1);
        let lower = higher.map(|(one, other)| (other, one));
        assert_eq!(difference(&lower, 1), -1);
        let mixed = [(10.0, 20.0), (20.0, 10.0), (15.0, 15.0), (9.0, 21.0), (21.0, 9.0)];
        assert_eq!(difference(&mixed, 1), 0);
        assert_eq!(difference(&higher[..2], 1), 0, "too few samples");
        let (one, other) = ([1.0, 2.0, 3.0, 2.0], [9.0, 8.0, 7.0]);
        assert_eq!(difference_of_strangers(&one, &other, 1), 1);
        assert_eq!(difference_of_strangers(&other, &one, 1), -1);
        assert_eq!(difference_of_strangers(&one, &[2.0, 1.0, 3.0], 1), 0);
    }
}
