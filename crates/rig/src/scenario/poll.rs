//! Polls a cluster until a condition holds.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::deadline::Deadline;
use cluster::probe::{LogOffset, Replication, offsets, replicas_by_protocol};
use cluster::probe::{check_compacted, value_offset};
use cluster::{Cluster, NodeName, NodeSpec};
use futures_util::future::join_all;
use history::wait::Timing;
use history::{Key, Record};
use nemesis::{Condition, StepError};
use tokio::time::sleep;

use super::condition::{Backlog, ReplicaOffsets, Sample, closeness, mismatch};
use crate::plan::load::probing::ProbeEvents;

/// Poll interval.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for querying a node's replica offsets.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// The resolved subject of a condition.
pub(super) enum Subject {
    /// The nodes that the condition names.
    Nodes(BTreeSet<NodeName>),
    /// The messages intercepted by the fault with this ID.
    Messages(u64),
}

/// A poller for conditions on cluster state.
pub(super) struct Poller<'a> {
    pub(super) cluster: &'a Cluster,
    /// Records each replica sample, since the awaited state may be short-lived.
    pub(super) recorder: &'a dyn Record,
    /// Whether a wait for nodes to respond or be alive fails as soon as one of them crashes.
    pub(super) is_optional: bool,
}

/// The result of waiting for a condition.
pub(super) struct Waited {
    /// The nodes that the condition names.
    pub(super) nodes: BTreeSet<NodeName>,
    /// The last sample.
    pub(super) seen: Sample,
    /// A description of that sample, if the condition does not hold in it.
    pub(super) mismatch: Option<String>,
    pub(super) timing: Timing,
}

