//! Derives a run's faults from its plan.

pub(crate) mod black_box;
pub(crate) mod schedule;
pub(crate) mod steered;
