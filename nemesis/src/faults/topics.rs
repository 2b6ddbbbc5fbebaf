//! Creates an unrelated topic during the workload. Healed by deleting it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use cluster::probe::{TopicSpec, View, cluster_view, create_topics, delete_topic};
use cluster::{Cluster, NodeName};
use history::fault::FaultTargets;
use history::{Effect, Key};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::outcome::{Outcome, TargetResults, millis};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

const PARTITIONS: i32 = 3;
const MAX_REPLICAS: usize = 3;
/// Timeout for `CreateTopics`. The wait for all partitions to have leaders gets the same time.
const CREATE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for `DeleteTopics`. The wait for the deletion to reach every broker gets the same time.
const DELETE_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "topics",
    heal_name: "delete-topics",
    sentence: "Create an unrelated topic during the workload. Healed by deleting it.",
    effects: &[Effect::AdminOnly],
    needs: Needs::Nothing,
    victims: Victims::Nobody,
    healed_by: HealedBy::NoStep,
    steps: &[],
    by_schedule: Some(|_| Ok((Targets::CLUSTER, shared(TopicsArgs)))),
    heal_fallback: HealFallback::Retry,
};

#[derive(Debug)]
struct TopicsArgs;

impl FaultArgs for TopicsArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Topics { name: format!("beside-{}", resolved.id) }))
    }
}

struct Topics {
    name: String,
}

impl Topics {
    fn keys(&self) -> Vec<Key> {
        (0..PARTITIONS).map(|partition| Key::new(&self.name, partition)).collect()
    }

    async fn make(&self, cluster: &Cluster) -> Result<Value, String> {
        let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker()).count();
        let spec = TopicSpec {
            name: self.name.clone(),
            partitions: PARTITIONS,
            replication_factor: i16::try_from(brokers.min(MAX_REPLICAS)).unwrap_or(1),
            config: BTreeMap::new(),
        };
        create_topics(cluster.nodes(), &[spec], CREATE_TIMEOUT)
            .await
            .map_err(|why| why.to_string())?;
        let led = |view: &View| {
            let leaders: Vec<NodeName> =
                view.keys.values().filter_map(|seen| seen.leader).collect();
            let all = self.keys().len() == leaders.len();
            if all {
                Ok(json!({ "led_by": leaders }))
            } else {
                Err("not all partitions have a leader".to_owned())
            }
        };
        self.seen(cluster, CREATE_TIMEOUT, led).await
    }

    /// Deletes the topic and waits until no responding broker lists it.
    async fn delete(&self, cluster: &Cluster) -> Result<Value, String> {
        delete_topic(cluster.nodes(), &self.name, DELETE_TIMEOUT).await?;
        let gone = |view: &View| {
            let responding = view
                .answers
                .iter()
                .filter_map(|(node, metadata)| Some((node, metadata.as_ref().ok()?)));
            let (knowing, all): (BTreeSet<_>, Vec<_>) = (
                responding
                    .clone()
                    .filter(|(_, metadata)| !metadata.keys.is_empty())
                    .map(|(node, _)| *node)
                    .collect(),
                responding.map(|(node, _)| *node).collect(),
            );
            if all.is_empty() {
                return Err("no broker responds".to_owned());
            }
            if !knowing.is_empty() {
                return Err(format!("the topic is still listed by {}", json!(knowing)));
            }
            Ok(json!({ "unknown_to": all }))
        };
        self.seen(cluster, DELETE_TIMEOUT, gone).await
    }

    /// Polls the topic's metadata until `check` succeeds or `limit` elapses.
    async fn seen(
        &self,
        cluster: &Cluster,
        limit: Duration,
        check: impl Fn(&View) -> Result<Value, String> + Send,
    ) -> Result<Value, String> {
        let deadline = Deadline::for_attempt(limit);
        loop {
            match check(&cluster_view(cluster.nodes(), &self.keys()).await) {
                Ok(mut evidence) => {
                    evidence["took_ms"] = json!(millis(deadline.elapsed()));
                    return Ok(evidence);
                }
                Err(lacking) if deadline.expiry().is_some() => {
                    return Err(format!("timed out after {} ms: {lacking}", limit.as_millis()));
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }
}

#[async_trait]
impl Fault for Topics {
    fn targets(&self) -> FaultTargets {
        FaultTargets::default()
    }

    /// Creates the topic. On failure the outcome is indeterminate: the topic may exist anyway, so
    /// the heal must delete it.
    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        results.add(&self.name, self.make(cluster).await);
        Outcome::of_injection(results, true)
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        results.add(&self.name, self.delete(cluster).await);
        Outcome::of_heal(results)
    }
}
