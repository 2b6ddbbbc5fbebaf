//! Configures the calling thread's network namespace over netlink: interfaces, addresses and rate
//! limits (rtnetlink), and packet filters (`nf_tables`). Needs no external tools.

mod filters;
mod links;
mod message;
mod rate_limit;
mod socket;

pub(crate) use filters::{
    Direction, drop_addresses_while_open, drop_packets, drop_packets_while_open, queue_packets,
    redirect, remove_queueing,
};
pub(crate) use links::{add_address, add_bridge, add_pair, remove_link, set_link_up};
pub(crate) use rate_limit::{lift_limit, limit_rate};
