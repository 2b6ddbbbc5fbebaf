//! Exposes losses that a later write, commit or restart would hide.
//!
//! Group offsets are sampled during the whole run. After each recovery, and before anything else
//! writes, an [`Audit`] records the same evidence as the end of a run. It only adds evidence: what it
//! fails to read is left to the final reads, and so cannot make a verdict unknown.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::probe::{Replication, committed_offsets, log_bounds, partition_view};
use futures_util::future::join_all;
use history::{CommittedValue, Key, Record};
use history::{OFFSETS_TOPIC, ObserverEvent};
use nemesis::{Action, Program};
use tokio::time::sleep;
use tracing::warn;
use workloads::{QueueClients, Stop};

use crate::plan::Plan;
use crate::run::observe::observer::ProbeRequests;
use crate::run::observe::transactions::sample_lso;

const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Time without a new record after which an intermediate read gives up.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the groups whose offsets can be sampled at any time.
pub(crate) fn sampled_groups(plan: &Plan, program: &Program, cluster: &Cluster) -> Vec<String> {
    // Deleting a topic deletes its offsets, at a time that the history does not show.
    let deletes_topics = program.actions().any(|action| matches!(action, Action::Delete(_)));
    let is_possible = cluster.replication() == Replication::Isr && !cluster.is_external();
    if is_possible && !deletes_topics { plan.groups() } else { Vec::new() }
}

/// Records each change of the committed offsets of `groups`, until dropped.
pub(crate) async fn sample_offsets(
    cluster: Arc<Cluster>,
    groups: Vec<String>,
    interval: Duration,
    recorder: Arc<dyn Record>,
) {
    let mut last = BTreeMap::new();
    loop {
        sleep(interval.max(MIN_SAMPLE_INTERVAL)).await;
        for value in fetch_offsets(&cluster, &groups, &*recorder).await {
            let previous = last.insert(value.group.clone(), value.offsets.clone());
            if previous.as_ref() != Some(&value.offsets) {
                recorder.record(ObserverEvent::Committed(value).into());
            }
        }
    }
}

async fn fetch_offsets(
    cluster: &Cluster,
    groups: &[String],
    recorder: &dyn Record,
) -> Vec<CommittedValue> {
    // Looking up a coordinator would create the offsets topic in a run that uses no group.
    let offsets_topic = [Key::new(OFFSETS_TOPIC, 0)];
    if groups.is_empty() || partition_view(cluster.nodes(), &offsets_topic).await.keys.is_empty() {
        return Vec::new();
    }
    let asked_ns = recorder.now_ns();
    let fetches = groups.iter().map(|group| async move {
        let offsets = committed_offsets(cluster.nodes(), group, cluster.keys()).await?;
        Some(CommittedValue { group: group.clone(), asked_ns, offsets })
    });
    join_all(fetches).await.into_iter().flatten().collect()
}

/// Collects evidence from a recovered cluster whose clients are idle.
pub(crate) struct Audit<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) program: &'a Program,
    pub(crate) clients: &'a QueueClients,
    pub(crate) probe_requests: ProbeRequests,
}

impl Audit<'_> {
    /// Records the log bounds, the state of every replica, the groups' offsets and the LSOs.
    pub(super) async fn record_state(&self, cluster: &Cluster, recorder: &dyn Record) {
        let (nodes, keys) = (cluster.nodes(), cluster.keys());
        let bounds = async {
            let bounds = log_bounds(nodes, keys, cluster.replication(), recorder.now_ns()).await;
            for (key, mut value) in bounds {
                value.partition = self.clients.key_in_history(&key).to_string();
                recorder.record(ObserverEvent::LogBounds(value).into());
            }
        };
        let offsets = async {
            let groups = sampled_groups(self.plan, self.program, cluster);
            for value in fetch_offsets(cluster, &groups, recorder).await {
                recorder.record(ObserverEvent::Committed(value).into());
            }
        };
        let lsos = async {
            if self.plan.has_transactions() {
                sample_lso(cluster, keys, recorder).await;
            }
        };
        tokio::join!(bounds, offsets, lsos, self.probe_requests.probe_all());
    }

    /// Reads every partition to its end. The next restart or election could repair what is wrong.
    pub(crate) async fn read_logs(&self, cluster: &Cluster) {
        let (no_closing_writes, stop) = (BTreeMap::new(), Stop::new());
        let read =
            self.clients.final_reads(cluster.keys(), &no_closing_writes, READ_TIMEOUT, &stop);
        if let Err(error) = read.await {
            warn!("cannot read the partitions after the recovery: {error}");
        }
    }
}
