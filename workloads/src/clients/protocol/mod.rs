//! Wire protocol requests and recording helpers that several workloads share.

pub(crate) mod client;
pub(crate) mod configs;
pub(crate) mod marker;
pub(crate) mod observe;
pub(crate) mod produce;
pub(crate) mod reads;
pub(crate) mod topic_admin;
pub(crate) mod window;
