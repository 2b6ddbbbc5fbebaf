//! Determines from when each partition may legitimately have lost committed records.
//!
//! After data loss on disk, a reassignment or an unclean election, a replica's log may be shorter
//! than before or hold different records.

use std::collections::{BTreeMap, BTreeSet};

use history::{Effect, History, NameId, Note};
use serde_json::Value as Json;

use crate::faults::had_no_target;

/// The earliest times of possible loss, indexed by partition id in [`History::probed`]. `u64::MAX`
/// means never.
#[derive(Debug)]
pub(crate) struct Losses {
    from_ns: Vec<u64>,
    requested_ns: Vec<u64>,
}

/// The time of the first destructive fault, by target.
#[derive(Default)]
struct FirstLoss<'a> {
    by_key: BTreeMap<&'a str, u64>,
    by_node: BTreeMap<&'a str, u64>,
    /// The time of the first fault without a recorded target, which may affect any partition.
    anywhere: Option<u64>,
}

impl Losses {
    pub(crate) fn new(history: &History) -> Self {
        let (mut from, mut request) = (FirstLoss::default(), FirstLoss::default());
        for (position, note) in history.nemesis.iter().enumerate() {
            // Even a rejected reassignment may have been applied.
            if note.has_effect(Effect::ReplicaCorruption) || note.has_effect(Effect::Reassignment) {
                let key = note.value["key"].as_str();
                from.add_key(key, note.time_ns);
                request.add_key(key, note.time_ns);
            }
            let loses_data =
                note.has_effect(Effect::UnsyncedDataLoss) || note.has_effect(Effect::DiskLoss);
            if loses_data
                && note.value["phase"] != "done"
                && !had_no_target(&history.nemesis, position)
            {
                let nodes = nodes(note);
                request.add_nodes(&nodes, note.time_ns);
                if let Some(time_ns) = may_run_again(&history.nemesis[position..]) {
                    from.add_nodes(&nodes, time_ns);
                }
            }
        }
        let unclean = unclean(history);
        let holders = holders(history);
        let times = |first: &FirstLoss<'_>| {
            let of = |(key, name): (NameId, &str)| {
                let topic = name.rsplit_once('-').map_or(name, |(topic, _)| topic);
                // A topic without a recorded durability config may lose records from the start.
                let unclean = unclean.get(topic).copied().unwrap_or(0);
                unclean.min(first.of(name, holders.get(&key)))
            };
            (0..).zip(history.probed.iter()).map(of).collect()
        };
        Self { from_ns: times(&from), requested_ns: times(&request) }
    }

    /// Returns the time from which the partition may have lost committed records. Only earlier
    /// probes are usable as evidence.
    pub(crate) fn begin_ns(&self, key: NameId) -> u64 {
        self.from_ns.get(key as usize).copied().unwrap_or(0)
    }

    /// Returns true if any disk may lack committed records of the partition, including the disk of
    /// a node that never restarted.
    pub(crate) fn concern(&self, key: NameId) -> bool {
        self.requested_ns.get(key as usize).is_none_or(|time_ns| *time_ns < u64::MAX)
    }
}

impl<'a> FirstLoss<'a> {
    fn add_key(&mut self, key: Option<&'a str>, time_ns: u64) {
        let known = match key {
            Some(key) => self.by_key.entry(key).or_insert(time_ns),
            None => self.anywhere.get_or_insert(time_ns),
        };
        *known = time_ns.min(*known);
    }

