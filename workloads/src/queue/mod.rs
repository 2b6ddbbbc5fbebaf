//! The `queue` workload: producers send unique integers and consumers read them back.

pub(crate) mod clients;
pub(crate) mod closing;
pub(crate) mod committed;
pub(crate) mod consumer;
pub(crate) mod final_reads;
pub(crate) mod in_flight;
mod library;
pub(crate) mod pace;
pub(crate) mod pipelined;
pub(crate) mod producer;
pub(crate) mod schedule;
pub(crate) mod scripted;
pub(crate) mod sender;
pub(crate) mod workload;

pub use schedule::*;
