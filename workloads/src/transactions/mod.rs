//! Transactional clients: the workloads `txn` and `eos`, and scenario steps.
//!
//! All of them use the partitions of the `queue` workload. Transactions therefore interleave with
//! plain sends, and the run's probes and final reads cover them.
//!
//! The observer samples each partition's last stable offset (LSO) every 250 ms. After recovery, the
//! run waits until each LSO reaches the high watermark, and each transactional ID commits one
//! closing transaction. The final reads use `read_committed`, and the markers are recorded.

pub(crate) mod eos;
mod producer;
mod reader;
pub(crate) mod scripted;
pub(crate) mod txn;
mod workers;
