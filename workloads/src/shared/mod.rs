//! What all workloads and clients share: their options, their records, and how they record events.

pub(crate) mod clock;
pub(crate) mod journal;
pub(crate) mod lane_support;
pub(crate) mod live;
pub(crate) mod partitions;
pub mod plan;
pub(crate) mod records;
pub mod rng;
pub(crate) mod setback;
pub(crate) mod stop;
pub(crate) mod summary;
pub mod thread;
pub(crate) mod turns;
pub(crate) mod values;
