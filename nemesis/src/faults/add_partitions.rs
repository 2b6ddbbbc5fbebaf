//! Adds partitions to a topic of the workload. Partitions cannot be removed, so there is no heal.
//!
//! The new partitions stay empty. The fault tests what they cause: a metadata change on every
//! broker, and a rebalance of every group that subscribes to the topic.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use cluster::probe::{Placement, cluster_view};
use cluster::{Cluster, add_partitions};
use history::fault::FaultTargets;
use history::{Effect, Key};
use rand::seq::IteratorRandom as _;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};
use crate::fault::{Context, Fault};
use crate::nodes::target::TargetError;

const MAX_COUNT: u16 = 1_000;
/// Timeout for `CreatePartitions`. The wait for the new leaders gets the same time.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "add-partitions",
    heal_name: "partitions-added",
    sentence: "Add a partition to a topic of the `queue` workload, and verify that it gets a \
        leader. Not healed, and not part of `all` or `--swarm`. Subscribed consumers rebalance \
        and receive the partition, but nothing writes to it, and its replicas are not probed, \
        awaited or read back. All checks continue to cover the original partitions, including \
        their group offsets.",
    effects: &[Effect::AdminOnly],
    needs: Needs::Nothing,
    victims: Victims::Nobody,
    healed_by: HealedBy::NoStep,
    steps: &[StepForm { pattern: "add-partitions COUNT to TOPIC", read }],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Nothing,
};

#[derive(Debug)]
struct AddPartitionsArgs {
    topic: String,
    count: u16,
}

impl FaultArgs for AddPartitionsArgs {
    fn build(&self, _: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(AddPartitions {
            topic: self.topic.clone(),
            count: self.count,
            placement: Placement::Automatic,
            timeout: TIMEOUT,
        }))
    }
}

fn read(args: &Matches) -> Result<SharedArgs, String> {
    let count = args.word(0).parse().ok().filter(|count| (1..=MAX_COUNT).contains(count));
    let count = count.ok_or_else(|| format!("expected 1 to {MAX_COUNT} partitions"))?;
    let topic = args.word(1).to_owned();
    if topic.is_empty() || topic.contains(' ') {
        return Err("expected one topic".into());
    }
    Ok(shared(AddPartitionsArgs { topic, count }))
}

fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    let partitions = sampler.situation.keys.keys().filter_map(Key::split);
    let (topic, _) = partitions.choose(sampler.rng).ok_or(TargetError::NoKeys)?;
    Ok((Targets::CLUSTER, shared(AddPartitionsArgs { topic: topic.to_owned(), count: 1 })))
}

struct AddPartitions {
    topic: String,
    count: u16,
    placement: Placement,
    timeout: Duration,
}

impl AddPartitions {
    /// Adds the partitions, and returns their leaders.
    async fn add(&self, cluster: &Cluster) -> Result<Value, String> {
        let added =
            add_partitions(cluster.nodes(), &self.topic, self.count, self.placement, self.timeout)
                .await;
        let added = added.map_err(|error| error.to_string())?;
        let keys: Vec<Key> = added.map(|index| Key::new(&self.topic, index)).collect();
        let deadline = Deadline::for_attempt(self.timeout);
        while deadline.expiry().is_none() {
            let view = cluster_view(cluster.nodes(), &keys).await;
            let leaders = keys.iter().map(|key| view.keys.get(key)?.leader);
            if let Some(leaders) = leaders.collect::<Option<Vec<_>>>() {
                return Ok(json!({ "added": keys, "led_by": leaders }));
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(format!("a new partition had no leader after {:?}", self.timeout))
    }
}

#[async_trait]
impl Fault for AddPartitions {
    fn targets(&self) -> FaultTargets {
        FaultTargets::default()
    }

    fn configure(&mut self, context: &Context) {
        self.timeout = context.step_timeout.unwrap_or(TIMEOUT);
        self.placement = context.placement;
    }

    /// On failure the outcome is indeterminate, because the request may still take effect.
    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        results.add(&self.topic, self.add(cluster).await);
        Outcome::of_injection(results, true)
    }

    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        Outcome::of_heal(TargetResults::default())
    }
}
