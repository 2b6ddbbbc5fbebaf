//! Workloads: clients that exercise a cluster and record their operations in a history.
//!
//! Each implements [`Workload`] and is listed in [`registry`]. [`QueueClients`] holds what their
//! clients share, and reads the `queue` topics back.
#![forbid(unsafe_code)]

mod app;
#[doc(hidden)]
pub mod background_close;
mod client_set;
mod codec;
mod compat;
mod conformance;
mod context;
#[doc(hidden)]
pub mod driver;
mod journal;
mod lanes;
mod live;
mod partitions;
pub mod plan;
mod presets;
mod protocol;
pub mod queue;
mod records;
pub mod registry;
mod restart;
pub mod rng;
mod stop;
#[doc(hidden)]
pub mod thread;
mod transactions;
mod users;
mod values;
mod workload;

pub use async_trait::async_trait;
pub use compat::{
    COMPACTED, EXPIRES_AFTER_MS, EXPIRING, LEDGER, LEDGER_PARTITIONS, REMADE, compacts_expiring,
    keeps_deletions,
};
#[allow(deprecated, reason = "kept for compatibility")]
pub use compat::{WORKLOADS, WorkloadInfo};
pub use conformance::{differences, record};
pub use context::Context;
pub use driver::external::{ClientDriver, StartError};
pub use driver::librdkafka::config::{check_settings, transaction_timeout_ms};
pub use futures_util::future::BoxFuture;
pub use live::{Counts, KeyProgress, LiveStats};
pub use plan::{
    Acks, Compression, ConsumerMode, ConsumerPlan, Isolation, PlanError, ProducerPlan, QueuePlan,
};
pub use queue::clients::QueueClients;
pub use queue::closing::{ClosingWrite, ClosingWrites};
pub use queue::committed::SilentGroups;
pub use queue::final_reads::UnreadKeys;
pub use queue::scripted::{ScriptedClient, Sent};
pub use queue::summary::QueueSummary;
pub use queue::{ConsumerAction, ConsumerSchedule, PlannedSend, PlannedStep, SendSchedule};
pub use records::writer::RecordKey;
pub use restart::snapshot::{Since, Snapshot};
pub use stop::Stop;
pub use thread::ClientError;
pub use transactions::scripted::{ScriptedTransactions, TransactionStep};
pub use workload::{Clients, ClusterControl, Recovered, Setup, Workload};

/// Items that only Highwater's own crates use.
#[doc(hidden)]
pub mod internal {
    pub use schemas::internal::Schema;

    pub use crate::app::{
        AppSpec, Application, BUILT_IN_REGISTRY, Destination, Extract, Failover,
        INPUT_PLACEHOLDERS, IdRule, Input, Interrupted, MAX_ID_BYTES, Output, RecordPart,
        Reference, Replay, Require, WHOLE_VALUE,
    };
    pub use crate::client_set::ClientSet;
    pub use crate::codec::{Codec, set_codec, take_codec};
    pub use crate::lanes::{
        LANE_BROKER_CONFIGS, LaneStorage, Lanes, SHARE, SHARE_BROKER_CONFIGS, add_share_steps,
        generate_lanes, lane_configs,
    };
    pub use crate::presets::PRESETS;
    pub use crate::records::batch::values_in;
    pub use crate::records::stamp::MAX_STAMP_BYTES;
    pub use crate::records::verifier::RecordVerifier;
    pub use crate::users::ScriptedUsers;
}
