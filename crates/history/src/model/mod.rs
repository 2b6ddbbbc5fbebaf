//! The history in memory.

pub(crate) mod operations;
