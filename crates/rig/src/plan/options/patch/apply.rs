//! Applies a patch to a plan. `describe.rs` is the inverse.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use cluster::Role;
use nemesis::{Rhythm, Step};
use workloads::ProducerPlan;
use workloads::registry::{EXTRA_TOPICS, RESTART};

use super::PlanPatch;
use super::options::{
    ClusterOptions, Config, ConsumerOptions, NemesisOptions, ProducerOptions, WorkloadOptions,
    allowed,
};
use crate::plan::app::AppPlan;
use crate::plan::load::client::ClientChoice;
use crate::plan::nodes::features::UpgradePlan;
use crate::plan::nodes::role_configs::split_key;
use crate::plan::options::config_file::{Recipient, expand};
use crate::plan::syntax::durations::{millis, millis_or_zero, small_millis};
use crate::plan::syntax::scope::Scope;
use crate::plan::{ClusterPlan, Plan, all_faults, pairs};
use crate::process::exit::Failure;
use crate::process::text_file::written_text;
use crate::systems::SystemFlag;

const MAX_VALUE_BYTES: u32 = 900_000;

fn set<T: Clone>(field: &mut T, option: Option<&T>) {
    if let Some(value) = option {
        field.clone_from(value);
    }
}

/// Sets a field in milliseconds. `convert` checks the range.
fn set_ms<T>(
    field: &mut T,
    flag: &str,
    option: Option<Duration>,
    convert: fn(&str, Duration) -> Result<T, Failure>,
) -> Result<(), Failure> {
    option.map_or(Ok(()), |time| convert(flag, time).map(|ms| *field = ms))
}

fn extend(
    configs: &mut BTreeMap<String, String>,
    flag: &str,
    option: Option<&[Config]>,
) -> Result<(), Failure> {
    pairs(flag, option.unwrap_or_default()).map(|pairs| configs.extend(pairs))
}

impl PlanPatch {
    /// Applies the patch to the default plan, without validating the result.
    pub fn draft(&self) -> Result<Plan, Failure> {
        let mut plan = self.apply(Plan::default())?;
        let queue = &mut plan.queue;
        // librdkafka sends one partition per request. With many partitions most batches hold one
        // record, so a few producers could not sustain the default rate.
        let topics = u32::try_from(queue.topics.len()).unwrap_or(1);
        let needed = (queue.partitions_per_topic.saturating_mul(topics) / 200).clamp(2, 8);
        queue.producers = self.workload.producers.unwrap_or(needed);
        if self.nemesis.recovery_limit.is_none() {
            plan.allow_for_sessions();
        }
        if self.workload.time_limit.is_none() {
            plan.extend_to_cycle();
        }
        Ok(plan)
    }

    /// Applies the patch to `plan`, without validating the result.
    pub fn apply(&self, plan: Plan) -> Result<Plan, Failure> {
        self.with_files_read_for(&plan)?.apply_options(plan)
    }

    fn apply_options(&self, mut plan: Plan) -> Result<Plan, Failure> {
        plan.config_files.extend_from_slice(&self.config_files);
        let had_own_client = plan.client.is_of_build(&plan.cluster);
        self.cluster.apply(&mut plan.cluster)?;
        if had_own_client && !plan.client.is_of_build(&plan.cluster) {
            plan.client = ClientChoice::java_for(&plan.cluster);
        }
        self.workload.apply(&mut plan)?;
        self.producer.apply(&mut plan.queue.producer)?;
        self.consumer.apply(&mut plan)?;
        self.nemesis.apply(&mut plan)?;
        if let Some(names) = &self.verdict.allow {
            let names = names.iter().map(|name| allowed(name).map_err(Failure::usage));
            plan.allow = names.collect::<Result<_, _>>()?;
        }
        let (run, probing) = (&self.run, &mut plan.probing);
        let (interval, jitter) = (self.probing.probe_interval, self.probing.probe_jitter);
        set_ms(&mut probing.interval_ms, "--probe-interval", interval, millis_or_zero)?;
        if let Some(percent) = jitter.filter(|percent| *percent > 100) {
            return Err(Failure::usage(format!("--probe-jitter {percent}: must be in 0..=100")));
        }
        set(&mut probing.jitter_percent, jitter.as_ref());
        set(&mut plan.seed, run.seed.as_ref());
        set(&mut plan.name, run.name.as_ref());
        set(&mut plan.keep_data, run.keep_data.as_ref());
        set(&mut plan.drawn, run.drawn.as_ref());
        set(&mut plan.queue.keeps_acknowledged, run.keeps_acknowledged.as_ref());
        set(&mut plan.record_states, run.record_states.as_ref());
        let hold_ms = run.hold_states.map(|time| millis("hold-states", time)).transpose()?;
        plan.hold_states_ms = hold_ms.or(plan.hold_states_ms);
        Ok(plan)
    }
}

