//! Removes or replaces a voter of the metadata quorum (KIP-853). Healed by adding the node.

use anyhow::Result;
use async_trait::async_trait;
use cluster::NodeName;
use cluster::Operator;
use history::Effect;
use history::fault::FaultTargets;
use serde_json::{Value, json};

use super::procedure::Procedure;
use super::restart_nodes::start_if_down;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static REMOVE: FaultSpec = FaultSpec {
    name: "remove-controller",
    heal_name: "add-controller",
    sentence: "Remove a controller from the voters with `RemoveRaftVoter`. It keeps running as an \
        observer. Healed with `AddRaftVoter`. Needs the config `kraft.version=1`.",
    effects: &[Effect::VoterChange],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("add-controller"),
    steps: &[StepForm {
        pattern: "remove-controller NODES",
        read: |_| Ok(shared(VoterArgs::Remove)),
    }],
    by_schedule: None,
    heal_fallback: HealFallback::Retry,
};

pub(crate) static REPLACE: FaultSpec = FaultSpec {
    name: "replace-controller",
    sentence: "Kill a controller and give it an empty disk with a new directory ID, unless the \
        quorum would lose its majority. A combined node also loses its replicas. Healed by \
        starting it, removing the old voter and adding the new one. Needs the config \
        `kraft.version=1`.",
    effects: &[Effect::VoterChange, Effect::Crash, Effect::DiskLoss],
    steps: &[StepForm {
        pattern: "replace-controller NODES",
        read: |_| Ok(shared(VoterArgs::Replace)),
    }],
    ..REMOVE
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoterArgs {
    Remove,
    Replace,
}

impl FaultArgs for VoterArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(self.into_fault(resolved, FaultTargets::default()))
    }
}

#[async_trait]
impl Procedure for VoterArgs {
    async fn plan(&mut self, operator: Operator<'_>, node: NodeName) -> Result<()> {
        operator.check_spare_voter(node, *self == Self::Replace).await
    }

    async fn apply(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value> {
        Ok(match self {
            Self::Remove => json!(operator.set_voter(node, false).await?),
            Self::Replace => json!(operator.replace_controller(node).await?),
        })
    }

    async fn heal(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value> {
        if *self == Self::Replace {
            start_if_down(operator.cluster, node).await?;
            // A repeated heal must not hide that the node has crashed since.
            *self = Self::Remove;
        }
        Ok(json!(operator.set_voter(node, true).await?))
    }
}
