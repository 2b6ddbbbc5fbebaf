//! Time series per partition: replica offsets, leaders, ISRs and consumers.

use std::collections::{BTreeMap, BTreeSet};

use history::{History, NameId, Probe};
use serde::Serialize;

use super::rates::rounded;

/// Maximum number of probes shown over all partitions. Each adds about 30 bytes to the page.
const MOST_LOOKS: usize = 60_000;
/// Maximum number of probes shown per replica, chosen for screen resolution.
const MOST_LOOKS_EACH: usize = 800;
/// Maximum number of leader, ISR or consumer changes shown per partition.
const MOST_CHANGES: usize = 2_000;

/// The time series of one partition. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Partition {
    pub(super) key: String,
    pub(super) replicas: Vec<Replica>,
    /// Start time, node and epoch of each leader.
    pub(super) leaders: Vec<(f64, String, i32)>,
    /// Start time and members of each ISR, as reported by the leader.
    pub(super) isrs: Vec<(f64, Vec<i32>)>,
    /// Process, start time and end time of each period of consumption.
    pub(super) readers: Vec<(u64, f64, f64)>,
}

/// The offsets that a replica reported over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Replica {
    pub(super) node: String,
    /// Seconds since the run began.
    pub(super) t: Vec<f64>,
    /// Log end offsets.
    pub(super) end: Vec<i64>,
    /// High watermarks.
    pub(super) hw: Vec<i64>,
}

/// Builds the series of all partitions. Those in `first` are listed first and downsampled least.
pub(super) fn partitions(history: &History, first: &BTreeSet<String>) -> Vec<Partition> {
    let mut looks: BTreeMap<NameId, BTreeMap<NameId, Vec<&Probe>>> = BTreeMap::new();
    for probe in &history.probes {
        looks.entry(probe.key).or_default().entry(probe.node).or_default().push(probe);
    }
    let mut names: BTreeSet<&str> = looks.keys().map(|key| history.probed.get(*key)).collect();
    let used = history.logs.iter().enumerate().filter(|(_, log)| !log.is_empty());
    names.extend(used.filter_map(|(key, _)| Some(history.key(NameId::try_from(key).ok()?))));
    let mut names: Vec<&str> = names.into_iter().collect();
    names.sort_by_key(|name| (!first.contains(*name), natural(name)));
    let mut left = MOST_LOOKS;
    let mut partitions = Vec::new();
    for name in names {
        let none = BTreeMap::new();
        let key = history.probed.find(name);
        let nodes = key.and_then(|key| looks.get(&key)).unwrap_or(&none);
        let mut partition = Partition { key: name.to_owned(), ..Partition::default() };
        for (node, looks) in nodes {
            let replica = replica(history.probed.get(*node), looks, left / nodes.len().max(1));
            partition.replicas.push(replica);
        }
        let told = partition.replicas.iter().map(|replica| replica.t.len()).sum();
        left = left.saturating_sub(told);
        let mut leaders: Vec<&Probe> =
            nodes.values().flatten().copied().filter(|look| look.leads).collect();
        leaders.sort_by_key(|look| look.answered_ns);
        changes(history, &leaders, &mut partition);
        partition.readers = readers(history, name);
        partitions.push(partition);
    }
    partitions
}

/// Returns a sort key that orders `a-2` before `a-10`.
fn natural(name: &str) -> (&str, i32) {
    let split = name.rsplit_once('-');
    split.and_then(|(topic, number)| Some((topic, number.parse().ok()?))).unwrap_or((name, -1))
}

fn seconds(ns: u64) -> f64 {
    rounded(ns as f64 / 1e9)
}

