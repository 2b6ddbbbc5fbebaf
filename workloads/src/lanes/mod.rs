//! Lanes: many short random sequences of requests that share a cluster and its faults.
//!
//! | part | file |
//! |---|---|
//! | a seed to steps | `generator.rs`, `generator/`, `sampler.rs`, `values.rs` |
//! | the steps that any broker can run, and what a discovered one can | `plain.rs`, `trial/` |
//! | all lanes, phase by phase | `runner.rs`, `pacing.rs`, `survey.rs` |
//! | the lanes of the default run | `mix.rs`, `generator/mix.rs` |
//! | a lane that outlives its round | `lasting.rs` |
//! | a step to requests, as a correct client sends them | `steps.rs`, `topic.rs`, `producers.rs`, `replicas.rs` |
//! | a group with several members | `consumers/`, `consumer_state.rs`, `consumer_member.rs` |
//! | log directories and tiered storage | `storage_generator.rs`, `storage.rs` |
//! | retries, late delivery and recording | `lane.rs` |
//! | a request to its broker and its bytes | `routes.rs`, `brokers.rs`, `writes.rs`, `batches.rs` |
//! | a response against its own request | `echoes.rs` |
//! | a share group | `share/`, `share_state.rs` |
//! | the lanes of a comparison | `compared_generator.rs`, `compared.rs`, `compared_state.rs`, `inspect.rs`, `transcript.rs`, `fields.rs` |
//! | queries, and the waits on the healed cluster | `reads.rs`, `closing.rs` |
//!
//! A new subject needs steps, requests and observations in `history`, an
//! entry in the generator's table, and a model in `checkers`.

mod batches;
mod brokers;
mod cancellations;
mod closing;
mod compared;
mod compared_generator;
mod compared_state;
mod consumer_member;
mod consumer_state;
mod consumers;
mod echoes;
mod fields;
mod generator;
mod inspect;
mod lane;
mod lasting;
mod mix;
mod overdue;
mod pacing;
mod plain;
mod producers;
mod reads;
mod repetition;
mod repetition_state;
mod replicas;
mod routes;
mod runner;
mod sampler;
mod share;
mod share_state;
mod steps;
mod storage;
mod storage_generator;
mod survey;
#[cfg(test)]
mod tests;
mod topic;
mod transcript;
mod transient;
mod trial;
mod values;
mod writes;

pub use compared_generator::generate_compared_lanes;
pub(crate) use generator::{ADMIN, GROUPS, LOG, LanePreset};
pub use generator::{
    LASTING_LANES, add_changelogs, aim_lanes, generate_lanes, generate_lasting_lane,
};
pub use lasting::{PastEvents, events_to_carry};
pub(crate) use mix::Mix;
pub use mix::{lasting_mix_topics, mix_lanes};
pub use plain::make_plain;
pub use runner::Lanes;
pub(crate) use share::Share;
pub use share::{SHARE, SHARE_BROKER_CONFIGS, add_share_steps};
pub use storage_generator::LaneStorage;
pub use trial::{LaneTrial, TrialLane, try_lanes};
pub use values::lane_configs;

use crate::workload::context::Context;
use crate::workload::{Clients, Workload};

/// Broker configs with which the periodic tasks run several times during a lane.
pub const LANE_BROKER_CONFIGS: &[(&str, &str)] = &[
    ("log.cleaner.backoff.ms", "300"),
    ("log.retention.check.interval.ms", "500"),
    ("offsets.retention.check.interval.ms", "1000"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000"),
];

const LANES: usize = 40;

pub(crate) struct GeneratedLanes;

impl Workload for GeneratedLanes {
    fn name(&self) -> &'static str {
        "lanes"
    }

    fn summary(&self) -> &'static str {
        "Forty random sequences of requests, each with its own topic, group and model."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        LANE_BROKER_CONFIGS
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(Lanes::new(context, generate_lanes(seed, LANES, runner::phases_of(context))))
    }
}
