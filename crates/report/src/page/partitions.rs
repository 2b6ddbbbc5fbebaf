//! Time series per partition: replica offsets, leaders, ISRs and consumers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use diagnosis::{BrokerLogs, Diagnosis, Fault, faults};
use history::broker::{BrokerChange, BrokerEvent};
use history::{At, Effect, History, NameId, Outcome, Probe};
use history::{PartitionName, topic_of};
use serde::Serialize;

use super::last_stable::{LastStable, last_stable};
use super::rates::rounded;

/// Maximum number of probes shown over all partitions. Each adds about 30 bytes to the page.
const MAX_PROBES: usize = 60_000;
/// Maximum number of probes shown per replica, chosen for screen resolution.
const MAX_PROBES_PER_REPLICA: usize = 800;
/// Maximum number of leader, ISR or consumer changes shown per partition.
const MAX_CHANGES: usize = 2_000;
/// The number of partitions that are charted from broker logs, which may cover a whole cluster.
const MAX_LOGGED_PARTITIONS: usize = 1_000;

/// The chart shows a gap between two samples if their distance exceeds both this many median
/// sampling intervals and [`MIN_GAP_NS`].
const GAP_INTERVALS: u64 = 4;
const MIN_GAP_NS: u64 = 1_000_000_000;

/// The latency from which a send counts as disrupted.
const SLOW_SEND_NS: u64 = 500_000_000;

/// A state that was observed from one time to another, in seconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Span<T> {
    from: f64,
    to: f64,
    state: T,
}

/// The time series of one partition. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Partition {
    pub(super) key: String,
    pub(super) replicas: Vec<Replica>,
    /// The node and epoch of each leader.
    pub(super) leaders: Vec<Span<(String, i32)>>,
    /// The members of each ISR, as reported by the leader.
    pub(super) isrs: Vec<Span<Vec<i32>>>,
    /// Process, start time and end time of each period of consumption.
    pub(super) readers: Vec<(u64, f64, f64)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_stable: Option<LastStable>,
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
    /// Indices of the samples that follow a gap in the chart's line.
    pub(super) gaps: Vec<usize>,
}

/// Builds the series of all partitions, most affected first: those in `first`, then by their
/// disrupted sends. Earlier ones are downsampled less.
pub(super) fn partitions(history: &History, first: &BTreeSet<String>) -> Vec<Partition> {
    let mut probes: BTreeMap<NameId, BTreeMap<NameId, Vec<&Probe>>> = BTreeMap::new();
    for probe in &history.probes {
        probes.entry(probe.key).or_default().entry(probe.node).or_default().push(probe);
    }
    let mut names: BTreeSet<&str> = probes.keys().map(|key| history.probed.get(*key)).collect();
    let used = history.logs.iter().enumerate().filter(|(_, log)| !log.is_empty());
    names.extend(used.filter_map(|(key, _)| Some(history.key(NameId::try_from(key).ok()?))));
    names.extend(history.broker_events.iter().filter_map(|it| it.value.partition.as_deref()));
    let mut outages = faults(history);
    outages.retain(|fault| fault.has_any(&[Effect::Crash, Effect::Shutdown, Effect::Pause]));
    let mut names: Vec<&str> = names.into_iter().collect();
    names.sort_by_cached_key(|name| {
        let disrupted = Reverse(disrupted_sends(history, name));
        (!first.contains(*name), name.starts_with("__"), disrupted, natural(name))
    });
    let logs = BrokerLogs::new(history);
    let restarts = history.broker_events.iter().filter(|event| {
        matches!(event.value.change, BrokerChange::Started | BrokerChange::Fenced { .. })
    });
    let restarts: Vec<_> = restarts.collect();
    if !history.broker_events.is_empty() {
        names.truncate(MAX_LOGGED_PARTITIONS);
    }
    let mut left = MAX_PROBES;
    let mut partitions = Vec::new();
    for name in names {
        let none = BTreeMap::new();
        let key = history.probed.find(name);
        let nodes = key.and_then(|key| probes.get(&key)).unwrap_or(&none);
        let mut partition = Partition { key: name.to_owned(), ..Partition::default() };
        for (node, probes) in nodes {
            let gaps = gaps(history, probes, &outages);
            let replica =
                replica(history.probed.get(*node), probes, &gaps, left / nodes.len().max(1));
            partition.replicas.push(replica);
        }
        let shown = partition.replicas.iter().map(|replica| replica.t.len()).sum();
        left = left.saturating_sub(shown);
        let mut leaders: Vec<&Probe> =
            nodes.values().flatten().copied().filter(|probe| probe.leads).collect();
        leaders.sort_by_key(|probe| probe.answered_ns);
        // Ignore stale state from a deposed leader.
        let mut newest = i32::MIN;
        leaders.retain(|probe| {
            newest = newest.max(probe.state.leader_epoch);
            probe.state.leader_epoch == newest
        });
        for (probe, is_gap) in leaders.iter().zip(gaps(history, &leaders, &outages)) {
            let leader = (history.probed.get(probe.node).to_owned(), probe.state.leader_epoch);
            partition.observe(probe.answered_ns, leader, &probe.state.isr, is_gap);
        }
        if leaders.is_empty() {
            partition.observe_logs(history, &logs, &restarts);
        }
        partition.readers = readers(history, name);
        partition.last_stable = last_stable(history, name);
        partitions.push(partition);
    }
    partitions
}

