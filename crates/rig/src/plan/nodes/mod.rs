//! The parts of a plan that describe its cluster.

pub(crate) mod backend;
pub(crate) mod config_validation;
pub(crate) mod existing;
pub(crate) mod features;
pub mod preflight;
pub(crate) mod prerequisites;
pub(crate) mod role_configs;
pub mod system;
