//! Looks up the timestamps of the events cited in examples.

use std::collections::{BTreeMap, BTreeSet};

use history::{At, History, NEVER};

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
    history.probes.iter().for_each(|probe| visit(probe.index, probe.answered_ns));
    history
        .fetches
        .iter()
        .chain(&history.follower_fetches)
        .for_each(|fetched| visit(fetched.index, fetched.answered_ns));
    history.nemesis.iter().chain(&history.custom).for_each(|note| visit(note.index, note.time_ns));
    let transactions = &history.transactions;
    transactions.ends.iter().for_each(|end| visit(end.index.into(), end.time_ns));
    transactions.offsets.iter().for_each(|(_, event)| visit(event.index, event.time_ns));
    let others = at(&history.recovery)
        .chain(at(&history.waits))
        .chain(at(&history.broker_events))
        .chain(at(&history.node_logs))
        .chain(at(&history.session_fetches))
        .chain(at(&history.read_replicas))
        .chain(at(&history.assignments))
        .chain(at(&history.deposed_leaders))
        .chain(at(&history.closing))
        .chain(at(&history.log_bounds))
        .chain(at(&history.commits))
        .chain(at(&history.committed))
        .chain(at(&history.committed_unread))
        .chain(at(&history.isr_changes))
        .chain(at(&history.conformance))
        .chain(at(&history.extra))
        .chain(at(&history.members))
        .chain(at(&history.observations))
        .chain(at(&history.refused_sequences))
        .chain(at(&history.producer_ids))
        .chain(at(&history.topics))
        .chain(at(&history.reassignments))
        .chain(at(&history.users))
        .chain(at(&transactions.inits))
        .chain(at(&transactions.lso_samples))
        .chain(at(&transactions.lso_waits))
        .chain(at(&transactions.closing))
        .chain(at(&history.application))
        .chain(at(&history.answers));
    others.for_each(|(index, time_ns)| visit(index, time_ns));
    times
}

fn at<T>(events: &[At<T>]) -> impl Iterator<Item = (u64, u64)> + '_ {
    events.iter().map(|event| (event.index, event.time_ns))
}
