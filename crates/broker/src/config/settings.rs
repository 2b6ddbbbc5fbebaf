//! Broker config definitions. Topic configs are in `replication::metadata::settings`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use replication::types::NodeId;

use super::entry::{Described, settings};
use super::listeners::{self, HostPort, Listener};
use super::reader::Reader;

/// A node's `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    /// Holds replicas and serves clients.
    pub broker: bool,
    /// Votes on the metadata log.
    pub controller: bool,
}

/// The point at which a replica considers a write stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Once it is in the page cache (Kafka's default). Survives a process crash, but not power
    /// loss.
    PageCache,
    /// Once it is fsynced, on leaders and followers alike. Writes that arrive during an fsync share
    /// the next one.
    Fsync,
}

settings! {
    /// A node's configuration.
    Config {
        /// unique ID of this node
        node: NodeId = "node.id", required(node_id);
        /// `broker`, `controller` or both
        roles: Roles = "process.roles", parsed("broker,controller", Roles { broker: true, controller: true }, roles);
        /// must be the same on all nodes and match the log directory
        cluster_id: String = "cluster.id", text("highwater");
        /// static voter set of the metadata quorum: comma-separated `ID@HOST:PORT`
        voters: BTreeMap<NodeId, HostPort> = "controller.quorum.voters", required(listeners::voters);
        /// addresses to bind: comma-separated `NAME://HOST:PORT`
        listeners: Vec<Listener> = "listeners", required(listeners::listeners);
        /// addresses advertised to clients and other nodes; defaults to `listeners`
        advertised: Vec<Listener> = "advertised.listeners", or_none(listeners::listeners);
        /// `NAME:PLAINTEXT` for each listener; other protocols are not supported
        security_protocols: () = "listener.security.protocol.map", or_none(plaintext_only);
        /// listener for replication between brokers
        inter_broker_listener: String = "inter.broker.listener.name", text("BROKER");
        /// listener for controller and metadata quorum traffic
        controller_listener: String = "controller.listener.names", text("CONTROLLER");
        /// data directory; only one is supported
        log_dir: PathBuf = "log.dirs", required(single_directory);
        /// when a write counts as stored: `page-cache` or `fsync`
        durability: Durability = "log.durability", parsed("page-cache", Durability::PageCache, durability);
        /// `HOST:PORT` of the HTTP admin endpoint; use a loopback or cluster-internal address
        admin: Option<SocketAddr> = "admin.listener", or_none(address);
        /// for tests: file with a wall clock offset in seconds (`+12.5`), polled every 50 ms
        clock_offset_file: Option<PathBuf> = "clock.offset.file", or_none(file);
        /// metadata log entries between snapshots; most older entries are then purged
        snapshot_after_entries: u64 = "metadata.log.entries.between.snapshots", number(10_000, 10);
        /// number of request handler threads
        threads: usize = "num.io.threads", number(4, 1);
        /// partition count of `__consumer_offsets`
        offsets_topic_partitions: i32 = "offsets.topic.num.partitions", number(50, 1);
        /// replication factor of `__consumer_offsets`
        offsets_topic_replication_factor: i16 = "offsets.topic.replication.factor", number(3, 1);
        /// timeout for replicating an offset commit
        offsets_commit_limit: Duration = "offsets.commit.timeout.ms", millis(5_000, 1);
        /// default replication factor of new topics
        default_replication_factor: i16 = "default.replication.factor", number(1, 1);
        /// default partition count of new topics
        default_partitions: i32 = "num.partitions", number(1, 1);
        /// create unknown topics named in Metadata requests
        auto_create_topics: bool = "auto.create.topics.enable", flag(true);
        /// run preferred leader elections periodically
        auto_leader_rebalance: bool = "auto.leader.rebalance.enable", flag(true);
        /// enable eligible leader replicas (KIP-966) in a new cluster
        eligible_leader_replicas: bool = "eligible.leader.replicas.enable", flag(true);
    }
    besides {
        /// Timeouts and intervals.
        times: Times = Times::take;
        /// Size and count limits that bound memory use.
        limits: Limits = Limits::take;
        /// Configs for followers' fetches from their leaders.
        fetching: Fetching = Fetching::take;
        /// Settings of the group coordinator.
        groups: GroupSettings = GroupSettings::take;
        /// Consumer groups (KIP-848).
        consumer_groups: ConsumerGroupSettings = ConsumerGroupSettings::take;
        /// The transaction coordinator.
        transactions: TransactionSettings = TransactionSettings::take;
        /// Fetching from followers.
        racks: RackSettings = RackSettings::take;
        /// `seeded.bugs`: deliberate bugs to enable, in builds that include them.
        seeded_bugs: Vec<replication::seeded::Bug> = seeded_bugs;
        /// The unmodified entries of the properties file.
        in_file: BTreeMap<String, String> = |_: &mut Reader| BTreeMap::new();
        /// Kafka configs in the file that this broker ignores.
        without_effect: Vec<String> = |_: &mut Reader| Vec::new();
        /// Defaults applied for configs absent from the file.
        defaults: BTreeMap<String, String> = |_: &mut Reader| BTreeMap::new();
        /// Defaults of settings that topics may override, under their broker-level names.
        topic_defaults: BTreeMap<String, String> = |_: &mut Reader| BTreeMap::new();
    }
}

