//! The procedures by which an operator changes the nodes and log directories of a running cluster.
//!
//! Each procedure checks its preconditions first, and records the responses for the checkers.

pub(crate) mod brokers;
pub(crate) mod handle;
mod log_dirs;
mod voters;
