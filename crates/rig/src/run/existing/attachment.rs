//! A run's use of an existing cluster: its brokers, and the topics and groups to remove afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cluster::external::{self, ExternalSystem};
use cluster::external::{DiscoveredSystem, Feature, SupportedApis};
use cluster::{Cluster, NodeSpec, NotDone, System, probe, security};
use history::{Capability, Key};
use tracing::{info, warn};

use super::leftovers::{self, Leftovers};
use super::{compatibility, topic_configs};
use crate::plan::Plan;
use crate::plan::nodes::existing::ExistingPlan;
use crate::plan::nodes::system::SystemKind;
use crate::process::console::print_notice;
use crate::process::exit::Failure;
use crate::systems::{Installation, Setup};

/// Short enough that a bootstrap server and then an advertised address time out within 15 s.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(7);
/// Timeout for creating one topic.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Time without progress after which brokers are taken not to support replica probes.
const REPLICA_PROBE_TIMEOUT: Duration = Duration::from_secs(5);

const OBSERVERS: &str = "the topics have observers, which stay outside the ISR";

/// The broker IDs of each partition's replicas.
pub(crate) type Assignment = BTreeMap<Key, Vec<i32>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicSource {
    Created,
    /// The user's topics, which are never altered or deleted.
    Named,
}

#[derive(Debug)]
pub struct Attachment {
    nodes: Vec<NodeSpec>,
    apis: SupportedApis,
    /// The start of the name of everything that this run creates.
    prefix: String,
    source: TopicSource,
    keeps_topics: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Topics whose creation was requested and not rejected.
    created: Vec<String>,
    assignment: Assignment,
    has_observers: bool,
    /// True if Metadata lists a leader but no replicas, as that of Azure Event Hubs does.
    hides_replicas: bool,
    system: DiscoveredSystem,
}

