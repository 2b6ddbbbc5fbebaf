//! Highwater injects faults into Kafka-compatible clusters and checks their guarantees.
//!
//! [`main`] is the command-line program. [`Test`] runs a [`Plan`] with your own workloads and
//! checkers; see `examples/custom_test.rs`. Only the names in that example are a stable API.

mod cli;
mod known_issues;
mod serve;
mod watch;

#[doc(inline)]
pub use rig::plan::load::probing::Probing;
pub use rig::plan::nodes::system::{BackendKind, SystemKind};
pub use rig::plan::{ClusterPlan, Plan};
pub use rig::process::exit::{Exit, Failure};
pub use rig::systems::SystemDir;
pub use {checkers, history, wire, workloads};

pub use self::cli::{Test, main};
