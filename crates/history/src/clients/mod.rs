//! Events that the workloads' clients record, besides their sends and polls.

pub mod application;
pub mod client;
pub mod client_error;
pub(crate) mod commits;
pub mod conformance;
pub(crate) mod deleted;
pub(crate) mod keyed_records;
pub(crate) mod producer;
pub(crate) mod read_back;
pub mod record_check;
pub(crate) mod sequence;
pub(crate) mod transactions;
