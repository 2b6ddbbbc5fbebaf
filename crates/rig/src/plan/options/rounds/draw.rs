//! Draws the shape, configs and feature levels of a cluster from a seed.
//!
//! Each choice has its own random stream, and keeps its default in most clusters, because short
//! timers also hide bugs. The user's configs take precedence. No choice permits data loss.

use cluster::kafka::DYNAMIC_QUORUM;
use cluster::kafka::apache_release;
use history::Capability;
use nemesis::{FaultKind, Needs};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::registry::QUEUE;
use workloads::rng::stream;
use workloads::{LANE_BROKER_CONFIGS, SHARE_BROKER_CONFIGS};

use crate::plan::load::groups::CONSUMER_PROTOCOL_SESSIONS;
use crate::plan::nodes::system::SystemKind;
use crate::plan::options::patch::PlanPatch;
use crate::plan::options::resolve::resolve;
use crate::plan::options::swarm::background;
use crate::plan::{ClusterPlan, Plan};
use crate::process::exit::Failure;

/// Brokers and dedicated controllers, repeated by their weights. One node runs the most lanes per
/// CPU, and a fourth broker gives reassignments of three replicas a target.
const SHAPES: [(u32, u32); 9] =
    [(3, 1), (3, 1), (3, 1), (4, 1), (3, 0), (4, 0), (1, 0), (1, 0), (1, 0)];
/// The rate of the load during episodes.
const RATE_PER_S: f64 = 200.0;
const CONFIG_PROBABILITY: f64 = 0.25;
/// The probability that a timer that lanes rely on is short.
const SHORT_TIMER_PROBABILITY: f64 = 0.75;
/// The probability that a given feature has an older level.
const OLD_LEVEL_PROBABILITY: f64 = 0.12;

/// Limits at their bounds, and the synonyms of configs in other units.
const CONFIGS: [(&str, &[&str]); 17] = [
    ("auto.leader.rebalance.enable", &["false"]),
    ("log.index.interval.bytes", &["0", "1"]),
    ("log.retention.hours", &["-1", "720"]),
    ("log.retention.minutes", &["43200"]),
    ("log.roll.hours", &["1"]),
    ("log.segment.delete.delay.ms", &["0"]),
    ("max.incremental.fetch.session.cache.slots", &["0", "2"]),
    ("metadata.log.entries.between.snapshots", &["40", "400"]),
    ("min.insync.replicas", &["1"]),
    ("num.io.threads", &["1", "8"]),
    ("offsets.load.buffer.size", &["1024"]),
    ("offsets.topic.num.partitions", &["1", "7"]),
    ("replica.fetch.max.bytes", &["1024"]),
    ("replica.fetch.response.max.bytes", &["100000"]),
    ("transaction.state.log.load.buffer.size", &["1024"]),
    ("transaction.state.log.num.partitions", &["1", "7"]),
    ("transactional.id.expiration.ms", &["2000"]),
];
/// The timers that would keep Kafka's periodic tasks from running within a round.
const TIMERS: [(&str, &str); 2] = [
    ("log.initial.task.delay.ms", "500"),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", "1000"),
];
/// A broker forwards one request at a time, so the default of 25 ms would make all lanes queue.
const CONTROLLER_LINGER: (&str, &str) = ("controller.quorum.append.linger.ms", "1");
/// The share coordinator's limits and timers.
const SHARE_CONFIGS: [(&str, &[&str]); 5] = [
    ("group.share.delivery.count.limit", &["2", "3"]),
    ("share.coordinator.cold.partition.snapshot.interval.ms", &["2000"]),
    ("share.coordinator.snapshot.update.records.per.snapshot", &["1", "5"]),
    ("share.coordinator.state.topic.num.partitions", &["1", "7"]),
    ("share.coordinator.state.topic.prune.interval.ms", &["1000"]),
];
const TIERED_CONFIGS: [(&str, &str); 5] = [
    // Each remote read allocates a buffer of the requested size, and the heap is small.
    ("fetch.max.bytes", "131072"),
    // Lanes expect their uploads within the recovery limit.
    ("log.initial.task.delay.ms", "500"),
    ("log.retention.check.interval.ms", "500"),
    ("rlmm.config.remote.log.metadata.common.client.request.timeout.ms", "3000"),
    ("rlmm.config.remote.log.metadata.consume.wait.ms", "10000"),
];
/// The first release whose metadata every later one can start with.
const OLDEST_METADATA: (u32, u32) = (3, 3);

