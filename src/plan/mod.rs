//! The plan of a run: one serializable value, built from the command line and stored before the run
//! starts.

pub(crate) mod config_validation;
pub(crate) mod durations;
pub(crate) mod extra_topics;
pub(crate) mod fault_schedule;
pub(crate) mod final_steps;
pub(crate) mod guarantee;
pub(crate) mod preflight;
pub(crate) mod probing;
pub(crate) mod run_config;
pub(crate) mod slo;
pub(crate) mod swarm;
pub(crate) mod system;
pub(crate) mod text;
pub(crate) mod toml_error;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{NodeName, Role, no_such};
use history::SloLimit;
use nemesis::{FaultKind, Known, Needs, NemesisPlan, Rhythm, Step, StepAction, Target};
use serde::{Deserialize, Serialize};
use tracing_subscriber::filter::Targets;
use workloads::{Acks, Compression, ConsumerMode, ConsumerPlan, ProducerPlan, QueuePlan};

use crate::cli::{ClusterArgs, NemesisArgs, TestArgs};
use crate::plan::config_validation::{check_system_settings, check_topic_settings};
use crate::plan::durations::{millis, millis_or_zero, small_millis};
use crate::plan::final_steps::LastSteps;
use crate::plan::probing::Probing;
use crate::plan::system::{BackendKind, KafkaHome, SystemChoice, SystemKind};
use crate::process::exit::Failure;
use crate::scenario::{Expectation, written_text};

/// The system under test, its topology and its backend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ClusterPlan {
    pub(crate) system: SystemKind,
    pub(crate) version: String,
    pub(crate) backend: BackendKind,
    pub(crate) brokers: u32,
    /// Number of dedicated controllers. With 0, the brokers also act as controllers.
    pub(crate) controllers: u32,
    /// Broker configs that override the rig's defaults.
    pub(crate) system_config: BTreeMap<String, String>,
    /// Keep the system's default timeouts.
    pub(crate) stock_timeouts: bool,
    /// Use the JVM options of Kafka's start scripts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stock_jvm: bool,
    /// Path of an unpacked Kafka distribution.
    pub(crate) kafka_home: Option<PathBuf>,
    /// Kafka container image for the Docker backend.
    pub(crate) kafka_image: Option<String>,
    /// Log filter for the in-repo broker, or `None` for its default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) node_log: Option<String>,
    /// Timeout for cluster startup.
    pub(crate) ready_limit_ms: u64,
    /// Node capabilities that the planned faults require. Serialized as `fittings` for
    /// compatibility with stored runs.
    #[serde(default, rename = "fittings")]
    pub(crate) node_needs: BTreeSet<Needs>,
}

/// The complete description of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// Name under which the run is stored.
    pub(crate) name: String,
    /// Seed for all random choices.
    pub(crate) seed: u64,
    pub(crate) cluster: ClusterPlan,
    /// Workload name, such as `queue`.
    pub(crate) workload: String,
    /// Client and load parameters.
    pub(crate) queue: QueuePlan,
    pub(crate) replication_factor: u32,
    /// Config overrides for the test topics.
    pub(crate) topic_config: BTreeMap<String, String>,
    /// The faults to inject.
    pub(crate) nemesis: NemesisPlan,
    /// Duration of the workload and faults.
    pub(crate) time_limit_ms: u64,
    /// Replica probe interval and jitter.
    #[serde(flatten)]
    pub(crate) probing: Probing,
    /// Timeout for recovery after all faults are healed.
    pub(crate) recovery_limit_ms: u64,
    /// Optional steps between the last fault and the final read.
    #[serde(flatten)]
    pub(crate) last_steps: LastSteps,
    /// Performance objectives.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) slos: Vec<SloLimit>,
    /// Anomalies and classes that do not fail the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) allow: Vec<String>,
    /// Keep node data directories even if the run is valid.
    pub(crate) keep_data: bool,
    /// The options that `--swarm` chose, in command-line syntax.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) drawn: Vec<String>,
    /// The scenario that replaces the generated workload and fault schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scenario: Option<ScenarioPlan>,
}

