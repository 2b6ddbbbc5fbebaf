//! Makes a fault of an operator's procedure, which runs on one node after the other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Result;
use async_trait::async_trait;
use cluster::Operator;
use cluster::{Cluster, NodeName};
use history::fault::FaultTargets;
use serde_json::Value;

use crate::fault::args::Resolved;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::{Context, Fault};

/// The procedure for one node. Each node gets a clone.
#[async_trait]
pub(super) trait Procedure: Clone + Send + 'static {
    /// False if a step that heals a node leaves this fault active.
    const HEALS_BY_NODE: bool = true;

    /// Checks the preconditions, without changing the cluster.
    async fn plan(&mut self, operator: Operator<'_>, node: NodeName) -> Result<()>;

    /// Changes the cluster, and returns the evidence.
    async fn apply(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value>;

    /// Restores the node, however far [`Self::apply`] got. It may be repeated.
    async fn heal(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value>;

    /// Returns the fault. `targets` describes everything but its nodes.
    fn into_fault(self, resolved: &Resolved<'_>, targets: FaultTargets) -> Box<dyn Fault> {
        let nodes = resolved.nodes();
        Box::new(OnNodes {
            targets: FaultTargets { nodes: Some(FaultTargets::names(&nodes)), ..targets },
            procedures: nodes.into_iter().map(|node| (node, self.clone())).collect(),
            injected: BTreeSet::new(),
            context: None,
        })
    }
}

struct OnNodes<P> {
    targets: FaultTargets,
    procedures: BTreeMap<NodeName, P>,
    injected: BTreeSet<NodeName>,
    context: Option<Context>,
}

fn operator<'a>(cluster: &'a Cluster, context: Option<&'a Context>) -> Option<Operator<'a>> {
    context.map(|it| Operator { cluster, recorder: &*it.recorder, timeout: it.recovery_timeout })
}

#[async_trait]
impl<P: Procedure> Fault for OnNodes<P> {
    fn targets(&self) -> FaultTargets {
        self.targets.clone()
    }

    fn configure(&mut self, context: &Context) {
        self.context = Some(context.clone());
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        if let Some(operator) = operator(cluster, self.context.as_ref()) {
            for (&node, procedure) in &mut self.procedures {
                if let Err(reason) = procedure.plan(operator, node).await {
                    results.add(&node, Err(reason));
                } else {
                    self.injected.insert(node);
                    results.add(&node, procedure.apply(operator, node).await);
                }
            }
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        if let Some(operator) = operator(cluster, self.context.as_ref()) {
            // A later procedure was planned on the result of the earlier ones.
            for (&node, procedure) in self.procedures.iter_mut().rev() {
                if self.injected.contains(&node) {
                    results.add(&node, procedure.heal(operator, node).await);
                }
            }
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        P::HEALS_BY_NODE.then_some(&mut self.injected)
    }
}
