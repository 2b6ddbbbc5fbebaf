//! The nodes' config files.

pub(crate) mod node_secrets;
pub mod server_properties;
