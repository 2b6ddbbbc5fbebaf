//! Finds the gaps in which sends were attempted and none was acknowledged. Highwater's own
//! transactions do not count, because their clients pause and abort them on purpose.

use std::collections::BTreeMap;

use history::{History, KeyLog, Operation, Outcome};

use crate::model::order::recorded_txn;
use crate::verdict::stats::Availability;

/// The number of event indices that are sorted at a time.
const SORT_WINDOW: u32 = 1 << 15;
/// If no send is in flight for longer than this, the pause counts as idle time rather than
/// unavailability.
const IDLE_NS: u64 = 1_000_000_000;

/// A tracker of the gaps between acknowledgements. Feed it the sends of one partition, or of all,
/// in time order.
#[derive(Clone, Copy, Debug, Default)]
pub struct GapTracker {
    in_flight: u64,
    /// The start of the current gap, if any.
    since_ns: Option<u64>,
    last_ns: u64,
}

impl GapTracker {
    /// Records the start of a send. Returns the previous gap if idle time ended it.
    pub fn invoked(&mut self, time_ns: u64) -> Option<Availability> {
        let was_idle = self.in_flight == 0 && time_ns.saturating_sub(self.last_ns) > IDLE_NS;
        let ended = self.current(time_ns).filter(|_| was_idle);
        self.since_ns = self.since_ns.filter(|_| !was_idle).or(Some(time_ns));
        self.in_flight += 1;
        self.last_ns = time_ns;
        ended
    }

    /// Records the outcome of a send. Returns the gap that an acknowledgement ends.
    pub fn completed(&mut self, outcome: Outcome, time_ns: u64) -> Option<Availability> {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.last_ns = time_ns;
        if outcome != Outcome::Ok {
            return None;
        }
        let ended = self.current(time_ns);
        self.since_ns = (self.in_flight > 0).then_some(time_ns);
        ended
    }

    /// Returns the gap that is still open. It extends to `now_ns` only while a send is in flight.
    pub fn current(&self, now_ns: u64) -> Option<Availability> {
        let start_ns = self.since_ns?;
        let end_ns = if self.in_flight > 0 { now_ns } else { self.last_ns };
        Some(Availability { longest_gap_ns: end_ns.saturating_sub(start_ns), start_ns, end_ns })
    }
}

/// Returns the gaps of at least `min_ns` in which no partition acknowledged a send, in time order.
pub fn cluster_gaps(history: &History, min_ns: u64) -> Vec<Availability> {
    let mut gaps = Vec::new();
    visit_cluster(history, |gap| gaps.extend((gap.longest_gap_ns >= min_ns).then_some(gap)));
    gaps
}

/// Returns the gaps of at least `min_ns` of each partition that has sends, in time order.
pub fn partition_gaps(history: &History, min_ns: u64) -> BTreeMap<String, Vec<Availability>> {
    let written = (0..).zip(&history.logs).filter(|(_, log)| !log.sends.is_empty());
    let gaps = written.map(|(key, log)| {
        let mut gaps = Vec::new();
        let keep = |gap: Availability| gaps.extend((gap.longest_gap_ns >= min_ns).then_some(gap));
        visit_partition(history, log, keep);
        (history.key(key).to_owned(), gaps)
    });
    gaps.collect()
}

pub(super) fn longest_cluster_gap(history: &History) -> Option<Availability> {
    let mut longest = None;
    visit_cluster(history, |gap| keep_longer(&mut longest, gap));
    longest
}

pub(super) fn longest_partition_gap(history: &History, log: &KeyLog) -> Option<Availability> {
    let mut longest = None;
    visit_partition(history, log, |gap| keep_longer(&mut longest, gap));
    longest
}

pub(crate) fn keep_longer(longest: &mut Option<Availability>, gap: Availability) {
    if longest.is_none_or(|longest| gap.longest_gap_ns > longest.longest_gap_ns) {
        *longest = Some(gap);
    }
}

fn visit_cluster(history: &History, on_gap: impl FnMut(Availability)) {
    let txn = recorded_txn(history);
    let is_send = |op: &&Operation| op.sends > 0 && Some(op.function) != txn;
    let invocations = send_invocations(&history.operations, SORT_WINDOW, is_send);
    visit(invocations, history.operations.iter().filter(is_send), history.duration_ns, on_gap);
}

fn visit_partition(history: &History, log: &KeyLog, on_gap: impl FnMut(Availability)) {
    let txn = recorded_txn(history);
    let sends =
        || log.sends.iter().map(|sent| history.op(sent.op)).filter(|op| Some(op.function) != txn);
    let mut sorted: Vec<_> = sends().map(|op| (op.invoked, op.invoked_ns)).collect();
    // The stable sort is close to linear on this nearly sorted input.
    sorted.sort_by_key(|(index, _)| *index);
    visit(sorted.into_iter(), sends(), history.duration_ns, on_gap);
}

