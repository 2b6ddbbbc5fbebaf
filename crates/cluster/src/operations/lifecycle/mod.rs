//! Startup, controlled shutdown and upgrade of nodes.

mod description;
mod discovery;
pub(crate) mod readiness;
pub(crate) mod shutdown;
pub(crate) mod upgrade;
