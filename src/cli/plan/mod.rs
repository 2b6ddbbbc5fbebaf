//! Converts the flags of `test` to a plan.

use std::path::Path;
use std::time::Duration;

use clap::Parser as _;
use nemesis::{Rhythm, Step};
use workloads::{Acks, Compression, ConsumerMode, ConsumerPlan, ProducerPlan};

use super::test::{ConsumerArgs, NemesisArgs, ProducerArgs, ReleaseArgs, WorkloadArgs};
use super::{Cli, ClusterArgs, Command, GivenFlag, TestArgs};
use crate::plan::durations::{millis, millis_or_zero, small_millis};
use crate::plan::features::{UpgradePlan, executable};
use crate::plan::probing::Probing;
use crate::plan::swarm::{Environment, draw};
use crate::plan::system::{KafkaHome, SystemChoice};
use crate::plan::{ClusterPlan, Plan, all_faults, fresh_seed, node_log, pairs};
use crate::process::exit::Failure;
use crate::process::text_file::written_text;

impl ClusterPlan {
    /// Validates the cluster flags and builds the plan.
    pub(crate) fn from_args(args: &ClusterArgs) -> Result<Self, Failure> {
        let mut cluster = Self::default();
        Flags::All.apply_cluster(args, &mut cluster)?;
        Ok(cluster)
    }
}

impl ReleaseArgs {
    /// Applies the flags that are set to `plan`.
    pub(super) fn apply(&self, plan: &mut ClusterPlan) -> Result<(), Failure> {
        if let Some(path) = &self.program {
            plan.program = Some(executable("--program", path)?);
        }
        if let Some(target) = &self.upgrade_to {
            plan.upgrade = Some(UpgradePlan::parse(target, plan)?);
        }
        Ok(())
    }
}

impl Plan {
    /// Validates the command line and builds the plan.
    pub(crate) fn from_args(args: &TestArgs) -> Result<Self, Failure> {
        args.attach.reject()?;
        let mut plan = unresolved_plan(args)?;
        if args.name.is_none() {
            plan.name = format!("{}-{}", plan.cluster.system, plan.workload.replace(',', "-"));
        }
        plan.resolve()
    }
}

/// Builds a plan without checking it against the cluster, whose size may not be known yet.
pub(crate) fn unresolved_plan(args: &TestArgs) -> Result<Plan, Failure> {
    Flags::All.apply(args, Plan::default())
}

/// Builds the producers' part of a plan.
pub(super) fn producer_plan(args: &ProducerArgs) -> Result<ProducerPlan, Failure> {
    let mut plan = ProducerPlan::default();
    Flags::All.apply_producer(args, &mut plan).map(|()| plan)
}

/// Applies the flags in `given` to `plan`. The defaults of other flags do not change it.
pub(crate) fn override_plan(
    plan: Plan,
    args: &TestArgs,
    given: &[GivenFlag],
) -> Result<Plan, Failure> {
    args.attach.reject()?;
    Flags::Given(given).apply(args, plan)?.resolve()
}

/// Builds a randomized plan. The flags in `given` take precedence.
pub(crate) fn swarm_plan(args: &TestArgs, given: &[GivenFlag]) -> Result<Plan, Failure> {
    let seed = args.seed.unwrap_or_else(fresh_seed);
    let cluster = ClusterPlan::from_args(&args.cluster)?;
    let brokers = given.iter().any(|flag| flag.name == "brokers").then_some(cluster.brokers);
    // Include the faults that only need a flag, which can be randomized too.
    let mut equipped = ClusterPlan { controllers: 1, ..cluster.clone() };
    equipped.features.log_dirs = Some(2);
    if equipped.check_features().is_err() {
        equipped.features = cluster.features;
    }
    let faults = all_faults(&equipped).0;
    let environment =
        Environment { system: cluster.system, version: cluster.version, brokers, faults };
    let drawn = draw(seed, &environment, given);
    let mut plan = Plan::from_args(&parse_test_args(&drawn, given)?)?;
    plan.seed = seed;
    plan.drawn = drawn.iter().flat_map(GivenFlag::words).collect();
    Ok(plan)
}

