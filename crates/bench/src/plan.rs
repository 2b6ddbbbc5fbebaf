//! The serializable benchmark plan, built from the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::probe::TopicSpec;
use history::Capability;
use rig::plan::options::patch::options::{ClusterOptions, Config};
use rig::plan::{ClusterPlan, fresh_seed};
use rig::process::exit::Failure;
use serde::Serialize;

use super::args::BenchArgs;
use super::metric::Measure;
use super::record_size::RecordSize;
use super::warm_up::WarmUp;

/// Brokers per cluster. Each is also a controller.
const BROKERS: u32 = 3;
pub(crate) const REPLICATION_FACTOR: i16 = 3;
/// Record payload size in the latency phase.
pub(crate) const LATENCY_RECORD_BYTES: u32 = 1024;
/// Upper bound for duration flags.
const LONGEST: Duration = Duration::from_secs(3600);

/// A system to benchmark.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SystemPlan {
    /// The name given on the command line.
    pub label: String,
    pub cluster: ClusterPlan,
}

/// The configuration of a benchmark run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BenchPlan {
    /// Seed for payloads and cluster IDs.
    pub seed: u64,
    /// Systems to measure. The first is compared with each of the others.
    pub systems: Vec<SystemPlan>,
    /// Trials per system.
    pub(crate) rounds: u32,
    pub measures: BTreeSet<Measure>,
    /// Record sizes for the produce and consume phases, in the order given.
    pub(crate) sizes: Vec<RecordSize>,
    /// Measurement time of the produce and latency phases.
    pub(crate) duration_ms: u64,
    /// Fixed warm-up time before those phases.
    pub(crate) warm_up_ms: u64,
    /// Whether to warm up until performance stops improving.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) warms_until_steady: bool,
    /// Partitions per topic.
    pub partitions: u32,
    pub replication_factor: i16,
    pub topic_config: BTreeMap<String, String>,
    /// Records per second in the latency phase.
    pub(crate) latency_rate_per_s: u32,
    /// Record payload size in the latency phase.
    pub(crate) latency_record_bytes: u32,
    /// Leaders killed per trial.
    pub(crate) kills: u32,
}

/// Returns the measurements in `only`, or by default all that every system supports, except
/// `scale`, which takes minutes.
fn measures(only: &[Measure], systems: &[SystemPlan]) -> Result<BTreeSet<Measure>, Failure> {
    let needed = Capability::Transactions;
    let lacking = systems.iter().find(|it| !it.cluster.system.supports(needed));
    match (only, lacking) {
        ([], _) => {
            let is_default = |it: &Measure| match it {
                Measure::Scale => false,
                Measure::Transactions => lacking.is_none(),
                _ => true,
            };
            Ok(Measure::ALL.into_iter().filter(is_default).collect())
        }
        (_, Some(system)) if only.contains(&Measure::Transactions) => Err(Failure::usage(format!(
            "--only transactions needs the capability {needed}, which {} lacks",
            system.label
        ))),
        _ => Ok(only.iter().copied().collect()),
    }
}

impl BenchPlan {
    /// Validates the command line and builds the plan.
    ///
    /// # Errors
    /// Returns a usage error that names the flag and its valid values.
    pub fn from_args(args: &BenchArgs) -> Result<Self, Failure> {
        for (flag, value, least, most) in [
            ("--rounds", args.rounds, 1, 1000),
            ("--partitions", args.partitions, 1, 1000),
            ("--latency-rate", args.latency_rate, 1, 20_000),
            ("--kills", args.kills, 1, 100),
        ] {
            if !(least..=most).contains(&value) {
                return Err(Failure::usage(format!(
                    "{flag} {value}: must be from {least} to {most}"
                )));
            }
        }
        let systems = args
            .systems
            .iter()
            .map(|system| {
                let label = system.trim().to_owned();
                ClusterPlan::from_args(&cluster_args(args, &label))
                    .map(|cluster| SystemPlan { label, cluster })
            })
            .collect::<Result<Vec<_>, _>>()?;
        for (flag, twice) in [
            ("--systems", twice(systems.iter().map(|system| &system.label)).cloned()),
            ("--sizes", twice(&args.sizes).map(ToString::to_string)),
        ] {
            if let Some(twice) = twice {
                return Err(Failure::usage(format!("{flag}: {twice} is given twice")));
            }
        }
        Ok(Self {
            seed: args.seed.unwrap_or_else(fresh_seed),
            measures: measures(&args.only, &systems)?,
            systems,
            rounds: args.rounds,
            sizes: args.sizes.clone(),
            duration_ms: millis("--duration", args.duration, 100)?,
            warm_up_ms: match args.warm_up {
                WarmUp::For(time) => millis("--warm-up", time, 0)?,
                WarmUp::UntilSteady => 0,
            },
            warms_until_steady: args.warm_up == WarmUp::UntilSteady,
            partitions: args.partitions,
            replication_factor: REPLICATION_FACTOR,
            topic_config: topic_config(),
            latency_rate_per_s: args.latency_rate,
            latency_record_bytes: LATENCY_RECORD_BYTES,
            kills: args.kills,
        })
    }

