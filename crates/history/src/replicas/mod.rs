//! Events about the state of brokers and their replicas.

pub(crate) mod consumer_fetch;
pub mod decision;
pub(crate) mod fetched;
pub(crate) mod isr_change;
pub(crate) mod leadership;
pub(crate) mod node_log;
pub(crate) mod on_disk;
pub mod operator;
pub(crate) mod probe;
pub(crate) mod recovery;
