//! Makes the remote store of tiered storage slow or unavailable for some brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::kafka::RemoteRule;
use cluster::{Cluster, NodeName};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use serde_json::json;

use super::failpoint::delay;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "remote-store",
    heal_name: "repair-remote-store",
    sentence: "Delay or fail a broker's calls to the remote store. Every second upload or \
        deletion takes effect first, as if its response were late or lost. The fault outlasts a \
        restart, and its heal reports the number of affected calls. Needs `--tiered-storage`.",
    effects: &[Effect::RemoteStoreFailure],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Words("repair-remote-store"),
    steps: &[
        StepForm {
            pattern: "fail-remote-store NODES",
            read: |_| Ok(shared(RemoteStoreArgs { delay: None })),
        },
        StepForm {
            pattern: "delay-remote-store NODES by TIME",
            read: |args| Ok(shared(RemoteStoreArgs { delay: Some(delay(args)?) })),
        },
    ],
    by_schedule: None,
    heal_fallback: HealFallback::Nothing,
};

#[derive(Debug)]
pub(crate) struct RemoteStoreArgs {
    /// `None` fails the calls.
    pub(crate) delay: Option<Duration>,
}

impl FaultArgs for RemoteStoreArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let mut nodes = resolved.nodes();
        nodes.retain(|node| resolved.situation.brokers().contains(node));
        Ok(Box::new(RemoteStore {
            id: resolved.id,
            nodes,
            delay: self.delay,
            rules: BTreeMap::new(),
        }))
    }
}

struct RemoteStore {
    id: u64,
    nodes: BTreeSet<NodeName>,
    delay: Option<Duration>,
    rules: BTreeMap<NodeName, RemoteRule>,
}

#[async_trait]
impl Fault for RemoteStore {
    fn targets(&self) -> FaultTargets {
        let by =
            self.delay.map_or("unavailable".to_owned(), |it| format!("delay={}ms", it.as_millis()));
        FaultTargets { by: Some(by), ..FaultTargets::of_nodes(&self.nodes) }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in cluster.nodes().iter().filter(|it| self.nodes.contains(&it.name)) {
            let installed = RemoteRule::install(node, self.id, self.delay).map(|rule| {
                self.rules.insert(node.name, rule);
                json!({ "armed": true })
            });
            results.add(&node.name, installed);
        }
        Outcome::of_injection(results, false)
    }

    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for (node, rule) in &self.rules {
            let evidence = rule.remove().map(|calls| {
                let reached = Some(calls.values().sum());
                Evidence { reached, ..Evidence::default() }.with_details(json!(calls))
            });
            results.add(node, evidence);
        }
        Outcome::of_heal(results)
    }
}
