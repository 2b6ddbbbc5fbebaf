//! Each request receives the response that the Kafka protocol specifies.

pub(super) mod conformance;
pub(super) mod fetch_sessions;
pub(super) mod observations;
pub(super) mod producer_ids;
pub(super) mod raw_fetch;
pub(super) mod read_replicas;
pub(super) mod settled_lookups;
