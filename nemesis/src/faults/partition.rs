//! Network partitions: drops packets on selected links.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::Cluster;
use cluster::network::{Cut, LinkReport, Plane};
use history::Effect;
use history::fault::FaultTargets;
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, Status, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};
use crate::nodes::partition::PartitionKind;
use crate::nodes::selector::Selector;

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "partition",
    heal_name: "heal",
    sentence: "Drop all packets on selected links between nodes or to clients, in one or both \
        directions, including those of established connections. Healed by removing the filters.",
    effects: &[Effect::NetworkPartition],
    needs: Needs::Nothing,
    victims: Victims::Shape,
    healed_by: HealedBy::Words("heal-partition"),
    steps: &[
        StepForm {
            pattern: "partition ENDS from ENDS [on LISTENER]",
            read: |args| read(false, args),
        },
        StepForm {
            pattern: "partition-one-way ENDS from ENDS [on LISTENER]",
            read: |args| read(true, args),
        },
    ],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Clone, Copy, Debug)]
pub struct PartitionArgs {
    /// Whether the links from the second set of ends back to the first stay intact.
    pub is_one_way: bool,
    /// `None` blocks all traffic.
    pub listener: Option<Plane>,
}

impl FaultArgs for PartitionArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let mut cuts = resolved.links(self.is_one_way)?;
        if let Some(plane) = self.listener {
            cuts = plane.among(&cuts, &resolved.situation.nodes);
            if cuts.is_empty() {
                return Err(format!("these links carry no traffic for the {plane} listener"));
            }
        }
        Ok(Box::new(Partition { id: resolved.id, cuts }))
    }

    fn check(&self, who: &[Vec<Selector>]) -> Result<(), String> {
        let is_outside = |who: &Selector| *who == Selector::Clients || who.auxiliary().is_some();
        if self.listener.is_some() && who.iter().flatten().any(is_outside) {
            return Err("`on LISTENER` does not apply to clients, instances or services".into());
        }
        Ok(())
    }

    fn accepts_clients(&self) -> bool {
        true
    }
}

fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    // Schedules and scripts always set a shape, so the default is only a fallback.
    let shape = sampler.shape.unwrap_or(PartitionKind::IsolateOne);
    let cuts = shape.links(sampler.situation, sampler.target, sampler.rng)?;
    Ok((Targets::Links(cuts), shared(PartitionArgs { is_one_way: false, listener: None })))
}

/// Parses `partition` and `partition-one-way`, which may be restricted to one listener.
fn read(is_one_way: bool, args: &Matches) -> Result<SharedArgs, String> {
    let listener = args.named("LISTENER").map(plane).transpose()?;
    Ok(shared(PartitionArgs { is_one_way, listener }))
}

fn plane(listener: &str) -> Result<Plane, String> {
    let plane = Plane::ALL.into_iter().find(|plane| plane.to_string() == listener);
    plane.ok_or_else(|| format!("expected `on brokers` or `on controllers`, got `on {listener}`"))
}

/// Blocks the links in `cuts`, using rules tagged with the fault's ID.
struct Partition {
    id: u64,
    cuts: BTreeSet<Cut>,
}

#[async_trait]
impl Fault for Partition {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_links(&self.cuts)
    }

    fn cuts(&self) -> Option<&BTreeSet<Cut>> {
        Some(&self.cuts)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        match cluster.network().cut(self.id, self.cuts.clone()).await {
            Ok(reports) => {
                let results = results_of(&reports);
                // Report the fault as installed only if at least one link was verified and none
                // failed verification: one open link would make this a different network partition.
                // Links with a stopped endpoint cannot be verified.
                let seen = reports.iter().any(|report| report.holds() == Some(true));
                let status = if seen && results.problems.is_empty() {
                    Status::Installed
                } else {
                    Status::Indeterminate
                };
                Outcome { status, evidence: results.evidence, problems: results.problems }
            }
            Err(error) => {
                Outcome { status: Status::Indeterminate, ..Outcome::skipped(error.to_string()) }
            }
        }
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        match cluster.network().heal(self.id).await {
            Ok(reports) => Outcome::of_heal(results_of(&reports)),
            Err(error) => Outcome { status: Status::Failed, ..Outcome::skipped(error.to_string()) },
        }
    }
}

fn results_of(reports: &[LinkReport]) -> TargetResults {
    let mut results = TargetResults::default();
    for report in reports {
        let evidence = match report.holds() {
            Some(true) if report.shall_pass => Ok(json!("packets arrive")),
            Some(true) => Ok(json!("no packet arrives")),
            Some(false) if report.shall_pass => Err("the link should be open, but drops packets"),
            Some(false) => Err("the link should be blocked, but delivers packets"),
            None => Ok(json!("not probed: an endpoint is down; the filters apply when it starts")),
        };
        results.add(&report.link, evidence);
    }
    results
}