/// Returns the reason why the system of `cluster` cannot run rounds on any host.
pub fn unsupported(cluster: &ClusterPlan) -> Option<String> {
    if cluster.has_standbys() {
        return Some("rounds need brokers that all serve clients".to_owned());
    }
    // Either shows, before any broker runs, that the system has the many APIs that lanes use.
    let has_apis = cluster.has_kafka_replication() || cluster.supports(Capability::Transactions);
    (!has_apis).then(|| {
        format!("rounds need the capability {}, or port 9091 for brokers", Capability::Transactions)
    })
}

/// Returns the base plan of the rounds with `seed`. `has_disks` is true if the host can give each
/// node a file system.
///
/// # Errors
/// Fails if `flags` are invalid.
pub fn draw_cluster(flags: &PlanPatch, seed: u64, has_disks: bool) -> Result<Plan, Failure> {
    let (given, draw) = (ClusterPlan::from_args(&flags.cluster)?, Draw(seed));
    let topology = given.system.definition().topology();
    let (brokers, controllers) = draw.value("shape", 1.0, &SHAPES).unwrap_or(SHAPES[0]);
    let mut shape = PlanPatch::default();
    shape.cluster.brokers =
        topology.fixed_roles.is_none().then_some(brokers.min(topology.max_brokers));
    shape.cluster.controllers = topology.has_controllers.then_some(controllers);
    // Dynamic quorums and tiered storage were completed in Kafka 3.9, and need its metadata version.
    let is_recent = given.supports(Capability::DynamicQuorum)
        && !given.system_config.contains_key("metadata.version");
    let is_dynamic = is_recent && draw.happens("dynamic quorum", 0.5);
    if is_dynamic && (brokers, controllers) == (3, 1) && draw.happens("voters", CONFIG_PROBABILITY)
    {
        shape.cluster.controllers = Some(3);
    }
    let mut tiered = given.clone();
    tiered.features.tiered_storage = true;
    if is_recent && tiered.check_features().is_ok() {
        shape.cluster.tiered_storage = draw.value("tiered storage", CONFIG_PROBABILITY, &[true]);
    }
    let mut with_dirs = given;
    with_dirs.features.log_dirs = Some(2);
    if with_dirs.check_features().is_ok() {
        shape.cluster.log_dirs = draw.value("log directories", CONFIG_PROBABILITY, &[2]);
    }
    let mut plan = base_plan(&shape.then(flags), seed)?;
    let cluster = &mut plan.cluster;
    if is_dynamic {
        cluster.add_default_config(DYNAMIC_QUORUM.0, DYNAMIC_QUORUM.1);
    }
    if cluster.features.tiered_storage {
        cluster.instrument_for(FaultKind::REMOTE_STORE);
        // A defect of tiered storage then ends only a lane, and not the cluster.
        plan.topic_config.insert("remote.storage.enable".to_owned(), "false".to_owned());
        for (name, value) in TIERED_CONFIGS {
            cluster.add_default_config(name, value);
        }
    }
    draw.configs(cluster);
    draw.consumer_groups(cluster);
    draw.feature_level(cluster);
    draw.share_configs(cluster);
    let definition = cluster.system.definition();
    let needs = [Needs::Relays, Needs::FileCalls];
    cluster.node_needs.extend(needs.into_iter().filter(|it| definition.lacks(*it).is_none()));
    // Proxies slow down every request of a lane, and only some precise faults need them.
    cluster.client_proxies = definition.lacks_for(FaultKind::INTERCEPT_CLIENTS).is_none()
        && draw.happens("client proxies", CONFIG_PROBABILITY);
    let has_disks = has_disks && definition.lacks(Needs::Disks).is_none();
    if has_disks && cluster.supports(Capability::ReplicaProbes) && draw.happens("disks", 0.5) {
        cluster.node_needs.insert(Needs::Disks);
        let (name, value) = cluster.system.tuning().fsync_config;
        if draw.happens("fsync", 0.6) {
            cluster.add_default_config(name, value);
        }
    }
    Ok(plan)
}

