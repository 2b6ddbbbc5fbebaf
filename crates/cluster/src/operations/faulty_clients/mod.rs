//! Clients that misbehave on purpose.

pub(crate) mod impostor;
pub(crate) mod stalled_clients;
