//! Corrupts a replica on the disk of a stopped node.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::{Cluster, Corruption, NodeName};
use history::fault::{Evidence, FaultTargets};
use history::{Effect, Key};
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "spoil",
    heal_name: "leave",
    sentence: "Corrupt a replica's log or checkpoints on a stopped node, or remove its \
        directory. Not healed. Histories call this fault `spoil`.",
    effects: &[Effect::ReplicaCorruption],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::NoStep,
    steps: &[StepForm {
        pattern: "corrupt KEY on NODES by HOW",
        read: |args| {
            let corruption = corruption(args.word(0))?;
            Ok(shared(CorruptArgs { key: args.required_key()?, corruption }))
        },
    }],
    by_schedule: None,
    heal_fallback: HealFallback::Nothing,
};

#[derive(Debug)]
pub(crate) struct CorruptArgs {
    pub(crate) key: Key,
    pub(crate) corruption: Corruption,
}

impl FaultArgs for CorruptArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Corrupt {
            nodes: resolved.nodes(),
            key: self.key.clone(),
            corruption: self.corruption,
        }))
    }

    fn key(&self) -> Option<&Key> {
        Some(&self.key)
    }
}

fn corruption(how: &str) -> Result<Corruption, String> {
    let (how, number) = how.split_once(' ').unwrap_or((how, ""));
    let invalid = || format!("`{how}` takes a number, got `{number}`");
    match (how, number) {
        ("flip-bit", "") => Ok(Corruption::FlipBit),
        ("empty-segment", "") => Ok(Corruption::EmptySegment),
        ("remove-directory", "") => Ok(Corruption::MissingDirectory),
        ("zero-sector", "") => Ok(Corruption::ZeroedSector),
        ("empty-epochs", "") => Ok(Corruption::EmptyEpochs),
        ("truncate", _) => number.parse().map(Corruption::CutTail).map_err(|_| invalid()),
        ("remove-segment", _) => number.parse().map(Corruption::MissingSegment).map_err(|_| invalid()),
        ("stale-epochs", _) => number.parse().map(Corruption::StaleEpochs).map_err(|_| invalid()),
        ("set-hw", _) => number.parse().map(Corruption::SetHighWatermark).map_err(|_| invalid()),
        _ => Err("expected flip-bit, empty-segment, remove-directory, zero-sector, empty-epochs, `remove-segment N`, `stale-epochs N`, `truncate BYTES` or `set-hw OFFSET`".into()),
    }
}

/// Corrupts the replicas of partition `key` on `nodes`.
struct Corrupt {
    nodes: BTreeSet<NodeName>,
    key: Key,
    corruption: Corruption,
}

#[async_trait]
impl Fault for Corrupt {
    fn targets(&self) -> FaultTargets {
        let removes_log = (self.corruption == Corruption::MissingDirectory).then_some(true);
        FaultTargets {
            key: Some(self.key.to_string()),
            removes_log,
            ..FaultTargets::of_nodes(&self.nodes)
        }
        .with_detail("what", format!("{:?}", self.corruption))
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            let applied = cluster.corrupt_replica(*node, &self.key, self.corruption).await;
            let mut kept_below = cluster.kept_below(*node).await;
            kept_below.retain(|key, _| key == self.key.as_str() && self.corruption.keeps_prefix());
            let evidence = Evidence { kept_below, ..Evidence::default() };
            results.add(node, applied.map(|details| evidence.with_details(details)));
        }
        Outcome::of_injection(results, false)
    }

    /// Leaves the corruption for the system under test to repair.
    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            results.evidence.insert(node.to_string(), json!("left as it is"));
        }
        Outcome::of_heal(results)
    }
}
