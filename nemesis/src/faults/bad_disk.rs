//! Shared implementation of full, failing and slow disks. The node's process is left running.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::{Cluster, DiskFault, NodeName};
use history::fault::FaultTargets;
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved};
use crate::fault::outcome::{Outcome, TargetResults};

#[derive(Debug)]
pub(crate) struct DiskArgs(pub(crate) DiskFault);

impl FaultArgs for DiskArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(BadDisk { nodes: resolved.nodes(), fault: self.0, injected: BTreeSet::new() }))
    }
}

/// Applies a disk fault to `nodes`.
struct BadDisk {
    nodes: BTreeSet<NodeName>,
    fault: DiskFault,
    injected: BTreeSet<NodeName>,
}

#[async_trait]
impl Fault for BadDisk {
    fn targets(&self) -> FaultTargets {
        match self.fault {
            DiskFault::Full(spare_kib) if spare_kib > 0 => {
                FaultTargets::of_nodes(&self.nodes).with_detail("spare_kib", spare_kib)
            }
            _ => FaultTargets::of_nodes(&self.nodes),
        }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            let broken = cluster.break_disk(*node, self.fault).await;
            if broken.is_ok() {
                self.injected.insert(*node);
            }
            results.add(node, broken.map(|seen| json!({ "writing": seen })));
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.injected {
            results.add(node, cluster.repair_disk(*node, self.fault).await);
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}
