//! A cluster under test: a system (Kafka or the in-repo broker) running on a backend (Linux
//! namespaces or Docker).

mod admin;
mod advertised;
mod auxiliary;
mod auxiliary_launch;
pub mod backend;
mod backend_error;
mod batches;
mod clocks;
mod cluster;
mod compat;
mod config;
pub mod deadline;
pub mod docker;
pub mod external;
mod faulty_clients;
mod file_call;
mod file_calls;
pub mod highwater;
mod host;
mod impairer;
pub mod kafka;
mod kubernetes;
mod lifecycle;
mod link;
mod local_nodes;
pub mod namespaces;
mod netlink;
pub mod network;
pub mod node;
mod node_logs;
mod node_name;
mod not_done;
mod operator;
pub mod probe;
pub mod relay;
mod storage;
mod system;
mod text;
#[doc(hidden)]
pub mod trace;

pub use admin::{Operation, add_partitions, elect_preferred_leaders, set_broker_config};
pub use backend::{Backend, BackendError, Output, Signal, Status};
pub use cluster::{Cluster, KILL_TIMEOUT};
#[doc(hidden)]
#[allow(deprecated, reason = "kept for compatibility")]
pub use compat::{
    Ailment, ClockFace, KILL_DEADLINE, ProcessorTime, Spoilage, can_have_disks,
    serve_image_if_told, told_by_log,
};
pub use config::server_properties;
pub use faulty_clients::impostor::pretend_caught_up;
pub use file_calls::{
    AtCall, AwaitedCalls, CallMet, CallPattern, CallSeen, Crashed, FileCall, FileError, Side,
};
pub use host::cpu_times::CpuTimes;
pub use host::packets;
pub use host::proc_stat::start_ticks;
pub use host::programs::is_executable;
pub use lifecycle::readiness::NotReady;
pub use lifecycle::upgrade::Release;
pub use node::{Launch, NodeName, NodeSpec, Role};
pub use node_logs::log_patterns;
pub use node_logs::log_tail::LogTail;
pub use node_logs::shortage::scan_log_for_exhaustion;
pub use not_done::NotDone;
#[doc(hidden)]
pub use probe::compat::crate_root::*;
pub use storage::corruption::Corruption;
pub use storage::disk::{DiskFault, check_disk_support};
pub use storage::log_dirs::log_dir_configs;
pub use storage::on_disk::ReplicaLog;
pub use storage::slow_image::serve_disk_image_if_requested;
pub use system::{ClockSource, ReadyCheck, System, SystemError, SystemOptions};
pub use text::suggestions::{nearest, no_such};
pub use wire::security;

/// Items that only Highwater's own crates use.
#[doc(hidden)]
pub mod internal {
    pub use crate::admin::{elect_preferred_leaders_of, unregister_broker};
    pub use crate::auxiliary::definition::{
        AuxiliaryPlan, CommandLine, MAX_INSTANCES, NodeDefinition, OneOrMany, Protocol, Ready,
    };
    pub use crate::auxiliary::node::{
        AuxiliaryNode, AuxiliarySpec, INCOMPLETE_LINE, NODE_PLACEHOLDERS, SCHEMA_REGISTRY,
        SERVICE_PREFIX,
    };
    pub use crate::auxiliary::order::start_order;
    pub use crate::cluster::replace_disk::reformat_controller;
    pub use crate::cluster::shortages::external_kills;
    pub use crate::docker::run_launcher_if_requested;
    pub use crate::external::groups::list_groups;
    pub use crate::external::health::{check_health, intolerance};
    pub use crate::external::impairments::{Impairments, IsrRoles};
    pub use crate::external::visibility::missing_acl;
    pub use crate::faulty_clients::stalled_clients::{Stall, StalledClients};
    pub use crate::file_calls::kind_of as file_kind;
    pub use crate::host::proc_stat::{cpu_time, pids_in_namespace_of};
    pub use crate::namespaces::isolation::PARENT;
    pub use crate::node_logs::log_tail::{take_final_shortages, take_shortages};
    pub use crate::operator::brokers::Evacuation;
    pub use crate::operator::handle::Operator;
    pub use crate::relay::produce_errors::{ProduceErrors, ProduceFilter};
    pub use crate::storage::corruption::Damage;
    pub use crate::storage::disk::isolate_mounts;
    pub use crate::text::placeholders::{Part, Syntax};

    /// The pods of an existing cluster.
    pub mod kubernetes {
        pub use crate::kubernetes::agent::{AGENT_ARGUMENT, LEASE, Order, Report, run_agent};
        pub use crate::kubernetes::kubectl::{KubectlError, Scope, error_line};
        pub use crate::kubernetes::mapping::{BrokerPod, PodMap};
        pub use crate::kubernetes::objects::{Budget, ContainerState, Pod, Storage};
    }
}
