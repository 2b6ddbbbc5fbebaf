//! The models of a lane's topic: its configs, its replicas and where they are stored.

pub(crate) mod cleanup_configs;
pub(crate) mod metadata;
pub(crate) mod reassignments;
pub(crate) mod storage;
