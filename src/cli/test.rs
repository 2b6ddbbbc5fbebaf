//! Flags of `test`, which `hunt`, `compare` and `replay` also accept.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::PossibleValue;
use tracing_subscriber::filter::Targets;

use super::attach::AttachArgs;
use super::{OutputArgs, allow};
use crate::cli::probing::ProbingArgs;
use crate::plan::durations::duration;
use crate::plan::system::BackendKind;

/// Options for the system under test and its backend.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
pub(crate) struct ClusterArgs {
    /// System under test: highwater, kafka, kafka:VERSION or ./DIR.
    ///
    /// The highwater system is the in-repo broker. DIR describes any other in a system.toml.
    #[arg(long, default_value = "highwater", value_name = "NAME[:VERSION]")]
    pub(crate) system: String,
    /// Backend that runs the nodes.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) backend: BackendKind,
    /// Number of brokers (default: 3, or the system's maximum).
    #[arg(long, value_name = "N")]
    pub(crate) brokers: Option<u32>,
    /// Number of dedicated controllers.
    ///
    /// With 0, the first brokers also act as controllers.
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub(crate) controllers: u32,
    /// Override a config on every node (repeatable).
    ///
    /// Example: unclean.leader.election.enable=true.
    #[arg(long, alias = "broker-config", value_name = "KEY=VALUE")]
    pub(crate) system_config: Vec<String>,
    /// Keep the system's default timeouts.
    ///
    /// Otherwise timeouts are shortened so that faults take effect quickly.
    #[arg(long)]
    pub(crate) stock_timeouts: bool,
    /// Use the JVM options of Kafka's start scripts.
    ///
    /// Otherwise the heap, garbage collector and JIT compilers are tuned for short runs.
    #[arg(long)]
    pub(crate) stock_jvm: bool,
    /// Unpacked Kafka distribution to use.
    ///
    /// The directory must contain libs/. Defaults to `KAFKA_HOME`, unless `kafka:VERSION` selects a
    /// different version.
    #[arg(long, value_name = "DIR")]
    pub(crate) kafka_home: Option<PathBuf>,
    /// Image for the docker backend, e.g. apache/kafka:4.1.1.
    #[arg(long, value_name = "IMAGE")]
    pub(crate) kafka_image: Option<String>,
    /// Log filter for the in-repo broker, e.g. broker=debug.
    #[arg(long, value_name = "FILTER")]
    pub(crate) node_log: Option<Targets>,
    /// Let consumers read from followers (KIP-392).
    ///
    /// Gives each broker its own rack, and spreads the consumers over the racks.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) follower_reads: bool,
    /// Log directories per broker (Kafka 3.7 or later).
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub(crate) log_dirs: u32,
    /// Move closed segments to remote storage (Kafka 3.6 or later).
    ///
    /// Uses the `LocalTieredStorage` plugin, with a directory that the brokers share.
    #[arg(long)]
    pub(crate) tiered_storage: bool,
    #[command(flatten)]
    pub(crate) releases: ReleaseArgs,
    /// Undo the upgrade node by node, instead of raising metadata.version.
    #[arg(long, requires = "upgrade_to")]
    pub(crate) rollback: bool,
    /// Timeout for cluster startup.
    ///
    /// The cluster is ready when every broker is registered and every test partition has a leader
    /// and, if the system has ISRs, a full one.
    #[arg(long, visible_alias = "startup-timeout", default_value = "120s", value_name = "TIME", value_parser = duration)]
    pub(crate) ready_limit: Duration,
}

/// Options that select another build of the system.
#[derive(Debug, Default, Args)]
pub(crate) struct ReleaseArgs {
    /// Release to upgrade the nodes to, one at a time.
    ///
    /// Takes kafka:VERSION, highwater (this build), or the path of an unpacked Kafka distribution
    /// or of a highwater executable. A test then raises metadata.version. In a scenario, steps
    /// control the upgrade.
    #[arg(long, value_name = "NAME[:VERSION]|PATH")]
    pub(crate) upgrade_to: Option<String>,
    /// Run the in-repo broker from this highwater executable.
    #[arg(long, value_name = "FILE")]
    pub(crate) program: Option<PathBuf>,
}