/// The scenario of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScenarioPlan {
    /// Scenario name, including the variant.
    pub(crate) name: String,
    /// Source text of the steps.
    pub(crate) steps: String,
    pub(crate) expected: Expectation,
}

impl ClusterPlan {
    /// Returns the name and role of each node: brokers first, then dedicated controllers.
    pub(crate) fn roles(&self) -> Vec<(NodeName, Role)> {
        let broker = if self.controllers == 0 { Role::Combined } else { Role::Broker };
        let brokers = (1..=self.brokers).map(|id| (NodeName::new(id), broker));
        let controllers = (self.brokers + 1..=self.brokers + self.controllers)
            .map(|id| (NodeName::new(id), Role::Controller));
        brokers.chain(controllers).collect()
    }

    /// Validates the cluster flags and builds the plan.
    pub(crate) fn from_args(args: &ClusterArgs) -> Result<Self, Failure> {
        let home = KafkaHome::from_flag_or_env(args.kafka_home.as_deref());
        let SystemChoice { system, version, kafka_home } =
            SystemChoice::for_backend(&args.system, home, args.backend)?;
        for (name, value, least, most) in
            [("--brokers", args.brokers, 1, 60), ("--controllers", args.controllers, 0, 15)]
        {
            if !(least..=most).contains(&value) {
                return Err(Failure::usage(format!(
                    "{name} {value}: from {least} to {most} are possible"
                )));
            }
        }
        if system != SystemKind::Kafka && args.kafka_image.is_some() {
            return Err(Failure::usage(
                "--kafka-image says where Kafka comes from; it needs --system kafka",
            ));
        }
        if args.kafka_image.is_some() && args.backend != BackendKind::Docker {
            return Err(Failure::usage(
                "--kafka-image names a container image; it needs --backend docker",
            ));
        }
        let system_config = pairs("--system-config", &args.system_config)?;
        check_system_settings(system, &system_config)
            .map_err(|why| Failure::usage(format!("--system-config: {why}")))?;
        Ok(Self {
            system,
            version,
            backend: args.backend,
            brokers: args.brokers,
            controllers: args.controllers,
            system_config,
            stock_timeouts: args.stock_timeouts,
            stock_jvm: args.stock_jvm,
            node_log: node_log(system, args.node_log.as_ref())?,
            kafka_home,
            kafka_image: args.kafka_image.clone(),
            ready_limit_ms: millis("--ready-limit", args.ready_limit)?,
            node_needs: BTreeSet::new(),
        })
    }
}

/// Returns the `--node-log` filter, which is valid only for the in-repo broker.
pub(crate) fn node_log(
    system: SystemKind,
    filter: Option<&Targets>,
) -> Result<Option<String>, Failure> {
    if filter.is_some() && system != SystemKind::Highwater {
        return Err(Failure::usage(
            "--node-log says what the in-repo broker logs; it needs --system highwater",
        ));
    }
    Ok(filter.map(Targets::to_string))
}

