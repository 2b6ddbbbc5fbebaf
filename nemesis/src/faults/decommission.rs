//! Decommissions a broker. Healed by adding an empty broker with the same ID.

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use cluster::NodeName;
use cluster::{Evacuation, Operator};
use history::Effect;
use history::fault::FaultTargets;
use serde_json::{Value, json};

use super::procedure::Procedure;
use super::restart_nodes::start_if_down;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "decommission",
    heal_name: "add-broker",
    sentence: "Reassign all of a broker's replicas, then stop it, unregister it and erase its \
        disk. A partition that is on every broker loses a replica. Healed by starting the empty \
        broker and reassigning the replicas to it. Needs dedicated `--controllers`.",
    effects: &[Effect::Shutdown, Effect::DiskLoss],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("add-broker"),
    steps: &[StepForm {
        pattern: "decommission NODES",
        read: |_| Ok(shared(Decommission::default())),
    }],
    by_schedule: None,
    heal_fallback: HealFallback::Retry,
};

#[derive(Clone, Debug, Default)]
pub(crate) struct Decommission {
    evacuation: Option<Evacuation>,
    /// True from SIGTERM until the heal. Any other exit is left for the checkers to report.
    is_stopped: bool,
    unregistered_ns: Option<u64>,
}

impl FaultArgs for Decommission {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let targets = FaultTargets { drains: Some(true), ..FaultTargets::default() };
        Ok(self.clone().into_fault(resolved, targets))
    }
}

impl Decommission {
    fn evacuation(&mut self) -> Result<&mut Evacuation> {
        self.evacuation.as_mut().context("no evacuation was planned")
    }
}

#[async_trait]
impl Procedure for Decommission {
    async fn plan(&mut self, operator: Operator<'_>, node: NodeName) -> Result<()> {
        self.evacuation = Some(operator.plan_evacuation(node).await?);
        Ok(())
    }

    async fn apply(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value> {
        let reassigned = operator.evacuate(self.evacuation()?).await?;
        self.is_stopped = true;
        let since_ns = *self.unregistered_ns.insert(operator.retire(node).await?);
        operator.probe_registration(node, since_ns).await?;
        operator.cluster.replace_disk(node).await?;
        Ok(json!({ "reassigned": reassigned, "gone": true }))
    }

    async fn heal(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value> {
        if let Some(since_ns) = self.unregistered_ns.take() {
            // Another fault may keep the controller from responding.
            let _ = operator.probe_registration(node, since_ns).await;
        }
        if std::mem::take(&mut self.is_stopped) {
            start_if_down(operator.cluster, node).await?;
        }
        Ok(json!({ "reassigned": operator.repopulate(self.evacuation()?).await? }))
    }
}