/// Workload options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Workload")]
pub(crate) struct WorkloadArgs {
    /// Comma-separated workloads.
    ///
    /// The queue workload always runs. See `highwater workloads` for the others.
    #[arg(long, value_delimiter = ',', default_value = "queue", value_name = "NAMES")]
    pub(crate) workload: Vec<String>,
    /// Duration of the workload and faults.
    ///
    /// The clock stops before the first fault until every workload has made progress.
    #[arg(long, alias = "duration", default_value = "60s", value_name = "TIME", value_parser = duration)]
    pub(crate) time_limit: Duration,
    /// Run the workload without faults for this long before --time-limit starts.
    ///
    /// Its records are checked, but comparisons exclude its latencies. Defaults to 0s, or 20s in
    /// `compare`.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) warm_up: Option<Duration>,
    /// Total operations per second.
    ///
    /// The load is open-loop: operations start whether or not earlier ones have completed.
    #[arg(long, default_value_t = 1000.0, value_name = "N")]
    pub(crate) rate: f64,
    /// Fraction of operations that are polls.
    #[arg(long, default_value_t = 0.1, value_name = "0..1")]
    pub(crate) poll_share: f64,
    /// Comma-separated topic names.
    #[arg(long, value_delimiter = ',', default_value = "orders,payments", value_name = "NAMES")]
    pub(crate) topics: Vec<String>,
    /// Partitions per topic.
    #[arg(long, default_value_t = 4, value_name = "N")]
    pub(crate) partitions: u32,
    /// Replicas per partition.
    ///
    /// Defaults to 3, or to the number of brokers if there are fewer.
    #[arg(long, value_name = "N")]
    pub(crate) replication_factor: Option<u32>,
    /// Override a config of the test topics (repeatable).
    ///
    /// Example: min.insync.replicas=1.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) topic_config: Vec<String>,
    /// Number of producers.
    ///
    /// Each sends on behalf of many logical processes. Defaults to one per 200 partitions, with a
    /// minimum of 2 and a maximum of 8.
    #[arg(long, value_name = "N")]
    pub(crate) producers: Option<u32>,
    /// Number of additional pipelined producers.
    ///
    /// Unlike librdkafka, they keep five batches in flight in multi-partition Produce requests.
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub(crate) pipelined_producers: u32,
    /// Vary the records' keys, headers and value sizes, from null and empty up to this size.
    ///
    /// Most values have at most 1000 bytes. About one in four seconds is larger. The maximum is
    /// 990000.
    #[arg(long, value_name = "BYTES")]
    pub(crate) vary_records: Option<u32>,
    /// Add the log, groups, admin and conformance workloads.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) extra_topics: bool,
    /// Number of consumers.
    #[arg(long, default_value_t = 4, value_name = "N")]
    pub(crate) consumers: u32,
}

impl WorkloadArgs {
    /// Returns the producer count. The default grows with the partition count because librdkafka
    /// sends one partition per request. With many partitions most batches hold one record, so a few
    /// clients could not sustain the default rate.
    pub(crate) fn producers(&self) -> u32 {
        let partitions =
            self.partitions.saturating_mul(u32::try_from(self.topics.len()).unwrap_or(1));
        self.producers.unwrap_or_else(|| (partitions / 200).clamp(2, 8))
    }
}