impl Poller<'_> {
    /// Samples the cluster until the condition holds or the deadline expires.
    pub(super) async fn wait(
        &self,
        condition: &Condition,
        subject: &Subject,
        deadline: &Deadline,
    ) -> Result<Waited, StepError> {
        let nodes =
            if let Subject::Nodes(nodes) = subject { nodes.clone() } else { BTreeSet::new() };
        let (mut backlog, mut best) = (Backlog::default(), None);
        loop {
            let mut expiry = deadline.expiry();
            let mut seen = Sample::default();
            match (condition, subject) {
                (_, Subject::Messages(id)) => {
                    seen.stopped = match self.cluster.failpoint_reached(*id) {
                        Some(calls) => calls,
                        None => self.cluster.intercepted(*id).map_err(StepError::because)?.stopped,
                    };
                }
                (Condition::Reached(_, key, ..), _) => seen.marks = self.marks(&nodes, key).await,
                (Condition::Finds(key, age, _), _) => {
                    seen.looked_up = Some(self.look_up(key, *age).await);
                }
                (Condition::Compacted(key, offset), _) => {
                    seen.not_compacted = self.check_compacted(key, *offset).await.err();
                }
                (Condition::KeyIs(key, name, _), _) => {
                    seen.key_value = Some(self.value_offset(key, name).await);
                }
                (Condition::Commits(key) | Condition::CatchesUp(key, _), _) => {
                    seen = self.sample_leader(key, backlog).await;
                    seen.marks.extend(self.marks(&nodes, key).await);
                    backlog = seen.backlog;
                }
                _ if expiry.is_some() => seen.view = self.cluster.view().await,
                _ => seen.view = self.cluster.glance().await,
            }
            let current = closeness(condition, &nodes, &seen);
            if current > *best.get_or_insert(current) {
                best = Some(current);
                deadline.progress();
                expiry = expiry.and(deadline.expiry());
            }
            let mismatch = mismatch(condition, &nodes, &seen);
            if mismatch.is_none() || expiry.is_some() {
                return Ok(Waited { nodes, seen, mismatch, timing: deadline.timing(expiry) });
            }
            if self.is_optional
                && matches!(condition, Condition::Respond(_) | Condition::Alive(_))
                && let Some((node, code)) = self.cluster.crashed(|it| nodes.contains(&it)).await
            {
                return Err(StepError(format!("{node} has exited with code {code}")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Samples the offsets of the current leader of `key`.
    async fn sample_leader(&self, key: &Key, backlog: Backlog) -> Sample {
        let mut seen = Sample { view: self.cluster.glance().await, ..Sample::default() };
        let partition = seen.view.keys.get(key);
        let leader = partition.and_then(|view| view.leader).into_iter().collect();
        let leader_epoch = partition.map(|view| view.leader_epoch);
        seen.marks = self.marks(&leader, key).await;
        seen.backlog = backlog.update(leader_epoch, seen.leader_marks(key));
        seen
    }

    async fn leader(&self, key: &Key) -> Result<&NodeSpec, String> {
        let view = self.cluster.glance().await;
        let leader =
            view.keys.get(key).and_then(|seen| seen.leader).ok_or("the partition has no leader")?;
        self.cluster.spec(leader).map_err(|error| error.to_string())
    }

    async fn check_compacted(&self, key: &Key, offset: i64) -> Result<(), String> {
        check_compacted(self.leader(key).await?, key, offset).await
    }

    async fn value_offset(&self, key: &Key, name: &str) -> Result<Option<i64>, String> {
        let leader = self.leader(key).await?;
        value_offset(leader, key, name).await.map_err(|error| format!("{}: {error}", leader.name))
    }

    /// Queries the leader of `key` for the offset of the first record no older than `age`.
    async fn look_up(&self, key: &Key, age: Duration) -> Result<i64, String> {
        let spec = self.leader(key).await?;
        let since = SystemTime::now().checked_sub(age).unwrap_or(UNIX_EPOCH);
        let since = since.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let query = LogOffset::Since(i64::try_from(since).unwrap_or(i64::MAX));
        let reported = offsets(spec, [key], query).await.map_err(|error| error.to_string())?;
        let reported = reported.get(key).cloned().unwrap_or_else(|| Err("no response".to_owned()));
        reported.map_err(|error| format!("{}: {error}", spec.name))
    }

    /// Queries and records the offsets of partition `key` on `nodes`.
    async fn marks(
        &self,
        nodes: &BTreeSet<NodeName>,
        key: &Key,
    ) -> BTreeMap<(NodeName, Key), ReplicaOffsets> {
        let queried = self.cluster.nodes().iter().filter(|node| nodes.contains(&node.name));
        let responses = queried.map(|node| async { (node.name, self.marks_of(node, key).await) });
        let reported = join_all(responses).await.into_iter().flat_map(|(node, replicas)| {
            replicas.into_iter().map(move |(key, marks)| ((node, key), marks))
        });
        reported.collect()
    }

    /// A system without replica probes has not promised that its responses describe replicas. They
    /// may end a wait, but are not recorded for the checkers of replication.
    async fn marks_of(&self, node: &NodeSpec, key: &Key) -> Vec<(Key, ReplicaOffsets)> {
        let (asked_ns, keys) = (self.recorder.now_ns(), slice::from_ref(key));
        let reported = replicas_by_protocol(node, keys, OFFSETS_TIMEOUT).await.unwrap_or_default();
        if self.cluster.replication() == Replication::Isr {
            // Through the protocol, a probe finds only the latest epochs.
            let events = ProbeEvents::default();
            for replica in &reported {
                self.recorder.record(events.event(node, asked_ns, replica.clone()));
            }
        } else if reported.is_empty() {
            let ends = offsets(node, keys, LogOffset::HighWatermark).await.unwrap_or_default();
            let marks = |end| ReplicaOffsets { log_end: end, high_watermark: end };
            return ends
                .into_iter()
                .filter_map(|(key, end)| Some((key, marks(end.ok()?))))
                .collect();
        }
        let marks = reported.into_iter().map(|replica| {
            let (log_end, high_watermark) = (replica.state.log_end, replica.state.high_watermark);
            (Key::from(replica.key.as_str()), ReplicaOffsets { log_end, high_watermark })
        });
        marks.collect()
    }
}
