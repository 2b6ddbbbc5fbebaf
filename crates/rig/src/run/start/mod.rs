//! Brings up a run's cluster, and adapts the plan to what it supports.

pub(super) mod auxiliary;
pub(super) mod bring_up;
pub(super) mod carried;
pub(super) mod discovery;
pub mod extensions;
pub(super) mod host;
pub(super) mod identify;
pub(super) mod lane_support;
pub(super) mod trials;
