//! Transactional clients: the workloads `txn` and `eos`, and scenario steps.
//!
//! All of them use the partitions of the `queue` workload. Transactions therefore interleave with
//! plain sends, and the run's probes and final reads cover them.

pub(crate) mod eos;
mod producer;
mod reader;
pub(crate) mod scripted;
pub(crate) mod txn;
mod workers;
