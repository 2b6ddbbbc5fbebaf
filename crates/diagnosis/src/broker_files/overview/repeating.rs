//! Selects the unrecognized messages that a node kept logging.
//!
//! An import records the runs of each message within one file. Runs that follow each other are
//! joined, as those of rotated files must be. Runs that overlap are copies of the same entries, so
//! their counts are not added. The result states what was logged, and gives it no meaning.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;
use history::{History, LogLevel, Recurrence};
use serde::Serialize;

use crate::finding::history_lines::source_of;

const MINUTE_NS: u64 = 60_000_000_000;

/// A warning, an error or, at `INFO`, a waiting message that has lasted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Repeating {
    pub node: String,
    #[serde(flatten)]
    pub entries: Recurrence,
    /// The Unix times of the first and last entry, in nanoseconds.
    pub period_ns: (i64, i64),
    /// True if the node's log ends before another entry was due.
    pub is_ongoing: bool,
    /// The file and line of the first entry.
    pub source: Option<String>,
}

impl Repeating {
    /// Appends a run that starts no earlier. Returns false if the pause before it is too long.
    fn join(&mut self, next: &Self) -> bool {
        let (start_ns, end_ns) = self.period_ns;
        if next.period_ns.0 > end_ns.saturating_add_unsigned(Recurrence::MAX_PAUSE_NS) {
            return false;
        }
        let is_copy = next.period_ns.0 <= end_ns;
        let add = |own: &mut u64, other: u64| {
            *own = if is_copy { other.max(*own) } else { other.saturating_add(*own) };
        };
        add(&mut self.entries.count, next.entries.count);
        add(&mut self.entries.rounds, next.entries.rounds);
        for (partition, count) in &next.entries.partitions {
            add(self.entries.partitions.entry(partition.clone()).or_default(), *count);
        }
        self.period_ns.1 = end_ns.max(next.period_ns.1);
        self.entries.span_ns = self.period_ns.1.abs_diff(start_ns);
        true
    }

    /// A healthy node may wait or warn for minutes, as during the controlled shutdown of a large broker.
    fn has_lasted(&self) -> bool {
        let minutes = if self.entries.level >= LogLevel::Error { 1 } else { 5 };
        self.entries.rounds >= Recurrence::MIN_ROUNDS && self.entries.span_ns >= minutes * MINUTE_NS
    }
}

/// A node without an id is known by its file, to whose name rotation appends a suffix.
fn owner(node: &str) -> &str {
    node.rsplit_once(".log").map_or(node, |(stem, _)| stem)
}

/// Returns the highest level first, and then the longest.
pub(super) fn find(history: &History) -> Vec<Repeating> {
    let mut all: Vec<Repeating> = Vec::new();
    // The position and file of each message's latest run, and the last time of each node.
    let (mut latest, mut ends) = (BTreeMap::new(), BTreeMap::new());
    for event in &history.broker_events {
        let (value, Some(start_ns)) = (&event.value, event.value.wall_ns) else { continue };
        ends.insert(owner(&value.node), start_ns);
        let Change::Recurrence(entries) = &value.change else { continue };
        let run = Repeating {
            node: value.node.clone(),
            entries: (**entries).clone(),
            period_ns: (start_ns, start_ns.saturating_add_unsigned(entries.span_ns)),
            is_ongoing: false,
            source: source_of(history, event.index),
        };
        let is_wait = entries.level == LogLevel::Info;
        let partition = entries.partitions.keys().next().filter(|_| is_wait);
        let key =
            (owner(&value.node), entries.level, &entries.template, &entries.exception, partition);
        // Within a file, a restart has separated two waits.
        let previous = latest.get(&key).filter(|(_, file)| !is_wait || *file != &value.file);
        let joined =
            previous.map(|&(position, _)| position).filter(|it: &usize| all[*it].join(&run));
        latest.insert(key, (joined.unwrap_or(all.len()), &value.file));
        all.extend(joined.is_none().then_some(run));
    }
    all.retain(Repeating::has_lasted);
    for it in &mut all {
        let due_ns = (it.entries.span_ns / (it.entries.rounds - 1)).saturating_mul(3);
        let due_ns = it.period_ns.1.saturating_add_unsigned(due_ns);
        it.is_ongoing = ends.get(owner(&it.node)).is_some_and(|end_ns| *end_ns <= due_ns);
    }
    all.sort_by_key(|it| Reverse((it.entries.level, it.entries.span_ns)));
    all
}
