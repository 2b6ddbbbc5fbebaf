//! Several runs on one cluster, as the rounds of a hunt are.

pub(super) mod lasting_lanes;
pub mod shared_cluster;
pub(super) mod sites;
