//! The model of a user's application, and its checks.

pub mod checks;
pub mod model;
