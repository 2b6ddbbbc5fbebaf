//! Changes a config of running brokers. Healed by deleting the dynamic value.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{Cluster, ConfigTarget, NodeName, set_broker_config};
use history::Effect;
use history::fault::FaultTargets;
use rand::seq::IndexedRandom as _;
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Changes that resize a thread pool or reconfigure every log, without affecting any guarantee.
/// Kafka allows a pool to double or halve at most.
const CHANGES: [(&str, &str); 7] = [
    ("num.replica.fetchers", "2"),
    ("log.cleaner.threads", "2"),
    ("background.threads", "20"),
    ("log.roll.ms", "1000"),
    ("log.index.interval.bytes", "256"),
    ("log.flush.interval.ms", "200"),
    ("log.segment.delete.delay.ms", "100"),
];

/// Parts of the names of configs that the checkers must know, but would not learn from this fault.
const CHECKED_CONFIGS: [&str; 4] = ["retention", "cleanup.policy", "min.insync", "unclean"];

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "reconfigure",
    heal_name: "reset-config",
    sentence: "Change a dynamic config of the running brokers. Healed by deleting the value. A \
        schedule sets the cluster-wide default of `num.replica.fetchers`, `log.cleaner.threads`, \
        `background.threads`, `log.roll.ms`, `log.index.interval.bytes`, `log.flush.interval.ms` \
        or `log.segment.delete.delay.ms`. Needs the capability `dynamic-broker-configs`.",
    effects: &[Effect::BrokerConfigChange, Effect::AdminOnly],
    needs: Needs::Nothing,
    victims: Victims::Nobody,
    healed_by: HealedBy::Words("reset-config"),
    steps: &[StepForm {
        pattern: "configure-broker NODES with NAME = VALUE",
        read: |args| {
            let (name, value) = (args.word(0).to_owned(), args.word(1).replace(' ', ""));
            if CHECKED_CONFIGS.iter().any(|part| name.contains(part)) {
                return Err(format!(
                    "{name} changes a guarantee; set it on the topic with `configure`"
                ));
            }
            Ok(shared(ReconfigureArgs { name, value, is_default: false }))
        },
    }],
    by_schedule: Some(|sampler| {
        let (name, value) = *CHANGES.choose(sampler.rng).unwrap_or(&CHANGES[0]);
        let (name, value) = (name.to_owned(), value.to_owned());
        Ok((Targets::CLUSTER, shared(ReconfigureArgs { name, value, is_default: true })))
    }),
    heal_fallback: HealFallback::Retry,
};

#[derive(Debug)]
pub(crate) struct ReconfigureArgs {
    pub(crate) name: String,
    value: String,
    /// Whether to change the cluster-wide default instead of the configs of single brokers.
    is_default: bool,
}

impl FaultArgs for ReconfigureArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let brokers = (!self.is_default).then(|| resolved.nodes());
        Ok(Box::new(Reconfigure { brokers, name: self.name.clone(), value: self.value.clone() }))
    }
}

struct Reconfigure {
    /// `None` changes the default of all brokers.
    brokers: Option<BTreeSet<NodeName>>,
    name: String,
    value: String,
}

impl Reconfigure {
    async fn set(&self, cluster: &Cluster, value: Option<&str>) -> TargetResults {
        let nodes = cluster.nodes();
        let brokers = match &self.brokers {
            Some(names) => {
                let selected =
                    nodes.iter().filter(|it| it.role.is_broker() && names.contains(&it.name));
                selected.map(Some).collect()
            }
            None => vec![None],
        };
        let mut results = TargetResults::default();
        for broker in brokers {
            // A request without a response may still be applied.
            let of = broker.map_or(ConfigTarget::AllBrokers, |it| ConfigTarget::Broker(it.name));
            cluster.note_config(of, &self.name, value);
            let result = set_broker_config(nodes, broker, (&self.name, value), TIMEOUT).await;
            let target = broker.map_or_else(|| "all".to_owned(), |broker| broker.name.to_string());
            results.add(&target, result.map(|()| json!({ "accepted": true })));
        }
        results
    }
}

#[async_trait]
impl Fault for Reconfigure {
    fn targets(&self) -> FaultTargets {
        FaultTargets {
            by: Some(format!("{}={}", self.name, self.value)),
            ..FaultTargets::default()
        }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        Outcome::of_injection(self.set(cluster, Some(&self.value)).await, true)
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        Outcome::of_heal(self.set(cluster, None).await)
    }
}