/// Returns the partition whose chart shows `diagnosis`, if one of `charted` does. A lane's failure may
/// name none, and is then shown by the first partition of the lane's topic.
pub(super) fn chart_of<'a>(diagnosis: &Diagnosis, charted: &'a [Partition]) -> Option<&'a str> {
    let is_own = |name: &&str| match (diagnosis.replicated_partition(), &diagnosis.lane) {
        (Some(partition), _) => partition == *name,
        (None, lane) => lane.as_ref().is_some_and(|it| it.topic == topic_of(name)),
    };
    charted.iter().map(|it| it.key.as_str()).find(is_own)
}

/// Counts the sends that were slow or not acknowledged.
fn disrupted_sends(history: &History, name: &str) -> usize {
    let log = history.names.find(name).and_then(|key| history.logs.get(key as usize));
    let sends = log.into_iter().flat_map(|log| &log.sends).map(|sent| history.op(sent.op));
    sends
        .filter(|op| {
            op.outcome != Outcome::Ok
                || op.completed_ns.saturating_sub(op.invoked_ns) >= SLOW_SEND_NS
        })
        .count()
}

/// Returns a sort key that orders `a-2` before `a-10`.
fn natural(name: &str) -> PartitionName<'_> {
    PartitionName::parse(name).unwrap_or(PartitionName { topic: name, index: -1 })
}

fn seconds(ns: u64) -> f64 {
    rounded(ns as f64 / 1e9)
}

/// Returns, for each sample, whether the state since the previous sample is unknown.
fn gaps(history: &History, probes: &[&Probe], outages: &[&Fault]) -> Vec<bool> {
    let interval = |pair: &[&Probe]| pair[1].answered_ns.saturating_sub(pair[0].answered_ns);
    let mut intervals: Vec<u64> = probes.windows(2).map(interval).collect();
    intervals.sort_unstable();
    let median = intervals.get(intervals.len() / 2).copied().unwrap_or(0);
    let gaps = probes.windows(2).map(|pair| {
        let node = Some(history.probed.get(pair[0].node));
        interval(pair) > median.saturating_mul(GAP_INTERVALS).max(MIN_GAP_NS)
            || outages
                .iter()
                .any(|it| it.overlaps(pair[0].answered_ns, pair[1].answered_ns) && it.affects(node))
    });
    [false].into_iter().chain(gaps).collect()
}

/// Downsamples a replica's probes evenly to about `limit` points.
fn replica(node: &str, probes: &[&Probe], gaps: &[bool], limit: usize) -> Replica {
    let limit = limit.clamp(2, MAX_PROBES_PER_REPLICA);
    let step = probes.len().div_ceil(limit).max(1);
    let mut replica = Replica { node: node.to_owned(), ..Replica::default() };
    for (position, probe) in probes.iter().enumerate() {
        let state = &probe.state;
        // Always keep both sides of an offset decrease, so that truncations stay visible.
        let falls = |other: Option<&&Probe>, later: bool| {
            other.is_some_and(|other| {
                let (old, new) = if later { (state, &other.state) } else { (&other.state, state) };
                new.log_end < old.log_end || new.high_watermark < old.high_watermark
            })
        };
        let before = position.checked_sub(1).and_then(|before| probes.get(before));
        let is_last = position + 1 == probes.len();
        if gaps[position] {
            replica.gaps.push(replica.t.len());
        }
        let borders_gap = gaps[position] || gaps.get(position + 1) == Some(&true);
        if position % step == 0
            || is_last
            || borders_gap
            || falls(before, false)
            || falls(probes.get(position + 1), true)
        {
            replica.t.push(seconds(probe.answered_ns));
            replica.end.push(state.log_end);
            replica.hw.push(state.high_watermark);
        }
    }
    replica
}

impl Partition {
    fn observe(&mut self, time_ns: u64, leader: (String, i32), isr: &[i32], is_gap: bool) {
        let mut isr = isr.to_vec();
        isr.sort_unstable();
        extend(&mut self.leaders, seconds(time_ns), leader, is_gap);
        extend(&mut self.isrs, seconds(time_ns), isr, is_gap);
    }