impl Plan {
    /// Validates the command line and builds the plan.
    ///
    /// # Errors
    /// Returns a usage failure that names the invalid flag and the accepted values.
    pub(crate) fn from_args(args: &TestArgs) -> Result<Self, Failure> {
        let mut cluster = ClusterPlan::from_args(&args.cluster)?;
        if args.workload.workload != "queue" {
            return Err(Failure::usage(no_such("workload", &args.workload.workload, ["queue"])));
        }
        let time_limit_ms = millis("--time-limit", args.workload.time_limit)?;
        let queue = queue_plan(args, time_limit_ms)?;
        let nemesis = nemesis_plan(&args.nemesis, &cluster, &queue, time_limit_ms)?;
        if queue.extra_topics {
            extra_topics::set_nodes_up(&mut cluster.system_config);
        }
        cluster.node_needs = nemesis.needs().map(|(_, needs)| needs).collect();
        let brokers = cluster.brokers;
        let replication_factor = args.workload.replication_factor.unwrap_or(brokers.min(3));
        if !(1..=brokers).contains(&replication_factor) {
            return Err(Failure::usage(format!(
                "--replication-factor {replication_factor}: with {brokers} brokers, from 1 to {brokers} are possible"
            )));
        }
        let topic_config = pairs("--topic-config", &args.workload.topic_config)?;
        check_topic_settings(Some(cluster.system), &topic_config)
            .map_err(|why| Failure::usage(format!("--topic-config: {why}")))?;
        let name = args.name.clone().unwrap_or_else(|| format!("{}-{}", cluster.system, "queue"));
        let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        // `latest` is reserved for the symlink to the newest run.
        let taken = name == "latest";
        if taken || name.is_empty() || name.starts_with('.') || !name.chars().all(legal) {
            return Err(Failure::usage(format!(
                "--name `{name}`: use letters, digits, `.`, `_` and `-`, not beginning with `.`, and not `latest`"
            )));
        }
        Ok(Self {
            name,
            seed: args.seed.unwrap_or_else(fresh_seed),
            cluster,
            workload: args.workload.workload.clone(),
            queue,
            replication_factor,
            topic_config,
            nemesis,
            time_limit_ms,
            probing: Probing::from_args(&args.probing, Duration::from_secs(1))?,
            recovery_limit_ms: millis("--recovery-limit", args.nemesis.recovery_limit)?,
            last_steps: LastSteps::from_args(&args.nemesis),
            slos: args.nemesis.slo.clone(),
            allow: args.allow.names.clone(),
            keep_data: args.keep_data,
            drawn: Vec::new(),
            scenario: None,
        })
    }
}

/// Generates a random seed. Callers print and record it so that the run can be repeated.
pub(crate) fn fresh_seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    // The standard library seeds this from the operating system. Kept below 2^53 so that any
    // JSON reader shows it exactly.
    RandomState::new().hash_one(std::process::id()) >> 11
}

fn queue_plan(args: &TestArgs, time_limit_ms: u64) -> Result<QueuePlan, Failure> {
    let (workload, producer, consumer) = (&args.workload, &args.producer, &args.consumer);
    let plan = QueuePlan {
        topics: workload.topics.clone(),
        partitions_per_topic: workload.partitions,
        producers: workload.producers(),
        pipelined_producers: workload.pipelined_producers,
        extra_topics: workload.extra_topics,
        keeps_acknowledged: args.swarm,
        consumers: workload.consumers,
        rate_per_s: workload.rate,
        poll_share: workload.poll_share,
        time_limit_ms,
        producer: ProducerPlan {
            acks: match producer.acks.as_str() {
                "0" => Acks::None,
                "1" => Acks::Leader,
                _ => Acks::All,
            },
            idempotence: producer.idempotence,
            linger_ms: small_millis("--linger", producer.linger)?,
            retries: producer.retries,
            max_in_flight: producer.max_in_flight,
            delivery_timeout_ms: small_millis("--delivery-timeout", producer.delivery_timeout)?,
            compression: match producer.compression.as_str() {
                "gzip" => Compression::Gzip,
                "snappy" => Compression::Snappy,
                "lz4" => Compression::Lz4,
                _ => Compression::None,
            },
            value_bytes: producer.value_bytes,
            extra: pairs("--producer-config", &producer.producer_config)?,
            ..ProducerPlan::default()
        },
        consumer: ConsumerPlan {
            mode: match consumer.consumer_mode.as_str() {
                "assign" => ConsumerMode::Assign,
                "subscribe" => ConsumerMode::Subscribe,
                _ => ConsumerMode::Mixed,
            },
            commits: consumer.commits,
            static_membership: consumer.static_members,
            reassign_every_ms: millis_or_zero("--reassign-every", consumer.reassign_every)?,
            crash_every_ms: millis_or_zero("--crash-every", consumer.crash_every)?,
            extra: pairs("--consumer-config", &consumer.consumer_config)?,
            ..ConsumerPlan::default()
        },
        ..QueuePlan::default()
    };
    plan.validate().map_err(|error| match flag_of(error.setting) {
        Some(flag) => Failure::usage(format!("{flag}: {}", error.reason)),
        None => Failure::usage(error.to_string()),
    })?;
    client::check_settings(&plan.producer, &plan.consumer).map_err(Failure::usage)?;
    Ok(plan)
}

