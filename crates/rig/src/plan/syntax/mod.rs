//! How flags and files write the values of a plan.

pub mod cause_ids;
pub mod durations;
pub(crate) mod env_file;
pub mod flag;
pub mod scope;
pub mod secrets;
pub(crate) mod slo;
