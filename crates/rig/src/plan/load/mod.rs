//! The parts of a plan that describe its clients, partitions and probes.

pub mod client;
pub(crate) mod final_steps;
pub(crate) mod groups;
pub(crate) mod layout;
pub mod probing;
pub(crate) mod share_groups;
pub(crate) mod transactions;
pub mod workload_names;
