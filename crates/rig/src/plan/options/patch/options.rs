//! The options of a run. Each is a flag of `test` and a key of a scenario's `[options]`, except that
//! those marked `skip` have no flag.

use std::path::PathBuf;
use std::time::Duration;

use checkers::{ANOMALIES, Class};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use cluster::no_such;
use history::lane::Codec;
use history::{NodeEvent, SloLimit};
use nemesis::Rhythm;
use serde::de::DeserializeOwned;
use tracing_subscriber::filter::Targets;
use workloads::{Acks, ConsumerMode};

pub use super::value::Config;
use super::value::{Slot, acks, merge, named, options};
use crate::plan::faults::schedule::TRIGGERS;
use crate::plan::load::client::ClientChoice;
use crate::plan::nodes::system::BackendKind;
use crate::plan::syntax::cause_ids::meant_cause;
use crate::plan::syntax::durations::duration;
use crate::plan::syntax::secrets;
use crate::plan::syntax::slo;

options! {
    /// Options for the system under test and its backend.
    #[command(next_help_heading = "Plan (cluster)")]
    struct ClusterOptions {
        /// System under test: highwater, kafka, kafka:VERSION, ./DIR or a Compose file.
        ///
        /// The highwater system is the in-repo broker. DIR describes any other in a system.toml.
        /// Of a Compose file (.yml or .yaml), each run starts its own copy.
        /// Append a build to test that one: `highwater@EXECUTABLE`, `kafka@PATH` or
        /// `kafka@docker://IMAGE`. PATH is a distribution, its .tgz, or a built checkout.
        #[arg(long, value_name = "NAME[:VERSION]")]
        system: String,
        /// Backend that runs the nodes.
        #[arg(long, value_enum)]
        backend: BackendKind,
        /// Number of brokers (default: 3, or the system's maximum).
        #[arg(long, value_name = "N")]
        brokers: u32,
        /// Number of dedicated controllers.
        ///
        /// With 0, the first brokers also act as controllers. Any fault option makes 0 the default.
        #[arg(long, value_name = "N")]
        controllers: u32,
        /// Override a config on every node (repeatable).
        ///
        /// Example: unclean.leader.election.enable=true. With `broker:` or `controller:` before KEY,
        /// only that role gets it. Credentials are not stored. FILE is a
        /// server.properties, a compose file, an env file or a Strimzi Kafka resource. Its addresses,
        /// directories, IDs, security and plugins are not applied.
        #[arg(long, alias = "broker-config", value_name = "KEY=VALUE|@FILE", value_parser = secrets::parse_config.map(Config))]
        system_config: Vec<Config>,
        /// Keep the system's default timeouts.
        ///
        /// Otherwise timeouts are shortened so that faults take effect quickly.
        #[arg(long, num_args = 0, default_missing_value = "true")]
        stock_timeouts: bool,
        /// Use the JVM options of Kafka's start scripts.
        ///
        /// Otherwise the heap, garbage collector and JIT compilers are tuned for short runs.
        #[arg(long, num_args = 0, default_missing_value = "true")]
        stock_jvm: bool,
        /// Record which of Kafka's code the nodes execute.
        ///
        /// A run or a hunt then reports the share of its branches. This is the default of a night.
        #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        coverage: bool,
        /// Kafka distribution, archive or checkout to use.
        ///
        /// Defaults to `KAFKA_HOME`, unless `kafka:VERSION` selects a different version. With this
        /// flag, a different version is an error.
        #[arg(long, value_name = "DIR")]
        kafka_home: PathBuf,
        /// Image for the docker backend, e.g. apache/kafka:4.1.1.
        #[arg(long, value_name = "IMAGE")]
        kafka_image: String,
        /// Log levels of the nodes, e.g. broker=debug, or kafka.cluster=debug on Kafka.
        #[arg(long, value_name = "FILTER")]
        node_log: Targets,
        /// Add an option to the JVM of each Kafka node, e.g. -ea (repeatable).
        #[arg(long, value_name = "OPTION", allow_hyphen_values = true)]
        jvm_option: Vec<String>,
        /// Name the build in reports, e.g. by its commit.
        #[arg(long, value_name = "TEXT")]
        build_label: String,
        /// Let consumers read from followers (KIP-392).
        ///
        /// Gives each broker its own rack, and spreads the consumers over the racks.
        #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        follower_reads: bool,
        /// Spread the nodes over N zones, and each partition's replicas with them.
        ///
        /// N must divide the number of brokers. Enables `--target zone`.
        #[arg(long, value_name = "N")]
        zones: u32,
        /// Log directories per broker (Kafka 3.7 or later).
        #[arg(long, value_name = "N")]
        log_dirs: u32,
        /// Move closed segments to remote storage (Kafka 3.6 or later).
        ///
        /// Uses the `LocalTieredStorage` plugin, with a directory that the brokers share.
        #[arg(long, num_args = 0, default_missing_value = "true")]
        tiered_storage: bool,
        /// Release to upgrade the nodes to, one at a time.
        ///
        /// Takes kafka:VERSION, highwater (this build), or the path of a build of Kafka
        /// or of a highwater executable. A path must contain a slash. A test then
        /// raises metadata.version. In a scenario, steps control the upgrade.
        #[arg(long, value_name = "NAME[:VERSION]|PATH")]
        upgrade_to: String,
        /// Run the in-repo broker from this highwater executable.
        #[arg(long, value_name = "FILE")]
        program: PathBuf,
        /// Undo the upgrade node by node, instead of raising metadata.version.
        #[arg(long, num_args = 0, default_missing_value = "true", requires = "upgrade_to")]
        rollback: bool,
        /// Timeout for cluster startup.
        ///
        /// The cluster is ready when every broker is registered and every test partition has a
        /// leader and, if the system has ISRs, a full one.
        #[arg(long, alias = "startup-timeout", value_name = "TIME", value_parser = duration)]
        ready_limit: Duration,
        /// Assign replicas round-robin.
        #[arg(skip)]
        fixed_placement: bool,
        /// Give the partitions different replica orders and traffic.
        #[arg(skip)]
        varied_partitions: bool,
    }
}

