//! The `mix` workload: one lane for each kind of traffic, each at its own pace.
//!
//! Other lanes complete a phase together, so one that waits for a stalled broker would stop all
//! traffic during the faults. These only start and close together.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use history::lane::{LanePlan, MIX, Step};

use super::LANE_BROKER_CONFIGS;
use super::generator::generate_mix;
use super::routes::Names;
use super::runner::{Lanes, PHASE_MS};
use crate::shared::stop::Stop;
use crate::workload::context::Context;
use crate::workload::{Clients, Recovered, Workload};

/// Longer runs stretch their phases, because each check of a read costs as much as its whole log.
const MAX_PHASES: u64 = 150;

/// Returns the lanes of a run's mix. A longer run has the same lanes with more phases.
pub fn mix_lanes(seed: u64, time_limit_ms: u64) -> Vec<LanePlan> {
    let phases = (time_limit_ms / PHASE_MS).clamp(1, MAX_PHASES);
    generate_mix(seed, phases.try_into().unwrap_or(1))
}

/// Returns the topics of a run's mix that are never recreated. A probe by protocol names its topic in
/// several requests, and so could combine two incarnations of another.
pub fn lasting_mix_topics(seed: u64) -> Vec<String> {
    let mut lanes = mix_lanes(seed, MAX_PHASES * PHASE_MS);
    let is_creation = |step: &&Step| matches!(step, Step::Create { .. });
    lanes.retain(|lane| lane.phases.iter().flatten().filter(is_creation).count() == 1);
    lanes.iter().map(|lane| Names::of(lane).topic).collect()
}

pub(crate) struct Mix;

impl Workload for Mix {
    fn name(&self) -> &'static str {
        MIX
    }

    fn summary(&self) -> &'static str {
        "Many kinds of producer, consumer and topic, and an operator. Part of the default run."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        LANE_BROKER_CONFIGS
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        let mut lanes = Lanes::new(context, mix_lanes(seed, context.plan.time_limit_ms));
        lanes.preset = Some(MIX);
        Box::new(MixClients(lanes))
    }
}

struct MixClients(Lanes);

#[async_trait(?Send)]
impl Clients for MixClients {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(self.0.run_independently(duration, stop))
    }

    async fn finish(&mut self, recovered: Recovered) {
        self.0.finish(recovered).await;
    }

    async fn read_back(&mut self, timeout: Duration) {
        self.0.read_back(timeout).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recreated_topic_does_not_last() {
        let lasting = lasting_mix_topics(1);
        let mut others = mix_lanes(1, PHASE_MS);
        others.retain(|lane| !lasting.contains(&Names::of(lane).topic));
        assert_eq!(others.iter().map(|lane| &*lane.name).collect::<Vec<_>>(), ["mix-recreated"]);
    }
}
