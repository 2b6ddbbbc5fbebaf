//! A cluster that the rig did not start, and reaches only through its client listeners.

mod discovery;
pub(crate) mod features;
pub(crate) mod groups;
pub(crate) mod health;
#[cfg(test)]
mod health_tests;
pub(crate) mod impairments;
pub(crate) mod kubernetes;
pub(crate) mod service;
#[cfg(test)]
mod tests;
mod topics;
pub(crate) mod unmanaged;
pub(crate) mod visibility;

pub use discovery::{Brokers, discover};
pub use features::{Discovery, Feature, SupportedApis};
pub use groups::{await_coordinator, delete_groups};
pub use topics::{describe_topic, require_empty, topic_configs};
pub use unmanaged::DiscoveredSystem;
pub use unmanaged::ExternalSystem;