settings! {
    /// Timeouts and intervals.
    Times {
        /// time without a heartbeat after which a broker is fenced
        session: Duration = "broker.session.timeout.ms", millis(9_000, 1);
        /// interval between broker heartbeats; at most half the session timeout
        heartbeat: Duration = "broker.heartbeat.interval.ms", millis(2_000, 1);
        /// time without catching up after which a follower is removed from the ISR
        replica_lag_max: Duration = "replica.lag.time.max.ms", millis(30_000, 1);
        /// minimum time without a leader before a voter starts an election
        election: Duration = "controller.quorum.election.timeout.ms", millis(1_000, 1);
        /// timeout for requests between voters
        quorum_request: Duration = "controller.quorum.request.timeout.ms", millis(2_000, 1);
        /// timeout for requests to the controller
        controller_request: Duration = "controller.socket.timeout.ms", millis(30_000, 1);
        /// timeout for requests between brokers
        request: Duration = "request.timeout.ms", millis(30_000, 1);
        /// interval between high watermark checkpoints
        high_watermark_checkpoint: Duration =
            "replica.high.watermark.checkpoint.interval.ms", millis(5_000, 1);
        /// interval at which logs are fsynced and recovery points checkpointed
        recovery_point_checkpoint: Duration =
            "log.flush.offset.checkpoint.interval.ms", millis(60_000, 1);
        /// interval between checks for logs to compact
        compaction_check: Duration = "log.cleaner.backoff.ms", millis(15_000, 1);
        /// interval between retention checks
        retention_check: Duration = "log.retention.check.interval.ms", millis(300_000, 1);
        /// interval between automatic preferred leader elections
        imbalance_check: Duration = "leader.imbalance.check.interval.seconds", seconds(300);
        /// interval between checks for partitions that need an unclean election (Kafka: 300000)
        leaderless_check: Duration = "unclean.leader.election.interval.ms", millis(1_000, 1);
        /// maximum wait for the controller to grant a controlled shutdown
        controlled_shutdown: Duration = "controlled.shutdown.timeout.ms", millis(30_000, 1);
        /// time without a request after which a connection is closed
        connection_idle: Duration = "connections.max.idle.ms", millis(600_000, 1);
        /// time without progress inside a request or response after which a connection is closed
        connection_write: Duration = "connection.write.timeout.ms", millis(30_000, 1);
        /// time without a write after which an idempotent producer's state expires
        producer_id_expiration: Duration = "producer.id.expiration.ms", millis(86_400_000, 1);
    }
}

