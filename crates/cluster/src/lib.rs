//! A cluster under test: a system (Kafka or the in-repo broker) running on a backend (Linux
//! namespaces or Docker).

pub mod backend;
mod batches;
mod clocks;
mod cluster;
mod corruption;
pub mod deadline;
mod disk;
pub mod docker;
mod file_calls;
pub mod highwater;
mod impostor;
pub mod kafka;
pub mod log_patterns;
pub mod namespaces;
mod netlink;
mod netns;
pub mod network;
mod new_disk;
pub mod node;
mod not_done;
mod on_disk;
mod operations;
pub mod packets;
pub mod probe;
mod proc_stat;
mod processors;
mod programs;
pub mod relay;
pub mod server_properties;
mod shortage;
mod shutdown;
mod slow_image;
mod system;
mod unknown_word;

pub use backend::{Backend, BackendError, Output, Signal, Status};
pub use cluster::{Cluster, KILL_DEADLINE};
pub use corruption::Corruption;
pub use disk::{DiskFault, can_have_disks};
pub use file_calls::{
    AtCall, AwaitedCalls, CallMet, CallPattern, CallSeen, Crashed, FileCall, FileError, Side,
};
pub use impostor::pretend_caught_up;
pub use node::{Launch, NodeName, NodeSpec, Role};
pub use not_done::NotDone;
pub use on_disk::ReplicaLog;
pub use operations::{Operation, elect_preferred_leaders};
#[doc(hidden)]
pub use probe::compat::crate_root::*;
pub use proc_stat::start_ticks;
pub use processors::ProcessorTime;
pub use shortage::told_by_log;
pub use slow_image::serve_image_if_told;
pub use system::{ClockSource, System, SystemError, SystemOptions};
pub use unknown_word::{nearest, no_such};
