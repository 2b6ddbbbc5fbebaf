//! Restarts and elections after the last planned fault, each followed by a wait for recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{Cluster, NodeName, elect_preferred_leaders};
use history::wait::Expectation;
use history::{Draft, Process, RECOVERY, Record};
use nemesis::{Ending, NemesisRunner};
use serde_json::json;
use tracing::{info, warn};
use workloads::{ClusterControl, async_trait};

use super::hidden_losses::Audit;

const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Check id of the wait that follows a restart by the rig.
const AFTER_RESTART: &str = "recovery.after-restart";

pub(crate) struct Recovery<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) nemesis: &'a mut NemesisRunner,
    pub(crate) recorder: &'a dyn Record,
    pub(crate) timeout: Duration,
    pub(crate) audit: Audit<'a>,
    /// True if the last wait ended with a recovered cluster.
    pub(crate) is_recovered: bool,
    /// The brokers that did not respond at the end of that wait.
    pub(crate) silent: BTreeSet<NodeName>,
}

impl Recovery<'_> {
    pub(crate) async fn elect_preferred_leaders(&mut self) {
        match elect_preferred_leaders(self.cluster.nodes(), ELECTION_TIMEOUT).await {
            Ok(()) => self.wait("recovery.after-election").await,
            Err(error) => warn!("preferred leader election failed: {error}"),
        }
    }

    /// Returns true if every broker has exited, although the last heal has started it. On an existing
    /// cluster, that cannot be told from a failure of this host's network or token.
    pub(crate) async fn has_lost_all_brokers(&self) -> bool {
        if self.is_recovered {
            return false;
        }
        let ended = self.cluster.ended().await;
        let mut brokers = self.cluster.nodes().iter().filter(|node| node.role.is_broker());
        let is_unreachable = |node| self.cluster.is_external() && self.silent.contains(node);
        brokers.all(|node| ended.contains_key(&node.name) || is_unreachable(&node.name))
    }

    /// Reads the logs before a step that disturbs the recovered cluster again.
    pub(crate) async fn read_logs(&self) {
        if self.is_recovered {
            self.audit.read_logs(self.cluster).await;
        }
    }

    /// Waits for the healed cluster and records its state for check `check`.
    pub(crate) async fn wait(&mut self, check: &str) {
        let wait = self.cluster.await_recovery(self.timeout).await;
        self.recorder.record(wait.event(check, Expectation::Recovered));
        let report = wait.report;
        let waited_s = report.waited_ms as f64 / 1000.0;
        if report.is_recovered() {
            info!("recovered after {waited_s:.1} s");
        } else {
            warn!("the cluster has not recovered after {waited_s:.1} s: {}", report.describe());
        }
        let mut value = json!(report);
        // All faults are healed and all nodes were started, so these nodes exited on their own.
        value["ended"] = json!(wait.observed.exited);
        self.recorder.record(Draft::note(Process::Observer, RECOVERY, value));
        (self.is_recovered, self.silent) = (report.is_recovered(), report.silent);
        if self.is_recovered {
            self.audit.record_state(self.cluster, self.recorder).await;
        }
    }
}

#[async_trait(?Send)]
impl ClusterControl for Recovery<'_> {
    fn cluster(&self) -> &Cluster {
        self.cluster
    }

    async fn kill(&mut self, node: NodeName) {
        self.nemesis.end(BTreeSet::from([node]), Ending::Kill).await;
    }

    async fn start_killed(&mut self) {
        self.nemesis.start_ended().await;
        self.wait(AFTER_RESTART).await;
    }

    async fn restart_all(&mut self, graceful: bool) {
        self.nemesis.restart_all(if graceful { Ending::Stop } else { Ending::Kill }).await;
        self.wait(AFTER_RESTART).await;
    }
}
