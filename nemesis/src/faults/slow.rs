//! Limits the outbound bandwidth of nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::{BackendError, Cluster, NodeName};
use history::Effect;
use history::fault::FaultTargets;
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};
use crate::nodes::selector::Selector;

/// Factor by which the measured rate may exceed the limit, to allow for measurement error.
const TOLERANCE: f64 = 2.0;
/// Rate in kbit/s at which a link always counts as unthrottled.
const FREE_KBIT: f64 = 20_000.0;

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "slow",
    heal_name: "hurry",
    sentence: "Limit the node's outbound bandwidth, except for responses to the rig's probes. \
        Healed by removing the limit. Needs `htb`, `u32` and `tbf` in the kernel.",
    effects: &[Effect::DegradedNetwork],
    needs: Needs::Namespaces,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("unthrottle"),
    steps: &[StepForm {
        pattern: "throttle NODES to RATE",
        read: |args| Ok(shared(SlowArgs { kbit_per_s: kbit_per_s(args.word(0))? })),
    }],
    by_schedule: Some(|sampler| sampler.on_nodes(SlowArgs { kbit_per_s: SLOW_KBIT })),
    heal_fallback: HealFallback::Retry,
};

#[derive(Debug)]
pub(crate) struct SlowArgs {
    pub(crate) kbit_per_s: u32,
}

impl FaultArgs for SlowArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Slow {
            nodes: resolved.nodes(),
            kbit_per_s: self.kbit_per_s,
            injected: BTreeSet::new(),
        }))
    }

    fn check(&self, _: &[Vec<Selector>]) -> Result<(), String> {
        if self.kbit_per_s == 0 { Err(invalid_rate("0kbit")) } else { Ok(()) }
    }
}

/// Rate limit of scheduled faults, in kbit/s. Sending a Fetch request then takes about 100 ms.
const SLOW_KBIT: u32 = 50;

fn kbit_per_s(rate: &str) -> Result<u32, String> {
    let kbit = rate.strip_suffix("kbit").and_then(|digits| digits.parse().ok());
    kbit.ok_or_else(|| invalid_rate(rate))
}

fn invalid_rate(rate: &str) -> String {
    format!("expected a rate such as 30kbit, got `{rate}`")
}

struct Slow {
    nodes: BTreeSet<NodeName>,
    kbit_per_s: u32,
    injected: BTreeSet<NodeName>,
}

#[async_trait]
impl Fault for Slow {
    fn targets(&self) -> FaultTargets {
        FaultTargets {
            kbit_per_s: Some(self.kbit_per_s.into()),
            ..FaultTargets::of_nodes(&self.nodes)
        }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            match cluster.network().limit(*node, self.kbit_per_s).await {
                Err(error) => {
                    // The limit may be active even though measuring failed, so it must be healed.
                    if !matches!(error, BackendError::Unsupported { .. }) {
                        self.injected.insert(*node);
                    }
                    results.problems.insert(node.to_string(), error.to_string());
                }
                Ok(measured) => {
                    self.injected.insert(*node);
                    let evidence = match measured {
                        Some(kbit) if kbit <= f64::from(self.kbit_per_s) * TOLERANCE => Ok(
                            json!({ "asked_kbit_per_s": self.kbit_per_s, "measured_kbit_per_s": kbit.round() }),
                        ),
                        Some(kbit) => {
                            Err(format!("the measured rate of {kbit:.0} kbit/s exceeds the limit"))
                        }
                        None => Err("the node has no network namespace".to_owned()),
                    };
                    results.add(node, evidence);
                }
            }
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.injected {
            let evidence = match cluster.network().unlimit(*node).await {
                Err(error) => Err(error.to_string()),
                // A busy host may not reach `FREE_KBIT`, so also accept a rate well above the
                // limit.
                Ok(Some(kbit))
                    if kbit < FREE_KBIT && kbit < 2.0 * TOLERANCE * f64::from(self.kbit_per_s) =>
                {
                    Err(format!("the measured rate is still only {kbit:.0} kbit/s"))
                }
                Ok(kbit) => Ok(json!({ "measured_kbit_per_s": kbit.map(f64::round) })),
            };
            results.add(node, evidence);
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}
