//! Command-line definitions. `plan.rs` validates the arguments and converts them to a plan.

mod allow;
mod bench;
mod cluster;
pub(crate) mod commands;
mod compare;
mod given;
mod histories;
mod hunt;
mod nightly;
mod prove;
mod replay;
mod report;
mod scenario;
mod size;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValue;
use clap::{Args, Parser, Subcommand, ValueEnum};
use tracing_subscriber::filter::Targets;

pub(crate) use self::bench::{AgainstArgs, BenchArgs};
pub(crate) use self::cluster::{ClusterCommand, ClusterExecArgs, ClusterUpArgs};
pub(crate) use self::compare::CompareArgs;
pub(crate) use self::given::{GivenFlag, given_flags};
pub(crate) use self::histories::{CheckArgs, ExplainArgs, ExportArgs, ImportArgs, SourceFormat};
pub(crate) use self::hunt::HuntArgs;
pub(crate) use self::nightly::{NightlyArgs, NightlyCommand};
pub(crate) use self::prove::ProveArgs;
pub(crate) use self::replay::{AgainArgs, By, ReplayArgs, ShrinkArgs};
pub(crate) use self::report::{ReportArgs, ServeArgs};
pub(crate) use self::scenario::{ScenarioArgs, ScenarioCommand};
use crate::plan::probing::ProbingArgs;
use crate::plan::system::BackendKind;
use crate::report::offset_events::KeyOffset;

/// Injects faults into Kafka-compatible clusters and checks their guarantees.
#[derive(Debug, Parser)]
#[command(name = "highwater", version, about, max_term_width = 100)]
#[command(after_help = "Exit codes: 0 valid, 1 invalid, 2 unknown, 64 usage, 65 bad input data, \
                        69 cluster not available, 70 internal error.")]
pub(crate) struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a workload, inject faults and check the history.
    #[command(alias = "run")]
    Test(Box<TestArgs>),
    /// Check a stored history.
    ///
    /// Computes the same verdict as the original run, from the history file alone.
    Check(CheckArgs),
    /// Explain how a record was lost.
    ///
    /// Shows which replicas had the record, which faults were active, and the root cause.
    Explain(ExplainArgs),
    /// Rerun a stored run and report how often its anomalies reproduce.
    Replay(Box<ReplayArgs>),
    /// Minimize a failing run to the smallest scenario that reproduces it.
    Shrink(Box<ShrinkArgs>),
    /// Convert another tool's history to Highwater's format.
    ///
    /// Reads Jepsen histories, the output of Kafka's verifiable clients, and records extracted from
    /// application logs.
    Import(ImportArgs),
    /// Convert a history to another tool's format.
    Export(ExportArgs),
    /// List stored runs with their verdicts.
    #[command(aliases = ["list", "ls"])]
    Runs(RunsArgs),
    /// Print the report of a stored run.
    Show(ShowArgs),
    /// Generate the HTML report or an SVG chart of a stored run.
    Report(ReportArgs),
    /// Browse runs, nightlies, comparisons and live progress over HTTP.
    Serve(ServeArgs),
    /// Start, inspect and stop a cluster for manual testing.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Run one node of the in-repo broker until SIGTERM or SIGINT.
    Broker(BrokerArgs),
    /// Build the images of the docker backend.
    #[command(subcommand)]
    Image(ImageCommand),
    /// Run scripted incidents and check for the expected verdict.
    #[command(subcommand)]
    Scenario(ScenarioCommand),
    /// Verify that seeded bugs in the in-repo broker are detected.
    ///
    /// Enables one bug at a time. Exits with 0 if every bug was detected and every control run was
    /// clean, and with 1 otherwise.
    Prove(Box<ProveArgs>),
    /// Search for violations with many short, randomized runs.
    ///
    /// Runs execute concurrently, and each derives its configs, clients and faults from its seed.
    /// Accepts all flags of `test`. Options you set stay fixed; the rest are randomized.
    Hunt(Box<HuntArgs>),
    /// Run a test suite within a time budget and report what changed.
    ///
    /// Recent failures run first. The summary starts with the changes since earlier nightlies.
    Nightly(Box<NightlyArgs>),
    /// Compare behavior and performance across systems or stored runs.
    ///
    /// Runs the same plan on each system, unless stored runs are given. Accepts all flags of
    /// `test`.
    Compare(Box<CompareArgs>),
    /// Benchmark systems against each other.
    ///
    /// The systems alternate within one run, on the same machine and with the same configs.
    Bench(Box<BenchArgs>),
    /// Print a shell completion script.
    ///
    /// Example: `highwater completions bash >
    /// ~/.local/share/bash-completion/completions/highwater`.
    Completions {
        /// Target shell.
        shell: clap_complete::Shell,
    },
    /// Generate a man page for each command.
    Manual {
        /// Output directory.
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
    /// List the faults and their availability on this host.
    Nemeses,
    /// List the workloads and their availability on this host.
    Workloads,
}

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Human,
    /// One JSON document on standard output.
    Json,
}

/// Options for the system under test and its backend.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct ClusterArgs {
    /// System under test: highwater, kafka or kafka:VERSION.
    ///
    /// The highwater system is the in-repo broker.
    #[arg(long, default_value = "highwater", value_name = "NAME[:VERSION]")]
    pub(crate) system: String,
    /// Backend that runs the nodes.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) backend: BackendKind,
    /// Number of brokers.
    #[arg(long, default_value_t = 3, value_name = "N")]
    pub(crate) brokers: u32,
    /// Number of dedicated controllers.
    ///
    /// With 0, the first brokers also act as controllers.
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub(crate) controllers: u32,
    /// Override a config on every node (repeatable).
    ///
    /// Example: unclean.leader.election.enable=true.
    #[arg(long, value_name = "KEY=VALUE")]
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
    /// Timeout for cluster startup.
    ///
    /// The cluster is ready when every broker is registered and every test partition has a full
    /// ISR.
    #[arg(long, default_value = "120s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) ready_limit: Duration,
}

