//! Converts a scenario into a run plan.

use std::time::Duration;

use workloads::{ConsumerPlan, ProducerPlan, QueuePlan};

use super::file::{Expectation, Scenario};
use super::step::Step;
use crate::cli::ScenarioArgs;
use crate::plan::config_validation::check_topic_settings;
use crate::plan::durations::millis;
use crate::plan::final_steps::LastSteps;
use crate::plan::probing::Probing;
use crate::plan::system::{KafkaHome, SystemChoice};
use crate::plan::{ClusterPlan, Plan, ScenarioPlan, fresh_seed, node_log, pairs};
use crate::process::exit::Failure;

/// Default replica probe interval. Kept low because scenarios are short.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Maximum duration of the background workload if no step stops it.
const LOAD_LIMIT_MS: u64 = 600_000;
/// Time allowed for the cluster to become ready.
const READY_LIMIT_MS: u64 = 120_000;

impl Plan {
    /// Builds the plan for running `scenario` with the given flags.
    ///
    /// # Errors
    /// Returns a usage error for an invalid flag, or a bad-data error for an invalid scenario.
    pub(crate) fn of_scenario(scenario: &Scenario, args: &ScenarioArgs) -> Result<Self, Failure> {
        let home = KafkaHome::from_flag_or_env(args.kafka_home.as_deref());
        let SystemChoice { system, version, kafka_home } =
            SystemChoice::for_backend(&args.system, home, args.backend)?;
        let mut system_config = scenario.cluster.settings.clone();
        system_config
            .extend(scenario.cluster.settings_of.get(system.name()).cloned().unwrap_or_default());
        system_config.extend(pairs("--system-config", &args.system_config)?);
        let brokers = scenario.cluster.brokers;
        let bad = |error: String| Failure::bad_data(format!("scenario {}: {error}", scenario.name));
        let steps = scenario.parsed_steps().map_err(bad)?;
        let cluster = ClusterPlan {
            system,
            version,
            backend: args.backend,
            brokers,
            controllers: scenario.cluster.controllers,
            system_config,
            stock_timeouts: false,
            stock_jvm: false,
            node_log: node_log(system, args.node_log.as_ref())?,
            kafka_home,
            kafka_image: None,
            ready_limit_ms: READY_LIMIT_MS,
            node_needs: steps.iter().flat_map(Step::needs).collect(),
        };
        let queue = load_of(scenario);
        queue.validate().map_err(|error| bad(error.to_string()))?;
        client::check_settings(&queue.producer, &queue.consumer).map_err(bad)?;
        let expected = scenario.expected(cluster.system);
        if !matches!(expected, Expectation::Unsupported(_)) {
            check_topic_settings(Some(cluster.system), &scenario.topic.settings).map_err(bad)?;
        }
        Ok(Self {
            name: format!("scenario-{}", scenario.name.replace('/', "-")),
            seed: args.seed.unwrap_or_else(fresh_seed),
            cluster,
            workload: "queue".to_owned(),
            queue,
            replication_factor: scenario.topic.replication_factor.unwrap_or(brokers.min(3)),
            topic_config: scenario.topic.settings.clone(),
            nemesis: nemesis::NemesisPlan {
                left_out: std::collections::BTreeMap::new(),
                faults: Vec::new(),
                targets: Vec::new(),
                partitions: Vec::new(),
                interval_ms: 1_000,
                rhythm: nemesis::Rhythm::Steady,
                script: Vec::new(),
            },
            time_limit_ms: LOAD_LIMIT_MS,
            probing: Probing::from_args(&args.probing, LOOK_EVERY)?,
            recovery_limit_ms: millis("--recovery-limit", args.recovery_limit)?,
            last_steps: LastSteps::default(),
            slos: Vec::new(),
            allow: args.allow.names.clone(),
            keep_data: args.keep_data,
            drawn: Vec::new(),
            scenario: Some(ScenarioPlan {
                name: scenario.name.clone(),
                steps: scenario.steps.clone(),
                expected,
            }),
        })
    }
}

/// Returns the workload that `load on` starts.
fn load_of(scenario: &Scenario) -> QueuePlan {
    QueuePlan {
        topics: scenario.topic.names.clone(),
        partitions_per_topic: scenario.topic.partitions,
        producers: scenario.load.producers,
        consumers: scenario.load.consumers,
        rate_per_s: scenario.load.rate,
        poll_share: scenario.load.poll_share,
        time_limit_ms: LOAD_LIMIT_MS,
        producer: ProducerPlan { extra: scenario.producer.clone(), ..ProducerPlan::default() },
        consumer: ConsumerPlan { mode: scenario.load.consumer_mode, ..ConsumerPlan::default() },
        ..QueuePlan::default()
    }
}
