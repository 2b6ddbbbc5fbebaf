//! Admin operations on a running cluster.

pub(crate) mod not_done;
pub(crate) mod operations;
