//! The parts of a run that differ on a system whose brokers must be discovered.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::Cluster;
use cluster::external::internal::Feature;
use cluster::probe::TopicSpec;
use cluster::probe::internal::{create_on_demand, existing_topics};
use history::Record;
use history::internal::{DiscoveryValue, ObserverEvent, TrailingBytesValue};
use nemesis::internal::{Program, Step};
use tokio::runtime::Handle;
use tracing::info;
use workloads::QueueClients;

use super::compatibility::{self, Adaptation, TOO_OLD};
use crate::plan::Plan;
use crate::process::exit::Failure;

/// Queries the brokers, and fails unless they have the APIs that every run needs.
pub(super) async fn discover(cluster: &Cluster, limit: Duration) -> Result<(), Failure> {
    compatibility::require(&cluster.discover(limit).await?.apis, Feature::Basics, TOO_OLD)
}

/// Checks that none of `topics` exists. Creates them and returns true if the brokers have no request
/// for that.
pub(super) async fn prepare_topics(
    cluster: &Cluster,
    topics: &[TopicSpec],
    limit: Duration,
) -> Result<bool, Failure> {
    let Some(discovery) = cluster.discovery() else { return Ok(false) };
    let existing = existing_topics(cluster.nodes(), limit).await?;
    if let Some(topic) = topics.iter().find(|topic| existing.contains(&topic.name)) {
        return Err(Failure::usage(format!(
            "the system starts with a topic `{}` of its own; choose other names with --topics",
            topic.name
        )));
    }
    let Some(reason) = discovery.apis.missing(Feature::TopicCreation) else { return Ok(false) };
    if topics.iter().any(|topic| !topic.config.is_empty()) {
        return Err(Failure::usage(format!("{reason}; omit the topic configs")));
    }
    create_on_demand(cluster.nodes(), topics, limit).await?;
    Ok(true)
}

/// A plan that fits the brokers.
pub(super) struct Adapted {
    pub(super) plan: Plan,
    changes: Adaptation,
}

impl Adapted {
    /// Leaves the plan of a built-in system or an existing cluster as it is.
    pub(super) fn new(plan: &Plan, cluster: &Cluster) -> Result<Self, Failure> {
        let mut plan = plan.clone();
        let adapted = cluster.discovery().map(|it| compatibility::adapt(&it.apis, &mut plan));
        let changes = adapted.transpose()?.unwrap_or_default();
        for (feature, reason) in &changes.turned_off {
            info!("turned off {feature}: {reason}");
        }
        Ok(Self { plan, changes })
    }

    /// Records the system, and what was learned about it.
    pub(super) fn record_system(
        &self,
        cluster: &Cluster,
        program: &Program,
        recorder: &dyn Record,
    ) {
        let mut system = cluster.system().describe();
        let skipped = cluster.discovery().map(|it| compatibility::skipped_checkers(&it.apis));
        system.unobserved.extend(skipped.unwrap_or_default());
        recorder.record(ObserverEvent::System(system).into());
        let Some(discovery) = cluster.discovery() else { return };
        let aims = program.steps.iter().filter_map(Step::aims).flatten();
        let aims: BTreeSet<_> = aims.filter(|aim| aim.is_black_box()).collect();
        let value = DiscoveryValue {
            brokers: discovery.ids.iter().map(|(node, id)| (node.to_string(), *id)).collect(),
            turned_off: self.changes.turned_off.clone(),
            aims: aims.into_iter().map(ToString::to_string).collect(),
        };
        recorder.record(ObserverEvent::Discovery(value).into());
    }

    pub(super) fn configure(&self, cluster: &Cluster, clients: &QueueClients) {
        if cluster.discovery().is_some() {
            clients.read_back_directly(Handle::current());
        }
        if self.changes.is_direct {
            clients.run_directly(Handle::current());
        }
        if !self.plan.cluster.has_kafka_replication() {
            clients.use_plain_lanes();
        }
    }
}

pub(super) fn record_trailing_bytes(cluster: &Cluster, recorder: &dyn Record) {
    for ((api, version), bytes) in cluster.trailing_bytes() {
        recorder.record(
            ObserverEvent::TrailingBytes(TrailingBytesValue { api, version, bytes }).into(),
        );
    }
}
