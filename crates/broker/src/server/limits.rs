//! Connection, memory and time limits shared by all connections of a node.

use std::time::Duration;

use crate::config::Config;
use crate::server::admission::Admission;
use crate::server::budget::Budget;
use crate::server::close_log::CloseLog;

#[derive(Debug)]
pub struct ConnectionLimits {
    pub(super) admission: Admission,
    pub(super) close_log: CloseLog,
    /// Memory budget for buffering and handling the requests of clients.
    pub(super) requests: Budget,
    /// Other nodes have their own budgets, so that clients cannot stall replication or heartbeats.
    pub(super) node_requests: Budget,
    pub(super) node_responses: Budget,
    /// `socket.request.max.bytes`.
    pub(super) max_request_bytes: u32,
    /// `connections.max.idle.ms`.
    pub(super) idle: Duration,
    /// `connection.write.timeout.ms`.
    pub(super) write: Duration,
}

impl ConnectionLimits {
    /// Takes the limits from `config`, allowing up to `clients` client connections.
    pub(crate) fn new(config: &Config, clients: usize) -> Self {
        Self {
            admission: Admission::new(clients),
            close_log: CloseLog::default(),
            requests: Budget::new(config.limits.all_requests_bytes),
            node_requests: Budget::new(config.limits.all_requests_bytes),
            node_responses: Budget::new(config.limits.all_responses_bytes),
            max_request_bytes: config.limits.request_bytes,
            idle: config.times.connection_idle,
            write: config.times.connection_write,
        }
    }
}
