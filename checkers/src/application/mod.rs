//! The model of a user's application, and its checks.

pub(crate) mod checks;
pub(crate) mod model;
