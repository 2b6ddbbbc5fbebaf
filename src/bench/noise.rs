//! Tests whether a difference is significant given the variation between rounds.

use std::cmp::Ordering;

/// Two-sided 5% critical values of Student's t, by degrees of freedom. Lookups round the degrees of
/// freedom down, which is slightly conservative.
const CRITICAL_T: [(f64, f64); 16] = [
    (1.0, 12.706),
    (2.0, 4.303),
    (3.0, 3.182),
    (4.0, 2.776),
    (5.0, 2.571),
    (6.0, 2.447),
    (7.0, 2.365),
    (8.0, 2.306),
    (9.0, 2.262),
    (10.0, 2.228),
    (12.0, 2.179),
    (15.0, 2.131),
    (20.0, 2.086),
    (30.0, 2.042),
    (60.0, 2.000),
    (120.0, 1.980),
];

/// Compares `new` with `old` using Welch's t-test at p < 0.05. Returns `Equal` if the difference is
/// not significant, and `None` if either side has fewer than two rounds.
///
/// Testing for disjoint ranges would be worse: with three rounds per side, one pair in ten is
/// disjoint by chance, and that test loses power as rounds are added.
pub(crate) fn shift(old: &[f64], new: &[f64]) -> Option<Ordering> {
    let (old, new) = (Sample::of(old)?, Sample::of(new)?);
    let difference = new.mean - old.mean;
    let variance = old.variance_of_mean + new.variance_of_mean;
    let freedom = variance.powi(2)
        / (old.variance_of_mean.powi(2) / old.freedom + new.variance_of_mean.powi(2) / new.freedom);
    // The epsilon absorbs rounding (3.9999999 for 4). With zero variance `freedom` is NaN, but the
    // threshold is then zero anyway.
    let reached = CRITICAL_T.iter().rev().find(|(row, _)| *row <= freedom + 1e-6);
    let critical = reached.map_or(CRITICAL_T[0].1, |(_, critical)| *critical);
    if difference.abs() > critical * variance.sqrt() {
        difference.partial_cmp(&0.0)
    } else {
        Some(Ordering::Equal)
    }
}

struct Sample {
    mean: f64,
    variance_of_mean: f64,
    freedom: f64,
}

impl Sample {
    fn of(values: &[f64]) -> Option<Self> {
        if values.len() < 2 {
            return None;
        }
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let freedom = count - 1.0;
        Some(Self { mean, variance_of_mean: squares / freedom / count, freedom })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shift_is_reported_only_when_significant() {
        for (old, new, expected) in [
            // t = 2.45 and 3.67; the critical value for 4 degrees of freedom is 2.776.
            (&[9.0, 10.0, 11.0][..], &[11.0, 12.0, 13.0][..], Ordering::Equal),
            (&[9.0, 10.0, 11.0], &[12.0, 13.0, 14.0], Ordering::Greater),
            (&[12.0, 13.0, 14.0], &[9.0, 10.0, 11.0], Ordering::Less),
            // The first pair again, with more rounds.
            (&[9.0, 9.0, 10.0, 11.0, 11.0], &[11.0, 11.0, 12.0, 13.0, 13.0], Ordering::Greater),
            // One outlier can mask a real shift.
            (&[10.0, 10.0, 10.0], &[12.0, 12.0, 90.0], Ordering::Equal),
            (&[10.0, 10.0], &[10.0, 10.0, 10.0], Ordering::Equal),
            (&[10.0, 10.0], &[10.5, 10.5], Ordering::Greater),
        ] {
            assert_eq!(shift(old, new), Some(expected), "{old:?} {new:?}");
        }
    }

    #[test]
    fn shift_is_none_with_fewer_than_two_rounds() {
        assert_eq!(shift(&[1.0], &[2.0, 2.0, 2.0]), None);
        assert_eq!(shift(&[1.0, 1.0], &[]), None);
    }
}