impl ClusterPlan {
    /// Builds and validates the plan of a cluster without a workload.
    pub fn from_args(options: &ClusterOptions) -> Result<Self, Failure> {
        let mut cluster = Self::default();
        options.apply(&mut cluster)?;
        cluster.validate().map(|()| cluster)
    }
}

impl ClusterOptions {
    pub fn apply(&self, plan: &mut ClusterPlan) -> Result<(), Failure> {
        self.apply_software(plan)?;
        let topology = plan.system.definition().topology();
        plan.brokers = self.brokers.unwrap_or(plan.brokers.min(topology.max_brokers));
        if !topology.has_controllers {
            plan.controllers = topology.fixed_size().map_or(0, |(_, controllers)| controllers);
        }
        set(&mut plan.controllers, self.controllers.as_ref());
        set(&mut plan.stock_timeouts, self.stock_timeouts.as_ref());
        set(&mut plan.stock_jvm, self.stock_jvm.as_ref());
        set(&mut plan.varied_partitions, self.varied_partitions.as_ref());
        set(&mut plan.fixed_placement, self.fixed_placement.as_ref());
        if self.coverage == Some(true) {
            plan.system.check_flag(SystemFlag::Coverage)?;
        }
        set(&mut plan.coverage, self.coverage.as_ref());
        if let Some(filter) = &self.node_log {
            plan.system.check_flag(SystemFlag::NodeLog)?;
            let checked = plan.system.definition().check_log_filter(filter);
            checked.map_err(|reason| Failure::usage(format!("--node-log: {reason}")))?;
            plan.node_log = Some(filter.to_string());
        }
        set_ms(&mut plan.ready_limit_ms, "--ready-limit", self.ready_limit, millis)?;
        set(&mut plan.features.follower_reads, self.follower_reads.as_ref());
        set(&mut plan.features.tiered_storage, self.tiered_storage.as_ref());
        plan.features.log_dirs = self.log_dirs.or(plan.features.log_dirs).filter(|it| *it != 1);
        plan.features.zones = self.zones.or(plan.features.zones).filter(|it| *it != 1);
        if let Some(target) = &self.upgrade_to {
            plan.upgrade = Some(UpgradePlan::parse(target, plan)?);
        }
        if let Some(upgrade) = &mut plan.upgrade {
            set(&mut upgrade.rolls_back, self.rollback.as_ref());
        }
        let recipient = Recipient::new(Scope::System, plan, false);
        let configs = self.system_config.as_deref().unwrap_or_default();
        let configs = expand(configs, recipient, (plan, &|_| false), &mut Vec::new())?;
        let has_roles = configs.keys().any(|key| split_key(key).0 != Role::Combined);
        if has_roles && topology.has_controllers && self.controllers.is_none() {
            plan.controllers = plan.controllers.max(1);
        }
        plan.add_configs(configs);
        Ok(())
    }
}

impl WorkloadOptions {
    fn apply(&self, plan: &mut Plan) -> Result<(), Failure> {
        if let Some(names) = &self.workload {
            plan.workload = names.iter().flat_map(|it| it.split(',')).collect();
            plan.select_share_client();
        }
        if self.extra_topics == Some(true) {
            plan.workload.add(&EXTRA_TOPICS);
        }
        set_ms(&mut plan.warm_up_ms, "--warm-up", self.warm_up, millis_or_zero)?;
        set_ms(&mut plan.time_limit_ms, "--time-limit", self.time_limit, millis)?;
        plan.whole_cycle &= self.time_limit.is_none();
        plan.replication_factor = self
            .replication_factor
            .unwrap_or(plan.replication_factor.min(plan.cluster.serving_brokers()));
        plan.vary_records = self.vary_records.or(plan.vary_records);
        set(&mut plan.client, self.client.as_ref());
        if let Some(path) = &self.app {
            plan.cluster.app = Some(AppPlan::new(path)?);
        }
        let queue = &mut plan.queue;
        set(&mut queue.topics, self.topics.as_ref());
        set(&mut queue.partitions_per_topic, self.partitions.as_ref());
        set(&mut queue.producers, self.producers.as_ref());
        set(&mut queue.pipelined_producers, self.pipelined_producers.as_ref());
        set(&mut queue.consumers, self.consumers.as_ref());
        set(&mut queue.rate_per_s, self.rate.as_ref());
        set(&mut queue.poll_share, self.poll_share.as_ref());
        extend(&mut plan.topic_config, "--topic-config", self.topic_config.as_deref())
    }
}