/// Workload options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Workload")]
pub(crate) struct WorkloadArgs {
    /// Workload to run.
    ///
    /// See `highwater workloads` for the list.
    #[arg(long, default_value = "queue", value_name = "NAME")]
    pub(crate) workload: String,
    /// Duration of the workload and faults.
    #[arg(long, alias = "duration", default_value = "60s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) time_limit: Duration,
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
    /// Also run the log, group and admin workloads.
    ///
    /// Adds topics, groups and users, and clients that read from arbitrary offsets and timestamps,
    /// delete, compact and alter configs.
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
    #[arg(long, default_value = "5ms", value_name = "TIME", value_parser = crate::plan::durations::duration)]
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
    /// A send that gets no response in this time is recorded as indeterminate (`info`).
    #[arg(long, default_value = "3s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) delivery_timeout: Duration,
    /// Minimum record value size in bytes.
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u32).range(..=900_000))]
    pub(crate) value_bytes: u32,
    /// Compression codec.
    #[arg(long, default_value = "none", value_parser = ["none", "gzip", "snappy", "lz4"])]
    pub(crate) compression: String,
    /// Set a librdkafka producer config (repeatable).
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
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) reassign_every: Duration,
    /// Mean time between crashes of a consumer.
    ///
    /// Use 0s to disable them.
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) crash_every: Duration,
    /// Use static group membership.
    ///
    /// Sets group.instance.id, so a crashed member keeps its partitions until its session expires.
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub(crate) static_members: bool,
    /// Set a librdkafka consumer config (repeatable).
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) consumer_config: Vec<String>,
}

/// Fault injection options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Nemesis")]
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
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) nemesis_interval: Duration,
    /// Fault timing pattern.
    ///
    /// With steady, one fault starts per interval. With bursts, several start almost at once,
    /// followed by a quiet period. With incidents, faults target the replicas of one partition, and
    /// each starts as soon as the previous one has taken effect.
    #[arg(long, default_value = "steady", value_parser = ["steady", "bursts", "incidents"])]
    pub(crate) nemesis_rhythm: String,
    /// Comma-separated fault targets.
    ///
    /// Each is one, minority, majority, all, random, leader[:PARTITION], followers[:PARTITION],
    /// controller, or a node set such as n1+n3. Defaults to any of these.
    #[arg(long, value_delimiter = ',', value_name = "TARGETS")]
    pub(crate) target: Vec<String>,
    /// Comma-separated network partition shapes.
    ///
    /// Each is isolate-one, halves, majorities-ring, bridge, one-way, leader-from-followers,
    /// leader-from-controllers, clients-from-leader, broker-only or controller-only. Defaults to
    /// all shapes that fit the cluster.
    #[arg(long, value_delimiter = ',', value_name = "SHAPES")]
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
    /// Check that cluster state survives a full restart.
    ///
    /// Restarts all nodes before the final read, and compares the topics, configs, users, groups
    /// and logs that brokers report before and after.
    #[arg(long, num_args = 0..=1, default_value_t = false, default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) compare_after_restart: bool,
    /// Timeout for recovery after all faults are healed.
    #[arg(long, default_value = "60s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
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
    pub(crate) workload: WorkloadArgs,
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

/// Output options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Output")]
pub(crate) struct OutputArgs {
    /// Print only the verdict.
    #[arg(long, short, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
    /// Print more progress details (-vv for all).
    #[arg(long, short, action = clap::ArgAction::Count)]
    pub(crate) verbose: u8,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Arguments of `runs`.
#[derive(Debug, Args)]
pub(crate) struct RunsArgs {
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Arguments of `show`.
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Run directory, NAME/TIMESTAMP, NAME or `latest`.
    ///
    /// NAME selects the latest run with that name.
    #[arg(default_value = "latest")]
    pub(crate) run: String,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Show all stored examples instead of two per anomaly.
    #[arg(long, conflicts_with = "at")]
    pub(crate) all: bool,
    /// Show the events for one offset, e.g. orders-0@123.
    ///
    /// Replaces the verdict with the sends and reads of the offset, and the time at which each
    /// replica passed it.
    #[arg(long, value_name = "KEY@OFFSET")]
    pub(crate) at: Option<KeyOffset>,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Commands for images.
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Build the base image and the image of the system.
    Build(ImageBuildArgs),
}

/// Arguments of `broker`.
#[derive(Debug, Args)]
pub(crate) struct BrokerArgs {
    /// Properties file with Kafka config names.
    ///
    /// See docs/broker.md.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
}

/// Arguments of `image build`.
#[derive(Debug, Args)]
pub(crate) struct ImageBuildArgs {
    /// System to build for: highwater, kafka, or kafka:VERSION.
    #[arg(long, default_value = "kafka", value_name = "NAME[:VERSION]")]
    pub(crate) system: String,
    /// Unpacked Kafka distribution to use.
    ///
    /// The directory must contain libs/. Defaults to `KAFKA_HOME`, unless `kafka:VERSION` selects a
    /// different version.
    #[arg(long, value_name = "DIR")]
    pub(crate) kafka_home: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn cli_definition_passes_clap_assertions() {
        Cli::command().debug_assert();
    }
}
