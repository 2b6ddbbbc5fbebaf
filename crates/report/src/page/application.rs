//! An application's backlog over time, and the owners of its input partitions.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use history::History;
use history::application::{ApplicationValue, Location, SendResult};
use serde::Serialize;

use super::rates::rounded;

/// Maximum number of points, chosen for the resolution of a wide screen.
const MAX_POINTS: u64 = 1_000;

#[derive(Debug, Default, PartialEq, Serialize)]
pub(super) struct Application<'a> {
    /// Seconds since the start of the run.
    t: Vec<f64>,
    /// Acknowledged or reported ids for which no output had been seen. Lost ones stay.
    undelivered: Vec<usize>,
    /// Acknowledged inputs at or above the committed offset. Empty without a consumer group.
    uncommitted: Vec<usize>,
    /// The start, end and instance of each assignment, by input partition or instance of a source.
    owners: BTreeMap<&'a str, Vec<(f64, f64, &'a str)>>,
}

#[derive(Default)]
struct Backlog<'a> {
    partitions: HashMap<&'a str, &'a str>,
    delivered: HashSet<&'a str>,
    undelivered: HashSet<&'a str>,
    uncommitted: BTreeSet<(&'a str, i64)>,
    committed: BTreeMap<&'a str, i64>,
}

impl<'a> Backlog<'a> {
    fn add(&mut self, value: &'a ApplicationValue) {
        match value {
            ApplicationValue::Sending { id, partition, .. } => {
                self.partitions.insert(id, partition);
            }
            ApplicationValue::Sent { id, result: SendResult::Ok(offset) } => {
                self.expect(id);
                let partition = self.partitions.remove(id.as_str());
                let open = partition.filter(|it| self.committed.get(it) <= Some(offset));
                self.uncommitted.extend(open.map(|partition| (partition, *offset)));
            }
            ApplicationValue::Reported { ids, .. } => ids.iter().for_each(|id| self.expect(id)),
            ApplicationValue::Records { location: Location::Input(_), .. } => {}
            ApplicationValue::Records { records, .. } => {
                for id in records.iter().filter_map(|(_, id)| id.as_deref()) {
                    self.undelivered.remove(id);
                    self.delivered.insert(id);
                }
            }
            ApplicationValue::Offsets { offsets, .. } => {
                for (partition, offset) in offsets {
                    self.committed.insert(partition, *offset);
                    let range = (partition.as_str(), i64::MIN)..(partition.as_str(), *offset);
                    while let Some(passed) = self.uncommitted.range(range.clone()).next().copied() {
                        self.uncommitted.remove(&passed);
                    }
                }
            }
            _ => {}
        }
    }

    fn expect(&mut self, id: &'a str) {
        if !self.delivered.contains(id) {
            self.undelivered.insert(id);
        }
    }
}

/// Returns `None` if the run has no application.
pub(super) fn application(history: &History) -> Option<Application<'_>> {
    history.declared_application()?;
    let seconds = |ns: u64| rounded(ns as f64 / 1e9);
    let (mut view, mut backlog) = (Application::default(), Backlog::default());
    let step_ns = (history.duration_ns / MAX_POINTS).max(1);
    for events in history.application.chunk_by(|a, b| a.time_ns / step_ns == b.time_ns / step_ns) {
        for event in events {
            backlog.add(&event.value);
            view.add_owners(&event.value, seconds(event.time_ns), seconds(history.duration_ns));
        }
        view.t.extend(events.last().map(|event| seconds(event.time_ns)));
        view.undelivered.push(backlog.undelivered.len());
        view.uncommitted.push(backlog.uncommitted.len());
    }
    if backlog.committed.is_empty() {
        view.uncommitted.clear();
    }
    Some(view)
}

impl<'a> Application<'a> {
    fn add_owners(&mut self, value: &'a ApplicationValue, now: f64, end: f64) {
        match value {
            ApplicationValue::Sending { partition: name, .. }
            | ApplicationValue::Reported { instance: name, .. } => {
                self.owners.entry(name).or_default();
            }
            ApplicationValue::Offsets { owners, .. } => {
                for (partition, owner) in owners {
                    let spans = self.owners.entry(partition).or_default();
                    match spans.last_mut() {
                        Some((.., last)) if *last == owner.as_str() => continue,
                        Some((_, until, _)) => *until = now,
                        None => {}
                    }
                    spans.push((now, end, owner));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn lost_record_stays_in_the_backlog_after_its_commit() {
        let mut fixture = Fixture::default();
        fixture.declare("processor", "at-least-once").offsets(0, "app1").inputs(0..2);
        let history = fixture.outputs(&[0]).offsets(2, "app2").history();
        let view = application(&history).unwrap();
        assert_eq!((view.undelivered.last(), view.uncommitted.last()), (Some(&1), Some(&0)));
        assert_eq!(view.uncommitted.iter().max(), Some(&2));
        let owners: Vec<&str> = view.owners["in-0"].iter().map(|span| span.2).collect();
        assert_eq!(owners, ["app1", "app2"]);
    }
}
