//! The in-repo broker: a replicated log that speaks Kafka's protocol and obeys the replication
//! rules R1 to R36.
//!
//! | module | subject |
//! |---|---|
//! | [`node`] | startup and shutdown |
//! | [`config`] | a node's configuration |
//! | [`clock`] | the wall clock and the monotonic clock |
//! | [`server`] | connections, request dispatch and API handlers |
//! | [`wire`] | framing and request validation |
//! | [`replica`] | replicas: appending, fetching, following |
//! | [`log`] | a partition's log on disk |
//! | [`producers`] | idempotent and transactional producers on a partition |
//! | [`coordinator`] | the group coordinator |
//! | [`transactions`] | the transaction coordinator |
//! | [`controller`] | the active controller |
//! | [`quorum`] | the metadata log |
//! | [`lifecycle`] | registration, heartbeats, fencing and controlled shutdown of this broker |
//! | [`net`] | requests to other nodes |
//! | [`admin`] | the admin listener: health, metrics, state |
//! | [`open_files`] | the open file limit |
//! | [`fatal`] | fatal errors |
//! | `metrics` | the metrics that the admin listener serves |
//! | `blocking` | where rename, unlink and fsync may run |
//! | `control_runtime` | the threads of Raft, the controller and heartbeats |
//! | `deadlines` | the coordinators' timers |
//! | `assertions` | whether invariants are asserted |
//!
//! This crate has no stable API.

mod assertions;
mod blocking;
mod control_runtime;
mod deadlines;
mod metrics;

// With `seeded-bugs`, the modules come from a patched copy that build.rs generates.
cfg_if::cfg_if! {
    if #[cfg(feature = "seeded-bugs")] {
        include!(concat!(env!("OUT_DIR"), "/src/modules.rs"));
    } else {
        pub mod admin;
        pub mod clock;
        pub mod config;
        pub mod controller;
        pub mod coordinator;
        pub mod fatal;
        pub mod lifecycle;
        pub mod log;
        pub mod net;
        pub mod node;
        pub mod open_files;
        pub mod producers;
        pub mod quorum;
        pub mod replica;
        pub mod server;
        pub mod transactions;
        pub mod wire;
    }
}

pub use replication::metadata::settings as topic_settings;
pub use replication::seeded;
