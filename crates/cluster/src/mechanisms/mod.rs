//! The kernel mechanisms behind the faults, which both backends share.

pub(crate) mod file_call;
pub(crate) mod file_calls;
pub(crate) mod impairer;
pub(crate) mod local_nodes;
pub(crate) mod netlink;
pub mod trace;
