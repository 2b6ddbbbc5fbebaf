//! The steps of the `restart` workload, for callers that restart the nodes themselves.

use std::time::Duration;

use history::conformance::AttemptValue;

use super::snapshot::{Since, Snapshot};
use super::topic_creation::create_topics_without_broker;
use crate::queue::clients::QueueClients;

impl QueueClients {
    /// Takes a snapshot of topics, configs, users, groups and logs after the workload has stopped.
    /// If that fails within `limit`, records the failure and returns `None`.
    pub async fn survey(&self, limit: Duration) -> Option<Snapshot> {
        let baseline = Box::pin(Snapshot::baseline(&self.context().bootstrap, limit)).await;
        baseline.map_err(|attempt| self.record_attempts(&[attempt])).ok()
    }

    /// Compares the cluster's state with `before`, waiting up to `limit` for it to match.
    pub async fn observe_state(
        &self,
        before: &Snapshot,
        since: &Since,
        limit: Duration,
    ) -> AttemptValue {
        Box::pin(before.verify(&self.context().bootstrap, since, limit)).await
    }

    /// Creates topics while one broker is down. `seed` selects the API versions.
    pub async fn observe_topic_creation(
        &self,
        since: &Since,
        seed: u64,
        limit: Duration,
    ) -> Vec<AttemptValue> {
        create_topics_without_broker(&since.there(&self.context().bootstrap), seed, limit).await
    }

    /// Records attempts. Call it after recovery: a failure recorded during a fault is inconclusive.
    pub fn record_attempts(&self, attempts: &[AttemptValue]) {
        self.context().record_attempts(attempts);
    }
}
