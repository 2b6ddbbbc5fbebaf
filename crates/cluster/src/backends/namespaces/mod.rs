//! The `namespaces` backend. Each node is a process with its own network, mount and pid namespaces,
//! attached to a private bridge.
//!
//! The rig re-executes itself in enclosing namespaces ([`sandbox`]), so nothing can outlive it.
//! When the sandbox's pid 1 exits, the kernel kills every process and removes every interface,
//! firewall rule and mount.

pub(crate) mod isolation;
mod nodes;
mod process;
pub(crate) mod processes;
pub mod sandbox;
pub mod visit;

pub use nodes::Namespaces;
