//! Events that the workloads' clients record, besides their sends and polls.

pub(crate) mod application;
pub mod client;
pub(crate) mod client_error;
pub(crate) mod commits;
pub mod conformance;
pub(crate) mod deleted;
pub(crate) mod keyed_records;
pub(crate) mod producer;
pub(crate) mod read_back;
pub(crate) mod record_check;
pub(crate) mod sequence;
pub(crate) mod transactions;
