//! How often a defect shows, and how many runs without it are evidence of its absence.
//!
//! The true rate is unknown, so it is averaged over its posterior. With a uniform prior, `h` hits
//! and `m` misses, the next run misses with probability `(m + 1) / (h + m + 2)`, and each further
//! miss counts towards the next. A rate measured in few runs therefore asks for more runs than the
//! same rate measured in many.

use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

/// The limit of [`Rate::runs_to_exclude`].
const MAX_RUNS: u32 = 1_000;
/// Keeps rounding from adding a run when the probability equals the risk.
const TOLERANCE: f64 = 1e-9;

/// The runs that showed a defect, of those that could have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rate {
    pub(crate) hits: u32,
    pub(crate) runs: u32,
}

impl Rate {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(crate) const fn is_empty(&self) -> bool {
        self.runs == 0
    }

    /// Returns the probability that a build with the defect passes `runs` runs in a row.
    pub(crate) fn miss_probability(self, runs: u32) -> f64 {
        let (misses, all) = (f64::from(self.runs.saturating_sub(self.hits)), f64::from(self.runs));
        (0..runs).map(f64::from).map(|run| (misses + 1.0 + run) / (all + 2.0 + run)).product()
    }

    /// Returns the number of runs that a build with the defect passes with at most `risk`.
    pub(crate) fn runs_to_exclude(self, risk: f64) -> u32 {
        (1..MAX_RUNS).find(|runs| is_within(self.miss_probability(*runs), risk)).unwrap_or(MAX_RUNS)
    }

    pub(crate) fn sum(rates: impl IntoIterator<Item = Self>) -> Self {
        let mut total = Self::default();
        rates.into_iter().for_each(|rate| total += rate);
        total
    }
}

pub(crate) fn is_within(probability: f64, risk: f64) -> bool {
    probability <= risk + TOLERANCE
}

impl AddAssign for Rate {
    fn add_assign(&mut self, other: Self) {
        self.hits = self.hits.saturating_add(other.hits);
        self.runs = self.runs.saturating_add(other.runs);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_or_barely_measured_defect_needs_more_runs() {
        let needed = [(0, 0), (1, 1), (2, 2), (20, 20), (1, 3), (100, 300)]
            .map(|(hits, runs)| Rate { hits, runs }.runs_to_exclude(0.05));
        assert_eq!(needed, [19, 5, 3, 1, 12, 8]);
    }
}
