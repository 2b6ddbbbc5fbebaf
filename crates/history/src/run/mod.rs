//! Events about the run itself: its configuration, guarantees, waits and host.

pub(crate) mod cleanup_config;
pub(crate) mod discovery;
pub(crate) mod flush_policy;
pub(crate) mod header;
pub(crate) mod promise;
pub(crate) mod reported_configs;
pub(crate) mod run_config;
pub(crate) mod shortage;
pub(crate) mod slo;
pub(crate) mod system;
pub mod wait;