/// Maps a field of the workload plan to the flag that sets it.
fn flag_of(setting: &str) -> Option<&'static str> {
    Some(match setting {
        "rate_per_s" => "--rate",
        "poll_share" => "--poll-share",
        "topics" => "--topics",
        "partitions_per_topic" => "--partitions",
        "producers" => "--producers",
        "consumers" => "--consumers",
        "time_limit_ms" => "--time-limit",
        "producer.idempotence" => "--idempotence",
        "producer.max_in_flight" => "--max-in-flight",
        "producer.delivery_timeout_ms" => "--delivery-timeout",
        _ => return None,
    })
}

fn nemesis_plan(
    args: &NemesisArgs,
    cluster: &ClusterPlan,
    queue: &QueuePlan,
    time_limit_ms: u64,
) -> Result<NemesisPlan, Failure> {
    let usage = |message: String| Failure::usage(message);
    let mut plan = NemesisPlan {
        faults: Vec::new(),
        left_out: BTreeMap::new(),
        targets: parse_all(&args.target)?,
        partitions: parse_all(&args.partition)?,
        interval_ms: millis("--nemesis-interval", args.nemesis_interval)?,
        rhythm: match args.nemesis_rhythm.as_str() {
            "bursts" => Rhythm::Bursts,
            "incidents" => Rhythm::Incidents,
            _ => Rhythm::Steady,
        },
        script: Vec::new(),
    };
    if let Some(script) = &args.nemesis_script {
        let text = match script.strip_prefix('@') {
            Some(path) => written_text(Path::new(path))
                .map_err(|error| usage(format!("--nemesis-script {script}: {error}")))?,
            None => script.clone(),
        };
        plan.script = nemesis::parse_script(&text)
            .map_err(|error| usage(format!("--nemesis-script: {error}")))?;
        if plan.script.is_empty() {
            return Err(usage(
                "--nemesis-script holds no step; for no faults say --nemesis none".into(),
            ));
        }
        check_script(&plan.script, cluster, queue)?;
        if let Some(late) = plan.script.iter().find(|step| step.at_ms > time_limit_ms) {
            return Err(usage(format!(
                "--nemesis-script: a step at {} ms lies beyond --time-limit ({time_limit_ms} ms)",
                late.at_ms
            )));
        }
    } else if args.nemesis.iter().any(|name| name.trim() == "all") {
        (plan.faults, plan.left_out) = all_faults(cluster);
    } else if args.nemesis != ["none"] {
        plan.faults = parse_all::<FaultKind>(&args.nemesis)?;
    }
    if cluster.backend != BackendKind::Namespaces
        && let Some((fault, _)) = plan.needs().next()
    {
        return Err(usage(format!("{fault} needs --backend namespaces")));
    }
    let nodes = (cluster.brokers + cluster.controllers) as usize;
    if let Some(shape) = plan.partitions.iter().find(|shape| shape.min_nodes() > nodes) {
        return Err(usage(format!(
            "--partition {shape}: needs at least {} nodes, this cluster has {nodes}",
            shape.min_nodes()
        )));
    }
    if !plan.partitions.is_empty() && !plan.faults.iter().any(|fault| fault.has_shape()) {
        return Err(usage("--partition says how to cut, but partition is not in --nemesis".into()));
    }
    check_targets(&plan.targets, cluster, queue)?;
    let no_fault_fits = plan.interval_ms.saturating_mul(7) / 10 > time_limit_ms;
    if !plan.faults.is_empty() && no_fault_fits {
        return Err(usage(format!(
            "no fault fits into --time-limit {time_limit_ms} ms with --nemesis-interval {} ms; make the interval shorter, or say --nemesis none",
            plan.interval_ms
        )));
    }
    Ok(plan)
}