const MIB: u32 = 1024 * 1024;

settings! {
    /// Size and count limits that bound memory use.
    Limits {
        /// maximum size of a request
        request_bytes: u32 = "socket.request.max.bytes", number(100 * MIB, 1024);
        /// memory limit for buffering and handling all clients' requests; other nodes have a second such limit
        all_requests_bytes: usize = "queued.max.request.bytes", number(256 * MIB as usize, MIB as usize);
        /// memory limit for unsent responses to all clients; other nodes have a second such limit
        all_responses_bytes: usize = "response.memory.bytes", number(256 * MIB as usize, MIB as usize);
        /// maximum number of client connections across all listeners; other nodes are exempt
        connections: usize = "max.connections", number(10_000, 1);
        /// maximum size of the records in a Fetch response
        fetch_bytes: usize = "fetch.max.bytes", number(55 * MIB as usize, 1024);
        /// maximum elections per pass (fixed in Kafka); a full pass is repeated immediately
        elections: usize = "leader.elections.per.pass", number(1_000, 1);
    }
}

settings! {
    /// Configs for followers' fetches from their leaders.
    Fetching {
        /// maximum time that a follower fetch waits for records
        wait_max: Duration = "replica.fetch.wait.max.ms", millis(500, 1);
        /// minimum bytes that a follower fetch waits for
        min_bytes: i32 = "replica.fetch.min.bytes", number(1, 1);
        /// maximum bytes per partition in a follower fetch
        partition_bytes: i32 = "replica.fetch.max.bytes", number(1024 * 1024, 1);
        /// maximum total bytes in a follower fetch
        response_bytes: i32 = "replica.fetch.response.max.bytes", number(10 * 1024 * 1024, 1);
        /// delay before retrying a failed follower fetch
        backoff: Duration = "replica.fetch.backoff.ms", millis(1_000, 1);
        /// timeout for a follower's requests to the leader
        socket_timeout: Duration = "replica.socket.timeout.ms", millis(30_000, 1);
    }
}

settings! {
    /// Settings of the group coordinator.
    GroupSettings {
        /// time that a group's first rebalance waits for more members
        initial_rebalance_delay: Duration = "group.initial.rebalance.delay.ms", millis(3_000, 0);
        /// minimum session timeout of a group member
        min_session: Duration = "group.min.session.timeout.ms", millis(6_000, 1);
        /// maximum session timeout of a group member
        max_session: Duration = "group.max.session.timeout.ms", millis(1_800_000, 1);
        /// maximum number of members in a classic group
        max_size: usize = "group.max.size", number(i32::MAX as usize, 1);
        /// maximum size of the metadata in an offset commit
        metadata_max_bytes: usize = "offset.metadata.max.bytes", number(4096, 0);
        /// retention time of an empty group's committed offsets
        offsets_retention: Duration = "offsets.retention.minutes", minutes(7 * 24 * 60);
        /// interval between checks for expired offsets
        retention_check: Duration = "offsets.retention.check.interval.ms", millis(600_000, 1);
    }
}

settings! {
    /// Configs of consumer groups (KIP-848).
    ConsumerGroupSettings {
        /// session timeout in a consumer group without the group config `consumer.session.timeout.ms`
        session: Duration = "group.consumer.session.timeout.ms", millis(45_000, 1);
        /// lower bound of a group's `consumer.session.timeout.ms`
        min_session: Duration = "group.consumer.min.session.timeout.ms", millis(45_000, 1);
        /// upper bound of a group's `consumer.session.timeout.ms`
        max_session: Duration = "group.consumer.max.session.timeout.ms", millis(60_000, 1);
        /// heartbeat interval in a consumer group without the group config `consumer.heartbeat.interval.ms`
        heartbeat: Duration = "group.consumer.heartbeat.interval.ms", millis(5_000, 1);
        /// lower bound of a group's `consumer.heartbeat.interval.ms`
        min_heartbeat: Duration = "group.consumer.min.heartbeat.interval.ms", millis(5_000, 1);
        /// upper bound of a group's `consumer.heartbeat.interval.ms`
        max_heartbeat: Duration = "group.consumer.max.heartbeat.interval.ms", millis(15_000, 1);
        /// maximum number of members in a consumer group
        max_size: usize = "group.consumer.max.size", number(i32::MAX as usize, 1);
        /// assignors that members may request; the first is the default
        assignors: Vec<&'static str> = "group.consumer.assignors", parsed("uniform,range", vec!["uniform", "range"], assignors);
    }
}

