//! Checks that cluster state survives a full restart or a broker failover.

use std::time::Duration;

use async_trait::async_trait;
use cluster::NodeSpec;
use history::Capability;
use history::conformance::AttemptValue;

use super::snapshot::{Since, Snapshot};
use super::topic_creation::create_topics_without_broker;
use crate::workload::context::Context;
use crate::workload::{Clients, ClusterControl, Workload};

/// Timeout for a stable snapshot of the cluster state from all brokers.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
/// Snapshot timeout while a broker is down, which includes failure detection and failover.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(25);
const MIN_FAILOVER_BROKERS: usize = 3;

/// The name of the workload.
pub const RESTART: &str = "restart";

pub(crate) struct Restart;

impl Workload for Restart {
    fn name(&self) -> &'static str {
        RESTART
    }

    fn summary(&self) -> &'static str {
        "Compares the cluster's state before and after a full restart or a failover."
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(RestartClients { context: context.clone(), seed })
    }
}

struct RestartClients {
    context: Context,
    seed: u64,
}

#[async_trait(?Send)]
impl Clients for RestartClients {
    fn restarts_nodes(&self) -> bool {
        true
    }

    async fn restart(&mut self, control: &mut dyn ClusterControl) {
        let nodes = control.cluster().nodes().iter();
        let brokers: Vec<_> = nodes.filter(|node| node.role.is_broker()).cloned().collect();
        let fails_over = self.seed.is_multiple_of(3) && brokers.len() >= MIN_FAILOVER_BROKERS;
        let attempts = match Snapshot::baseline(&self.context.bootstrap, SNAPSHOT_TIMEOUT).await {
            Ok(before) if fails_over => self.fail_over(&before, &brokers, control).await,
            Ok(before) => vec![self.restart_all(&before, control).await],
            Err(attempt) => vec![attempt],
        };
        // Recorded after recovery, because a failure during a fault is inconclusive.
        self.context.record_attempts(&attempts);
    }
}

impl RestartClients {
    /// Kills one broker and compares the state that its followers then serve with the baseline.
    async fn fail_over(
        &self,
        before: &Snapshot,
        brokers: &[NodeSpec],
        control: &mut dyn ClusterControl,
    ) -> Vec<AttemptValue> {
        let choice = usize::try_from(self.seed / 3).unwrap_or(0);
        let controller = control.cluster().view().await.controller;
        let victim = brokers
            .iter()
            .find(|node| Some(node.name) == controller && choice.is_multiple_of(2))
            .unwrap_or(&brokers[choice % brokers.len()]);
        control.kill(victim.name).await;
        let (bootstrap, since) =
            (&self.context.bootstrap, Since::Takeover(victim.client_endpoint()));
        let state = before.verify(bootstrap, &since, FAILOVER_TIMEOUT).await;
        let has_failed_over = state.unexpected().next().is_none();
        let mut attempts = vec![state];
        if has_failed_over {
            let live = since.there(bootstrap);
            attempts.extend(create_topics_without_broker(&live, self.seed, FAILOVER_TIMEOUT).await);
        }
        control.start_killed().await;
        attempts
    }

    /// Restarts all nodes and compares their state with `before`. A graceful stop tests the state
    /// written at shutdown, and a kill tests crash recovery.
    async fn restart_all(
        &self,
        before: &Snapshot,
        control: &mut dyn ClusterControl,
    ) -> AttemptValue {
        let capabilities = control.cluster().system().capabilities();
        let graceful =
            self.seed % 3 == 1 && capabilities.contains(&Capability::ShutdownWithoutController);
        control.restart_all(graceful).await;
        let since = if graceful { Since::Stop } else { Since::Kill };
        before.verify(&self.context.bootstrap, &since, SNAPSHOT_TIMEOUT).await
    }
}