impl Attachment {
    /// Discovers the cluster and describes it in `plan`. Sends only read-only requests.
    pub async fn connect(
        bootstrap: &str,
        prefix: String,
        source: TopicSource,
        plan: &mut Plan,
    ) -> Result<Self, Failure> {
        let timeout =
            MIN_CONNECT_TIMEOUT.max(Duration::from_millis(plan.cluster.ready_limit_ms / 5));
        let external::Brokers { cluster_id, nodes, apis, .. } =
            external::discover(bootstrap, timeout).await?;
        compatibility::check_client(&plan.client, security::current())?;
        compatibility::check_plan(&apis, plan)?;
        if source == TopicSource::Created {
            compatibility::require(&apis, Feature::TopicCreation, "use --existing-topics")?;
        }
        if let Some(reason) = apis.missing(Feature::StaticMembers)
            && std::mem::take(&mut plan.queue.consumer.static_membership)
        {
            print_notice(&format!("{reason}, so the consumers are not static members"));
        }
        // This selects Kafka's topic configs for validation, and the system that a replay starts.
        plan.cluster.system = SystemKind::Kafka;
        SystemKind::Kafka.definition().default_version().clone_into(&mut plan.cluster.version);
        plan.cluster.brokers = u32::try_from(nodes.len()).unwrap_or(u32::MAX);
        plan.cluster.existing = Some(ExistingPlan {
            bootstrap: bootstrap.to_owned(),
            cluster_id,
            named_topics: source == TopicSource::Named,
            security_protocol: security::current().protocol().to_owned(),
            brokers: nodes.iter().map(|node| (node.name, node.client_endpoint())).collect(),
            pods: BTreeMap::new(),
            project: None,
        });
        let this =
            Self { nodes, apis, prefix, source, keeps_topics: false, state: Mutex::default() };
        if source == TopicSource::Named {
            this.inspect_topics(plan, Duration::ZERO).await?;
            external::require_empty(&this.nodes, &plan.queue.keys()).await?;
        } else {
            for (name, value) in topic_configs::RETENTION {
                plan.topic_config.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
        Ok(this)
    }

    #[must_use]
    pub fn keeping_topics(self, keeps_topics: bool) -> Self {
        Self { keeps_topics, ..self }
    }

    /// Creates the topics unless the user named them, waits until they are ready, and stores their
    /// effective configs in `plan`. Call [`Self::clean_up`] even if this fails or is cancelled.
    pub async fn create_topics(&self, plan: &mut Plan) -> Result<(), Failure> {
        let (nodes, timeout) = (&self.nodes, Duration::from_millis(plan.cluster.ready_limit_ms));
        info!("connected to {} brokers; this run's prefix is {}", nodes.len(), self.prefix);
        if self.source == TopicSource::Created {
            if !self.keeps_topics {
                let remedy = "use --keep-topics or --existing-topics";
                compatibility::require(&self.apis, Feature::TopicDeletion, remedy)?;
            }
            for topic in plan.topics() {
                self.create_topic(topic).await?;
            }
            self.inspect_topics(plan, timeout).await?;
        }
        let (has_observers, hides_replicas) = {
            let state = self.state();
            (state.has_observers, state.hides_replicas)
        };
        if !hides_replicas {
            check_min_isr(plan)?;
        }
        external::await_coordinator(nodes, &plan.queue.consumer.group, timeout).await?;
        let keys = plan.queue.keys();
        self.state().system.skipped = compatibility::skipped_checkers(&self.apis);
        let obstacle = if has_observers || hides_replicas {
            probe::await_leaders(nodes, &keys, timeout).await.map_err(Failure::unavailable)?;
            Some(if hides_replicas { "Metadata lists no replicas" } else { OBSERVERS }.to_owned())
        } else {
            // A replica that is out of sync from the start would be reported as stuck at the end.
            probe::await_full_isr(nodes, &keys, timeout).await.map_err(Failure::unavailable)?;
            compatibility::unfenced_probes(&self.apis)
        };
        let probed = match obstacle {
            None => probe::await_open_replicas(nodes, &keys, REPLICA_PROBE_TIMEOUT).await,
            Some(reason) => Err(reason),
        };
        match probed {
            Ok(()) => self.state().system.base = ExternalSystem(vec![Capability::ReplicaProbes]),
            Err(reason) => warn!("replica state will not be checked: {reason}"),
        }
        Ok(())
    }

    async fn create_topic(&self, topic: probe::TopicSpec) -> Result<(), Failure> {
        self.state().created.push(topic.name.clone());
        match probe::create_topics(&self.nodes, &[topic], ADMIN_TIMEOUT).await {
            Err(NotDone::Refused(reason)) => {
                self.state().created.pop();
                let remedy = if reason.contains("Authorization") {
                    "Grant this principal Create on the prefix, choose a permitted --prefix"
                } else {
                    "Adjust --topic-config, --partitions or --replication-factor"
                };
                Err(Failure::usage(format!(
                    "{reason}\n{remedy}, or name empty topics with --existing-topics."
                )))
            }
            result => Ok(result?),
        }
    }

    /// Copies the topics' actual partition count, replication factor and configs to `plan`.
    async fn inspect_topics(&self, plan: &mut Plan, timeout: Duration) -> Result<(), Failure> {
        let (mut partitions, mut factors) = (BTreeSet::new(), BTreeSet::new());
        for topic in &plan.queue.topics {
            let replicas = external::describe_topic(&self.nodes, topic, timeout).await?.replicas;
            partitions.insert(replicas.len());
            factors.extend(replicas.values().map(Vec::len));
            self.state().assignment.extend(replicas);
            let reported = external::topic_configs(&self.nodes, topic).await?.unwrap_or_default();
            self.state().has_observers |= compatibility::has_observers(&reported);
            if self.source == TopicSource::Created {
                // Brokers normalize requested values, and some override them.
                for (name, value) in &mut plan.topic_config {
                    *value = reported.get(name).unwrap_or(value).clone();
                }
            }
            topic_configs::merge(&mut plan.topic_config, topic, &reported)?;
        }
        let common = |what: &str, counts: BTreeSet<usize>| match counts.first() {
            Some(count) if counts.len() == 1 => Ok(u32::try_from(*count).unwrap_or(u32::MAX)),
            _ => Err(Failure::usage(format!("the topics need one {what}, but have {counts:?}"))),
        };
        plan.queue.partitions_per_topic = common("partition count", partitions)?;
        let factor = common("replication factor", factors)?;
        // The leader is the only replica that is known to exist.
        (plan.replication_factor, self.state().hides_replicas) = (factor.max(1), factor == 0);
        Ok(())
    }

    /// Returns the cluster, with node directories under `dir`.
    pub fn cluster(&self, plan: &Plan, dir: &Path) -> Cluster {
        let in_dir =
            |node: &NodeSpec| NodeSpec { dir: dir.join(node.name.to_string()), ..node.clone() };
        let nodes = self.nodes.iter().map(in_dir).collect();
        let is_watched = plan.cluster.existing.as_ref().is_some_and(|it| it.project.is_some());
        let system = DiscoveredSystem { is_watched, ..self.state().system.clone() };
        Cluster::external(Box::new(system), nodes, plan.queue.keys())
    }

    /// Returns the replicas that the partitions had at the start of the run.
    pub(crate) fn assignment(&self) -> Assignment {
        self.state().assignment.clone()
    }

    pub fn nodes(&self) -> &[NodeSpec] {
        &self.nodes
    }

    /// Returns what a run of `plan` must remove, or `None` if it keeps everything.
    pub fn leftovers(&self, plan: &Plan) -> Option<Leftovers> {
        let existing = plan.cluster.existing.as_ref().filter(|_| !self.keeps_topics)?;
        let topics = (self.source == TopicSource::Created).then(|| plan.queue.topics.clone());
        Some(Leftovers {
            bootstrap: existing.bootstrap.clone(),
            cluster_id: existing.cluster_id.clone(),
            prefix: self.prefix.clone(),
            topics: topics.unwrap_or_default(),
        })
    }

    /// Deletes the run's groups and the topics that it created. Returns a message for each that may
    /// remain.
    pub async fn clean_up(&self) -> Vec<String> {
        let Self { nodes, prefix, .. } = self;
        if self.keeps_topics {
            info!("keeping the topics and groups that start with {prefix}");
            return Vec::new();
        }
        let created = std::mem::take(&mut self.state().created);
        leftovers::remove(nodes, prefix, &created).await
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Installation for Attachment {
    fn configure(&self, _: Setup<'_>) -> Result<Box<dyn System>, Failure> {
        Err(Failure::internal("the nodes of an existing cluster cannot be started"))
    }
}

/// Rejects topics that brokers may never accept a write to, which would be reported as unavailable.
fn check_min_isr(plan: &Plan) -> Result<(), Failure> {
    let replicas = plan.replication_factor;
    match plan.topic_config.get("min.insync.replicas").and_then(|min| min.parse::<u32>().ok()) {
        Some(min) if min > replicas => Err(Failure::usage(format!(
            "the topics have min.insync.replicas={min} but a replication factor of {replicas}; \
             change one with --topic-config or --replication-factor"
        ))),
        _ => Ok(()),
    }
}