    fn add_nodes(&mut self, nodes: &[&'a str], time_ns: u64) {
        for node in nodes {
            let known = self.by_node.entry(node).or_insert(time_ns);
            *known = time_ns.min(*known);
        }
        if nodes.is_empty() {
            self.add_key(None, time_ns);
        }
    }

    /// Returns the time of the first fault that affects a partition. If `holders` is `None`, any
    /// node may host a replica.
    fn of(&self, key: &str, holders: Option<&BTreeSet<&str>>) -> u64 {
        let affected = self.by_node.iter();
        let affected = affected.filter(|(node, _)| holders.is_none_or(|all| all.contains(*node)));
        let times = affected.map(|(_, time_ns)| time_ns).chain(self.by_key.get(key));
        times.chain(&self.anywhere).copied().min().unwrap_or(u64::MAX)
    }
}

fn nodes(note: &Note) -> Vec<&str> {
    note.value["nodes"].as_array().into_iter().flatten().filter_map(Json::as_str).collect()
}

/// Returns the earliest time at which the nodes stopped by `notes[0]` may run again, or `None` if
/// they stay down. Until then, their data loss cannot spread to other replicas. The nemesis is
/// sequential, so no node starts before its next action.
fn may_run_again(notes: &[Note]) -> Option<u64> {
    let starts_no_node = |note: &&Note| {
        let step = note.value["step"].as_str().unwrap_or("boot");
        note.function == "step" && !step.starts_with("boot")
    };
    let request = notes.first()?;
    let done = notes.get(1).filter(|done| {
        let confirmed =
            done.value["outcome"] == "installed" && done.value.get("problems").is_none();
        confirmed && done.function == request.function && done.value["id"] == request.value["id"]
    });
    // Unless a crash was confirmed on every node, some may have kept running after losing data.
    if done.is_none() || !request.has_effect(Effect::Crash) {
        return Some(request.time_ns);
    }
    notes[2..].iter().find(|note| !starts_no_node(note)).map(|note| note.time_ns)
}

/// Returns the time at which unclean leader election was first enabled for each topic. Disabling it
/// again is ignored, because the time and effect of the last unclean election are unknown.
fn unclean(history: &History) -> BTreeMap<&str, u64> {
    let mut first: BTreeMap<&str, u64> = BTreeMap::new();
    for event in &history.promises {
        for (topic, promise) in &event.value.topics {
            let known = first.entry(topic).or_insert(u64::MAX);
            if promise.unclean {
                *known = event.time_ns.min(*known);
            }
        }
    }
    first
}

/// Returns the replica nodes of each partition for which the number of probed nodes equals the
/// replication factor. Reassignments are handled separately, as possible losses.
fn holders(history: &History) -> BTreeMap<NameId, BTreeSet<&str>> {
    let mut holders: BTreeMap<NameId, BTreeSet<&str>> = BTreeMap::new();
    for probe in &history.probes {
        holders.entry(probe.key).or_default().insert(history.probed.get(probe.node));
    }
    let replicas = |key: NameId| {
        let event = history.promises.first()?;
        event.value.of(history.probed.get(key)).map(|promise| promise.replicas)
    };
    holders.retain(|key, nodes| replicas(*key) == Some(nodes.len()));
    holders
}

/// Returns, for each partition, the offset from which no replica has deleted records by retention.
/// Log start offsets only increase, so this is the highest one on disk after the run. Omits
/// partitions that were reassigned, may have lost records, or have an unread replica.
pub(crate) fn kept(history: &History) -> BTreeMap<&str, i64> {
    if history.disks.is_empty() {
        return BTreeMap::new();
    }
    let losses = Losses::new(history);
    let mut starts: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for disk in history.disks.iter().filter(|disk| !losses.concern(disk.key)) {
        starts.entry(&disk.value.key).or_default().push(disk.value.log_start);
    }
    let promise = history.promises.first();
    let kept = starts.into_iter().filter_map(|(key, starts)| {
        let replicas = promise?.value.of(key)?.replicas;
        Some((key, starts.iter().copied().max().filter(|_| starts.len() == replicas)?))
    });
    kept.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn note(time_ns: u64, function: &str, value: Json) -> Note {
        Note { index: time_ns, time_ns, function: function.to_owned(), value }
    }

    #[test]
    fn node_that_loses_data_without_crashing_counts_as_running() {
        let until = |effects: Json| {
            may_run_again(&[
                note(1, "custom", json!({ "id": 7, "phase": "asked", "effects": effects })),
                note(2, "custom", json!({ "id": 7, "outcome": "installed" })),
            ])
        };
        assert_eq!(until(json!(["disk-loss"])), Some(1));
        assert_eq!(until(json!(["disk-loss", "crash"])), None);
    }

    #[test]
    fn powered_off_nodes_stay_down_until_boot_if_fault_was_confirmed() {
        let until = |done: Json| {
            let notes = [
                note(1, "power-off", json!({ "id": 7, "phase": "asked" })),
                note(2, "power-off", done),
                note(3, "step", json!({ "step": "send 1 to t-0" })),
                note(4, "step", json!({ "step": "boot n1" })),
            ];
            may_run_again(&notes)
        };
        assert_eq!(until(json!({ "id": 7, "outcome": "installed" })), Some(4));
        let partial = json!({ "id": 7, "outcome": "installed", "problems": { "n2": "runs" } });
        assert_eq!(until(partial), Some(1), "some nodes may still be running");
        assert_eq!(until(json!({ "id": 8, "outcome": "installed" })), Some(1), "another fault");
    }
}
