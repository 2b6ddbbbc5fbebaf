//! The pods of an existing cluster, which the rig reaches through `kubectl`.

pub(crate) mod agent;
pub(crate) mod kubectl;
pub(crate) mod mapping;
pub(crate) mod objects;
mod tracer;