/// Parses the generated and the given flags as one command line.
fn parse_test_args(drawn: &[GivenFlag], given: &[GivenFlag]) -> Result<TestArgs, Failure> {
    let words = drawn.iter().chain(given).flat_map(GivenFlag::words);
    let line = ["highwater", "test"].map(str::to_owned).into_iter().chain(words);
    match Cli::try_parse_from(line).map(|cli| cli.command) {
        Ok(Command::Test(args)) => Ok(*args),
        Ok(_) => Err(Failure::internal("the randomized flags are not flags of `test`")),
        Err(error) => Err(Failure::internal(format!("the randomized flags are invalid: {error}"))),
    }
}

/// Selects the flags that are applied to a plan.
#[derive(Clone, Copy)]
enum Flags<'a> {
    /// Every flag, with its default value if the user did not set it.
    All,
    Given(&'a [GivenFlag]),
}

impl Flags<'_> {
    fn contains(self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Given(given) => given.iter().any(|flag| flag.name == name),
        }
    }

    fn set<T>(self, name: &str, field: &mut T, value: T) {
        if self.contains(name) {
            *field = value;
        }
    }

    fn set_millis(self, name: &str, field: &mut u64, value: Duration) -> Result<(), Failure> {
        self.set(name, field, millis(&format!("--{name}"), value)?);
        Ok(())
    }

    fn apply(self, args: &TestArgs, mut plan: Plan) -> Result<Plan, Failure> {
        self.apply_cluster(&args.cluster, &mut plan.cluster)?;
        self.apply_workload(&args.workload, &mut plan)?;
        self.apply_producer(&args.producer, &mut plan.queue.producer)?;
        self.apply_consumer(&args.consumer, &mut plan.queue.consumer)?;
        self.apply_nemesis(&args.nemesis, &mut plan)?;
        let probing = Probing::from_args(&args.probing, Duration::from_secs(1))?;
        self.set("probe-interval", &mut plan.probing.interval_ms, probing.interval_ms);
        self.set("probe-jitter", &mut plan.probing.jitter_percent, probing.jitter_percent);
        self.set("swarm", &mut plan.queue.keeps_acknowledged, args.swarm);
        self.set("client", &mut plan.client, args.client.choice.clone());
        self.set("allow", &mut plan.allow, args.allow.names.clone());
        self.set("keep-data", &mut plan.keep_data, args.keep_data);
        plan.seed = args.seed.unwrap_or(plan.seed);
        if let Some(name) = &args.name {
            plan.name.clone_from(name);
        }
        Ok(plan)
    }

    fn apply_cluster(self, args: &ClusterArgs, plan: &mut ClusterPlan) -> Result<(), Failure> {
        self.set("backend", &mut plan.backend, args.backend);
        if self.contains("system") || self.contains("kafka-home") {
            let name = if self.contains("system") { &args.system } else { plan.system.name() };
            let home = KafkaHome::from_flag_or_env(args.kafka_home.as_deref());
            let choice = SystemChoice::for_backend(name, home, plan.backend)?;
            (plan.system, plan.version) = (choice.system, choice.version);
            (plan.kafka_home, plan.kafka_image, plan.node_log) = (choice.kafka_home, None, None);
            (plan.program, plan.upgrade) = (None, None);
        }
        let topology = plan.system.definition().topology();
        plan.brokers = args.brokers.unwrap_or(plan.brokers.min(topology.max_brokers));
        if !topology.has_controllers {
            plan.controllers = 0;
        }
        self.set("controllers", &mut plan.controllers, args.controllers);
        self.set("stock-timeouts", &mut plan.stock_timeouts, args.stock_timeouts);
        self.set("stock-jvm", &mut plan.stock_jvm, args.stock_jvm);
        self.set("kafka-image", &mut plan.kafka_image, args.kafka_image.clone());
        self.set("node-log", &mut plan.node_log, node_log(plan.system, args.node_log.as_ref())?);
        self.set_millis("ready-limit", &mut plan.ready_limit_ms, args.ready_limit)?;
        let features = &mut plan.features;
        self.set("follower-reads", &mut features.follower_reads, args.follower_reads);
        self.set(
            "log-dirs",
            &mut features.log_dirs,
            Some(args.log_dirs).filter(|count| *count != 1),
        );
        self.set("tiered-storage", &mut features.tiered_storage, args.tiered_storage);
        args.releases.apply(plan)?;
        if let Some(upgrade) = &mut plan.upgrade {
            self.set("rollback", &mut upgrade.rolls_back, args.rollback);
        }
        plan.system_config.extend(pairs("--system-config", &args.system_config)?);
        plan.validate()
    }

    fn apply_workload(self, args: &WorkloadArgs, plan: &mut Plan) -> Result<(), Failure> {
        let names: Vec<&str> = args.workload.iter().map(|name| name.trim()).collect();
        self.set("workload", &mut plan.workload, names.join(","));
        if let Some(warm_up) = args.warm_up {
            plan.warm_up_ms = millis_or_zero("--warm-up", warm_up)?;
        }
        self.set_millis("time-limit", &mut plan.time_limit_ms, args.time_limit)?;
        plan.replication_factor =
            args.replication_factor.unwrap_or(plan.replication_factor.min(plan.cluster.brokers));
        plan.topic_config.extend(pairs("--topic-config", &args.topic_config)?);
        self.set("vary-records", &mut plan.vary_records, args.vary_records);
        let queue = &mut plan.queue;
        self.set("topics", &mut queue.topics, args.topics.clone());
        self.set("partitions", &mut queue.partitions_per_topic, args.partitions);
        self.set("producers", &mut queue.producers, args.producers());
        self.set("pipelined-producers", &mut queue.pipelined_producers, args.pipelined_producers);
        self.set("extra-topics", &mut queue.extra_topics, args.extra_topics);
        self.set("consumers", &mut queue.consumers, args.consumers);
        self.set("rate", &mut queue.rate_per_s, args.rate);
        self.set("poll-share", &mut queue.poll_share, args.poll_share);
        Ok(())
    }

    fn apply_producer(self, args: &ProducerArgs, plan: &mut ProducerPlan) -> Result<(), Failure> {
        // First move configs such as `acks=1` from `extra` to their fields, so that flags can
        // override them.
        *plan = plan.clone().settled();
        let acks = match args.acks.as_str() {
            "0" => Acks::None,
            "1" => Acks::Leader,
            _ => Acks::All,
        };
        let compression = match args.compression.as_str() {
            "gzip" => Compression::Gzip,
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4,
            _ => Compression::None,
        };
        let timeout_ms = small_millis("--delivery-timeout", args.delivery_timeout)?;
        self.set("acks", &mut plan.acks, acks);
        self.set("idempotence", &mut plan.idempotence, args.idempotence);
        self.set("linger", &mut plan.linger_ms, small_millis("--linger", args.linger)?);
        self.set("retries", &mut plan.retries, args.retries);
        self.set("max-in-flight", &mut plan.max_in_flight, args.max_in_flight);
        self.set("delivery-timeout", &mut plan.delivery_timeout_ms, timeout_ms);
        self.set("compression", &mut plan.compression, compression);
        // `Compression` is a public, exhaustive enum without this codec.
        if args.compression == "zstd" {
            plan.extra.insert("compression.type".to_owned(), args.compression.clone());
        } else if self.contains("compression") {
            plan.extra.remove("compression.type");
        }
        self.set("value-bytes", &mut plan.value_bytes, args.value_bytes);
        plan.extra.extend(pairs("--producer-config", &args.producer_config)?);
        Ok(())
    }

    fn apply_consumer(self, args: &ConsumerArgs, plan: &mut ConsumerPlan) -> Result<(), Failure> {
        let mode = match args.consumer_mode.as_str() {
            "assign" => ConsumerMode::Assign,
            "subscribe" => ConsumerMode::Subscribe,
            _ => ConsumerMode::Mixed,
        };
        let reassign_ms = millis_or_zero("--reassign-every", args.reassign_every)?;
        let crash_ms = millis_or_zero("--crash-every", args.crash_every)?;
        self.set("consumer-mode", &mut plan.mode, mode);
        self.set("commits", &mut plan.commits, args.commits);
        self.set("static-members", &mut plan.static_membership, args.static_members);
        self.set("reassign-every", &mut plan.reassign_every_ms, reassign_ms);
        self.set("crash-every", &mut plan.crash_every_ms, crash_ms);
        plan.extra.extend(pairs("--consumer-config", &args.consumer_config)?);
        Ok(())
    }

    fn apply_nemesis(self, args: &NemesisArgs, plan: &mut Plan) -> Result<(), Failure> {
        let nemesis = &mut plan.nemesis;
        if self.contains("nemesis") || self.contains("nemesis-script") {
            nemesis.faults.clear();
            nemesis.left_out.clear();
            nemesis.partitions.clear();
            nemesis.script.clear();
            if let Some(script) = &args.nemesis_script {
                nemesis.script = read_script(script)?;
                nemesis.rhythm = Rhythm::Steady;
            } else if args.nemesis.iter().any(|name| name.trim() == "all") {
                (nemesis.faults, nemesis.left_out) = all_faults(&plan.cluster);
            } else if args.nemesis != ["none"] {
                nemesis.faults = parse_all(&args.nemesis)?;
            }
        }
        let rhythm = match args.nemesis_rhythm.as_str() {
            "bursts" => Rhythm::Bursts,
            "incidents" => Rhythm::Incidents,
            _ => Rhythm::Steady,
        };
        self.set("nemesis-rhythm", &mut nemesis.rhythm, rhythm);
        self.set("target", &mut nemesis.targets, parse_all(&args.target)?);
        self.set("partition", &mut nemesis.partitions, parse_all(&args.partition)?);
        self.set_millis("nemesis-interval", &mut nemesis.interval_ms, args.nemesis_interval)?;
        self.set_millis("recovery-limit", &mut plan.recovery_limit_ms, args.recovery_limit)?;
        let triggers = args
            .nemesis_trigger
            .iter()
            .flat_map(|name| serde_json::from_value(name.as_str().into()));
        self.set("nemesis-trigger", &mut plan.triggers, triggers.collect());
        self.set("pause-writes", &mut plan.pause_writes, args.pause_writes);
        self.set("slo", &mut plan.slos, args.slo.clone());
        let steps = &mut plan.last_steps;
        self.set("final-restart", &mut steps.final_restart, args.final_restart);
        self.set("final-election", &mut steps.final_election, args.final_election);
        self.set(
            "compare-after-restart",
            &mut steps.compare_after_restart,
            args.compare_after_restart,
        );
        Ok(())
    }
}

/// Parses the value of `--nemesis-script`: steps, or `@FILE`.
fn read_script(script: &str) -> Result<Vec<Step>, Failure> {
    let text = match script.strip_prefix('@') {
        Some(path) => written_text(Path::new(path))
            .map_err(|error| Failure::usage(format!("--nemesis-script {script}: {error}")))?,
        None => script.to_owned(),
    };
    let steps = nemesis::parse_script(&text)
        .map_err(|error| Failure::usage(format!("--nemesis-script: {error}")))?;
    if steps.is_empty() {
        return Err(Failure::usage(
            "--nemesis-script has no steps; use --nemesis none for no faults",
        ));
    }
    Ok(steps)
}

fn parse_all<T: std::str::FromStr<Err = String>>(texts: &[String]) -> Result<Vec<T>, Failure> {
    texts
        .iter()
        .map(|text| text.trim().parse().map_err(|error: String| Failure::usage(error)))
        .collect::<Result<Vec<T>, _>>()
}

#[cfg(test)]
mod tests;