/// Merges `invocations`, in index order, with `sends`, in completion order.
fn visit<'a>(
    invocations: impl Iterator<Item = (u32, u64)>,
    sends: impl Iterator<Item = &'a Operation>,
    end_ns: u64,
    mut on_gap: impl FnMut(Availability),
) {
    let mut invocations = invocations.peekable();
    let mut tracker = GapTracker::default();
    let mut emit = |gap: Option<Availability>| gap.into_iter().for_each(&mut on_gap);
    for op in sends.filter(|op| op.outcome != Outcome::Open) {
        while let Some((_, time_ns)) = invocations.next_if(|(index, _)| *index < op.completed) {
            emit(tracker.invoked(time_ns));
        }
        emit(tracker.completed(op.outcome, op.completed_ns));
    }
    for (_, time_ns) in invocations {
        emit(tracker.invoked(time_ns));
    }
    emit(tracker.current(end_ns));
}

/// Yields the index and time of each send's invocation, in index order. Sorts `window` indices at a
/// time to bound memory. Operations are nearly sorted, so few blocks overlap each window.
fn send_invocations(
    ops: &[Operation],
    window: u32,
    is_send: impl Fn(&&Operation) -> bool,
) -> impl Iterator<Item = (u32, u64)> {
    let span = |block: &[Operation]| {
        block
            .iter()
            .fold((u32::MAX, 0), |(min, max), op| (op.invoked.min(min), op.invoked.max(max)))
    };
    let blocks: Vec<_> =
        ops.chunks(window.isqrt() as usize * 4).map(|block| (span(block), block)).collect();
    let last = blocks.iter().map(|((_, max), _)| *max).max().unwrap_or(0);
    (0..=last).step_by(window as usize).flat_map(move |start| {
        let indices = start..start.saturating_add(window.min(last - start + 1));
        let mut times = vec![None; indices.len()];
        for (_, block) in
            blocks.iter().filter(|((min, max), _)| *min < indices.end && *max >= start)
        {
            for op in block.iter().filter(|op| is_send(op) && indices.contains(&op.invoked)) {
                times[(op.invoked - start) as usize] = Some(op.invoked_ns);
            }
        }
        indices.zip(times).filter_map(|(index, time_ns)| Some((index, time_ns?)))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn send_invocations_are_sorted_for_any_window_size() {
        let op = |invoked: u32| Operation {
            process: 0,
            function: 0,
            outcome: Outcome::Ok,
            sends: invoked % 3,
            invoked,
            completed: 0,
            wanted_ns: 0,
            invoked_ns: invoked.into(),
            completed_ns: 0,
        };
        let ops: Vec<_> = (0..101).map(|n| op(n * 7 % 101)).collect();
        for window in 1..110 {
            let expected = (0..101_u32).filter(|n| n % 3 > 0).map(|n| (n, u64::from(n)));
            assert!(
                send_invocations(&ops, window, |op| op.sends > 0).eq(expected),
                "window {window}"
            );
        }
    }

    #[test]
    fn stalled_partition_is_reported_while_another_acknowledges() {
        const MS: u64 = 1_000_000;
        let events = [
            (0, 1, "invoke", "t-0"),
            (10, 2, "invoke", "t-1"),
            (500, 2, "ok", "t-1"),
            (600, 1, "info", "t-0"),
            (700, 3, "invoke", "t-0"),
            (900, 3, "ok", "t-0"),
            // t-1 was idle until now, which is not unavailability.
            (5_000, 4, "invoke", "t-1"),
            (5_010, 4, "ok", "t-1"),
        ];
        let lines = events.iter().enumerate().map(|(index, (ms, process, kind, key))| {
            let record = if *kind == "ok" { json!([process, process]) } else { json!(process) };
            let event = json!({
                "index": index, "time": ms * MS, "process": process, "type": kind, "f": "send",
                "value": [["send", key, record]],
            });
            event.to_string() + "\n"
        });
        let history = History::read(lines.collect::<String>().as_bytes()).unwrap();
        let stats = crate::judge(&history, &crate::Options::default()).stats;
        let stall = Availability { longest_gap_ns: 900 * MS, start_ns: 0, end_ns: 900 * MS };
        assert_eq!(stats.availability.unwrap().longest_gap_ns, 500 * MS);
        assert_eq!(stats.least_available(), Some(("t-0", stall)));
        assert_eq!(stats.partition_availability["t-1"].longest_gap_ns, 490 * MS);
        let gaps = partition_gaps(&history, 500 * MS);
        assert_eq!((&gaps["t-0"], &gaps["t-1"]), (&vec![stall], &vec![]));
        assert_eq!(cluster_gaps(&history, 400 * MS).len(), 2);
    }
}