/// Splits the schedulable faults into those available for `cluster` on this host and the rest, each
/// with the reason why it is unavailable.
pub(crate) fn all_faults(cluster: &ClusterPlan) -> (Vec<FaultKind>, BTreeMap<FaultKind, String>) {
    let mut faults = Vec::new();
    let mut left_out = BTreeMap::new();
    for kind in FaultKind::scheduled() {
        let fault = kind.spec();
        let can_be_had =
            if fault.needs != Needs::Nothing && cluster.backend != BackendKind::Namespaces {
                Err("it needs --backend namespaces".to_owned())
            } else {
                preflight::fitting(fault.needs, cluster.system).map_err(|failure| failure.message)
            };
        match can_be_had {
            Ok(()) => faults.push(kind),
            Err(why) => drop(left_out.insert(kind, why)),
        }
    }
    (faults, left_out)
}

/// Checks that a script's nodes and partitions exist, and that its network partition shapes fit the
/// cluster.
fn check_script(script: &[Step], cluster: &ClusterPlan, queue: &QueuePlan) -> Result<(), Failure> {
    let nodes = cluster.roles().len();
    let known = Known {
        keys: queue.keys().into_iter().collect(),
        nodes: cluster.brokers + cluster.controllers,
        names: BTreeSet::new(),
    };
    for step in script {
        let inject = match &step.action {
            StepAction::Inject(inject) => inject,
            StepAction::FaultStep(fault_step) => {
                let keys = fault_step.key().into_iter().map(|key| known.key(key));
                let who = fault_step.who().flatten().map(|who| known.who(who));
                let told = keys.chain(who).collect::<Result<(), String>>();
                told.map_err(|why| {
                    Failure::usage(format!("--nemesis-script: `{fault_step}`: {why}"))
                })?;
                continue;
            }
            StepAction::Heal | StepAction::HealStep(_) => continue,
        };
        check_targets(inject.target.as_slice(), cluster, queue)?;
        if let Some(shape) = inject.partition.filter(|shape| shape.min_nodes() > nodes) {
            return Err(Failure::usage(format!(
                "--nemesis-script: {shape} needs at least {} nodes, this cluster has {nodes}",
                shape.min_nodes()
            )));
        }
    }
    Ok(())
}