    /// Adds the leaders in imported logs. Each lasts until it is fenced, restarted or replaced.
    fn observe_logs(
        &mut self,
        history: &History,
        logs: &BrokerLogs,
        restarts: &[&At<BrokerEvent>],
    ) {
        let mut events = [logs.of(&self.key), restarts].concat();
        events.sort_by_key(|event| event.index);
        let mut current: Option<((String, i32), &[i32])> = None;
        for event in events {
            let node = &event.value.node;
            let leads =
                |name: &str| current.as_ref().is_some_and(|((leader, _), _)| leader == name);
            let next = match &event.value.change {
                BrokerChange::Leader { epoch, isr, .. } => {
                    Some(((node.clone(), *epoch), isr.as_deref().unwrap_or_default()))
                }
                BrokerChange::Isr { isr } if leads(node) => {
                    current.clone().map(|(leader, _)| (leader, isr.as_slice()))
                }
                BrokerChange::Fenced { broker } if leads(&format!("n{broker}")) => None,
                BrokerChange::Follower { .. } | BrokerChange::Started if leads(node) => None,
                _ => continue,
            };
            if let Some((leader, isr)) = next.clone().or(current.clone()) {
                self.observe(event.time_ns, leader, isr, current.is_none());
            }
            current = next;
        }
        if let Some((leader, isr)) = current {
            self.observe(history.duration_ns, leader, isr, false);
        }
    }
}

/// Extends the last span to `time`, unless there is a gap, and starts a new one if necessary.
fn extend<T: PartialEq>(spans: &mut Vec<Span<T>>, time: f64, state: T, is_gap: bool) {
    if spans.len() >= MAX_CHANGES {
        return;
    }
    if let Some(last) = spans.last_mut().filter(|_| !is_gap) {
        last.to = time;
        if last.state == state {
            return;
        }
    }
    spans.push(Span { from: time, to: time, state });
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
        } else if readers.len() < MAX_CHANGES {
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
        let probes = (0..9_000_i64).map(|at| {
            // At probe 4001 the log is truncated and a new epoch starts.
            let (end, epoch) = if at >= 4_001 { (at - 500, 1) } else { (at, 0) };
            let isr = if at == 7_000 { "1" } else { "2,1" };
            (at, end, epoch, isr)
        });
        for (at, end, epoch, isr) in probes {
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
        assert!(replica.t.len() <= MAX_PROBES_PER_REPLICA + 3);
        assert!(
            replica.end.windows(2).any(|two| two == [4_000, 3_501]),
            "the truncation is missing"
        );
        assert_eq!(partition.leaders.len(), 2);
        let isrs: Vec<&[i32]> = partition.isrs.iter().map(|span| span.state.as_slice()).collect();
        assert_eq!(isrs, [&[1, 2][..], &[1], &[1, 2]]);
    }

    #[test]
    fn chart_has_gap_while_sampled_node_is_down() {
        for (killed, gaps, spans) in [("n1", vec![2], 2), ("n2", vec![], 1)] {
            let mut fixture = crate::fixture::Fixture::default();
            fixture.leader(1, 0, 5, &[1]).leader(1, 0, 6, &[1]).fault("kill", killed).heal();
            let history = fixture.leader(1, 0, 7, &[1]).leader(1, 0, 8, &[1]).history();
            let partition = &partitions(&history, &BTreeSet::new())[0];
            assert_eq!(partition.replicas[0].gaps, gaps);
            assert_eq!((partition.leaders.len(), partition.isrs.len()), (spans, spans));
        }
    }

    #[test]
    fn partition_with_an_anomaly_or_else_with_disrupted_sends_is_first() {
        let mut fixture = crate::fixture::Fixture::default();
        fixture.send(0, 1).push(2, "invoke", "send", serde_json::json!([["send", "t-1", 2]]));
        let first = |anomalous| partitions(&fixture.history(), &anomalous).remove(0).key;
        assert_eq!([first(BTreeSet::new()), first(["t-0".to_owned()].into())], ["t-1", "t-0"]);
    }

    #[test]
    fn failure_of_a_lane_is_charted_only_by_a_partition_of_that_lane() {
        use diagnosis::FailedLane;
        let charted = ["t-0", "lane-a-b-0", "lane-a-0", "lane-a-1"]
            .map(|it| Partition { key: it.to_owned(), ..Partition::default() });
        for (topic, partition, expected) in [
            ("lane-a", Some("lane-a-1"), Some("lane-a-1")),
            ("lane-a", None, Some("lane-a-0")),
            ("lane-c", Some("lane-c-0"), None),
        ] {
            let (topic, partition) = (topic.to_owned(), partition.map(str::to_owned));
            let lane = Some(FailedLane { topic, partition, signature: String::new() });
            let diagnosis = Diagnosis { lane, ..Diagnosis::default() };
            assert_eq!(chart_of(&diagnosis, &charted), expected);
        }
    }

    #[test]
    fn partitions_sort_numerically() {
        let mut names = ["a-10", "a-2", "b-0", "odd"];
        names.sort_by_key(|name| natural(name));
        assert_eq!(names, ["a-2", "a-10", "b-0", "odd"]);
    }
}
