//! Workloads: clients that exercise a cluster and record their operations in a history.
//!
//! Each implements [`Workload`] and is listed in [`registry`]. [`QueueClients`] holds what their
//! clients share, and reads the `queue` topics back.
//!
//! | module | content |
//! |---|---|
//! | `registry.rs`, `presets.rs` | the workloads by name; those that select lanes and suites |
//! | `restart/` | compares the whole cluster across a restart |
//! | `transactions/`, `queue/` | load through a client library |
//! | `lanes/` | generated requests during the faults |
//! | `conformance/` | requests with known responses, on the healed cluster |
//! | `users/` | the SCRAM users of scenario steps |
//! | `workload/` | the interface of a workload, and the set of a run's clients |
//! | `app/` | the inputs and outputs of the user's application |
//! | `clients/` | librdkafka, client drivers and the rig's own clients |
//! | `shared/` | options, records, randomness and the journal |
//!
//! A module imports only from those below it, which `tests/tidy/` checks.
//!
//! Only the names that `examples/custom_test.rs` uses are a stable API.
#![forbid(unsafe_code)]

mod app;
mod clients;
mod conformance;
mod lanes;
mod presets;
pub mod queue;
pub mod registry;
mod restart;
mod shared;
mod transactions;
mod users;
mod workload;

pub use clients::background_close;
pub use shared::thread;
pub use shared::{plan, rng};

/// The client libraries.
pub mod driver {
    pub use crate::clients::librdkafka;
}

pub use async_trait::async_trait;
pub use clients::external::ClientDriver;
pub use clients::librdkafka::config::{check_settings, transaction_timeout_ms};
pub use clients::librdkafka::serve_librdkafka_if_requested;
pub use conformance::{differences, record};
pub use futures_util::future::BoxFuture;
pub use queue::clients::QueueClients;
pub use queue::scripted::{ScriptedClient, Sent};
pub use restart::snapshot::{Since, Snapshot};
pub use schemas::Schema;
pub use shared::live::{Counts, KeyProgress, LiveStats};
pub use shared::plan::{
    Acks, ConsumerMode, ConsumerPlan, Isolation, PlanError, ProducerPlan, QueuePlan,
};
pub use shared::records::writer::RecordKey;
pub use shared::stop::Stop;
pub use shared::summary::QueueSummary;
pub use shared::thread::ClientError;
pub use transactions::scripted::{ScriptedTransactions, TransactionStep};
pub use wire::requests::set_fetch_wait_ms;
pub use workload::context::Context;
pub use workload::{Clients, ClusterControl, Recovered, Setup, Workload};

pub use app::{
    AppSpec, Application, BUILT_IN_REGISTRY, Destination, Extract, Failover, INPUT_PLACEHOLDERS,
    IdRule, Input, Interrupted, MAX_ID_BYTES, Output, RecordPart, Reference, Replay, Require,
    WHOLE_VALUE,
};
pub use clients::direct::trial::{PromptFetches, try_direct_client};
pub use lanes::{
    LANE_BROKER_CONFIGS, LASTING_LANES, LaneStorage, LaneTrial, Lanes, PastEvents, SHARE,
    SHARE_BROKER_CONFIGS, TrialLane, add_changelogs, add_share_steps, aim_lanes, events_to_carry,
    generate_compared_lanes, generate_lanes, generate_lasting_lane, lane_configs,
    lasting_mix_topics, make_plain, mix_lanes, try_lanes,
};
pub use presets::PRESETS;
pub use queue::final_reads::Reads;
pub use shared::lane_support::{LaneFeature, LaneSupport};
pub use shared::records::batch::values_in;
pub use shared::records::stamp::MAX_STAMP_BYTES;
pub use shared::records::verifier::RecordVerifier;
pub use shared::setback::Setback;
pub use users::ScriptedUsers;
pub use workload::client_set::ClientSet;
