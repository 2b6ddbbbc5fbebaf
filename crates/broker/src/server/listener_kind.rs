//! Listener roles.

/// The kind of peer that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    /// Clients and tools.
    Clients,
    /// Other brokers, and clients too.
    Brokers,
    /// Brokers and controllers, on a controller's own listener.
    Controllers,
}
