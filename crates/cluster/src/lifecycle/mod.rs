//! Startup, controlled shutdown and upgrade of nodes.

pub(crate) mod readiness;
pub(crate) mod shutdown;
pub(crate) mod upgrade;
