//! Ratios of medians.

use report::statistics::Spread;
use serde::Serialize;

use super::metric::Better;

/// Whether the system in a ratio's numerator did better or worse than the other system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Direction {
    Better,
    Worse,
    Equal,
}

impl Direction {
    /// Returns the label shown in the table.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Better => "better",
            Self::Worse => "worse",
            Self::Equal => "equal",
        }
    }
}

/// The ratio of two systems' medians.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Ratio {
    pub value: f64,
    pub(crate) direction: Direction,
    /// Whether the ranges overlap, in which case more rounds could reverse the result.
    pub(crate) spreads_overlap: bool,
}

/// Divides the median of `one` by that of `other`. Returns `None` if the latter is zero.
pub(crate) fn ratio(one: &Spread, other: &Spread, better: Better) -> Option<Ratio> {
    let value = one.median / other.median;
    if !value.is_finite() {
        return None;
    }
    let direction = match (one.median.total_cmp(&other.median), better) {
        (std::cmp::Ordering::Equal, _) => Direction::Equal,
        (std::cmp::Ordering::Greater, Better::Higher)
        | (std::cmp::Ordering::Less, Better::Lower) => Direction::Better,
        _ => Direction::Worse,
    };
    let spreads_overlap = one.min <= other.max && other.min <= one.max;
    Some(Ratio { value, direction, spreads_overlap })
}

#[cfg(test)]
mod tests {
    use report::statistics::spread;

    use super::*;

    fn of(values: &[f64]) -> Spread {
        spread(values).unwrap()
    }

    #[test]
    fn spread_sorts_values_and_ignores_non_finite_ones() {
        assert_eq!(of(&[3.0, 1.0, 2.0]), Spread { median: 2.0, min: 1.0, max: 3.0, values: 3 });
        assert_eq!(of(&[4.0, 1.0]).median.to_bits(), 2.5_f64.to_bits());
        assert_eq!(of(&[7.0]), Spread { median: 7.0, min: 7.0, max: 7.0, values: 1 });
        assert_eq!(spread(&[]), None);
        assert_eq!(of(&[f64::NAN, 1.0, f64::INFINITY]).values, 1);
    }

    #[test]
    fn ratio_direction_depends_on_metric() {
        let (ten, five) = (of(&[10.0]), of(&[5.0]));
        let evaluate = |one, other, better| {
            let ratio = ratio(one, other, better).unwrap();
            (ratio.value, ratio.direction)
        };
        assert_eq!(evaluate(&ten, &five, Better::Higher), (2.0, Direction::Better));
        assert_eq!(evaluate(&ten, &five, Better::Lower), (2.0, Direction::Worse));
        assert_eq!(evaluate(&five, &ten, Better::Higher), (0.5, Direction::Worse));
        assert_eq!(evaluate(&five, &ten, Better::Lower), (0.5, Direction::Better));
        assert_eq!(evaluate(&ten, &ten, Better::Lower), (1.0, Direction::Equal));
    }

    #[test]
    fn ratio_flags_overlap_and_is_none_for_zero_denominator() {
        let overlap =
            |one: &[f64], other: &[f64]| ratio(&of(one), &of(other), Better::Higher).unwrap();
        assert!(overlap(&[1.0, 2.0, 3.0], &[3.0, 4.0, 5.0]).spreads_overlap);
        assert!(overlap(&[3.0, 4.0], &[1.0, 9.0]).spreads_overlap);
        assert!(!overlap(&[1.0, 2.0], &[2.1, 4.0]).spreads_overlap);
        assert_eq!(ratio(&of(&[1.0]), &of(&[0.0]), Better::Higher), None);
    }
}