options! {
    /// Workload options.
    #[command(next_help_heading = "Workload")]
    struct WorkloadOptions {
        /// Comma-separated workloads.
        ///
        /// The queue workload always runs. See `highwater workloads` for the others. Without this
        /// option, a steered run (see --nemesis) on Kafka or the in-repo broker also has `mix`.
        #[arg(long, value_delimiter = ',', value_name = "NAMES")]
        workload: Vec<String>,
        /// Duration of the workload and faults.
        ///
        /// The clock stops before the first fault until every workload has made progress.
        /// Defaults to 60s, but a steered run (see --nemesis) then continues until it has completed
        /// each of its episodes, which takes about three minutes on Kafka. With --app and no fault
        /// option, the default is 100s.
        #[arg(long, alias = "duration", value_name = "TIME", value_parser = duration)]
        time_limit: Duration,
        /// Run the workload without faults for this long before --time-limit starts.
        ///
        /// Its records are checked, but comparisons exclude its latencies. Defaults to 0s, or 20s
        /// in `compare`.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        warm_up: Duration,
        /// Total operations per second.
        ///
        /// After its start, the load is open-loop: operations start whether or not earlier ones have completed.
        #[arg(long, value_name = "N")]
        rate: f64,
        /// Fraction of operations that are polls.
        #[arg(long, value_name = "0..1")]
        poll_share: f64,
        /// Comma-separated topic names.
        #[arg(long, value_delimiter = ',', value_name = "NAMES")]
        topics: Vec<String>,
        /// Partitions per topic.
        ///
        /// By default, all topics together have six per broker. Any fault option makes 4 the default.
        #[arg(long, value_name = "N")]
        partitions: u32,
        /// Replicas per partition.
        ///
        /// Defaults to 3, or to the number of brokers if there are fewer.
        #[arg(long, value_name = "N")]
        replication_factor: u32,
        /// Override a config of the test topics (repeatable).
        ///
        /// Example: min.insync.replicas=1. FILE has properties or a Strimzi topic resource.
        #[arg(long, value_name = "KEY=VAL|@FILE")]
        topic_config: Vec<Config>,
        /// Number of producers.
        ///
        /// Each sends on behalf of many logical processes. Defaults to one per 200 partitions, with
        /// a minimum of 2 and a maximum of 8. A steered run defaults to 6.
        #[arg(long, value_name = "N")]
        producers: u32,
        /// Number of additional pipelined producers.
        ///
        /// Unlike librdkafka, they keep five batches in flight in multi-partition Produce requests.
        #[arg(long, value_name = "N")]
        pipelined_producers: u32,
        /// Vary the records' keys, headers and value sizes, from null and empty up to this size.
        ///
        /// Most values have at most 1000 bytes. About one in four seconds is larger. The maximum is
        /// 990000.
        #[arg(long, value_name = "BYTES")]
        vary_records: u32,
        /// Add the log, groups, admin and conformance workloads to --workload.
        #[arg(long, hide = true, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        extra_topics: bool,
        /// Number of consumers.
        #[arg(long, value_name = "N")]
        consumers: u32,
        /// Client library: librdkafka, java, java:VERSION, wire or exec:COMMAND.
        ///
        /// The java client is Apache Kafka's kafka-clients. COMMAND starts a client driver, which
        /// uses JSON lines on stdin and stdout. It is split at unquoted spaces and run without a
        /// shell. wire is the rig's own client, for a system.toml whose broker librdkafka cannot use.
        /// That client verifies the writes on such a system, and librdkafka on the others.
        #[arg(long, value_name = "CLIENT")]
        client: ClientChoice,
        /// Test the application that this file describes.
        ///
        /// Checks whether it loses, repeats or reorders records. Faults also hit its instances. The
        /// queue workload runs beside it, by default on one topic at a low rate.
        #[arg(long, value_name = "FILE")]
        app: PathBuf,
    }
}

