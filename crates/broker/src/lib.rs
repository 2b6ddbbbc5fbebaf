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
//! | [`producers`] | idempotent producers |
//! | [`coordinator`] | the group coordinator |
//! | [`controller`] | the active controller |
//! | [`quorum`] | the metadata log |
//! | [`lifecycle`] | registration, heartbeats, fencing and controlled shutdown of this broker |
//! | [`net`] | requests to other nodes |
//! | [`admin`] | the admin listener: health, metrics, state |
//! | [`open_files`] | the open file limit |
//! | [`fatal`] | fatal errors |

// With `seeded-bugs`, the modules come from a patched copy that build.rs generates.
#[cfg(feature = "seeded-bugs")]
include!(concat!(env!("OUT_DIR"), "/src/modules.rs"));

#[cfg(not(feature = "seeded-bugs"))]
pub mod admin;
#[cfg(not(feature = "seeded-bugs"))]
pub mod clock;
#[cfg(not(feature = "seeded-bugs"))]
pub mod config;
#[cfg(not(feature = "seeded-bugs"))]
pub mod controller;
#[cfg(not(feature = "seeded-bugs"))]
pub mod coordinator;
#[cfg(not(feature = "seeded-bugs"))]
pub mod fatal;
#[cfg(not(feature = "seeded-bugs"))]
pub mod lifecycle;
#[cfg(not(feature = "seeded-bugs"))]
pub mod log;
#[cfg(not(feature = "seeded-bugs"))]
pub mod net;
#[cfg(not(feature = "seeded-bugs"))]
pub mod node;
#[cfg(not(feature = "seeded-bugs"))]
pub mod open_files;
#[cfg(not(feature = "seeded-bugs"))]
pub mod producers;
#[cfg(not(feature = "seeded-bugs"))]
pub mod quorum;
#[cfg(not(feature = "seeded-bugs"))]
pub mod replica;
#[cfg(not(feature = "seeded-bugs"))]
pub mod server;
#[cfg(not(feature = "seeded-bugs"))]
pub mod wire;

pub use replication::metadata::settings as topic_settings;
pub use replication::seeded;

/// Returns the memory of large Fetch responses to the OS, which glibc's allocator retains.
///
/// Defined here because the binary crate is built without optimization.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
