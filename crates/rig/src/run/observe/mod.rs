//! Records what the nodes and the host do during a run.

pub(super) mod decisions;
pub(super) mod feedback;
pub(super) mod node_logs;
pub mod observer;
pub(super) mod reactions;
pub(super) mod reported_configs;
pub(super) mod shortages;
pub mod starvation;
pub(super) mod transactions;