options! {
    /// Producer options.
    #[command(next_help_heading = "Workload (producers)")]
    struct ProducerOptions {
        /// Acknowledgements required for a send.
        #[arg(long, value_parser = acks_parser(), allow_negative_numbers = true)]
        acks: Acks,
        /// Enable idempotent producers.
        ///
        /// Enabled by default if the other producer configs allow it.
        #[arg(long, value_name = "BOOL")]
        idempotence: bool,
        /// Time to wait for a batch to fill.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        linger: Duration,
        /// Maximum retries per send.
        ///
        /// By default, idempotent producers retry until the delivery timeout. Other producers do
        /// not retry, because a retry could duplicate the record.
        #[arg(long, value_name = "N")]
        retries: u32,
        /// Maximum in-flight requests per broker.
        ///
        /// With more than one, librdkafka may duplicate records when it recovers from a failed
        /// batch.
        #[arg(long, value_name = "N")]
        max_in_flight: u32,
        /// Timeout for a send.
        ///
        /// A send that gets no response in this time is recorded as unknown (`info`). Any fault
        /// option makes 3s the default, and an existing cluster 30s.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        delivery_timeout: Duration,
        /// Minimum record value size in bytes.
        #[arg(long, value_name = "N")]
        value_bytes: u32,
        /// Compression codec.
        #[arg(long, value_name = "CODEC", value_parser = one_of::<Codec>(&Codec::ALL.map(Codec::as_str)))]
        compression: Codec,
        /// Set a producer config of the client library (repeatable).
        #[arg(long, value_name = "KEY=VALUE|@FILE")]
        producer_config: Vec<Config>,
    }
}

options! {
    /// Consumer options.
    #[command(next_help_heading = "Workload (consumers)")]
    struct ConsumerOptions {
        /// Partition assignment mode.
        ///
        /// With assign, each consumer picks its own partitions. With subscribe, all join one
        /// consumer group. With mixed, half use each mode.
        #[arg(long, value_name = "MODE", value_parser = one_of::<ConsumerMode>(&["assign", "subscribe", "mixed"]))]
        consumer_mode: ConsumerMode,
        /// Commit offsets after each poll.
        #[arg(long, value_name = "BOOL")]
        commits: bool,
        /// Mean time until a consumer changes its subscription or its assigned partitions.
        ///
        /// Use 0s to disable these changes.
        #[arg(long, alias = "reassign-every", value_name = "TIME", value_parser = duration)]
        resubscribe_every: Duration,
        /// Mean time between crashes of a consumer.
        ///
        /// Use 0s to disable them.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        crash_every: Duration,
        /// Use static group membership.
        ///
        /// Sets group.instance.id, so a crashed member keeps its partitions until its session
        /// expires.
        #[arg(long, value_name = "BOOL")]
        static_members: bool,
        /// Set a consumer config of the client library (repeatable).
        #[arg(long, value_name = "KEY=VALUE|@FILE")]
        consumer_config: Vec<Config>,
    }
}

