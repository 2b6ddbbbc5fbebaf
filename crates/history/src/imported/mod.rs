//! Events that only imported histories have.

pub mod broker;
pub mod source;
