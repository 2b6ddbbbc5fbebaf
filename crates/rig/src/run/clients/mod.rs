//! The clients of a run that need more than a workload: client drivers and applications.

pub(super) mod application;
pub mod client_driver;
pub mod records;
pub(super) mod reference;
