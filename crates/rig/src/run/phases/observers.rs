//! Starts the tasks that observe the cluster and the host throughout a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::probe::Replication;
use history::ObserverEvent;
use history::lane::MIX;
use history::{Key, Record};
use nemesis::supervise;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::warn;
use workloads::{RecordVerifier, lasting_mix_topics};

use super::Run;
use crate::process::quoting::sanitized;
use crate::run::finish::hidden_losses::{sample_offsets, sampled_groups};
use crate::run::observe::observer::{Observer, ProbeMethod, ProbeRequests, watch_cpu_contention};
use crate::run::observe::reactions::Reactions;
use crate::run::observe::starvation::watch_starvation;
use crate::run::observe::transactions;

const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Run<'_> {
    /// Spawns the observer tasks. Dropping the returned set stops them.
    pub(super) fn observe(
        &self,
        cluster: &Arc<Cluster>,
        verifier: &Arc<RecordVerifier>,
        probe_requests: &ProbeRequests,
        reactions: &Arc<Reactions>,
    ) -> JoinSet<()> {
        let mut watching = JoinSet::new();
        watching.spawn(watch_starvation(Arc::clone(&self.recorder) as Arc<dyn Record>));
        watching.spawn(supervise(Arc::clone(cluster), self.recorder.clone()));
        // The faults on a built-in system make nodes exit on purpose, and report that themselves.
        if cluster.discovery().is_some() {
            watching.spawn(announce_exits(Arc::clone(cluster)));
        }
        let probing = &self.plan.probing;
        if probing.interval_ms == 0 {
            return watching;
        }
        if self.plan.has_transactions() {
            watching.spawn(transactions::observe_lso(Arc::clone(cluster), self.recorder.clone()));
        }
        let (groups, interval) = (
            sampled_groups(self.plan, self.program, cluster),
            Duration::from_millis(probing.interval_ms),
        );
        watching.spawn(sample_offsets(
            Arc::clone(cluster),
            groups,
            interval,
            self.recorder.clone(),
        ));
        if let Some(mut isr_changes) = cluster.isr_changes() {
            let recorder = Arc::clone(&self.recorder);
            watching.spawn(async move {
                while let Some(change) = isr_changes.recv().await {
                    recorder.record(ObserverEvent::IsrChange(change).into());
                }
            });
        }
        watching.spawn(watch_cpu_contention(Arc::clone(cluster), self.recorder.clone()));
        let method = ProbeMethod::of(cluster.system().capabilities());
        let keys: Arc<[Key]> = cluster.keys().into();
        // The status endpoint reports every replica anyway.
        let has_mix = self.workloads.iter().any(|it| it.name() == MIX);
        let needs_names = has_mix && matches!(method, ProbeMethod::Protocol);
        let lane_topics = if needs_names { lasting_mix_topics(self.plan.seed) } else { Vec::new() };
        watching.spawn(Arc::clone(reactions).print());
        for node in cluster.nodes().iter().filter(|node| node.role.is_broker()) {
            let (node, method, keys) = (node.clone(), method.clone(), Arc::clone(&keys));
            let mut observer = Observer::new(
                node,
                probing.clone(),
                method,
                keys,
                Arc::clone(verifier),
                self.plan.seed,
            );
            if cluster.replication() == Replication::Isr && !cluster.is_external() {
                observer = observer.with_all_probes(self.plan.cluster.features.follower_reads);
            } else if cluster.replication() == Replication::Isr && self.project().is_some() {
                observer = observer.with_fetch_probes(false);
            }
            let observer =
                observer.with_assignment(self.assignment()).with_probe_requests(probe_requests);
            let observer = observer
                .with_probed_keys(cluster.observed_keys())
                .with_lane_topics(lane_topics.clone());
            watching.spawn(observer.observe(reactions.clone()));
        }
        watching
    }
}

/// Prints the first exit of each node that no signal has caused, with the end of its log.
async fn announce_exits(cluster: Arc<Cluster>) {
    let mut announced = BTreeSet::new();
    loop {
        sleep(EXIT_POLL_INTERVAL).await;
        if let Some((node, _)) = cluster.crashed(|node| !announced.contains(&node)).await
            && let Some(how) = cluster.ended().await.remove(&node)
        {
            format!("{node}: {how}").lines().for_each(|line| warn!("{}", sanitized(line)));
            announced.insert(node);
        }
    }
}