/// Downsamples a replica's probes evenly to about `most` points.
fn replica(node: &str, looks: &[&Probe], most: usize) -> Replica {
    let most = most.clamp(2, MOST_LOOKS_EACH);
    let step = looks.len().div_ceil(most).max(1);
    let mut replica = Replica { node: node.to_owned(), ..Replica::default() };
    for (place, look) in looks.iter().enumerate() {
        let state = &look.state;
        // Always keep both sides of an offset decrease, so that truncations stay visible.
        let falls = |other: Option<&&Probe>, later: bool| {
            other.is_some_and(|other| {
                let (old, new) = if later { (state, &other.state) } else { (&other.state, state) };
                new.log_end < old.log_end || new.high_watermark < old.high_watermark
            })
        };
        let before = place.checked_sub(1).and_then(|before| looks.get(before));
        let is_last = place + 1 == looks.len();
        if place % step == 0 || is_last || falls(before, false) || falls(looks.get(place + 1), true)
        {
            replica.t.push(seconds(look.answered_ns));
            replica.end.push(state.log_end);
            replica.hw.push(state.high_watermark);
        }
    }
    replica
}

fn changes(history: &History, leaders: &[&Probe], partition: &mut Partition) {
    let mut newest = i32::MIN;
    for look in leaders {
        let epoch = look.state.leader_epoch;
        // Ignore stale state from a deposed leader.
        if epoch < newest {
            continue;
        }
        let at = seconds(look.answered_ns);
        if epoch > newest && partition.leaders.len() < MOST_CHANGES {
            let node = history.probed.get(look.node).to_owned();
            partition.leaders.push((at, node, epoch));
        }
        newest = epoch;
        let mut isr = look.state.isr.clone();
        isr.sort_unstable();
        if partition.isrs.last().is_none_or(|(_, last)| *last != isr)
            && partition.isrs.len() < MOST_CHANGES
        {
            partition.isrs.push((at, isr));
        }
    }
}

/// Merges consecutive polls by the same process into one interval.
fn readers(history: &History, name: &str) -> Vec<(u64, f64, f64)> {
    let Some(log) = history.names.find(name).and_then(|key| history.logs.get(key as usize)) else {
        return Vec::new();
    };
    let mut readers: Vec<(u64, f64, f64)> = Vec::new();
    for batch in &log.batches {
        let op = history.op(batch.op);
        let process = history.processes.get(op.process as usize).copied().unwrap_or_default();
        let (from, to) = (seconds(op.invoked_ns), seconds(op.completed_ns));
        if let Some((_, _, end)) = readers.last_mut().filter(|(last, ..)| *last == process) {
            *end = to;
        } else if readers.len() < MOST_CHANGES {
            readers.push((process, from, to));
        }
    }
    readers
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn downsampling_keeps_truncations_and_leader_and_isr_changes() {
        let mut text = String::new();
        let looks = (0..9_000_i64).map(|at| {
            // At probe 4001 the log is truncated and a new epoch starts.
            let (end, epoch) = if at >= 4_001 { (at - 500, 1) } else { (at, 0) };
            let isr = if at == 7_000 { "1" } else { "2,1" };
            (at, end, epoch, isr)
        });
        for (at, end, epoch, isr) in looks {
            let _ = writeln!(
                text,
                r#"{{"index":{at},"time":{},"process":"observer","type":"info","f":"probe","value":{{"node":"n1","id":1,"key":"t-0","asked_ns":0,"leads":true,"leader_epoch":{epoch},"partition_epoch":1,"isr":[{isr}],"high_watermark":0,"log_end":{end},"log_start":0,"epochs":[]}}}}"#,
                at * 1_000_000
            );
        }
        let history = History::read(text.as_bytes()).unwrap();
        let partitions = partitions(&history, &BTreeSet::new());
        let [partition] = partitions.as_slice() else { panic!("{}", partitions.len()) };
        let replica = &partition.replicas[0];
        assert!(replica.t.len() <= MOST_LOOKS_EACH + 3);
        assert!(replica.end.windows(2).any(|two| two == [4_000, 3_501]), "the cut is there");
        assert_eq!(partition.leaders.len(), 2);
        let isrs: Vec<&[i32]> = partition.isrs.iter().map(|(_, isr)| isr.as_slice()).collect();
        assert_eq!(isrs, [&[1, 2][..], &[1], &[1, 2]]);
    }

    #[test]
    fn partitions_sort_numerically() {
        let mut names = ["a-10", "a-2", "b-0", "odd"];
        names.sort_by_key(|name| natural(name));
        assert_eq!(names, ["a-2", "a-10", "b-0", "odd"]);
    }
}
