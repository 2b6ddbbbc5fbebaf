//! Highwater injects faults into Kafka-compatible clusters and checks their guarantees.

mod bench;
mod campaign;
mod cli;
mod plan;
mod process;
mod report;
mod run;
mod scenario;
mod systems;

pub use self::cli::main;
pub use self::plan::probing::Probing;
pub use self::plan::system::{BackendKind, SystemKind};
pub use self::plan::{ClusterPlan, Plan};
pub use self::process::exit::{Exit, Failure};
