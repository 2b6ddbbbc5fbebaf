//! Which nodes and links a step or a schedule means, in the cluster's present state.

pub(crate) mod partition;
pub(crate) mod selector;
pub(crate) mod situation;
pub(crate) mod target;
