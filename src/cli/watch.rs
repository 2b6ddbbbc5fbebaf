//! Flags of `watch`, and the plan that they describe.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rig::plan::Plan;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::patch::options::{AllowOptions, Config, ProbeOptions, ProducerOptions};
use rig::plan::syntax::durations::duration;
use rig::plan::syntax::flag::GivenFlag;
use rig::process::exit::Failure;
use rig::run::Attachment;
use workloads::{Acks, ConsumerMode};

use super::OutputArgs;
use super::attach::AttachArgs;
use super::pods::PodArgs;
use super::size::size;

/// Arguments of `watch`.
#[derive(Debug, Args)]
#[command(mut_arg("bootstrap_server", |flag| {
    flag.required(true).help("Comma-separated brokers of the cluster").long_help(None)
}))]
// A timeout replaces the producer, which would also stall the healthy partitions.
#[command(mut_arg("delivery_timeout", |flag| flag.default_value("30s")))]
pub(crate) struct WatchArgs {
    /// Stop after this time if not interrupted.
    #[arg(long, alias = "duration", default_value = "31days", value_name = "TIME", value_parser = duration)]
    time_limit: Duration,
    /// Total sends per second (default: 10 per partition, and at least 100).
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Number of partitions (default: two per broker).
    #[arg(long, value_name = "N")]
    partitions: Option<u32>,
    /// Replicas per partition (default: 3, or the number of brokers if there are fewer).
    #[arg(long, value_name = "N")]
    replication_factor: Option<u32>,
    /// Override a config of the topic (repeatable).
    #[arg(long, value_name = "KEY=VALUE|@FILE")]
    topic_config: Vec<Config>,
    /// Shortest time without an acknowledgement that counts as an outage.
    #[arg(long, default_value = "500ms", value_name = "TIME", value_parser = duration)]
    pub(crate) min_outage: Duration,
    /// Address of the Prometheus endpoint (default: 127.0.0.1:9464, or a free port).
    #[arg(long, value_name = "[IP:]PORT", value_parser = listen_address)]
    pub(crate) metrics: Option<SocketAddr>,
    /// Do not serve metrics.
    #[arg(long, conflicts_with = "metrics")]
    pub(crate) no_metrics: bool,
    /// Timeout for each step after Ctrl-C: recovery, closing writes and a stalled final read.
    #[arg(long, alias = "recovery-timeout", default_value = "30s", value_name = "TIME", value_parser = duration)]
    recovery_limit: Duration,
    /// Amount of history to check at a time, which bounds the memory of the final check.
    #[arg(long, default_value = "32MiB", value_name = "SIZE", value_parser = size)]
    pub(crate) check_window: u64,
    /// Name of the stored run.
    #[arg(long, default_value = "watch", value_name = "NAME")]
    name: String,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    attach: AttachArgs,
    #[command(flatten)]
    pub(crate) pods: PodArgs,
    #[command(flatten)]
    producer: ProducerOptions,
    #[command(flatten)]
    allow: AllowOptions,
    #[command(flatten)]
    probing: ProbeOptions,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    match text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>() {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_) => text.parse().map_err(|_| "expected PORT or IP:PORT, such as 0.0.0.0:9464"),
    }
}

impl WatchArgs {
    /// Connects to the cluster, and returns a plan that is sized for it.
    pub(crate) fn connect(&self, given: &[GivenFlag]) -> Result<(Plan, Arc<Attachment>), Failure> {
        let (mut plan, attachment) = self.attach.connect(self.plan()?, given)?;
        plan.nemesis.faults.clear();
        let queue = &mut plan.queue;
        if self.attach.existing_topics.is_empty() {
            queue.partitions_per_topic = self.partitions.unwrap_or(2 * plan.cluster.brokers);
        }
        let default_rate = queue.partitions_per_topic.saturating_mul(10).max(100);
        let sends = f64::from(self.rate.unwrap_or(default_rate));
        let polls = 10.0 + sends / 100.0;
        (queue.rate_per_s, queue.poll_share) = (sends + polls, polls / (sends + polls));
        Ok((plan.resolve()?, attachment))
    }

    fn plan(&self) -> Result<Plan, Failure> {
        if self.attach.existing_topics.len() > 1 {
            return Err(Failure::usage("--existing-topics: `watch` uses one topic"));
        }
        let mut patch = PlanPatch {
            producer: self.producer.clone(),
            verdict: self.allow.clone(),
            probing: self.probing.clone(),
            ..PlanPatch::default()
        };
        patch.run.name = Some(self.name.clone());
        patch.workload.replication_factor = Some(self.replication_factor.unwrap_or(1));
        patch.workload.topic_config = Some(self.topic_config.clone());
        patch.workload.time_limit = Some(self.time_limit);
        patch.nemesis.recovery_limit = Some(self.recovery_limit);
        let mut plan = patch.draft()?;
        let queue = &mut plan.queue;
        if queue.producer.clone().settled().acks == Acks::None {
            return Err(Failure::usage("`watch` measures acknowledgements; use --acks 1 or all"));
        }
        // Find a new leader promptly even if the old one does not respond.
        // The metadata cache would by default expire after three such intervals.
        for (name, ms) in
            [("topic.metadata.refresh.interval.ms", 1_000), ("metadata.max.age.ms", 900_000)]
        {
            queue.producer.extra.entry(name.to_owned()).or_insert_with(|| ms.to_string());
        }
        (queue.topics, queue.producers, queue.consumers) = (vec!["watch".to_owned()], 1, 1);
        // A consumer that seeks to the beginning would reread more the longer the watch runs.
        let consumer = &mut queue.consumer;
        (consumer.reassign_every_ms, consumer.crash_every_ms) = (0, 0);
        (consumer.mode, consumer.static_membership) = (ConsumerMode::Subscribe, false);
        // Limit the prefetch of the final reads. librdkafka needs hundreds of bytes per record.
        for (name, value) in [
            ("queued.min.messages", "20000"),
            ("fetch.queue.backoff.ms", "10"),
            ("fetch.max.bytes", "1048576"),
            ("max.partition.fetch.bytes", "65536"),
        ] {
            consumer.extra.insert(name.to_owned(), value.to_owned());
        }
        Ok(plan)
    }
}
