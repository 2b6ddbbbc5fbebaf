//! Wire protocol requests and recording helpers that several workloads share.

pub(crate) mod barrier;
pub mod brokers;
pub(crate) mod codec;
pub(crate) mod coordinator;
pub(crate) mod lane;
pub(crate) mod messages;
pub(crate) mod metadata_query;
pub(crate) mod observe;
pub mod reads;
pub(crate) mod topic_admin;
pub(crate) mod topic_settings;
