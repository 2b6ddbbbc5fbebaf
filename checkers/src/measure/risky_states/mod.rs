//! Recognizes the [risky states](history::risky_state) that a run reached.
//!
//! One state machine (`tracker.rs`) consumes facts in history order. During a run they come from
//! events, so that the schedule can aim at what is missing. For the verdict they come from the
//! parsed history, with the same result. The state is a few samples per replica (`partition.rs`)
//! and the active faults (`outages.rs`), so the work per fact does not grow with the run.
//!
//! A risky state needs positive evidence. One that passes between two probes is not reached. The
//! verdict also lists the operations that lanes performed in each (`operations.rs`).
//! Those of replication and the black-box ones (`black_box.rs`) never change the verdict. A steered
//! run that reaches too few of its application's (`application.rs`) is unknown.

mod application;
mod black_box;
mod combinations;
mod fact;
mod operations;
mod outages;
mod partition;
mod sample;
#[cfg(test)]
mod tests;
mod tracker;

use std::collections::BTreeMap;

use history::History;
use history::risky_state::RiskyState;

use crate::verdict::situation_report::SituationReport;
pub(crate) use application::shows_work;
pub(crate) use combinations::combinations;
pub use tracker::RiskyStateTracker;

/// Reports each risky state that `history` could show, by name. Those of replication need probes.
pub(crate) fn risky_states(history: &History) -> BTreeMap<String, SituationReport> {
    let has_others = !history.probes.is_empty() || history.declared_application().is_some();
    if !has_others && history.discovery.as_ref().is_none_or(|it| it.aims.is_empty()) {
        return BTreeMap::new();
    }
    let mut tracker = RiskyStateTracker::default();
    if !history.lanes.is_empty() {
        tracker.keep_occurrences();
    }
    for (at, fact) in fact::of_history(history) {
        tracker.apply(at, fact);
    }
    let first_fault = history.faults().possible().map(|it| it.requested.time_ns).min();
    let paired = tracker
        .occurrences()
        .map(|it| it.operations((&history.lanes, &history.brokers), first_fault.unwrap_or(0)));
    let report = |risky_state: RiskyState| {
        let operations = paired.as_ref().filter(|_| risky_state.is_of_replication()).map(|all| {
            all.get(&risky_state).into_iter().flatten().map(|it| it.name().to_owned()).collect()
        });
        SituationReport { operations, ..tracker.report(risky_state) }
    };
    RiskyState::ALL
        .iter()
        .filter(|it| tracker.is_relevant(**it) && (has_others || it.is_black_box()))
        .map(|it| (it.name().to_owned(), report(*it)))
        .collect()
}