impl Default for ConsumerGroupSettings {
    fn default() -> Self {
        Self::take(&mut Reader::new(BTreeMap::new()))
    }
}

/// Parses the names of assignors, or the names of Kafka's classes for them.
fn assignors(text: &str) -> Result<Vec<&'static str>, &'static str> {
    const PACKAGE: &str = "org.apache.kafka.coordinator.group.assignor.";
    let assignor = |name: &str| match name.trim().trim_start_matches(PACKAGE) {
        "uniform" | "UniformAssignor" => Ok("uniform"),
        "range" | "RangeAssignor" => Ok("range"),
        _ => Err("uniform, range, or both separated by a comma"),
    };
    text.split(',').map(assignor).collect()
}

settings! {
    /// Configs of the transaction coordinator.
    TransactionSettings {
        /// feature level advertised to clients; 2 enables the protocol of KIP-890; must be the same on all nodes
        version: i16 = "transaction.version", parsed("2", MAX_TRANSACTION_VERSION, transaction_version);
        /// partition count of `__transaction_state`
        topic_partitions: i32 = "transaction.state.log.num.partitions", number(50, 1);
        /// replication factor of `__transaction_state`
        topic_replication_factor: i16 = "transaction.state.log.replication.factor", number(3, 1);
        /// `min.insync.replicas` of `__transaction_state`
        topic_min_isr: i32 = "transaction.state.log.min.isr", number(2, 1);
        /// maximum `transaction.timeout.ms` of a producer
        max_timeout_ms: i32 = "transaction.max.timeout.ms", number(900_000, 1);
        /// interval between checks for timed-out transactions and expired transactional IDs (Kafka: 10000)
        timeout_check: Duration = "transaction.abort.timed.out.transaction.cleanup.interval.ms", millis(1_000, 1);
        /// time without a transaction after which a transactional ID expires
        id_expiration_ms: u64 = "transactional.id.expiration.ms", number(604_800_000, 1);
    }
}

settings! {
    /// Configs for fetching from followers (KIP-392).
    RackSettings {
        /// rack of this broker; a new partition has its replicas in distinct racks if possible
        rack: Option<String> = "broker.rack", or_none(rack);
        /// `org.apache.kafka.common.replica.RackAwareReplicaSelector` directs a consumer to an in-sync replica in its `client.rack`
        selects_by_rack: bool = "replica.selector.class", or_none(replica_selector);
    }
}

#[expect(clippy::unnecessary_wraps, reason = "matches the other config parsers")]
fn rack(text: &str) -> Result<Option<String>, &'static str> {
    Ok((!text.is_empty()).then(|| text.to_owned()))
}

fn replica_selector(class: &str) -> Result<bool, &'static str> {
    const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    if class.is_empty() || class == RACK_AWARE { Ok(!class.is_empty()) } else { Err(RACK_AWARE) }
}

impl Default for TransactionSettings {
    fn default() -> Self {
        Self::take(&mut Reader::new(BTreeMap::new()))
    }
}

/// The highest supported level of the `transaction.version` feature.
pub(crate) const MAX_TRANSACTION_VERSION: i16 = 2;