    pub(crate) fn topic_spec(&self, name: &str, partitions: i32) -> TopicSpec {
        TopicSpec {
            name: name.to_owned(),
            partitions,
            replication_factor: self.replication_factor,
            config: self.topic_config.clone(),
        }
    }

    pub(crate) fn duration(&self) -> Duration {
        Duration::from_millis(self.duration_ms)
    }

    pub(crate) fn warm_up(&self) -> Duration {
        Duration::from_millis(self.warm_up_ms)
    }
}

/// Returns the equivalent cluster arguments of `highwater test`.
fn cluster_args(args: &BenchArgs, system: &str) -> ClusterOptions {
    ClusterOptions {
        system: Some(system.to_owned()),
        backend: Some(args.backend),
        brokers: Some(BROKERS),
        system_config: Some(args.system_config.iter().cloned().map(Config).collect()),
        stock_timeouts: Some(args.stock_timeouts),
        stock_jvm: Some(args.stock_jvm),
        kafka_home: args.kafka_home.clone(),
        kafka_image: args.kafka_image.clone(),
        ready_limit: Some(args.ready_limit),
        ..ClusterOptions::default()
    }
}

/// Returns the topic config, with Kafka's default segment size. Fault tests roll segments every few
/// seconds, which would dominate a benchmark.
fn topic_config() -> BTreeMap<String, String> {
    [("min.insync.replicas", "2"), ("segment.bytes", "1073741824")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

fn twice<T: Ord>(items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut seen = BTreeSet::new();
    items.into_iter().find_map(|item| seen.replace(item))
}

fn millis(flag: &str, time: Duration, least_ms: u64) -> Result<u64, Failure> {
    match u64::try_from(time.as_millis()) {
        Ok(ms) if ms >= least_ms && time <= LONGEST => Ok(ms),
        _ => Err(Failure::usage(format!(
            "{flag}: must be from {least_ms}ms to {}",
            humantime::format_duration(LONGEST)
        ))),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use clap::Parser;
    use rig::process::exit::Exit;

    use super::*;

    pub(crate) fn plan(flags: &str) -> Result<BenchPlan, Failure> {
        #[derive(Parser)]
        struct Command {
            #[command(flatten)]
            args: BenchArgs,
        }
        let words = ["bench"].into_iter().chain(flags.split_whitespace());
        BenchPlan::from_args(&Command::try_parse_from(words).unwrap().args)
    }

    #[test]
    fn every_system_gets_the_same_cluster() {
        let plan = plan("--systems kafka,kafka:4.1.1 --rounds 2 --only memory,produce").unwrap();
        let [one, other] = plan.systems.as_slice() else { panic!("two systems") };
        assert_eq!((one.label.as_str(), other.label.as_str()), ("kafka", "kafka:4.1.1"));
        let mut same = other.cluster.clone();
        same.version.clone_from(&one.cluster.version);
        same.build.clone_from(&one.cluster.build);
        assert_eq!(one.cluster, same);
        assert_eq!((one.cluster.brokers, one.cluster.controllers), (3, 0));
        assert_eq!(plan.measures, [Measure::Memory, Measure::Produce].into());
        assert_eq!(plan.topic_config["min.insync.replicas"], "2");
        let json = serde_json::to_value(&plan).unwrap();
        assert_eq!(json["sizes"], serde_json::json!(["100B", "1KiB", "10KiB"]));
        assert_eq!(json["measures"], serde_json::json!(["memory", "produce"]));
    }

    #[test]
    fn all_measures_but_scale_are_selected_by_default() {
        let plan = plan("--systems kafka").unwrap();
        assert!(plan.measures.iter().eq(&Measure::ALL[..8]));
    }

    #[test]
    fn invalid_flags_are_rejected_with_usage_error() {
        for (flags, said) in [
            ("--systems rabbit", "unknown system `rabbit`"),
            ("--systems kafka,kafka", "--systems: kafka is given twice"),
            ("--systems kafka --sizes 1KiB,1024B", "--sizes: 1KiB is given twice"),
            ("--systems kafka --rounds 0", "--rounds 0: must be from 1"),
            ("--systems kafka --duration 10ms", "--duration: must be from 100ms to 1h"),
            ("--systems kafka --kafka-image a/b:1", "needs --backend docker"),
        ] {
            let failure = plan(flags).unwrap_err();
            assert_eq!(failure.exit, Exit::Usage);
            assert!(failure.message.contains(said), "{flags}: {}", failure.message);
        }
    }
}
