//! Waits for a cluster to recover after faults are healed. Missing the deadline is a finding about
//! the cluster, not an error of the rig.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::ObserverEvent;
use history::wait::{Expectation, ObservedState, Timing, WaitValue};
use history::{Draft, Key};
use serde::Serialize;
use tokio::time::sleep;

use super::offsets::{LeaderEnds, leader_ends};
use super::progress::{Progress, lagging_log_ends};
use super::ready::unready;
use super::view::{Replication, View, cluster_view};
use crate::nodes::node::{NodeName, NodeSpec};
use crate::shared::deadline::Deadline;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A high watermark that has not reached its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct StuckHw {
    /// The leader's high watermark, if reported.
    pub high_watermark: Option<i64>,
    /// The target: the first log end offset that the leader reported in this leader epoch, if any.
    pub log_end: Option<i64>,
}

/// The state of a healed cluster when it recovered or the wait timed out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RecoveryReport {
    /// The time budget for recovery.
    pub deadline_ms: u64,
    /// The duration of the wait.
    pub waited_ms: u64,
    /// Partitions without a leader, according to the brokers that responded.
    pub leaderless: BTreeSet<Key>,
    /// Responsive replicas that are missing from each partition's ISR.
    #[serde(rename = "stuck-replica")]
    pub stuck_replica: BTreeMap<Key, BTreeSet<NodeName>>,
    /// Partitions whose high watermark is below the leader's first sampled log end offset, so
    /// acks=all writes are not acknowledged.
    #[serde(rename = "stuck-hw")]
    pub stuck_hw: BTreeMap<Key, StuckHw>,
    /// Unresponsive brokers.
    pub silent: BTreeSet<NodeName>,
    /// Brokers whose metadata differs from the newest state.
    pub behind: BTreeMap<NodeName, String>,
}

impl RecoveryReport {
    /// Returns true if the report lists no problem.
    pub fn is_recovered(&self) -> bool {
        self.leaderless.is_empty()
            && self.stuck_replica.is_empty()
            && self.stuck_hw.is_empty()
            && self.silent.is_empty()
            && self.behind.is_empty()
    }

    /// Describes the first few problems.
    pub fn describe(&self) -> String {
        const MAX_PROBLEMS: usize = 4;
        let silent = self.silent.iter().map(|node| format!("{node} does not respond"));
        let leaderless = self.leaderless.iter().map(|key| format!("{key} has no leader"));
        let replicas = self.stuck_replica.iter().flat_map(|(key, nodes)| {
            nodes.iter().map(move |node| format!("{node} is not in the ISR of {key}"))
        });
        let stuck = self.stuck_hw.keys().map(|key| format!("the high watermark of {key} is stuck"));
        let behind = self.behind.iter().map(|(node, reason)| format!("{node} {reason}"));
        let mut all: Vec<_> =
            silent.chain(leaderless).chain(replicas).chain(stuck).chain(behind).collect();
        let more = all.len().saturating_sub(MAX_PROBLEMS);
        all.truncate(MAX_PROBLEMS);
        all.extend((more > 0).then(|| format!("and {more} more")));
        all.join("; ")
    }
}

/// Waits until every broker reports a leader and a full ISR for every partition, and every high
/// watermark has reached its leader's first sampled log end offset. Gives up after `deadline`,
/// which progress and CPU starvation extend.
pub async fn await_recovery(
    nodes: &[NodeSpec],
    keys: &[Key],
    deadline: Duration,
) -> RecoveryReport {
    watch_recovery(nodes, keys, Replication::Isr, deadline, |_, report| report.is_recovered())
        .await
        .report
}

/// The result of [`watch_recovery`].
#[derive(Clone, Debug)]
pub struct RecoveryWait {
    /// A summary of the last sample.
    pub report: RecoveryReport,
    /// The last sample, for the checkers.
    pub observed: ObservedState,
    /// The duration of the wait and the reason for its end.
    pub timing: Timing,
}

impl RecoveryWait {
    /// Returns the `wait` event from which the checkers decide `check`.
    pub fn event(&self, check: &str, expectation: Expectation) -> Draft {
        let (observed, timing) = (self.observed.clone(), self.timing);
        let wait = WaitValue { check: check.to_owned(), step: None, expectation, observed, timing };
        ObserverEvent::Wait(wait).into()
    }
}

