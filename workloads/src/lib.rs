//! Plans and schedules for client workloads. They are deterministic for a seed and use no clocks or
//! threads.
//!
//! | module | subject |
//! |---|---|
//! | [`rng`] | named random streams derived from one seed |
//! | [`plan`] | [`QueuePlan`], the configuration of the `queue` workload |
//! | [`queue`] | schedules generated from a plan and a seed |
#![forbid(unsafe_code)]

mod admin;
pub mod background_close;
pub mod config;
mod conformance;
mod context;
mod extra;
mod groups;
mod journal;
mod live;
mod log;
pub mod logs;
pub mod outcome;
mod partitions;
pub mod plan;
mod protocol;
pub mod queue;
mod restart;
pub mod rng;
mod stop;
pub mod thread;
mod values;

pub use admin::recreated_topic::REMADE;
pub use config::check_settings;
pub use conformance::{differences, record};
pub use live::{Counts, KeyProgress, LiveStats};
pub use log::topics::{
    COMPACTED, EXPIRES_AFTER_MS, EXPIRING, LEDGER, LEDGER_PARTITIONS, compacts_expiring,
    keeps_deletions,
};
pub use plan::{
    Acks, Compression, ConsumerMode, ConsumerPlan, Isolation, PlanError, ProducerPlan, QueuePlan,
};
pub use queue::clients::{QueueClients, QueueSummary};
pub use queue::closing::{ClosingWrite, ClosingWrites};
pub use queue::committed::SilentGroups;
pub use queue::final_reads::UnreadKeys;
pub use queue::scripted::{ScriptedClient, Sent};
pub use queue::{ConsumerAction, ConsumerSchedule, PlannedSend, PlannedStep, SendSchedule};
pub use restart::snapshot::{Since, Snapshot};
pub use stop::Stop;
pub use thread::ClientError;

/// A workload, as listed by `highwater workloads`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkloadInfo {
    /// The name on the command line.
    pub name: &'static str,
    /// A one-sentence description.
    pub summary: &'static str,
    /// The reason why the workload cannot run, if any.
    pub unavailable: Option<&'static str>,
}

/// All workloads.
pub const WORKLOADS: &[WorkloadInfo] = &[WorkloadInfo {
    name: "queue",
    summary: "Producers write unique integers to the partitions of several topics at an open-loop \
              rate while consumers read them back by assign and in groups.",
    unavailable: None,
}];