fn check_targets(
    targets: &[Target],
    cluster: &ClusterPlan,
    queue: &QueuePlan,
) -> Result<(), Failure> {
    let keys = queue.keys();
    let nodes = cluster.roles();
    for target in targets {
        match target {
            Target::Leader(Some(key)) | Target::Followers(Some(key)) if !keys.contains(key) => {
                return Err(Failure::usage(format!(
                    "--target {target}: this run has no key `{key}`; its first is `{}`",
                    keys.first().map(ToString::to_string).unwrap_or_default()
                )));
            }
            Target::Nodes(named) => {
                let unknown =
                    named.iter().find(|node| !nodes.iter().any(|(name, _)| name == *node));
                if let Some(unknown) = unknown {
                    return Err(Failure::usage(format!(
                        "--target {target}: this cluster has no node {unknown}; it has n1 to n{}",
                        nodes.len()
                    )));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn parse_all<T: std::str::FromStr<Err = String>>(texts: &[String]) -> Result<Vec<T>, Failure> {
    texts
        .iter()
        .map(|text| text.trim().parse().map_err(|error: String| Failure::usage(error)))
        .collect::<Result<Vec<T>, _>>()
}

/// Parses `key=value` arguments and rejects duplicate keys.
pub(crate) fn pairs(flag: &str, texts: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let mut map = BTreeMap::new();
    for text in texts {
        let (key, value) = text
            .split_once('=')
            .filter(|(key, _)| !key.trim().is_empty())
            .ok_or_else(|| Failure::usage(format!("{flag} `{text}`: write KEY=VALUE")))?;
        if map.insert(key.trim().to_owned(), value.trim().to_owned()).is_some() {
            return Err(Failure::usage(format!("{flag}: `{}` is given twice", key.trim())));
        }
    }
    Ok(map)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Command};
    use crate::process::exit::Exit;

    fn plan(flags: &str) -> Result<Plan, Failure> {
        let words = ["highwater", "test"].into_iter().chain(flags.split_whitespace());
        let Command::Test(args) = Cli::try_parse_from(words).unwrap().command else {
            panic!("not a test command")
        };
        Plan::from_args(&args)
    }

    fn refused(flags: &str) -> String {
        let failure = plan(flags).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        failure.message
    }

    #[test]
    fn plan_round_trips_through_json() {
        let plan = plan("--system kafka --workload queue --nemesis kill,pause,partition").unwrap();
        assert_eq!(plan.cluster.roles().len(), 3);
        assert_eq!(plan.replication_factor, 3);
        let json = serde_json::to_string(&plan).unwrap();
        assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
    }

    #[test]
    fn dedicated_controllers_are_numbered_after_brokers() {
        let roles = plan("--brokers 2 --controllers 1").unwrap().cluster.roles();
        let seen: Vec<_> = roles.iter().map(|(name, role)| (name.to_string(), *role)).collect();
        assert_eq!(
            seen,
            [
                ("n1".into(), Role::Broker),
                ("n2".into(), Role::Broker),
                ("n3".into(), Role::Controller)
            ]
        );
    }

    #[test]
    fn nemesis_all_selects_available_faults_and_records_the_rest() {
        for backend in ["namespaces", "docker"] {
            let plan = plan(&format!("--nemesis all --backend {backend}")).unwrap();
            let NemesisPlan { faults, left_out, .. } = &plan.nemesis;
            let told: BTreeSet<_> = faults.iter().chain(left_out.keys()).copied().collect();
            assert_eq!(told, FaultKind::scheduled().collect());
            assert_eq!(faults.len() + left_out.len(), told.len());
            assert!(faults.contains(&"kill".parse().unwrap()));
            assert_eq!(left_out.contains_key(&"intercept".parse().unwrap()), backend == "docker");
            let json = serde_json::to_string(&plan).unwrap();
            assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
        }
    }

    #[test]
    fn invalid_flags_are_rejected_with_a_hint() {
        assert!(refused("--nemesis explode").contains("there are kill, stop, pause, "));
        assert!(refused("--rate 0").contains("above 0"));
        assert!(refused("--replication-factor 4").contains("with 3 brokers, from 1 to 3"));
        assert!(refused("--brokers 0").contains("from 1 to 60"));
        assert!(refused("--system rabbit").contains("there are highwater, kafka"));
        assert!(refused("--system kafka:").contains("is not a version"));
        assert!(refused("--system highwater:1").contains("no other version"));
        assert!(refused("--kafka-image a/b:1").contains("needs --system kafka"));
        assert!(refused("--workload bank").contains("there is queue"));
        assert!(refused("--system-config acks").contains("write KEY=VALUE"));
        assert!(refused("--system-config a=1 --system-config a=2").contains("given twice"));
        assert!(refused("--target leader:nope-0").contains("its first is `orders-0`"));
        assert!(refused("--target n9").contains("it has n1 to n3"));
        assert!(refused("--partition majorities-ring").contains("at least 5 nodes"));
        assert!(refused("--nemesis kill --partition halves").contains("not in --nemesis"));
        assert!(refused("--time-limit 5s").contains("no fault fits"));
        assert!(refused("--time-limit 0s").contains("at least 1ms"));
        assert!(refused("--topic-config retnetion.ms=5").contains("`retention.ms`?"));
        assert!(refused("--producer-config linger.msx=5").contains("linger.msx=5: librdkafka"));
        assert!(refused("--name ../x").contains("use letters"));
        assert!(refused("--name latest").contains("not `latest`"));
        assert!(refused("--nemesis-script ;").contains("holds no step"));
        assert!(refused("--system kafka --kafka-image a/b:1").contains("needs --backend docker"));
        assert!(refused("--idempotence true --acks 1").contains("acks=all"));
    }
}
