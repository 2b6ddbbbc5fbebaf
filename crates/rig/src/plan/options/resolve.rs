//! Turns patches into a validated plan.

use workloads::registry::QUEUE;

use crate::plan::Plan;
use crate::plan::app::{QUEUE_RATE_PER_S, QUEUE_TOPIC, STEERED_QUEUE_RATE_PER_S};
use crate::plan::options::patch::PlanPatch;
use crate::plan::options::swarm::randomize;
use crate::process::exit::Failure;

/// Builds and validates the plan that `patches` describe. Later patches take precedence.
pub fn resolve(patches: &[&PlanPatch]) -> Result<Plan, Failure> {
    let merged = patches.iter().fold(PlanPatch::default(), |all, patch| all.then(patch));
    let mut patch = merged.with_files_read()?;
    patch.limit_replicas();
    let has_app = patch.workload.app.is_some();
    if has_app {
        patch.workload.topics.get_or_insert_with(|| vec![QUEUE_TOPIC.to_owned()]);
        // Keep `--swarm` from adding workloads, which test only the brokers.
        patch.workload.workload.get_or_insert_with(|| vec![QUEUE.to_owned()]);
        patch.workload.extra_topics.get_or_insert(false);
        patch.nemesis.compare_after_restart.get_or_insert(false);
    }
    if patch.run.swarm == Some(true) {
        patch = randomize(&patch)?.then(&patch);
    }
    if has_app {
        let is_default = !patch.nemesis.chooses_faults();
        patch.workload.rate.get_or_insert(if is_default {
            STEERED_QUEUE_RATE_PER_S
        } else {
            QUEUE_RATE_PER_S
        });
    }
    let mut plan = patch.draft_default_run()?;
    if patch.run.name.is_none() {
        let subject = match &patch.workload.workload {
            _ if has_app => "app".to_owned(),
            // Programs find the default run by this name.
            None => QUEUE.to_owned(),
            Some(names) => names.iter().map(|name| name.trim()).collect::<Vec<_>>().join("-"),
        };
        plan.name = format!("{}-{subject}", plan.cluster.system);
    }
    plan.resolve()
}
