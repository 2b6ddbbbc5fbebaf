//! Moves replicas between the log directories of a broker (KIP-113).

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use cluster::NodeName;
use cluster::Operator;
use history::fault::FaultTargets;
use history::{Effect, Key};
use serde_json::{Value, json};

use super::procedure::Procedure;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, shared};
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "move-log-dir",
    heal_name: "log-dir-moved",
    sentence: "Move one or all of a broker's replicas to its next log directory with \
        `AlterReplicaLogDirs`. Healed by waiting for the moves to complete. Needs `--log-dirs` of \
        2 or more.",
    effects: &[Effect::LogDirMove, Effect::AdminOnly],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::NoStep,
    steps: &[
        StepForm {
            pattern: "move-log-dir NODES [partition KEY]",
            read: |it| Ok(args(it.key.clone(), true)),
        },
        StepForm {
            pattern: "begin-move-log-dir NODES [partition KEY]",
            read: |it| Ok(args(it.key.clone(), false)),
        },
    ],
    by_schedule: None,
    heal_fallback: HealFallback::Retry,
};

pub(crate) fn args(partition: Option<Key>, waits: bool) -> SharedArgs {
    shared(MoveLogDir { partition, waits, pending: BTreeMap::new() })
}

#[derive(Clone, Debug)]
struct MoveLogDir {
    partition: Option<Key>,
    /// Whether the injection waits for the moves. Otherwise the heal does.
    waits: bool,
    /// The destination of each move that was not seen to end.
    pending: BTreeMap<Key, String>,
}

impl FaultArgs for MoveLogDir {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let key = self.partition.as_ref().map(Key::to_string);
        Ok(self.clone().into_fault(resolved, FaultTargets { key, ..FaultTargets::default() }))
    }

    fn key(&self) -> Option<&Key> {
        self.partition.as_ref()
    }
}

#[async_trait]
impl Procedure for MoveLogDir {
    const HEALS_BY_NODE: bool = false;

    async fn plan(&mut self, operator: Operator<'_>, node: NodeName) -> Result<()> {
        self.pending = operator.plan_log_dir_moves(node, self.partition.as_ref()).await?;
        Ok(())
    }

    async fn apply(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value> {
        let accepted = operator.start_log_dir_moves(node, &self.pending).await?;
        if !self.waits {
            return Ok(json!({ "accepted": accepted }));
        }
        let arrived = operator.await_log_dir_moves(node, &self.pending).await?;
        self.pending.clear();
        ensure!(arrived > 0, "no replica is in its new log directory");
        Ok(json!({ "accepted": accepted, "arrived": arrived }))
    }

    async fn heal(&mut self, operator: Operator<'_>, node: NodeName) -> Result<Value> {
        if self.pending.is_empty() {
            return Ok(json!({ "pending": 0 }));
        }
        Ok(json!({ "arrived": operator.await_log_dir_moves(node, &self.pending).await? }))
    }
}
