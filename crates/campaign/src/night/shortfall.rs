//! Finds the systems whose steered runs have reached too few situations for a night to pass.
//!
//! The rule is that of an application's run, applied to the sum of a system's runs: at least half.
//! Only runs with a verdict count, because the others do not show that the cluster coped.

use std::collections::BTreeMap;

use serde::Serialize;

use super::cell::CellInfo;
use super::entry::Entry;
use crate::result::SituationCounts;

/// A system whose steered runs have missed most situations.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Shortfall<'a> {
    /// The value of `--system`.
    pub(super) system: &'a str,
    runs: usize,
    reached: usize,
    missed: Vec<String>,
}

impl Shortfall<'_> {
    pub(super) fn describe(&self) -> String {
        let Self { system, runs, reached, missed } = self;
        format!(
            "the runs of {system} that aim at risky states reached only {reached} of {} (runs: {runs}), \
             and a night needs half; raise --budget, or remove --time-limit from the suite",
            reached + missed.len()
        )
    }
}

/// Omits a system whose steered cells are all optional, because it could pass without them.
pub(super) fn shortfalls<'a>(cells: &'a [CellInfo], tonight: &[Entry]) -> Vec<Shortfall<'a>> {
    let mut by_system: BTreeMap<&str, (bool, Vec<&SituationCounts>)> = BTreeMap::new();
    for entry in tonight.iter().filter(|it| it.steered && it.outcome.is_judged()) {
        let Some(cell) = cells.iter().find(|cell| cell.name == entry.cell) else { continue };
        let (is_required, runs) = by_system.entry(&cell.system).or_default();
        *is_required |= !cell.optional;
        runs.push(&entry.assessment.situations);
    }
    let mut found = Vec::new();
    for (system, (is_required, runs)) in by_system {
        let sum = SituationCounts::sum(runs.iter().copied());
        let missed = sum.missed();
        if is_required && 2 * missed.len() > sum.total() {
            let reached = sum.total() - missed.len();
            found.push(Shortfall { system, runs: runs.len(), reached, missed });
        }
    }
    found
}