/// Samples the cluster until `is_done` returns true or a [`Deadline`] with this budget expires.
/// Progress towards recovery restarts the budget.
pub async fn watch_recovery(
    nodes: &[NodeSpec],
    keys: &[Key],
    replication: Replication,
    budget: Duration,
    is_done: impl Fn(&View, &RecoveryReport) -> bool,
) -> RecoveryWait {
    let deadline = Deadline::after(budget);
    let awaited: BTreeSet<&Key> = keys.iter().collect();
    let (mut targets, mut progress) = (HwTargets::default(), Progress::default());
    loop {
        // Check the deadline before sampling. Only a sample taken after it expired proves that the
        // cluster did not recover in time.
        let mut expiry = deadline.expiry();
        let mut view = cluster_view(nodes, keys).await;
        // A topic may have gained partitions that the run does not use.
        view.keys.retain(|key, _| awaited.contains(key));
        let mut observed = view.observed();
        let view = if replication == Replication::Isr { view } else { view.ignoring_isr() };
        let mut report = build_report(&view, keys);
        let ends = leader_ends(nodes, &view, replication).await;
        report.stuck_hw = targets.unreached(&view, &ends, &report.silent);
        if progress.update(&view, &ends, &lagging_log_ends(nodes, &view).await) {
            deadline.progress();
            expiry = expiry.and(deadline.expiry());
        }
        if is_done(&view, &report) || expiry.is_some() {
            let timing = deadline.timing(expiry);
            report.deadline_ms = timing.budget_ms.unwrap_or_default();
            report.waited_ms = timing.waited_ms;
            observed.stale = report.behind.keys().map(ToString::to_string).collect();
            for key in keys {
                let state = observed.partitions.entry(key.to_string()).or_default();
                let high_watermark = ends.get(key).and_then(|ends| ends.high_watermark);
                state.high_watermarks.extend(state.leader.clone().zip(high_watermark));
                state.initial_log_end = targets.0.get(key).map(|(_, log_end)| *log_end);
            }
            return RecoveryWait { report, observed, timing };
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The target for each high watermark: the first log end offset sampled in the current leader
/// epoch. The latest log end would move with every write, and an earlier leader's log may have been
/// truncated.
#[derive(Debug, Default)]
struct HwTargets(BTreeMap<Key, (i32, i64)>);

impl HwTargets {
    /// Returns the partitions with a responsive leader whose high watermark is below its target.
    fn unreached(
        &mut self,
        view: &View,
        ends: &BTreeMap<Key, LeaderEnds>,
        silent: &BTreeSet<NodeName>,
    ) -> BTreeMap<Key, StuckHw> {
        let mut unreached = BTreeMap::new();
        for (key, partition) in &view.keys {
            if partition.leader.is_none_or(|leader| silent.contains(&leader)) {
                continue;
            }
            let now = ends.get(key).copied().unwrap_or_default();
            if self.0.get(key).is_none_or(|(epoch, _)| *epoch != partition.leader_epoch) {
                self.0.remove(key);
                if let Some(log_end) = now.log_end {
                    self.0.insert(key.clone(), (partition.leader_epoch, log_end));
                }
            }
            let target_offset = self.0.get(key).map(|(_, log_end)| *log_end);
            let is_reached = target_offset.is_some() && now.high_watermark >= target_offset;
            if !is_reached {
                let stuck = StuckHw { high_watermark: now.high_watermark, log_end: target_offset };
                unreached.insert(key.clone(), stuck);
            }
        }
        unreached
    }
}

/// Derives a recovery report from a view, without I/O.
fn build_report(view: &View, keys: &[Key]) -> RecoveryReport {
    let mut report = RecoveryReport::default();
    for (name, response) in &view.answers {
        if response.is_err() {
            report.silent.insert(*name);
        }
    }
    for key in keys {
        match view.keys.get(key) {
            Some(partition) if partition.leader.is_some() => {
                // An unresponsive replica is reported as silent, not as stuck.
                let out: BTreeSet<NodeName> = partition
                    .replicas
                    .iter()
                    .filter(|node| !partition.isr.contains(node) && !report.silent.contains(node))
                    .copied()
                    .collect();
                if !out.is_empty() {
                    report.stuck_replica.insert(key.clone(), out);
                }
            }
            _ => drop(report.leaderless.insert(key.clone())),
        }
    }
    if report.is_recovered() {
        report.behind.extend(unready(view, keys));
    }
    report
}

#[cfg(test)]
mod tests {
    use history::RecoveryValue;

    use wire::WireError;

    use super::*;
    use crate::probe::{BrokerMetadata, PartitionView};

    fn key() -> Key {
        Key::from("t-0")
    }

    fn partition(leader: Option<u32>, isr: &[u32]) -> PartitionView {
        PartitionView {
            leader: leader.map(NodeName::new),
            leader_epoch: 3,
            isr: isr.iter().copied().map(NodeName::new).collect(),
            replicas: [1, 2, 3].map(NodeName::new).into(),
            offline: BTreeSet::new(),
        }
    }

    fn view(partition: &PartitionView, silent: &[u32]) -> View {
        let response = |id: u32| {
            if silent.contains(&id) {
                return Err(WireError::Deadline { address: "n".into(), waited_ms: 1 });
            }
            Ok(BrokerMetadata {
                brokers: [1, 2, 3].map(NodeName::new).into(),
                keys: [(key(), partition.clone())].into(),
            })
        };
        View {
            controller: None,
            keys: [(key(), partition.clone())].into(),
            answers: (1..=3).map(|id| (NodeName::new(id), response(id))).collect(),
        }
    }

    #[test]
    fn cluster_is_recovered_when_all_brokers_report_full_isr() {
        assert!(build_report(&view(&partition(Some(1), &[1, 2, 3]), &[]), &[key()]).is_recovered());
    }

    #[test]
    fn out_of_sync_replica_is_stuck_only_if_it_responds() {
        let stuck = build_report(&view(&partition(Some(1), &[1, 2]), &[]), &[key()]);
        assert_eq!(stuck.stuck_replica[&key()], [NodeName::new(3)].into());
        let silent = build_report(&view(&partition(Some(1), &[1, 2]), &[3]), &[key()]);
        assert!(silent.stuck_replica.is_empty());
        assert_eq!(silent.silent, [NodeName::new(3)].into());
        assert!(!silent.is_recovered());
    }

    #[test]
    fn system_without_isr_needs_only_a_leader() {
        for leader in [Some(1), None] {
            let view = view(&partition(leader, &[]), &[]).ignoring_isr();
            assert_eq!(build_report(&view, &[key()]).is_recovered(), leader.is_some());
        }
    }

    #[test]
    fn report_deserializes_as_history_recovery_value() {
        let report = RecoveryReport {
            deadline_ms: 5,
            waited_ms: 6,
            leaderless: [key()].into(),
            stuck_replica: [(key(), [NodeName::new(3)].into())].into(),
            stuck_hw: [(key(), StuckHw { high_watermark: None, log_end: Some(4) })].into(),
            silent: [NodeName::new(1)].into(),
            behind: [(NodeName::new(2), "why".to_owned())].into(),
        };
        let read: RecoveryValue = serde_json::from_value(serde_json::json!(report)).unwrap();
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let expected = RecoveryValue {
            expected: false,
            step: None,
            found: None,
            wrong_leader: Vec::new(),
            deadline_ms: Some(5),
            waited_ms: Some(6),
            leaderless: names(&["t-0"]),
            stuck_replica: [("t-0".to_owned(), names(&["n3"]))].into(),
            isr_invalid: BTreeMap::new(),
            stuck_hw: names(&["t-0"]),
            silent: names(&["n1"]),
            behind: names(&["n2"]),
            ..RecoveryValue::default()
        };
        assert_eq!(read, expected);
    }

    #[test]
    fn unknown_partition_also_counts_as_leaderless() {
        let none = build_report(&view(&partition(None, &[1]), &[]), &[key(), Key::from("u-0")]);
        assert_eq!(none.leaderless, [key(), Key::from("u-0")].into());
    }

    #[test]
    fn cluster_is_not_recovered_while_a_broker_has_stale_metadata() {
        let mut view = view(&partition(Some(1), &[1, 2, 3]), &[]);
        if let Some(Ok(response)) = view.answers.get_mut(&NodeName::new(2)) {
            response.keys.insert(key(), partition(Some(3), &[3]));
        }
        let report = build_report(&view, &[key()]);
        assert!(!report.is_recovered());
    }

    fn ends(log_end: i64, high_watermark: Option<i64>) -> BTreeMap<Key, LeaderEnds> {
        [(key(), LeaderEnds { log_end: Some(log_end), high_watermark })].into()
    }

    #[test]
    fn high_watermark_must_reach_first_log_end_of_leader_epoch() {
        let mut targets = HwTargets::default();
        let mut view = view(&partition(Some(1), &[1, 2, 3]), &[]);
        let none = BTreeSet::new();
        let first = targets.unreached(&view, &ends(10, Some(8)), &none);
        assert_eq!(first[&key()], StuckHw { high_watermark: Some(8), log_end: Some(10) });
        // New writes do not move the target.
        assert!(targets.unreached(&view, &ends(30, Some(10)), &none).is_empty());
        // A new leader has a shorter log and no high watermark yet.
        if let Some(partition) = view.keys.get_mut(&key()) {
            partition.leader_epoch += 1;
        }
        let next = targets.unreached(&view, &ends(7, None), &none);
        assert_eq!(next[&key()], StuckHw { high_watermark: None, log_end: Some(7) });
        assert!(targets.unreached(&view, &ends(7, Some(7)), &none).is_empty());
    }

    #[test]
    fn high_watermark_is_stuck_if_responsive_leader_reports_no_offsets() {
        let view = view(&partition(Some(1), &[1, 2, 3]), &[]);
        let none = BTreeMap::new();
        let stuck = HwTargets::default().unreached(&view, &none, &BTreeSet::new());
        assert_eq!(stuck[&key()], StuckHw { high_watermark: None, log_end: None });
        let silent = [NodeName::new(1)].into();
        assert!(HwTargets::default().unreached(&view, &none, &silent).is_empty());
    }
}
