//! Clock skew: steps a node's wall clock, and steps it back on heal.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use cluster::{Cluster, NodeName};
use history::Effect;
use history::fault::FaultTargets;
use rand::RngExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};

/// Time allowed for a jump to become visible. Nodes reread their offset file once a second.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Tolerance for the difference of two clock readings. Some nodes report only whole seconds.
const TOLERANCE_MS: i64 = 1_500;

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "clock",
    heal_name: "set-right",
    sentence: "Shift the node's wall clock forward or backward by several seconds. Healed by \
        resetting the clock. Kafka in namespaces needs `libfaketime`.",
    effects: &[Effect::ClockSkew],
    needs: Needs::Clocks,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("reset-clock"),
    steps: &[StepForm {
        pattern: "set-clock NODES by OFFSET",
        read: |args| Ok(shared(ClockArgs { offset_ms: offset_ms(args.word(0))? })),
    }],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Retry,
};

#[derive(Debug)]
pub(crate) struct ClockArgs {
    pub(crate) offset_ms: i64,
}

impl FaultArgs for ClockArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Clock {
            nodes: resolved.nodes(),
            offset_ms: self.offset_ms,
            injected: BTreeSet::new(),
            before: BTreeMap::new(),
        }))
    }
}

/// Range of scheduled clock offsets. The minimum is measurable at one-second resolution. The
/// maximum fits in the recovery timeout, because a backward jump delays wall-clock timers by the
/// same amount.
const OFFSET_MS: RangeInclusive<i64> = 3_000..=20_000;

fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    let nodes = sampler.nodes()?;
    let ahead_ms = sampler.rng.random_range(OFFSET_MS);
    let offset_ms = if sampler.rng.random() { ahead_ms } else { -ahead_ms };
    Ok((Targets::nodes([nodes]), shared(ClockArgs { offset_ms })))
}

/// Parses a signed offset such as `+20s` or `-1m`.
fn offset_ms(text: &str) -> Result<i64, String> {
    let invalid = || format!("expected a clock offset such as +20s or -1m, got `{text}`");
    let (sign, length) = match text.split_at_checked(1) {
        Some(("+", length)) => (1, length),
        Some(("-", length)) => (-1, length),
        _ => return Err(invalid()),
    };
    let length = humantime::parse_duration(length).map_err(|_| invalid())?;
    let ms = i64::try_from(length.as_millis()).map_err(|_| invalid())?;
    Ok(sign * ms)
}

/// Skews the wall clocks of `nodes`.
struct Clock {
    nodes: BTreeSet<NodeName>,
    offset_ms: i64,
    injected: BTreeSet<NodeName>,
    /// Each node's clock offset before injection, in ms. The jump is measured relative to it.
    before: BTreeMap<NodeName, i64>,
}

impl Clock {
    async fn skew(&mut self, cluster: &Cluster, node: NodeName) -> Result<Value, String> {
        let before = cluster.clock_ahead_ms(node).await.map_err(|error| error.to_string())?;
        self.before.insert(node, before);
        cluster.set_clock(node, self.offset_ms).map_err(|error| error.to_string())?;
        self.injected.insert(node);
        jumped(cluster, node, before, self.offset_ms).await
    }
}

#[async_trait]
impl Fault for Clock {
    fn targets(&self) -> FaultTargets {
        FaultTargets { offset_ms: Some(self.offset_ms), ..FaultTargets::of_nodes(&self.nodes) }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in self.nodes.clone() {
            let jumped = self.skew(cluster, node).await;
            results.add(&node, jumped);
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    /// Resets the clocks. A reset that cannot be observed still counts as healed, because it
    /// applies when the node next reads its offset file.
    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for (node, before) in self.before.iter().filter(|(node, _)| self.injected.contains(node)) {
            let evidence = if let Err(error) = cluster.set_clock(*node, 0) {
                Err(error.to_string())
            } else {
                let seen = jumped(cluster, *node, *before, 0).await;
                Ok(seen.unwrap_or_else(|why| json!({ "set_right": true, "not_seen": why })))
            };
            results.add(node, evidence);
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}

/// Waits until the node's clock offset differs from `before` by about `offset_ms`.
async fn jumped(
    cluster: &Cluster,
    node: NodeName,
    before: i64,
    offset_ms: i64,
) -> Result<Value, String> {
    let deadline = Deadline::after(VERIFY_TIMEOUT);
    loop {
        let ahead_ms = cluster.clock_ahead_ms(node).await.map_err(|error| error.to_string())?;
        let measured_ms = ahead_ms - before;
        if (measured_ms - offset_ms).abs() <= TOLERANCE_MS {
            return Ok(json!({ "asked_ms": offset_ms, "measured_ms": measured_ms }));
        }
        if deadline.expiry().is_some() {
            return Err(format!(
                "measured a clock offset of {measured_ms} ms, expected {offset_ms} ms"
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}