/// Producer options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Producers")]
pub(crate) struct ProducerArgs {
    /// Acknowledgements required for a send.
    #[arg(long, default_value = "all", value_parser = [PossibleValue::new("0"), PossibleValue::new("1"), PossibleValue::new("all").alias("-1")], allow_negative_numbers = true)]
    pub(crate) acks: String,
    /// Enable idempotent producers.
    ///
    /// Enabled by default if the other producer configs allow it.
    #[arg(long, value_name = "BOOL")]
    pub(crate) idempotence: Option<bool>,
    /// Time to wait for a batch to fill.
    #[arg(long, default_value = "5ms", value_name = "TIME", value_parser = duration)]
    pub(crate) linger: Duration,
    /// Maximum retries per send.
    ///
    /// By default, idempotent producers retry until the delivery timeout. Other producers do not
    /// retry, because a retry could duplicate the record.
    #[arg(long, value_name = "N")]
    pub(crate) retries: Option<u32>,
    /// Maximum in-flight requests per broker.
    ///
    /// With more than one, librdkafka may duplicate records when it recovers from a failed batch.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub(crate) max_in_flight: u32,
    /// Timeout for a send.
    ///
    /// A send that gets no response in this time is recorded as indeterminate (`info`). On an
    /// existing cluster, the default is 30s.
    #[arg(long, default_value = "3s", value_name = "TIME", value_parser = duration)]
    pub(crate) delivery_timeout: Duration,
    /// Minimum record value size in bytes.
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u32).range(..=900_000))]
    pub(crate) value_bytes: u32,
    /// Compression codec.
    #[arg(long, default_value = "none", value_parser = ["none", "gzip", "snappy", "lz4", "zstd"])]
    pub(crate) compression: String,
    /// Set a producer config of the client library (repeatable).
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) producer_config: Vec<String>,
}

/// Consumer options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Consumers")]
pub(crate) struct ConsumerArgs {
    /// Partition assignment mode.
    ///
    /// With assign, each consumer picks its own partitions. With subscribe, all join one consumer
    /// group. With mixed, half use each mode.
    #[arg(long, default_value = "mixed", value_parser = ["assign", "subscribe", "mixed"])]
    pub(crate) consumer_mode: String,
    /// Commit offsets after each poll.
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub(crate) commits: bool,
    /// Mean time between a consumer's assignment changes.
    ///
    /// Use 0s to disable them.
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = duration)]
    pub(crate) reassign_every: Duration,
    /// Mean time between crashes of a consumer.
    ///
    /// Use 0s to disable them.
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = duration)]
    pub(crate) crash_every: Duration,
    /// Use static group membership.
    ///
    /// Sets group.instance.id, so a crashed member keeps its partitions until its session expires.
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub(crate) static_members: bool,
    /// Set a consumer config of the client library (repeatable).
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) consumer_config: Vec<String>,
}

