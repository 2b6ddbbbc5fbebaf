//! A cluster under test: a system (Kafka or the in-repo broker) running on a backend (Linux
//! namespaces or Docker).
//!
//! | module | content |
//! |---|---|
//! | `backends/` | where nodes run: [`namespaces`] and [`docker`] |
//! | `systems/` | what nodes run: [`kafka`] and [`highwater`] |
//! | `operations/` | startup, upgrades, admin requests, operator procedures, clocks and faulty clients |
//! | `cluster/` | [`Cluster`], the rig's handle to the nodes |
//! | `external/` | a cluster that the rig did not start, and its pods |
//! | `faults/` | faults of the [`network`], of single messages ([`relay`]) and of disks |
//! | `auxiliary/` | the instances of applications, and services |
//! | `probe/` | queries of the cluster's state |
//! | `backend.rs` | the [`Backend`] trait |
//! | `mechanisms/` | netlink, packet queues and intercepted file system calls |
//! | `nodes/` | a node's name, ports, configs and logs, and the [`System`] trait |
//! | `shared/` | deadlines, the host's processes, record batches and templates |
//!
//! A module imports only from those below it, which `tests/tidy/` checks.
//!
//! This crate has no stable API.

mod auxiliary;
pub mod backend;
mod backends;
mod cluster;
pub mod external;
mod faults;
mod mechanisms;
mod nodes;
mod operations;
pub mod probe;
mod shared;
mod systems;

pub use auxiliary::definition::{
    AuxiliaryPlan, CommandLine, MAX_INSTANCES, NodeDefinition, OneOrMany, Protocol, Ready,
};
pub use auxiliary::node::{
    AuxiliaryNode, AuxiliarySpec, INCOMPLETE_LINE, NODE_PLACEHOLDERS, SCHEMA_REGISTRY,
    SERVICE_PREFIX,
};
pub use auxiliary::order::start_order;
pub use backend::{Backend, BackendError, Output, Signal, Status};
pub use backends::docker::{run_launcher_if_requested, run_reaper_if_requested};
pub use backends::namespaces::isolation::PARENT;
pub use backends::{docker, namespaces};
pub use cluster::replace_disk::reformat_controller;
pub use cluster::shortages::external_kills;
pub use cluster::{Cluster, KILL_TIMEOUT};
pub use external::groups::list_groups;
pub use external::health::{check_health, intolerance, responds, unclean_topic};
pub use external::impairments::{Impairments, IsrRoles};
pub use external::service::{check_listening, check_serving};
pub use external::visibility::missing_acl;
pub use faults::relay::produce_errors::{ProduceErrors, ProduceFilter};
pub use faults::storage::config_changes::ConfigTarget;
pub use faults::storage::corruption::Corruption;
pub use faults::storage::disk::isolate_mounts;
pub use faults::storage::disk::{DiskFault, check_disk_support};
pub use faults::storage::log_dirs::log_dir_configs;
pub use faults::storage::lost_tail::LostTails;
pub use faults::storage::on_disk::ReplicaLog;
pub use faults::storage::slow_image::serve_disk_image_if_requested;
pub use faults::{network, relay};
pub use mechanisms::file_calls::kind_of as file_kind;
pub use mechanisms::file_calls::{
    AtCall, AwaitedCalls, CallMet, CallPattern, CallSeen, Crashed, FileCall, FileError, Side,
};
pub use mechanisms::trace;
pub use nodes::config::node_secrets::hide_named_secrets;
pub use nodes::config::server_properties;
pub use nodes::node;
pub use nodes::node::{Launch, NodeName, NodeSpec, Ports, Role};
pub use nodes::node_logs::log_patterns;
pub use nodes::node_logs::log_tail::LogTail;
pub use nodes::node_logs::log_tail::{take_final_shortages, take_shortages};
pub use nodes::node_logs::shortage::scan_log_for_exhaustion;
pub use nodes::private_files::storage::remove_private_files;
pub use nodes::system::{ClockSource, ReadyCheck, RoleConfigs, System, SystemError, SystemOptions};
pub use operations::admin::{
    Operation, add_partitions, elect_preferred_leaders, set_broker_config,
};
pub use operations::admin::{elect_preferred_leaders_of, unregister_broker};
pub use operations::faulty_clients::impostor::pretend_caught_up;
pub use operations::faulty_clients::stalled_clients::{Stall, StalledClients};
pub use operations::lifecycle::readiness::NotReady;
pub use operations::lifecycle::upgrade::Release;
pub use operations::operator::brokers::Evacuation;
pub use operations::operator::handle::Operator;
pub use shared::deadline;
pub use shared::host::packets;
pub use shared::host::proc_stat::start_ticks;
pub use shared::host::proc_stat::{cpu_time, pids_in_namespace_of};
pub use shared::host::programs::is_executable;
pub use shared::not_done::NotDone;
pub use shared::text::placeholders::{Part, Syntax};
pub use shared::text::suggestions::misspelled;
pub use shared::text::suggestions::{nearest, no_such};
pub use systems::{highwater, kafka};
pub use wire::security;

/// A running Compose project, and the file from which a run starts its own copy of one.
pub mod compose {
    pub use crate::backends::docker::copy::{
        CopyError, Layout, Original, SurveyedNode, is_compose_file,
    };
    pub use crate::backends::docker::project::{
        ContainerSite, ParseProperties, Project, ProjectError, ProjectLogs,
    };
}

/// The pods of an existing cluster.
pub mod kubernetes {
    pub use crate::external::kubernetes::agent::{AGENT_ARGUMENT, LEASE, Order, Report, run_agent};
    pub use crate::external::kubernetes::kubectl::{KubectlError, Scope, error_line};
    pub use crate::external::kubernetes::mapping::{BrokerPod, PodMap};
    pub use crate::external::kubernetes::objects::{Budget, ContainerState, Pod, Storage};
}