impl ProducerOptions {
    fn apply(&self, plan: &mut ProducerPlan) -> Result<(), Failure> {
        // First move configs such as `acks=1` from `extra` to their fields, so that options can
        // override them.
        *plan = plan.clone().settled();
        set(&mut plan.acks, self.acks.as_ref());
        plan.idempotence = self.idempotence.or(plan.idempotence);
        plan.retries = self.retries.or(plan.retries);
        set(&mut plan.max_in_flight, self.max_in_flight.as_ref());
        set_ms(&mut plan.linger_ms, "--linger", self.linger, small_millis)?;
        let timeout = self.delivery_timeout;
        set_ms(&mut plan.delivery_timeout_ms, "--delivery-timeout", timeout, small_millis)?;
        set(&mut plan.compression, self.compression.as_ref());
        if let Some(bytes) = self.value_bytes.filter(|bytes| *bytes > MAX_VALUE_BYTES) {
            let reason = format!("--value-bytes {bytes}: must be in 0..={MAX_VALUE_BYTES}");
            return Err(Failure::usage(reason));
        }
        set(&mut plan.value_bytes, self.value_bytes.as_ref());
        extend(&mut plan.extra, "--producer-config", self.producer_config.as_deref())
    }
}

impl ConsumerOptions {
    fn apply(&self, plan: &mut Plan) -> Result<(), Failure> {
        let plan = &mut plan.queue.consumer;
        set(&mut plan.mode, self.consumer_mode.as_ref());
        set(&mut plan.commits, self.commits.as_ref());
        set(&mut plan.static_membership, self.static_members.as_ref());
        let resubscribe = self.resubscribe_every;
        set_ms(&mut plan.reassign_every_ms, "--resubscribe-every", resubscribe, millis_or_zero)?;
        set_ms(&mut plan.crash_every_ms, "--crash-every", self.crash_every, millis_or_zero)?;
        extend(&mut plan.extra, "--consumer-config", self.consumer_config.as_deref())
    }
}

impl NemesisOptions {
    fn apply(&self, plan: &mut Plan) -> Result<(), Failure> {
        let nemesis = &mut plan.nemesis;
        if self.nemesis.is_some() || self.nemesis_script.is_some() {
            nemesis.faults.clear();
            nemesis.left_out.clear();
            nemesis.partitions.clear();
            nemesis.script.clear();
        }
        match (&self.nemesis_script, &self.nemesis) {
            (Some(script), _) => {
                (nemesis.script, nemesis.rhythm) = (read_script(script)?, Rhythm::Steady);
            }
            _ if self.selects_all() => {
                (nemesis.faults, nemesis.left_out) = all_faults(&plan.cluster);
            }
            (None, Some(names)) if *names != ["none"] => nemesis.faults = parse_all(names)?,
            _ => {}
        }
        for (fault, reason) in pairs("left-out", self.left_out.as_deref().unwrap_or_default())? {
            nemesis.left_out.insert(fault.parse().map_err(Failure::usage)?, reason);
        }
        set(&mut nemesis.rhythm, self.nemesis_rhythm.as_ref());
        if let Some(targets) = &self.target {
            nemesis.targets = parse_all(targets)?;
        }
        if let Some(shapes) = &self.network_partition {
            nemesis.partitions = parse_all(shapes)?;
        }
        let interval_ms =
            self.nemesis_interval.map(|it| millis("--nemesis-interval", it)).transpose()?;
        plan.incident_interval_ms = if nemesis.rhythm == Rhythm::Incidents {
            interval_ms.or(plan.incident_interval_ms)
        } else {
            set(&mut nemesis.interval_ms, interval_ms.as_ref());
            None
        };
        set_ms(&mut plan.recovery_limit_ms, "--recovery-limit", self.recovery_limit, millis)?;
        set(&mut plan.triggers, self.nemesis_trigger.as_ref());
        set(&mut plan.pause_writes, self.pause_writes.as_ref());
        plan.steered = self.steered.unwrap_or(plan.steered && !self.chooses_faults());
        set(&mut plan.slow_nodes, self.slow_nodes.as_ref());
        set(&mut plan.keeps_unsynced, self.keeps_unsynced.as_ref());
        set(&mut plan.slos, self.slo.as_ref());
        let steps = &mut plan.last_steps;
        set(&mut steps.final_restart, self.final_restart.as_ref());
        set(&mut steps.final_election, self.final_election.as_ref());
        if self.compare_after_restart == Some(true) {
            plan.workload.add(&[RESTART]);
        }
        Ok(())
    }

    /// Returns true for `--nemesis all`.
    pub fn selects_all(&self) -> bool {
        self.nemesis.iter().flatten().any(|name| name.trim() == "all")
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

fn parse_all<T: FromStr<Err = String>>(texts: &[String]) -> Result<Vec<T>, Failure> {
    texts.iter().map(|text| text.trim().parse().map_err(Failure::usage)).collect()
}
