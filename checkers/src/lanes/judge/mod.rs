//! Passes the events of a lane to its models, and turns what they report into its result.

pub(crate) mod check;
pub(crate) mod conclusion;
pub(crate) mod contexts;
pub(crate) mod excuses;
pub(crate) mod inheritance;
pub(crate) mod judgment;
pub(crate) mod lane;
pub(crate) mod observations;
pub(crate) mod preset_checks;
