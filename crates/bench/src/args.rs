//! The command line of `highwater bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use rig::plan::nodes::system::BackendKind;
use rig::plan::syntax::secrets;
use rig::process::output::OutputArgs;

use super::{Measure, RecordSize, WarmUp};

/// Arguments of `bench`.
#[derive(Debug, Args)]
#[command(after_help = "Each trial starts a new cluster per system: three brokers that are \
                        controllers too, replication factor 3, min.insync.replicas 2. Close other \
                        programs, and build with --release.")]
pub struct BenchArgs {
    /// Comma-separated systems to benchmark.
    ///
    /// Each has the syntax of --system, e.g. `kafka:4.1.1` or `highwater@./build`. The first is compared with the others.
    #[arg(long, value_delimiter = ',', default_value = "highwater,kafka", value_name = "NAMES")]
    pub systems: Vec<String>,
    /// Number of trials per system.
    #[arg(long, default_value_t = 3, value_name = "N")]
    pub(crate) rounds: u32,
    /// Comma-separated record sizes for produce and consume.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "100B,1KiB,10KiB",
        value_name = "SIZES",
        value_parser = RecordSize::parse
    )]
    pub(crate) sizes: Vec<RecordSize>,
    /// Measurement time per phase.
    ///
    /// Applies to the produce, consume, fetch and latency phases.
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = rig::plan::syntax::durations::duration)]
    pub duration: Duration,
    /// Warm-up time before each phase.
    ///
    /// With auto, warm-up continues while throughput rises or the JVMs are compiling, for up to
    /// four minutes, and also covers the read phases.
    #[arg(long, default_value = "3s", value_name = "TIME|auto", value_parser = WarmUp::parse)]
    pub warm_up: WarmUp,
    /// Run only these comma-separated measurements.
    #[arg(long, value_enum, value_delimiter = ',', value_name = "MEASURES")]
    pub only: Vec<Measure>,
    /// Partitions per topic.
    #[arg(long, default_value_t = 6, value_name = "N")]
    pub partitions: u32,
    /// Records per second (1 KiB each) in the latency phase.
    #[arg(long, default_value_t = 500, value_name = "N")]
    pub(crate) latency_rate: u32,
    /// Number of leader kills per trial.
    ///
    /// Leaders are killed one at a time. If there are several kills, the last victim is also the
    /// active controller.
    #[arg(long, default_value_t = 3, value_name = "N")]
    pub(crate) kills: u32,
    /// Backend that runs the nodes.
    #[arg(long, value_enum, default_value_t)]
    pub backend: BackendKind,
    /// Override a broker config on all systems (repeatable).
    #[arg(long, value_name = "KEY=VALUE|@FILE", value_parser = secrets::parse_config)]
    pub system_config: Vec<String>,
    /// Keep each system's default timeouts.
    ///
    /// Otherwise timeouts are shortened so that faults take effect quickly.
    #[arg(long)]
    pub(crate) stock_timeouts: bool,
    /// Use the JVM options of Kafka's start scripts.
    ///
    /// Otherwise the heap, garbage collector and JIT compilers are tuned for short runs.
    #[arg(long)]
    pub(crate) stock_jvm: bool,
    /// Kafka distribution, archive or checkout to use.
    ///
    /// Defaults to `KAFKA_HOME`, unless `kafka:VERSION` selects a different version.
    #[arg(long, value_name = "DIR")]
    pub kafka_home: Option<PathBuf>,
    /// Image for the docker backend, e.g. apache/kafka:4.1.1.
    #[arg(long, value_name = "IMAGE")]
    pub(crate) kafka_image: Option<String>,
    /// Timeout for cluster startup.
    #[arg(long, default_value = "120s", value_name = "TIME", value_parser = rig::plan::syntax::durations::duration)]
    pub(crate) ready_limit: Duration,
    /// Seed for payloads and cluster IDs.
    ///
    /// Defaults to a random seed, which is recorded.
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Store the results in DIR/bench/TIMESTAMP.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub results: PathBuf,
    /// Also write the JSON result to this file.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub against: AgainstArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Options for comparing a benchmark with a baseline.
#[derive(Debug, Args)]
#[command(next_help_heading = "Campaign (comparison)")]
pub struct AgainstArgs {
    /// Compare each metric with an earlier benchmark.
    ///
    /// Takes its bench.json, or the directory that contains it.
    #[arg(long, value_name = "OLD")]
    pub against: Option<PathBuf>,
    /// Compare this stored result instead of measuring.
    ///
    /// The baseline is given with --against.
    #[arg(
        long,
        value_name = "NEW",
        requires = "against",
        conflicts_with_all = [
            "systems", "rounds", "sizes", "duration", "warm_up", "only", "partitions",
            "latency_rate", "kills", "backend", "system_config", "stock_timeouts", "stock_jvm",
            "kafka_image", "ready_limit", "seed", "results", "out",
        ]
    )]
    pub compare: Option<PathBuf>,
    /// Exit with code 1 on a regression larger than this.
    ///
    /// Changes within measurement noise do not count.
    #[arg(long, value_name = "PERCENT", requires = "against", value_parser = percent)]
    pub fail_if_worse: Option<f64>,
}

/// Parses `5` or `5%`.
fn percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').unwrap_or(text).parse().ok();
    number
        .filter(|percent: &f64| percent.is_finite() && *percent >= 0.0)
        .ok_or_else(|| "expected a percentage such as 5; 0 allows no regression".to_owned())
}
