//! Gives a running program access to what the run observes.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::Cluster;
use futures_util::future::join_all;
use history::risky_state::RiskyState;
use tokio::time::Instant;
use workloads::async_trait;

use super::observer::ProbeMethod;
use super::reactions::Reactions;
use crate::plan::load::probing::ProbeEvents;
use crate::run::existing::attachment::Assignment;
use crate::run::record::progress::Progress;
use crate::run::record::recorder::Recorder;
use crate::scenario::Observers;

pub(crate) struct Feedback<'a> {
    pub(crate) progress: &'a Progress,
    pub(crate) assignment: Assignment,
    pub(crate) cluster: &'a Cluster,
    pub(crate) recorder: &'a Recorder,
    pub(crate) probes: ProbeEvents,
    pub(crate) reactions: &'a Reactions,
}

#[async_trait(?Send)]
impl Observers for Feedback<'_> {
    async fn await_progress(&self, due: Duration) -> Instant {
        self.progress.schedule_start(due).await
    }

    async fn probe(&self) {
        let method = ProbeMethod::of(self.cluster.system().capabilities());
        let brokers = self.cluster.nodes().iter().filter(|node| node.role.is_broker());
        let keys = self.cluster.observed_keys();
        let probes = brokers.map(|node| {
            method.record_replicas(node, &keys, &self.assignment, (&self.probes, self.recorder))
        });
        join_all(probes).await;
    }

    fn reached(&self) -> BTreeSet<RiskyState> {
        self.recorder.reached()
    }

    fn take_reactions(&self) -> Option<String> {
        self.reactions.take_summary()
    }
}