options! {
    /// Fault injection options.
    #[command(next_help_heading = "Fault program")]
    struct NemesisOptions {
        /// Faults to inject (default: aimed at risky states).
        ///
        /// Takes a comma-separated list to rotate through, none, or all (every fault available on
        /// this host). See `highwater nemeses`. A run without any fault option (faults, targets or
        /// timing) is steered, if it can be: its episodes aim at the risky states in which
        /// replication is at risk. Any other run defaults to kill,pause,partition. An existing
        /// cluster gets a fault that can lose data, such as kill, only if it is named.
        #[arg(long, value_delimiter = ',', value_name = "FAULTS")]
        nemesis: Vec<String>,
        /// Time between the starts of two faults.
        ///
        /// Defaults to 10s, unless the run is steered. With episodes, it is the time between two of
        /// them, and by default each starts when the previous one ends.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        nemesis_interval: Duration,
        /// Fault timing pattern.
        ///
        /// With steady, one fault starts per interval. That is the default unless the run is steered.
        /// With bursts, several start almost at once,
        /// followed by a quiet period. With incidents, faults form episodes: they target the replicas
        /// of one partition, and each starts as soon as the previous one has taken effect.
        #[arg(long, alias = "nemesis-pattern", value_name = "RHYTHM", value_parser = one_of::<Rhythm>(&["steady", "bursts", "incidents"]))]
        nemesis_rhythm: Rhythm,
        /// Comma-separated events that start the next fault early.
        ///
        /// A fault starts as soon as a node logs one of them, at most one interval before it is
        /// due. Without --target, it targets that node.
        #[arg(long, value_delimiter = ',', value_name = "EVENTS", value_parser = one_of::<NodeEvent>(&TRIGGERS))]
        nemesis_trigger: Vec<NodeEvent>,
        /// Pause writes across every second scheduled fault.
        ///
        /// A new write can hide a loss, for example by replacing a group's lost offset.
        #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        pause_writes: bool,
        /// Comma-separated fault targets.
        ///
        /// Each is one, minority, majority, all, random, leader[:PARTITION], followers[:PARTITION],
        /// controller, txn-coordinator, group-coordinator, zone, or a node set such as n1+n3.
        /// Defaults to any of the first eight.
        #[arg(long, value_delimiter = ',', value_name = "TARGETS")]
        target: Vec<String>,
        /// Comma-separated shapes for the fault `partition`.
        ///
        /// Each is isolate-one, halves, majorities-ring, bridge, one-way, leader-from-followers,
        /// leader-from-controllers, clients-from-leader, broker-only or controller-only. Defaults
        /// to all shapes that fit the cluster.
        #[arg(long, alias = "partition", value_delimiter = ',', value_name = "SHAPES")]
        network_partition: Vec<String>,
        /// Inject faults from a script instead of a rotation.
        ///
        /// Example: `5s kill followers:orders-0 as f; 15s heal f`. Use @FILE to read the script
        /// from a file. Scenario steps that inject or heal a fault also work: `5s partition n1 from
        /// clients; 9s heal-partition`.
        #[arg(long, value_name = "STEPS|@FILE", conflicts_with_all = ["nemesis", "nemesis_interval", "nemesis_rhythm", "target", "network_partition"])]
        nemesis_script: String,
        /// Kill and restart all nodes at once before the final read.
        #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        final_restart: bool,
        /// Run a preferred leader election before the final read.
        #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        final_election: bool,
        /// Add the restart workload to --workload.
        #[arg(long, hide = true, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
        compare_after_restart: bool,
        /// Timeout for recovery after all faults are healed.
        #[arg(long, alias = "recovery-timeout", value_name = "TIME", value_parser = duration)]
        recovery_limit: Duration,
        /// Performance objective, e.g. `send p99 < 250ms`.
        ///
        /// Applies while no fault is active. The metrics are send, poll, commit, gap (time without
        /// an acknowledged send) and recovery. May be repeated.
        #[arg(long, value_name = "LIMIT", value_parser = slo::parse, help_heading = "Verdict")]
        slo: Vec<SloLimit>,
        /// The faults that `all` omitted, as `FAULT=REASON`.
        #[arg(skip)]
        left_out: Vec<Config>,
        /// Aim the episodes at the risky states that the run has not reached.
        #[arg(skip)]
        steered: bool,
        /// Pace steered episodes for JVMs on any system.
        #[arg(skip)]
        slow_nodes: bool,
        /// Omit the steered episodes that lose unsynced data.
        #[arg(skip)]
        keeps_unsynced: bool,
    }
}

