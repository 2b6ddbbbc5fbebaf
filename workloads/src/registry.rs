//! The workloads that `--workload` selects.

pub use crate::queue::workload::QUEUE;
use crate::queue::workload::Queue;
pub use crate::restart::workload::RESTART;
use crate::workload::Workload;

/// The workloads that a run can add to [`QUEUE`].
pub static REGISTRY: &[&dyn Workload] = &[
    &crate::presets::LOG,
    &crate::presets::GROUPS,
    &crate::presets::ADMIN,
    &crate::conformance::workload::ConformanceChecks,
    &crate::restart::workload::Restart,
    &crate::transactions::txn::Txn,
    &crate::transactions::eos::Eos,
    &crate::lanes::GeneratedLanes,
    &crate::lanes::Share,
    &crate::lanes::Mix,
];

/// The workloads that `--extra-topics` selects.
pub const EXTRA_TOPICS: [&str; 4] = ["log", "groups", "admin", "conformance"];

/// The workloads that use transactions.
pub const TRANSACTIONAL: [&str; 2] = ["txn", "eos"];

/// Returns the `queue` workload, followed by `others`.
pub fn with_queue(others: &[&'static dyn Workload]) -> Vec<&'static dyn Workload> {
    [&[&Queue as &dyn Workload], others].concat()
}

/// Returns each registered workload in `names` once, in registry order.
pub fn select(names: &[&str]) -> Vec<&'static dyn Workload> {
    REGISTRY.iter().copied().filter(|workload| names.contains(&workload.name())).collect()
}
