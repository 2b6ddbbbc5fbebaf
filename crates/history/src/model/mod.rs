//! The history in memory.

pub(crate) mod brokers;
mod lane_names;
pub(crate) mod operations;
pub(crate) mod unrecorded;
