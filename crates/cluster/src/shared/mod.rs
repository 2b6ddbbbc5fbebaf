//! Utilities that know nothing about nodes.

pub(crate) mod batches;
pub mod deadline;
pub(crate) mod host;
pub(crate) mod not_done;
pub(crate) mod text;