options! {
    /// Options for the verdict.
    struct AllowOptions {
        /// Report this anomaly or class without failing the run.
        ///
        /// The classes are safety, liveness, conformance and performance. May be repeated or
        /// comma-separated.
        #[arg(long, value_name = "ANOMALY|CLASS", value_delimiter = ',', value_parser = allowed, help_heading = "Verdict")]
        allow: Vec<String>,
    }
}

options! {
    /// Options for the run as a whole.
    #[command(next_help_heading = "Plan")]
    struct RunOptions {
        /// Seed for all random choices.
        ///
        /// Defaults to a random seed, which is printed and recorded.
        #[arg(long, value_name = "N")]
        seed: u64,
        /// Randomize the options that are not set explicitly.
        ///
        /// The seed determines configs, clients, faults and fault timing. The report and test.json
        /// list the chosen values.
        #[arg(long, num_args = 0, default_missing_value = "true")]
        swarm: bool,
        /// Name of the stored run (default: SYSTEM-WORKLOAD).
        #[arg(long, value_name = "NAME", help_heading = "History")]
        name: String,
        /// Keep node data directories even if the run is valid.
        #[arg(long, num_args = 0, default_missing_value = "true", help_heading = "History")]
        keep_data: bool,
        /// The options that `--swarm` chose, for reports.
        #[arg(skip)]
        drawn: Vec<String>,
        /// Require acknowledged records of the conformance workload to survive the faults.
        #[arg(skip)]
        keeps_acknowledged: bool,
        /// Record each broker's partition states while the steps of a scenario run.
        #[arg(skip)]
        record_states: bool,
        /// After the last step, record the states until they have not changed for this long.
        #[arg(skip)]
        hold_states: Duration,
    }
}

options! {
    /// Replica probe options.
    struct ProbeOptions {
        /// Interval between replica state probes.
        ///
        /// The replica state checkers depend on these probes. Use 0s to disable them. Defaults to
        /// 1s, or 500ms in scenarios.
        #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "History")]
        probe_interval: Duration,
        /// Maximum random variation of the probe interval.
        ///
        /// Keeps probes from synchronizing with broker timers.
        #[arg(long, value_name = "PERCENT", help_heading = "History")]
        probe_jitter: u8,
    }
}

fn one_of<T>(names: &[&'static str]) -> impl TypedValueParser<Value = T> + use<T>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(names).try_map(|name| named(&name))
}

fn acks_parser() -> impl TypedValueParser<Value = Acks> {
    let values = ["0".into(), "1".into(), PossibleValue::new("all").alias("-1")];
    PossibleValuesParser::new(values).try_map(|text| acks(&text))
}

/// Returns the canonical name of an anomaly or class.
pub(super) fn allowed(text: &str) -> Result<String, String> {
    let names = || Class::ALL.map(Class::name).into_iter().chain(ANOMALIES.iter().copied());
    let name = names().find(|name| name.eq_ignore_ascii_case(text.trim()));
    name.map(str::to_owned).ok_or_else(|| match meant_cause(text) {
        Some(cause) => format!(
            "unknown anomaly or class `{text}`; `{cause}` is a cause. Allow the anomalies that \
             `highwater check` lists for it, or accept the cause with a known issue"
        ),
        None => no_such("anomaly or class", text, names()),
    })
}

#[cfg(test)]
mod tests {
    use super::allowed;

    #[test]
    fn names_are_normalized_and_typos_are_rejected() {
        assert_eq!(allowed(" Liveness").as_deref(), Ok("liveness"));
        assert_eq!(allowed("g1a").as_deref(), Ok("G1a"));
        assert!(allowed("lost-writes").unwrap_err().contains("`lost-write`"));
        assert!(allowed("unclean-election").unwrap_err().contains("`unclean-election` is a cause"));
    }
}
