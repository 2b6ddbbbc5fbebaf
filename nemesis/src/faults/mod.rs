//! Fault implementations, one per file, each with its specification.
//!
//! A fault is reported as installed only after its effect is verified, for example that the process
//! exited, its threads are frozen or packets are dropped.

pub(crate) mod add_partitions;
pub(crate) mod at_call;
pub(crate) mod bad_disk;
pub(crate) mod clock;
pub(crate) mod controllers;
pub(crate) mod corrupt;
pub(crate) mod crash_at;
pub(crate) mod decommission;
pub(crate) mod disk_error;
pub(crate) mod disk_full;
pub(crate) mod failpoint;
pub(crate) mod impair;
pub(crate) mod intercept;
pub(crate) mod intercept_clients;
pub(crate) mod io_error_at;
pub(crate) mod kill;
pub(crate) mod log_dir_error;
pub(crate) mod lose_tail;
pub(crate) mod move_log_dir;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod power_off;
mod procedure;
pub(crate) mod reassign;
pub(crate) mod reconfigure;
pub(crate) mod reformat_controller;
pub(crate) mod remote_store;
pub(crate) mod replace_disk;
pub(crate) mod restart;
mod restart_nodes;
pub(crate) mod slow;
pub(crate) mod slow_disk;
pub(crate) mod spoof;
pub(crate) mod stall_clients;
pub(crate) mod stop;
pub(crate) mod topics;
pub(crate) mod upgrade;
