//! Queries cluster state over ports that no fault blocks for the rig.

mod admin_page;
mod by_protocol;
pub(crate) mod client;
mod compacted_offset;
mod configs;
mod coordinator;
mod epoch_bumps;
mod fetch_session;
pub(crate) mod identities;
mod leader_epoch_caches;
mod leadership;
mod log_bounds;
mod log_scan;
mod metadata_log;
mod offsets;
mod partition_metadata;
mod progress;
pub(crate) mod quorum;
mod raw_consumer;
mod read_replicas;
mod ready;
mod recovery;
mod replicas;
pub(crate) mod retries;
mod topics;
mod topics_on_demand;
mod transactions;
pub(crate) mod versions;
mod view;
mod zookeeper;

pub(crate) use admin_page::admin_page;
pub use by_protocol::replicas_by_protocol;
pub use client::send_once;
pub use compacted_offset::check_compacted;
pub use configs::topic_configs;
pub use configs::{EffectiveConfig, effective_configs};
pub use coordinator::{CoordinatorKind, committed_offsets, coordinator};
pub use epoch_bumps::epoch_bumps;
pub use fetch_session::FetchSession;
pub use leadership::LeadershipProbe;
pub use log_bounds::log_bounds;
pub use log_scan::scan_log;
pub use metadata_log::{applied_entries, fetch_metadata_log};
pub use offsets::{LogOffset, Offsets, offsets};
pub use quorum::{QuorumView, quorum_view};
pub use raw_consumer::RawConsumer;
pub use read_replicas::read_replicas;
pub(crate) use ready::log_tail;
pub use ready::{await_brokers, await_full_isr, await_leaders, await_open_replicas};
pub use recovery::{RecoveryReport, RecoveryWait, StuckHw, await_recovery, watch_recovery};
pub use replicas::{EpochStart, Replica, replicas};
pub use topics::create_assigned_topics;
pub use topics::{Placement, TopicSpec, create_topics, create_topics_with, delete_topic};
pub(crate) use topics::{broker_ids, round_robin};
pub use topics_on_demand::{create_on_demand, existing_topics};
pub use transactions::{stable_offsets, transactional_batches};
pub(crate) use view::all_partitions;
pub use view::{
    BrokerMetadata, PartitionView, Replication, View, cluster_view, metadata_request,
    partition_view, quick_view,
};
pub use wire::WireError as ProbeError;
