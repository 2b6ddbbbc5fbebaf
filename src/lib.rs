//! Highwater injects faults into Kafka-compatible clusters and checks their guarantees.
//!
//! [`main`] is the command-line program. [`Test`] runs a [`Plan`] with your own workloads and
//! checkers; see `examples/custom_test.rs`.

mod bench;
mod campaign;
mod cli;
mod plan;
mod process;
mod report;
mod run;
mod scenario;
mod statistics;
mod systems;
mod watch;

pub use {checkers, history, workloads};

pub use self::cli::{Test, main};
pub use self::plan::probing::Probing;
pub use self::plan::system::{BackendKind, SystemKind};
pub use self::plan::{ClusterPlan, Plan};
pub use self::process::exit::{Exit, Failure};
pub use self::systems::SystemDir;
