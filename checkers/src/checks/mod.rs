//! The checkers, one directory per guarantee, and one file per anomaly or family of anomalies.
//!
//! Each `CHECKER` lists the anomalies that it can report, and `verdict/anomaly.rs` defines them.

pub(crate) mod checker;
pub(crate) mod client_logs;
pub(crate) mod coverage;
pub(crate) mod custom;
pub(crate) mod decisions;
pub(crate) mod durability;
pub(crate) mod findings;
pub(crate) mod groups;
pub(crate) mod liveness;
pub(crate) mod protocol;
pub(crate) mod records;
pub(crate) mod replication;
pub(crate) mod transactions;
pub(crate) mod visibility;