/// Like [`draw_cluster`], for a cluster that has only aimed rounds. They use neither the nodes' own
/// disks nor their file system calls, and both cost much CPU time.
///
/// # Errors
/// Fails if `flags` are invalid.
pub fn draw_aimed_cluster(flags: &PlanPatch, seed: u64) -> Result<Plan, Failure> {
    let mut steerable = PlanPatch::default();
    if ClusterPlan::from_args(&flags.cluster)?.system.definition().topology().fixed_roles.is_none()
    {
        (steerable.cluster.brokers, steerable.cluster.controllers) = (Some(3), Some(1));
    }
    let mut plan = draw_cluster(&steerable.then(flags), seed, false)?;
    plan.cluster.node_needs.remove(&Needs::FileCalls);
    // Otherwise neither retention nor compaction would run within an episode.
    for (name, value) in LANE_BROKER_CONFIGS.iter().chain(&TIMERS) {
        add_config(&mut plan.cluster, name, value);
    }
    Ok(plan)
}

fn base_plan(flags: &PlanPatch, seed: u64) -> Result<Plan, Failure> {
    let mut own = PlanPatch::default();
    own.workload.topics = Some(vec!["t".to_owned()]);
    own.workload.workload = Some(vec![QUEUE.to_owned()]);
    own.workload.rate = Some(RATE_PER_S);
    own.cluster.varied_partitions = Some(true);
    (own.run.seed, own.run.name) = (Some(seed), Some("round".to_owned()));
    let mut plan = resolve(&[flags, &own])?;
    plan.cluster.varied_partitions &= plan.cluster.has_kafka_replication();
    plan.plain_lanes = !plan.cluster.has_kafka_replication();
    plan.add_short_timeouts();
    add_config(&mut plan.cluster, CONTROLLER_LINGER.0, CONTROLLER_LINGER.1);
    Ok(plan)
}

/// Sets a config, unless the user has set it or the system rejects it.
fn add_config(cluster: &mut ClusterPlan, name: &str, value: &str) {
    let mut changed = cluster.clone();
    changed.add_default_config(name, value);
    let definition = cluster.system.definition();
    if definition.check_broker_config(name).is_ok()
        && definition.check_nodes(&changed.roles(), changed.system_options()).is_ok()
    {
        *cluster = changed;
    }
}

#[derive(Clone, Copy)]
struct Draw(u64);

impl Draw {
    /// Picks one of `values`, or `None` to keep the default.
    fn value<T: Clone>(self, name: &str, probability: f64, values: &[T]) -> Option<T> {
        let mut rng = stream(self.0, &format!("cluster, {name}"));
        let is_drawn = rng.random_bool(probability);
        values.choose(&mut rng).filter(|_| is_drawn).cloned()
    }

    fn happens(self, name: &str, probability: f64) -> bool {
        self.value(name, probability, &[()]).is_some()
    }

