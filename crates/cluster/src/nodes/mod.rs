//! The description of a node on any backend: its name, addresses, launch, configs and log messages.

pub(crate) mod advertised;
pub(crate) mod auxiliary_launch;
pub(crate) mod backend_error;
pub(crate) mod config;
pub(crate) mod link;
pub mod node;
pub(crate) mod node_logs;
pub(crate) mod node_name;
pub(crate) mod private_files;
pub(crate) mod system;
