//! Link impairment: packet delay, loss, duplication, reordering and corruption.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::Cluster;
use cluster::network::{Cut, Endpoint, Impairment, RepairedLink};
use history::Effect;
use history::fault::FaultTargets;
use rand::RngExt as _;
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, Status, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "impair",
    heal_name: "repair",
    sentence: "Delay, drop, duplicate, reorder or corrupt packets. Healed by removing the \
        impairment. Needs `NFQUEUE` in the kernel.",
    effects: &[Effect::DegradedNetwork],
    needs: Needs::Namespaces,
    victims: Victims::Target,
    healed_by: HealedBy::Words("repair"),
    steps: &[
        StepForm { pattern: "impair ENDS from ENDS by HOW", read: |args| read(false, args) },
        StepForm { pattern: "impair-one-way ENDS from ENDS by HOW", read: |args| read(true, args) },
    ],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Nothing,
};

#[derive(Clone, Copy, Debug)]
pub struct ImpairArgs {
    /// Whether the links from the second set of ends back to the first stay intact.
    pub is_one_way: bool,
    pub impairment: Impairment,
}

impl FaultArgs for ImpairArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Impair {
            id: resolved.id,
            links: resolved.links(self.is_one_way)?,
            impairment: self.impairment,
            seed: resolved.seed,
        }))
    }

    fn accepts_clients(&self) -> bool {
        true
    }
}

/// Picks one or two random impairments for all links between the targets and other nodes or
/// clients.
fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    let victims = sampler.nodes()?;
    let (peers, rng) = (sampler.target.peers(sampler.situation), &mut *sampler.rng);
    let mut ends: Vec<Endpoint> = peers.into_iter().map(Endpoint::Node).collect();
    ends.extend(victims.iter().any(|node| !node.is_auxiliary()).then_some(Endpoint::Clients));
    let mut links = BTreeSet::new();
    for victim in victims.iter().map(|node| Endpoint::Node(*node)) {
        for end in ends.iter().filter(|end| **end != victim) {
            links.extend(Cut::both(victim, *end));
        }
    }
    let mut impairment = Impairment::default();
    for _ in 0..2 {
        match rng.random_range(0..5) {
            0 => {
                impairment.delay_ms = rng.random_range(5..200);
                impairment.jitter_ms = impairment.delay_ms / 2;
            }
            1 => impairment.loss = f64::from(rng.random_range(2..20)) / 100.0,
            2 => impairment.duplicate = f64::from(rng.random_range(2..20)) / 100.0,
            3 => impairment.reorder = f64::from(rng.random_range(2..20)) / 100.0,
            _ => impairment.corrupt = f64::from(rng.random_range(2..10)) / 100.0,
        }
    }
    Ok((Targets::Links(links), shared(ImpairArgs { is_one_way: false, impairment })))
}

fn read(is_one_way: bool, args: &Matches) -> Result<SharedArgs, String> {
    let impairment: Impairment = args.word(0).replace(" = ", "=").parse()?;
    Ok(shared(ImpairArgs { is_one_way, impairment }))
}

/// A fault that impairs `links`. The impairment is registered under the fault's id, by which the
/// heal removes it.
struct Impair {
    id: u64,
    links: BTreeSet<Cut>,
    impairment: Impairment,
    seed: u64,
}

#[async_trait]
impl Fault for Impair {
    fn targets(&self) -> FaultTargets {
        FaultTargets {
            by: Some(self.impairment.to_string()),
            corrupts_packets: Some(self.impairment.corrupt > 0.0),
            ..FaultTargets::of_links(&self.links)
        }
        .with_detail("seed", self.seed)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let network = cluster.network();
        let measurements =
            match network.impair(self.id, &self.links, self.impairment, self.seed).await {
                Ok(measurements) => measurements,
                Err(error) => {
                    // Report the fault as skipped: a partially applied impairment has already been
                    // rolled back.
                    return Outcome::skipped(error.to_string());
                }
            };
        let mut results = TargetResults::default();
        let mut unmeasured = Vec::new();
        for (link, measured) in measurements {
            match measured {
                None => unmeasured.push(link.to_string()),
                Some(measured) => {
                    let evidence = match measured.differs(&self.impairment) {
                        None => Ok(json!(measured)),
                        Some(why) => Err(format!("{why}, measured {}", json!(measured))),
                    };
                    results.add(&link, evidence);
                }
            }
        }
        let status = if !results.evidence.is_empty() && results.problems.is_empty() {
            Status::Installed
        } else {
            Status::Indeterminate
        };
        for link in unmeasured {
            let evidence = json!("not measured: an endpoint is down");
            results.evidence.insert(link, evidence);
        }
        Outcome { status, evidence: results.evidence, problems: results.problems }
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        match cluster.network().repair(self.id).await {
            Ok(repaired) => {
                for (from, done) in repaired.done {
                    results.add(&from, Ok::<_, String>(json!(done)));
                }
                for RepairedLink { link, measured, problem } in repaired.links {
                    let unseen = json!(
                        "not measured: another fault blocks the link, or an endpoint is down"
                    );
                    let evidence = measured.map_or(unseen, |measured| json!(measured));
                    let evidence = match problem {
                        None => Ok(evidence),
                        Some(why) => Err(format!("{why}, measured {evidence}")),
                    };
                    results.add(&link, evidence);
                }
                Outcome::of_heal(results)
            }
            Err(error) => Outcome { status: Status::Failed, ..Outcome::skipped(error.to_string()) },
        }
    }
}
