//! The descriptions of faults and steps, which commands print and the manual repeats.

pub(crate) mod faults;
pub(crate) mod steps;
