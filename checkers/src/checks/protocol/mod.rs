//! Each request receives the response that the Kafka protocol specifies.

pub(super) mod admin;
pub(super) mod after_recovery;
pub(super) mod conformance;
pub(super) mod fetch_sessions;
pub(super) mod observations;
pub(super) mod read_replicas;
pub(super) mod sequence_refused;
pub(super) mod settled_lookups;
