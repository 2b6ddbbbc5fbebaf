//! Looks up the timestamps of the events cited in examples.

use std::collections::{BTreeMap, BTreeSet};

use history::{History, NEVER};

use crate::verdict::Verdict;

/// Sets each example's time to that of its first event with a known timestamp.
pub(crate) fn set_example_times(verdict: &mut Verdict, history: &History) {
    let examples = verdict.anomalies.values().flat_map(|anomaly| &anomaly.examples);
    let times = times_of(history, examples.flat_map(|example| example.ops.iter().copied()));
    for example in verdict.anomalies.values_mut().flat_map(|anomaly| &mut anomaly.examples) {
        example.time_ns = example.ops.iter().find_map(|index| times.get(index).copied());
    }
}

/// Maps event indices to nanoseconds since the start of the run. Omits events whose timestamp
/// [`History`] does not keep.
pub fn times_of(history: &History, indices: impl IntoIterator<Item = u64>) -> BTreeMap<u64, u64> {
    let requested: BTreeSet<u64> = indices.into_iter().collect();
    let mut times = BTreeMap::new();
    let Some(last) = requested.last().copied() else { return times };
    let mut visit = |index: u64, time_ns: u64| {
        if index <= last && requested.contains(&index) {
            times.insert(index, time_ns);
        }
    };
    for op in &history.operations {
        visit(op.invoked.into(), op.invoked_ns);
        if op.completed != NEVER {
            visit(op.completed.into(), op.completed_ns);
        }
    }
    history.observed_at.iter().for_each(|event| visit(event.index, event.time_ns));
    history.nemesis.iter().chain(&history.custom).for_each(|note| visit(note.index, note.time_ns));
    history.transactions.ends.iter().for_each(|end| visit(end.index.into(), end.time_ns));
    times
}
