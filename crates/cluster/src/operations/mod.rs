//! The actions of administrators and clients on a running cluster.

pub(crate) mod admin;
pub(crate) mod clocks;
pub(crate) mod faulty_clients;
pub(crate) mod lifecycle;
pub(crate) mod operator;
