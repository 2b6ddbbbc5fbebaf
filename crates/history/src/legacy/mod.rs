//! Events that only stored histories have. Nothing writes them any longer.

pub(crate) mod admin;
pub(crate) mod group_member;
pub(crate) mod log_workload;