fn transaction_version(text: &str) -> Result<i16, &'static str> {
    let is_supported = |level: &i16| (0..=MAX_TRANSACTION_VERSION).contains(level);
    text.parse().ok().filter(is_supported).ok_or("0, 1 or 2")
}

impl Default for GroupSettings {
    fn default() -> Self {
        Self::take(&mut Reader::new(BTreeMap::new()))
    }
}

/// Returns every broker config with its default, if any.
pub fn described() -> impl Iterator<Item = (Described, Option<String>)> {
    let mut reader = Reader::new(BTreeMap::new());
    Config::taken_from(&mut reader);
    let defaults = reader.take_defaults();
    [
        Config::DESCRIBED,
        Times::DESCRIBED,
        Limits::DESCRIBED,
        Fetching::DESCRIBED,
        GroupSettings::DESCRIBED,
        ConsumerGroupSettings::DESCRIBED,
        TransactionSettings::DESCRIBED,
        RackSettings::DESCRIBED,
    ]
    .into_iter()
    .flatten()
    .map(move |setting| (*setting, defaults.get(setting.name).cloned()))
}

impl Config {
    /// Consumes all broker configs from `reader`, which records invalid and missing ones.
    pub(super) fn taken_from(reader: &mut Reader) -> Self {
        let mut config = Self::take(reader);
        if config.advertised.is_empty() {
            config.advertised.clone_from(&config.listeners);
        }
        config
    }
}

fn node_id(text: &str) -> Result<NodeId, &'static str> {
    text.parse().ok().filter(|id| *id >= 0).map(NodeId).ok_or("a non-negative integer")
}

fn address(text: &str) -> Result<Option<SocketAddr>, &'static str> {
    text.parse().map(Some).map_err(|_| "an IP address and port, such as 127.0.0.1:9644")
}

#[allow(clippy::unnecessary_wraps, reason = "all config parsers share one signature")]
fn file(text: &str) -> Result<Option<PathBuf>, &'static str> {
    Ok(Some(PathBuf::from(text)))
}

/// Parses `seeded.bugs`, which is accepted only in builds with the `seeded-bugs` feature.
fn seeded_bugs(reader: &mut Reader) -> Vec<replication::seeded::Bug> {
    if !cfg!(feature = "seeded-bugs") {
        if !reader.take_where(|name| name == "seeded.bugs").is_empty() {
            reader.problem("seeded.bugs needs a build with `--features seeded-bugs`".to_owned());
        }
        return Vec::new();
    }
    let named = |name: &str| replication::seeded::Bug::named(name.trim());
    reader.or_none("seeded.bugs", |text| {
        text.split(',')
            .map(|name| named(name).ok_or("a comma-separated list of seeded bug names"))
            .collect()
    })
}

fn roles(text: &str) -> Result<Roles, &'static str> {
    let names: BTreeSet<&str> = text.split(',').map(str::trim).collect();
    if names.iter().any(|name| !["broker", "controller"].contains(name)) {
        return Err("broker, controller, or both separated by a comma");
    }
    Ok(Roles { broker: names.contains("broker"), controller: names.contains("controller") })
}

fn durability(text: &str) -> Result<Durability, &'static str> {
    match text {
        "page-cache" => Ok(Durability::PageCache),
        "fsync" => Ok(Durability::Fsync),
        _ => Err("page-cache or fsync"),
    }
}

fn plaintext_only(text: &str) -> Result<(), &'static str> {
    let plain = text.split(',').all(|pair| pair.trim().ends_with(":PLAINTEXT"));
    if plain {
        Ok(())
    } else {
        Err("NAME:PLAINTEXT for each listener (other protocols are not supported)")
    }
}

fn single_directory(text: &str) -> Result<PathBuf, &'static str> {
    if text.contains(',') {
        return Err("a single directory");
    }
    let path = PathBuf::from(text);
    if path.is_absolute() { Ok(path) } else { Err("an absolute path") }
}
