//! Fails one of a broker's log directories, while the broker and its other directories keep working.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{Cluster, NodeName};
use history::fault::FaultTargets;
use history::{Effect, Key};
use rand::RngExt as _;

use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};
use crate::fault::{Context, Fault};

/// Default time for the broker to notice. It checkpoints high watermarks every 5 s.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(7);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "log-dir-error",
    heal_name: "repair-log-dir",
    sentence: "Make one of the broker's log directories inaccessible, preserving its data. Healed \
        by restoring it and restarting the broker with SIGKILL. Needs `--log-dirs` of 2 or more.",
    effects: &[Effect::LogDirFailure, Effect::Crash],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("repair-log-dir"),
    steps: &[StepForm {
        pattern: "fail-log-dir NODES [of KEY]",
        read: |args| Ok(shared(LogDirArgs { partition: args.key.clone(), choice: 0 })),
    }],
    by_schedule: Some(|sampler| {
        let mut nodes = sampler.nodes()?;
        nodes.retain(|node| sampler.situation.brokers().contains(node));
        let choice = sampler.rng.random::<u8>().into();
        Ok((Targets::nodes([nodes]), shared(LogDirArgs { partition: None, choice })))
    }),
    heal_fallback: HealFallback::Retry,
};

#[derive(Clone, Debug)]
struct LogDirArgs {
    /// The partition whose directory fails. Without one, `choice` selects the directory.
    partition: Option<Key>,
    choice: usize,
}

impl FaultArgs for LogDirArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(LogDirError {
            nodes: resolved.nodes(),
            args: self.clone(),
            timeout: DEFAULT_TIMEOUT,
            injected: BTreeSet::new(),
        }))
    }

    fn key(&self) -> Option<&Key> {
        self.partition.as_ref()
    }
}

struct LogDirError {
    nodes: BTreeSet<NodeName>,
    args: LogDirArgs,
    timeout: Duration,
    injected: BTreeSet<NodeName>,
}

#[async_trait]
impl Fault for LogDirError {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    fn configure(&mut self, context: &Context) {
        self.timeout = context.step_timeout.unwrap_or(DEFAULT_TIMEOUT);
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            match cluster.fail_log_dir(*node, self.args.key(), self.args.choice) {
                Ok(_) => drop(self.injected.insert(*node)),
                Err(error) => drop(results.problems.insert(node.to_string(), error.to_string())),
            }
        }
        for node in &self.injected {
            results.add(node, cluster.await_offline_log_dir(*node, self.timeout).await);
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.injected {
            results.add(node, cluster.repair_log_dirs(*node).await);
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}
