//! A cluster under test: a system (Kafka or the in-repo broker) running on a backend (Linux
//! namespaces or Docker).

mod advertised;
mod auxiliary;
pub mod backend;
mod backend_error;
mod batches;
mod clocks;
mod cluster;
mod compat;
mod corruption;
mod cpu_times;
pub mod deadline;
mod disk;
pub mod docker;
pub mod external;
mod file_calls;
pub mod highwater;
mod impostor;
pub mod kafka;
mod local_nodes;
mod log_dirs;
mod log_excerpt;
pub mod log_patterns;
mod log_tail;
pub mod namespaces;
mod netlink;
mod netns;
pub mod network;
pub mod node;
mod node_name;
mod node_secrets;
mod not_done;
mod on_disk;
mod operations;
pub mod packets;
mod placeholders;
pub mod probe;
mod proc_stat;
mod programs;
mod readiness;
pub mod relay;
mod replace_disk;
pub mod server_properties;
mod shortage;
mod shutdown;
mod slow_image;
mod stalled_clients;
mod suggestions;
mod system;
#[doc(hidden)]
pub mod trace;
mod upgrade;

pub use backend::{Backend, BackendError, Output, Signal, Status};
pub use cluster::{Cluster, KILL_TIMEOUT};
#[doc(hidden)]
#[allow(deprecated, reason = "kept for compatibility")]
pub use compat::{
    Ailment, ClockFace, KILL_DEADLINE, ProcessorTime, Spoilage, can_have_disks,
    serve_image_if_told, told_by_log,
};
pub use corruption::Corruption;
pub use cpu_times::CpuTimes;
pub use disk::{DiskFault, check_disk_support};
pub use file_calls::{
    AtCall, AwaitedCalls, CallMet, CallPattern, CallSeen, Crashed, FileCall, FileError, Side,
};
pub use impostor::pretend_caught_up;
pub use log_dirs::log_dir_configs;
pub use log_tail::LogTail;
pub use node::{Launch, NodeName, NodeSpec, Role};
pub use not_done::NotDone;
pub use on_disk::ReplicaLog;
pub use operations::{Operation, add_partitions, elect_preferred_leaders, set_broker_config};
#[doc(hidden)]
pub use probe::compat::crate_root::*;
pub use proc_stat::start_ticks;
pub use programs::is_executable;
pub use readiness::NotReady;
pub use shortage::scan_log_for_exhaustion;
pub use slow_image::serve_disk_image_if_requested;
pub use suggestions::{nearest, no_such};
pub use system::{ClockSource, ReadyCheck, System, SystemError, SystemOptions};
pub use upgrade::Release;
pub use wire::security;

/// Items that only Highwater's own crates use.
#[doc(hidden)]
pub mod internal {
    pub use crate::auxiliary::definition::{
        AuxiliaryPlan, CommandLine, MAX_INSTANCES, NodeDefinition, Ready,
    };
    pub use crate::auxiliary::node::{
        AuxiliaryNode, AuxiliarySpec, INCOMPLETE_LINE, NODE_PLACEHOLDERS, SERVICE_PREFIX,
    };
    pub use crate::corruption::Damage;
    pub use crate::disk::isolate_mounts;
    pub use crate::docker::run_launcher_if_requested;
    pub use crate::external::groups::list_groups;
    pub use crate::external::health::{check_health, intolerance};
    pub use crate::file_calls::kind_of as file_kind;
    pub use crate::operations::unregister_broker;
    pub use crate::placeholders::{Part, Syntax};
    pub use crate::proc_stat::{cpu_time, pids_in_namespace_of};
    pub use crate::stalled_clients::{Stall, StalledClients};
}
