//! Prints how the cluster reacts to faults: its elections and ISR changes.
//!
//! One node fault changes many partitions, which their leaders report within moments of each other.
//! The changes of a short interval are therefore grouped by node and printed as one line. A node can
//! take seconds to rejoin its ISRs one by one, so only its first and last joins start a line.
//!
//! A steered run instead takes one summary at the end of each episode.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::counted;
use history::{AssignmentValue, ObserverKind};
use history::{Draft, Record, Value};
use serde::Deserialize as _;
use tokio::sync::Notify;
use tracing::{debug, info};

/// The time from the first change of a line to its output.
const GROUPING_INTERVAL: Duration = Duration::from_millis(250);

/// What happened to a node's replica of a partition.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    /// Probes can miss an ISR expansion, so they do not show whether the election was clean.
    Elected,
    Left,
    Joined,
}

#[derive(Debug, Default)]
struct Changes {
    latest: BTreeMap<String, AssignmentValue>,
    /// The unprinted changes in order of first occurrence, each with its node and partitions.
    pending: Vec<(String, Change, BTreeSet<String>)>,
    /// The nodes whose last printed change was to join an ISR.
    rejoining: BTreeSet<String>,
    /// The changes since the last summary, once one has been taken.
    summary: Option<Summary>,
}

#[derive(Debug, Default)]
struct Summary {
    /// The partitions that got another leader.
    elected: BTreeSet<String>,
    /// The nodes that left an ISR.
    left: BTreeSet<String>,
}

impl Summary {
    fn add(&mut self, node: &str, change: &Change, partition: &str) {
        match change {
            Change::Elected => self.elected.extend([partition.to_owned()]),
            Change::Left => self.left.extend([node.to_owned()]),
            Change::Joined => {}
        }
    }

    fn describe(self) -> Option<String> {
        let elected = (!self.elected.is_empty())
            .then(|| counted(self.elected.len() as u64, "partition") + " changed leader");
        let left =
            (!self.left.is_empty()).then(|| Vec::from_iter(self.left).join(", ") + " left ISRs");
        elected.into_iter().chain(left).reduce(|a, b| format!("{a}; {b}"))
    }
}

impl Changes {
    fn observe(&mut self, next: AssignmentValue) {
        let last = self.latest.entry(next.partition.clone()).or_insert_with(|| next.clone());
        if next.leader_epoch >= last.leader_epoch {
            let elected = (next.leader != last.leader).then_some((&next.leader, Change::Elected));
            let left = last.isr.difference(&next.isr).map(|node| (node, Change::Left));
            let joined = next.isr.difference(&last.isr).filter(|node| **node != next.leader);
            let changes =
                elected.into_iter().chain(left).chain(joined.map(|it| (it, Change::Joined)));
            for (node, change) in changes {
                let partition = next.partition.clone();
                if let Some(summary) = &mut self.summary {
                    summary.add(node, &change, &partition);
                }
                match self.pending.iter_mut().find(|it| it.0 == *node && it.1 == change) {
                    Some((.., partitions)) => partitions.extend([partition]),
                    None => self.pending.push((node.clone(), change, [partition].into())),
                }
            }
        } else if next.leader_epoch > 0 || next.isr != next.replicas {
            // Only a recreated topic starts over. Anything else is a deposed leader's view.
            return;
        }
        *last = next;
    }

    /// Describes and clears the pending changes, unless they only continue a node's return.
    fn take_line(&mut self) -> Option<String> {
        let is_midway = |node: &String| {
            let lacks = |it: &AssignmentValue| it.replicas.contains(node) && !it.isr.contains(node);
            self.rejoining.contains(node) && self.latest.values().any(lacks)
        };
        if self.pending.iter().all(|(node, change, _)| *change == Change::Joined && is_midway(node))
        {
            return None;
        }
        let clauses = self.pending.drain(..).map(|(node, change, partitions)| {
            if change == Change::Joined {
                self.rejoining.insert(node.clone());
            } else {
                self.rejoining.remove(&node);
            }
            let (partitions, isrs) = match (partitions.first(), partitions.len()) {
                (Some(only), 1) => (only.clone(), format!("the ISR of {only}")),
                (_, count) => (format!("{count} partitions"), format!("{count} ISRs")),
            };
            match change {
                Change::Elected => format!("{node} took over {partitions}"),
                Change::Left => format!("{node} left {isrs}"),
                Change::Joined => format!("{node} joined {isrs}"),
            }
        });
        Some(clauses.collect::<Vec<_>>().join("; "))
    }
}

