//! Computes a run's verdict: during the run, at its end, or after its rig has died.

pub mod crash;
pub mod early_checks;
pub mod judge;
