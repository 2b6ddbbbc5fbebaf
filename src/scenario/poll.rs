//! Polls a cluster until a condition holds.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::deadline::Deadline;
use cluster::probe::{LogOffset, offsets, replicas_by_protocol};
use cluster::{Cluster, NodeName};
use futures_util::future::join_all;
use history::wait::Timing;
use history::{Key, Record};
use tokio::time::sleep;

use super::condition::{Backlog, Marks, Seen, closeness, lacking};
use super::condition_syntax::Condition;
use super::step_error::Unmet;
use crate::plan::probing::seen;

/// Poll interval.
pub(super) const EVERY: Duration = Duration::from_millis(100);
/// Timeout for querying a node's replica offsets.
const MARKS_LIMIT: Duration = Duration::from_secs(2);

/// The resolved subject of a condition.
pub(super) enum Asked {
    /// The nodes that the condition names.
    Nodes(BTreeSet<NodeName>),
    /// The messages intercepted by the fault with this ID.
    Messages(u64),
}

/// A poller for conditions on cluster state.
pub(super) struct Look<'a> {
    pub(super) cluster: &'a Cluster,
    /// Records each replica sample, since the awaited state may be short-lived.
    pub(super) recorder: &'a dyn Record,
}

/// The end of a wait for a condition.
pub(super) struct Waited {
    /// The nodes that the condition names.
    pub(super) nodes: BTreeSet<NodeName>,
    /// The last sample.
    pub(super) seen: Seen,
    /// A description of that sample, if the condition does not hold in it.
    pub(super) mismatch: Option<String>,
    pub(super) timing: Timing,
}

impl Look<'_> {
    /// Samples the cluster until the condition holds or the deadline expires.
    pub(super) async fn wait(
        &self,
        condition: &Condition,
        asked: &Asked,
        deadline: &Deadline,
    ) -> Result<Waited, Unmet> {
        let nodes = if let Asked::Nodes(nodes) = asked { nodes.clone() } else { BTreeSet::new() };
        let (mut backlog, mut best) = (Backlog::default(), None);
        loop {
            let mut expiry = deadline.expiry();
            let mut seen = Seen::default();
            match (condition, asked) {
                (_, Asked::Messages(id)) => {
                    seen.stopped = self.cluster.intercepted(*id).map_err(Unmet::because)?.stopped;
                }
                (Condition::Reached(_, key, ..), _) => seen.marks = self.marks(&nodes, key).await,
                (Condition::Finds(key, age, _), _) => {
                    seen.looked_up = Some(self.look_up(key, *age).await);
                }
                (Condition::Commits(key), _) => {
                    seen = self.sample_leader(key, backlog).await;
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
            let mismatch = lacking(condition, &nodes, &seen);
            if mismatch.is_none() || expiry.is_some() {
                return Ok(Waited { nodes, seen, mismatch, timing: deadline.timing(expiry) });
            }
            sleep(EVERY).await;
        }
    }

    /// Samples the offsets of the current leader of `key`.
    async fn sample_leader(&self, key: &Key, backlog: Backlog) -> Seen {
        let mut seen = Seen { view: self.cluster.glance().await, ..Seen::default() };
        let partition = seen.view.keys.get(key);
        let leader = partition.and_then(|view| view.leader).into_iter().collect();
        let leader_epoch = partition.map(|view| view.leader_epoch);
        seen.marks = self.marks(&leader, key).await;
        seen.backlog = backlog.update(leader_epoch, seen.leader_marks(key));
        seen
    }

    /// Queries the leader of `key` for the offset of the first record no older than `age`.
    async fn look_up(&self, key: &Key, age: Duration) -> Result<i64, String> {
        let view = self.cluster.glance().await;
        let leader = view.keys.get(key).and_then(|seen| seen.leader).ok_or("nobody leads")?;
        let spec = self.cluster.spec(leader).map_err(|error| error.to_string())?;
        let since = SystemTime::now().checked_sub(age).unwrap_or(UNIX_EPOCH);
        let since = since.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let asked = LogOffset::Since(i64::try_from(since).unwrap_or(i64::MAX));
        let told = offsets(spec, [key], asked).await.map_err(|error| error.to_string())?;
        let told = told.get(key).cloned().unwrap_or_else(|| Err("no answer".to_owned()));
        told.map_err(|error| format!("{leader}: {error}"))
    }

    /// Queries and records the offsets of partition `key` on `nodes`.
    async fn marks(
        &self,
        nodes: &BTreeSet<NodeName>,
        key: &Key,
    ) -> BTreeMap<(NodeName, Key), Marks> {
        let keys = slice::from_ref(key);
        let asked = self.cluster.nodes().iter().filter(|node| nodes.contains(&node.name));
        let answers = asked.map(|node| async {
            let asked_ns = self.recorder.now_ns();
            let told = replicas_by_protocol(node, keys, MARKS_LIMIT).await.unwrap_or_default();
            for replica in &told {
                self.recorder.record(seen(node, asked_ns, replica.clone()));
            }
            (node.name, told)
        });
        let told = join_all(answers).await.into_iter().flat_map(|(node, replicas)| {
            replicas.into_iter().map(move |replica| {
                let marks = Marks {
                    log_end: replica.state.log_end,
                    high_watermark: replica.state.high_watermark,
                };
                ((node, Key::from(replica.key.as_str())), marks)
            })
        });
        told.collect()
    }
}