/// A recorder for the observers that follows their `assignment` events.
pub(crate) struct Reactions {
    recorder: Arc<dyn Record>,
    changes: Mutex<Changes>,
    changed: Notify,
}

impl Reactions {
    pub(crate) fn new(recorder: Arc<dyn Record>) -> Self {
        Self { recorder, changes: Mutex::default(), changed: Notify::new() }
    }

    /// Prints the changes until dropped.
    pub(crate) async fn print(self: Arc<Self>) {
        loop {
            self.changed.notified().await;
            tokio::time::sleep(GROUPING_INTERVAL).await;
            let mut changes = self.changes();
            let (line, is_summarized) = (changes.take_line(), changes.summary.is_some());
            drop(changes);
            match line {
                Some(line) if is_summarized => debug!("  -> {line}"),
                Some(line) => info!("  -> {line}"),
                None => {}
            }
        }
    }

    pub(super) fn take_summary(&self) -> Option<String> {
        self.changes().summary.replace(Summary::default())?.describe()
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Record for Reactions {
    fn record(&self, event: Draft) -> u64 {
        if event.function.as_str() == ObserverKind::Assignment.name()
            && let Value::Json(value) = &event.value
            && let Ok(assignment) = AssignmentValue::deserialize(value)
        {
            self.changes().observe(assignment);
            self.changed.notify_one();
        }
        self.recorder.record(event)
    }

    fn now_ns(&self) -> u64 {
        self.recorder.now_ns()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reports the same state for `count` partitions. The first member of `isr` is the leader.
    fn line(changes: &mut Changes, count: u32, leader_epoch: i32, isr: &[&str]) -> Option<String> {
        for index in 0..count {
            changes.observe(AssignmentValue {
                partition: format!("t-{index}"),
                leader: isr[0].to_owned(),
                leader_epoch,
                replicas: ["n1", "n2", "n3"].map(str::to_owned).into(),
                isr: isr.iter().copied().map(str::to_owned).collect(),
                fenced: BTreeSet::new(),
            });
        }
        changes.take_line()
    }

    #[test]
    fn summary_counts_each_partition_and_node_once() {
        let changes = &mut Changes { summary: Some(Summary::default()), ..Changes::default() };
        line(changes, 3, 0, &["n1", "n2", "n3"]);
        line(changes, 2, 1, &["n2", "n3"]);
        line(changes, 1, 2, &["n3"]);
        let summary = changes.summary.take().unwrap().describe();
        assert_eq!(summary.unwrap(), "2 partitions changed leader; n1, n2 left ISRs");
        assert_eq!(Summary::default().describe(), None);
    }

    #[test]
    fn changes_are_grouped_by_node_and_stale_views_are_ignored() {
        let changes = &mut Changes::default();
        let unclean = "n1 took over t-0; n2 left the ISR of t-0";
        for (count, epoch, isr, expected) in [
            (12, 0, &["n1", "n2", "n3"][..], None),
            (12, 1, &["n2", "n3"], Some("n2 took over 12 partitions; n1 left 12 ISRs")),
            (12, 0, &["n1"], None),
            (12, 1, &["n2", "n3"], None),
            (1, 1, &["n2"], Some("n3 left the ISR of t-0")),
            (1, 2, &["n1"], Some(unclean)),
            (1, 2, &["n1", "n3"], Some("n3 joined the ISR of t-0")),
            (2, 1, &["n2", "n3", "n1"], Some("n1 joined the ISR of t-1")),
            (6, 1, &["n2", "n3", "n1"], None),
            (12, 1, &["n2", "n3", "n1"], Some("n1 joined 10 ISRs")),
        ] {
            assert_eq!(line(changes, count, epoch, isr).as_deref(), expected);
        }
    }
}