    fn configs(self, cluster: &mut ClusterPlan) {
        let share = self.value("background work", 1.0, &[0.0, 0.3, 1.0]).unwrap_or(0.0);
        let timers = LANE_BROKER_CONFIGS
            .iter()
            .chain(&TIMERS)
            .map(|(name, value)| (*name, std::slice::from_ref(value)));
        // Forty topics multiply the cost of each task, so only its longest interval is affordable.
        let mut background = background::configs(cluster.system.tuning().background_configs);
        for (name, values) in &mut background {
            let longest = &values[values.len() - 1..];
            *values = if name.ends_with(".between.snapshots") { &["30000"] } else { longest };
        }
        let tables = [
            ("limits", CONFIG_PROBABILITY, CONFIGS.to_vec()),
            ("timers", SHORT_TIMER_PROBABILITY, timers.collect()),
            ("background", share, background),
        ];
        for (table, probability, configs) in tables {
            for (name, values) in configs {
                if let Some(value) = self.value(&format!("{table}, {name}"), probability, values) {
                    add_config(cluster, name, value);
                }
            }
        }
    }

    /// Lets assignments keep up with a lane's steps, and sometimes lets sessions expire in a round.
    fn consumer_groups(self, cluster: &mut ClusterPlan) {
        // The bounds of these configs depend on each other.
        let is_set = cluster.system_config.keys().any(|it| it.starts_with("group.consumer."));
        if is_set || !cluster.has_consumer_group_protocol() {
            return;
        }
        if self.happens("short sessions", CONFIG_PROBABILITY) {
            for (name, value) in CONSUMER_PROTOCOL_SESSIONS {
                add_config(cluster, name, value);
            }
        }
        if self.happens("immediate assignments", SHORT_TIMER_PROBABILITY) {
            add_config(cluster, "group.consumer.assignment.interval.ms", "0");
        }
        let policies = ["upgrade", "downgrade", "disabled"];
        if let Some(policy) = self.value("migration policy", CONFIG_PROBABILITY, &policies) {
            add_config(cluster, "group.consumer.migration.policy", policy);
        }
    }

    fn share_configs(self, cluster: &mut ClusterPlan) {
        if cluster.has_share_groups() {
            let draw = |(name, values)| Some((name, self.value(name, 0.5, values)?));
            let drawn = SHARE_CONFIGS.into_iter().filter_map(draw);
            for (name, value) in drawn.chain(SHARE_BROKER_CONFIGS.iter().copied()) {
                add_config(cluster, name, value);
            }
        }
    }

    /// Sometimes leaves one feature at an older level, as it is until an upgrade is finalized.
    fn feature_level(self, cluster: &mut ClusterPlan) {
        let release =
            apache_release(&cluster.version).filter(|_| cluster.system == SystemKind::Kafka);
        let mut levels = Vec::new();
        // Version 1 has a known flaw, which would fail every hunt of the in-repo broker.
        if release >= Some((4, 0)) {
            levels.push(("transaction.version", "1".to_owned()));
        }
        if cluster.system == SystemKind::Highwater || release >= Some((4, 0)) {
            levels.push(("eligible.leader.replicas.enable", "false".to_owned()));
        }
        let needs_recent_metadata = cluster.features.log_dirs.is_some()
            || cluster.features.tiered_storage
            || cluster.has_dynamic_quorum();
        if let Some(release) = release.filter(|_| !needs_recent_metadata) {
            let all = (3..=release.0).flat_map(|major| (0..=9).map(move |minor| (major, minor)));
            let older: Vec<_> = all.filter(|it| (OLDEST_METADATA..release).contains(it)).collect();
            let level = self.value("metadata version", 1.0, &older);
            levels.extend(
                level.map(|(major, minor)| ("metadata.version", format!("{major}.{minor}"))),
            );
        }
        // The levels of features depend on each other.
        if levels.iter().all(|(name, _)| !cluster.system_config.contains_key(*name))
            && let Some((name, level)) =
                self.value("feature", OLD_LEVEL_PROBABILITY * levels.len() as f64, &levels)
        {
            add_config(cluster, name, &level);
        }
    }
}
