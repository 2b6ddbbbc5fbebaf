//! A cluster that the rig did not start, and what a run leaves on it.

pub(super) mod attachment;
pub mod compatibility;
pub mod hooks;
pub mod leftovers;
pub mod pod_logs;
pub(super) mod topic_configs;
