//! The Kafka clients that workloads drive.
//!
//! Client libraries are used only through the traits in `api`. A workload that chooses each request
//! itself uses `protocol` instead.

pub(crate) mod api;
pub mod background_close;
mod commits;
pub(crate) mod direct;
pub(crate) mod external;
pub mod librdkafka;
pub(crate) mod protocol;
