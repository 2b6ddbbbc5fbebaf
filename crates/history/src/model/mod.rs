//! The history in memory.

pub(crate) mod names;
pub(crate) mod note;
pub(crate) mod operations;
