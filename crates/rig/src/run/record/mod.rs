//! Writes a run's history, and follows its clients' progress in it.

pub(super) mod progress;
pub mod recorder;
