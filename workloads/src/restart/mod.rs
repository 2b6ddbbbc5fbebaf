//! The `restart` workload: durable state must survive a restart and a failover.

pub(crate) mod snapshot;
pub(crate) mod topic_creation;
pub(crate) mod workload;
