//! Faults on a cluster that the rig did not start. A journal lets another process heal them.

pub mod hooks;
pub(crate) mod pods;
