//! Describes a plan as a patch. `apply.rs` is the inverse.
//!
//! The groups of options are built without `..Default::default()`, so that a new option does not
//! compile until it is described here.

use std::time::Duration;

use nemesis::{Rhythm, script_text};
use workloads::ProducerPlan;

use super::PlanPatch;
use super::options::{
    AllowOptions, ClusterOptions, Config, ConsumerOptions, NemesisOptions, ProbeOptions,
    ProducerOptions, RunOptions, WorkloadOptions,
};
use crate::plan::nodes::system::system_text;
use crate::plan::{ClusterPlan, Plan};

impl PlanPatch {
    /// Returns the value of every option in `plan`.
    pub fn of(plan: &Plan) -> Self {
        let (queue, consumer) = (&plan.queue, &plan.queue.consumer);
        Self {
            cluster: cluster(&plan.cluster),
            workload: WorkloadOptions {
                workload: Some(plan.workload.names().map(str::to_owned).collect()),
                time_limit: (!plan.completes_cycle())
                    .then(|| Duration::from_millis(plan.time_limit_ms)),
                warm_up: Some(Duration::from_millis(plan.warm_up_ms)),
                rate: Some(queue.rate_per_s),
                poll_share: Some(queue.poll_share),
                topics: Some(queue.topics.clone()),
                partitions: Some(queue.partitions_per_topic),
                replication_factor: Some(plan.replication_factor),
                topic_config: Some(Config::list(&plan.topic_config)),
                producers: Some(queue.producers),
                pipelined_producers: Some(queue.pipelined_producers),
                vary_records: plan.vary_records,
                // `workload` has those that it added.
                extra_topics: None,
                consumers: Some(queue.consumers),
                client: Some(plan.client.clone()),
                app: plan.cluster.app.as_ref().map(|app| app.file.clone()),
            },
            producer: producer(&queue.producer),
            consumer: ConsumerOptions {
                consumer_mode: Some(consumer.mode),
                commits: Some(consumer.commits),
                resubscribe_every: Some(Duration::from_millis(consumer.reassign_every_ms)),
                crash_every: Some(Duration::from_millis(consumer.crash_every_ms)),
                static_members: Some(consumer.static_membership),
                consumer_config: Some(Config::list(&consumer.extra)),
            },
            nemesis: nemesis(plan),
            verdict: AllowOptions { allow: Some(plan.allow.clone()) },
            run: RunOptions {
                seed: Some(plan.seed),
                swarm: None,
                name: Some(plan.name.clone()),
                keep_data: Some(plan.keep_data),
                drawn: Some(plan.drawn.clone()),
                keeps_acknowledged: Some(queue.keeps_acknowledged),
                record_states: Some(plan.record_states),
                hold_states: plan.hold_states_ms.map(Duration::from_millis),
            },
            config_files: plan.config_files.clone(),
            probing: ProbeOptions {
                probe_interval: Some(Duration::from_millis(plan.probing.interval_ms)),
                probe_jitter: Some(plan.probing.jitter_percent),
            },
        }
    }
}

fn cluster(plan: &ClusterPlan) -> ClusterOptions {
    let upgrade = plan.upgrade.as_ref();
    ClusterOptions {
        system: Some(system_text(plan.system, &plan.version)),
        backend: Some(plan.backend),
        brokers: Some(plan.brokers),
        controllers: Some(plan.controllers),
        system_config: Some(Config::list(&plan.configs())),
        stock_timeouts: Some(plan.stock_timeouts),
        stock_jvm: Some(plan.stock_jvm),
        // It only observes, and would tie a scenario to Kafka.
        coverage: None,
        kafka_home: plan.build.kafka_home().map(Into::into),
        kafka_image: plan.build.image().map(Into::into),
        node_log: plan.node_log.as_ref().and_then(|filter| filter.parse().ok()),
        jvm_option: Some(plan.jvm_options.clone()).filter(|it| !it.is_empty()),
        // A scenario outlives the build.
        build_label: None,
        follower_reads: Some(plan.features.follower_reads),
        log_dirs: Some(plan.features.log_dirs.unwrap_or(1)),
        zones: Some(plan.features.zones.unwrap_or(1)),
        tiered_storage: Some(plan.features.tiered_storage),
        upgrade_to: upgrade.map(|upgrade| match &upgrade.path {
            Some(path) => path.display().to_string(),
            None => system_text(plan.system, &upgrade.version),
        }),
        program: plan.build.program().map(Into::into),
        rollback: Some(upgrade.is_some_and(|upgrade| upgrade.rolls_back)),
        ready_limit: Some(Duration::from_millis(plan.ready_limit_ms)),
        fixed_placement: Some(plan.fixed_placement),
        varied_partitions: Some(plan.varied_partitions),
    }
}

fn producer(plan: &ProducerPlan) -> ProducerOptions {
    ProducerOptions {
        acks: Some(plan.acks),
        idempotence: plan.idempotence,
        linger: Some(Duration::from_millis(plan.linger_ms.into())),
        retries: plan.retries,
        max_in_flight: Some(plan.max_in_flight),
        delivery_timeout: Some(Duration::from_millis(plan.delivery_timeout_ms.into())),
        value_bytes: Some(plan.value_bytes),
        compression: Some(plan.compression),
        producer_config: Some(Config::list(&plan.extra)),
    }
}

fn nemesis(plan: &Plan) -> NemesisOptions {
    fn names<T: ToString>(items: &[T]) -> Vec<String> {
        items.iter().map(T::to_string).collect()
    }
    let (nemesis, has_script) = (&plan.nemesis, !plan.nemesis.script.is_empty());
    let faults = if nemesis.faults.is_empty() { names(&["none"]) } else { names(&nemesis.faults) };
    let left_out = nemesis.left_out.iter().map(|(fault, why)| Config(format!("{fault}={why}")));
    let interval_ms = match nemesis.rhythm {
        Rhythm::Incidents => plan.incident_interval_ms,
        Rhythm::Steady | Rhythm::Bursts => Some(nemesis.interval_ms),
    };
    NemesisOptions {
        nemesis: (!has_script).then_some(faults),
        nemesis_interval: interval_ms.map(Duration::from_millis),
        nemesis_rhythm: Some(nemesis.rhythm),
        nemesis_trigger: Some(plan.triggers.clone()),
        pause_writes: Some(plan.pause_writes),
        target: Some(names(&nemesis.targets)),
        network_partition: Some(names(&nemesis.partitions)),
        nemesis_script: has_script.then(|| script_text(&nemesis.script)),
        final_restart: Some(plan.last_steps.final_restart),
        final_election: Some(plan.last_steps.final_election),
        compare_after_restart: None,
        recovery_limit: Some(Duration::from_millis(plan.recovery_limit_ms)),
        slo: Some(plan.slos.clone()),
        left_out: Some(left_out.collect()),
        steered: Some(plan.steered),
        slow_nodes: Some(plan.slow_nodes),
        keeps_unsynced: Some(plan.keeps_unsynced),
    }
}