/// Fault injection options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Nemesis")]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
pub(crate) struct NemesisArgs {
    /// Faults to inject.
    ///
    /// Takes a comma-separated list to rotate through, none, or all (every fault available on this
    /// host). See `highwater nemeses`.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "kill,pause,partition",
        value_name = "FAULTS"
    )]
    pub(crate) nemesis: Vec<String>,
    /// Time between the starts of two faults.
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = duration)]
    pub(crate) nemesis_interval: Duration,
    /// Fault timing pattern.
    ///
    /// With steady, one fault starts per interval. With bursts, several start almost at once,
    /// followed by a quiet period. With incidents, faults target the replicas of one partition, and
    /// each starts as soon as the previous one has taken effect.
    #[arg(long, visible_alias = "nemesis-pattern", default_value = "steady", value_parser = ["steady", "bursts", "incidents"])]
    pub(crate) nemesis_rhythm: String,
    /// Comma-separated events that start the next fault early.
    ///
    /// A fault starts as soon as a node logs one of them, at most one interval before it is due.
    /// Without --target, it targets that node.
    #[arg(long, value_delimiter = ',', value_name = "EVENTS", value_parser = crate::plan::fault_schedule::TRIGGERS)]
    pub(crate) nemesis_trigger: Vec<String>,
    /// Pause writes across every second scheduled fault.
    ///
    /// A new write can hide a loss, for example by replacing a group's lost offset.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) pause_writes: bool,
    /// Comma-separated fault targets.
    ///
    /// Each is one, minority, majority, all, random, leader[:PARTITION], followers[:PARTITION],
    /// controller, txn-coordinator, group-coordinator, or a node set such as n1+n3. Defaults to
    /// any of the first eight.
    #[arg(long, value_delimiter = ',', value_name = "TARGETS")]
    pub(crate) target: Vec<String>,
    /// Comma-separated network partition shapes.
    ///
    /// Each is isolate-one, halves, majorities-ring, bridge, one-way, leader-from-followers,
    /// leader-from-controllers, clients-from-leader, broker-only or controller-only. Defaults to
    /// all shapes that fit the cluster.
    #[arg(long, visible_alias = "network-partition", value_delimiter = ',', value_name = "SHAPES")]
    pub(crate) partition: Vec<String>,
    /// Inject faults from a script instead of a rotation.
    ///
    /// Example: `5s kill followers:orders-0 as f; 15s heal f`. Use @FILE to read the script from a
    /// file. Scenario steps that inject or heal a fault also work: `5s cut n1 from clients; 9s
    /// reconnect`.
    #[arg(long, value_name = "STEPS|@FILE", conflicts_with_all = ["nemesis", "nemesis_interval", "nemesis_rhythm", "target", "partition"])]
    pub(crate) nemesis_script: Option<String>,
    /// Kill and restart all nodes at once before the final read.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) final_restart: bool,
    /// Run a preferred leader election before the final read.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) final_election: bool,
    /// Add the restart workload.
    ///
    /// Restarts all nodes before the final read, and compares the topics, configs, users, groups
    /// and logs that brokers report before and after.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) compare_after_restart: bool,
    /// Timeout for recovery after all faults are healed.
    #[arg(long, visible_alias = "recovery-timeout", default_value = "60s", value_name = "TIME", value_parser = duration)]
    pub(crate) recovery_limit: Duration,
    /// Performance objective, e.g. `send p99 < 250ms`.
    ///
    /// Applies while no fault is active. The metrics are send, poll, commit, gap (time without an
    /// acknowledged send) and recovery. May be repeated.
    #[arg(long, value_name = "LIMIT", value_parser = crate::plan::slo::parse)]
    pub(crate) slo: Vec<history::SloLimit>,
}

/// Arguments of `test`.
#[derive(Debug, Args)]
pub(crate) struct TestArgs {
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    #[command(flatten)]
    pub(crate) attach: AttachArgs,
    #[command(flatten)]
    pub(crate) hooks: super::hooks::HookArgs,
    #[command(flatten)]
    pub(crate) workload: WorkloadArgs,
    #[command(flatten)]
    pub(crate) client: super::client::ClientArgs,
    #[command(flatten)]
    pub(crate) producer: ProducerArgs,
    #[command(flatten)]
    pub(crate) consumer: ConsumerArgs,
    #[command(flatten)]
    pub(crate) nemesis: NemesisArgs,
    #[command(flatten)]
    pub(crate) allow: allow::AllowArgs,
    /// Seed for all random choices.
    ///
    /// Defaults to a random seed, which is printed and recorded.
    #[arg(long, value_name = "N", help_heading = "Run")]
    pub(crate) seed: Option<u64>,
    /// Randomize the options that are not set explicitly.
    ///
    /// The seed determines configs, clients, faults and fault timing. The report and test.json list
    /// the chosen values.
    #[arg(long, help_heading = "Run")]
    pub(crate) swarm: bool,
    /// Run a stored plan.
    ///
    /// Takes a run's test.json, or the plan object from it. Cannot be combined with flags that
    /// change the plan.
    #[arg(long, value_name = "FILE", help_heading = "Run", conflicts_with = "swarm")]
    pub(crate) plan: Option<PathBuf>,
    /// Print the plan and fault schedule, then exit.
    #[arg(long, help_heading = "Run")]
    pub(crate) print_plan: bool,
    /// Name of the stored run (default: SYSTEM-WORKLOAD).
    #[arg(long, value_name = "NAME", help_heading = "Run")]
    pub(crate) name: Option<String>,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR", help_heading = "Run")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) probing: ProbingArgs,
    /// Keep node data directories even if the run is valid.
    #[arg(long, help_heading = "Run")]
    pub(crate) keep_data: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
