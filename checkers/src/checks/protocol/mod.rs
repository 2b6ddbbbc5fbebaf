//! Each request receives the response that the Kafka protocol specifies.

pub(crate) mod conformance;
pub(crate) mod fetch_sessions;
pub(crate) mod observations;
pub(crate) mod producer_ids;
pub(crate) mod raw_fetch;
pub(crate) mod read_replicas;
