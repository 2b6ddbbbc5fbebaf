//! Validates a plan before its cluster starts. Errors name the flag that sets the invalid field.

use std::collections::BTreeSet;

use cluster::NodeName;
use cluster::probe::CoordinatorKind;
use history::{Capability, Key};
use nemesis::{Action, NodeTarget, Program, Step, check_auxiliary_targets};
use nemesis::{FaultKind, Known, Rhythm, Selector};
use workloads::QueuePlan;

use super::app::AppPlan;
use super::load::client::ClientChoice;
use super::nodes::config_validation::{
    check_step_config, check_system_settings, check_topic_settings,
};
use super::nodes::system::BackendKind;
use super::{ClusterPlan, Plan};
use crate::process::exit::Failure;
use crate::systems::SystemFlag;

/// The workloads whose checks expect a Kafka ISR.
const ISR_WORKLOADS: [&str; 3] = ["admin", "conformance", "restart"];

/// The largest value that fits into the default request size of every client library.
pub(super) const MAX_VARIED_BYTES: u32 = 990_000;

impl ClusterPlan {
    pub(crate) const MAX_BROKERS: u32 = 60;
    pub(crate) const MAX_CONTROLLERS: u32 = 15;

    pub(crate) fn validate(&self) -> Result<(), Failure> {
        for (flag, value, min, max) in [
            ("--brokers", self.brokers, 1, Self::MAX_BROKERS),
            ("--controllers", self.controllers, 0, Self::MAX_CONTROLLERS),
        ] {
            if self.existing.is_none() && !(min..=max).contains(&value) {
                return Err(Failure::usage(format!("{flag} {value}: must be from {min} to {max}")));
            }
        }
        let (system, topology) = (self.system, self.system.definition().topology());
        if let Some((brokers, controllers)) = topology.fixed_size() {
            if (self.brokers, self.controllers) != (brokers, controllers) {
                return Err(Failure::usage(format!(
                    "{system} has --brokers {brokers} and --controllers {controllers}; change the file instead"
                )));
            }
        } else if self.brokers > topology.max_brokers {
            return Err(Failure::usage(format!(
                "{system} cannot run {} brokers: its `max-brokers` is {}",
                self.brokers, topology.max_brokers
            )));
        } else if self.controllers > 0 && !topology.has_controllers {
            return Err(Failure::usage(format!(
                "--controllers: {system} has no controller listener on port 9093"
            )));
        }
        if self.build.image().is_some() {
            self.system.check_flag(SystemFlag::KafkaImage)?;
            if self.backend != BackendKind::Docker {
                return Err(Failure::usage("--kafka-image needs --backend docker"));
            }
        }
        self.check_features().map_err(Failure::usage)?;
        check_system_settings(self.system, &self.chosen_configs())
            .map_err(|reason| Failure::usage(format!("--system-config: {reason}")))
    }
}

impl Plan {
    pub(super) fn validate(&self) -> Result<(), Failure> {
        self.cluster.validate()?;
        self.workload.check().map_err(Failure::usage)?;
        self.queue.validate().map_err(|error| match flag_of(error.setting) {
            Some(flag) => Failure::usage(format!("{flag}: {}", error.reason)),
            None => Failure::usage(error.to_string()),
        })?;
        self.client.check_configs(&self.queue).map_err(Failure::usage)?;
        if self.client == ClientChoice::Wire && !self.cluster.system.definition().needs_discovery()
        {
            return Err(Failure::usage(
                "--client wire is only for a system.toml or a Compose file",
            ));
        }
        if self.vary_records.is_some() && self.queue.producer.value_bytes > 0 {
            return Err(Failure::usage("--vary-records cannot be combined with --value-bytes"));
        }
        if let Some(bytes) = self.vary_records.filter(|bytes| *bytes > MAX_VARIED_BYTES) {
            return Err(Failure::usage(format!(
                "--vary-records {bytes}: must be at most {MAX_VARIED_BYTES}"
            )));
        }
        self.check_app()?;
        self.validate_faults()?;
        self.validate_isr_use()?;
        self.check_transactions().map_err(Failure::usage)?;
        self.check_share_workload().map_err(Failure::usage)?;
        self.check_group_protocol().map_err(Failure::usage)?;
        let brokers = self.cluster.brokers;
        if !(1..=brokers).contains(&self.replication_factor) {
            return Err(Failure::usage(format!(
                "--replication-factor {}: must be from 1 to {brokers}, the number of brokers",
                self.replication_factor
            )));
        }
        check_topic_settings(Some(self.cluster.system), &self.topic_config)
            .map_err(|reason| Failure::usage(format!("--topic-config: {reason}")))?;
        check_name(&self.name)
    }

    fn validate_isr_use(&self) -> Result<(), Failure> {
        let (system, needed) = (self.cluster.system, Capability::ReplicaProbes);
        let mut names = self.workloads().into_iter().map(workloads::Workload::name);
        let option = match names.find(|name| ISR_WORKLOADS.contains(name)) {
            _ if system.supports(needed) => return Ok(()),
            Some(name) => format!("the {name} workload"),
            None if self.nemesis.rhythm == Rhythm::Incidents && !self.is_steered() => {
                "--nemesis-rhythm incidents".into()
            }
            None => return Ok(()),
        };
        Err(Failure::usage(format!("{option} needs the capability {needed}, which {system} lacks")))
    }

    fn validate_faults(&self) -> Result<(), Failure> {
        let Self { nemesis, cluster, queue, time_limit_ms, .. } = self;
        let (rotation, script) = (nemesis.rotation(), nemesis.script_track());
        check_auxiliary_targets(&rotation, &script, &cluster.auxiliary_names())
            .map_err(Failure::usage)?;
        check_script(&script, cluster, queue)?;
        let mut times_ms = script.steps.iter().filter_map(Step::time).map(|time| time.as_millis());
        if let Some(late) = times_ms.find(|ms| *ms > u128::from(*time_limit_ms)) {
            return Err(Failure::usage(format!(
                "--nemesis-script: the step at {late} ms is beyond --time-limit ({time_limit_ms} ms)"
            )));
        }
        for fault in FaultKind::all().filter(|fault| nemesis.uses(*fault)) {
            if let Some(lacking) = cluster.lacks_for(fault) {
                return Err(Failure::usage(format!("{fault} needs {lacking}")));
            }
        }
        // An episode expects progress, which a node that is being upgraded may prevent.
        for (is_used, flag) in [
            (cluster.upgrade.is_some(), "--upgrade-to"),
            (!self.triggers.is_empty(), "--nemesis-trigger"),
        ] {
            if is_used && nemesis.rhythm == Rhythm::Incidents {
                return Err(Failure::usage(format!(
                    "{flag} needs --nemesis-rhythm steady or bursts"
                )));
            }
        }
        self.check_episodes()?;
        let is_outside =
            !rotation.targets.is_empty() && rotation.targets.iter().all(NodeTarget::is_auxiliary);
        let nodes = cluster.roles().len() + usize::from(is_outside);
        if let Some(shape) = nemesis.partitions.iter().find(|shape| shape.min_nodes() > nodes) {
            return Err(Failure::usage(format!(
                "--network-partition {shape}: needs at least {} nodes, this cluster has {nodes}",
                shape.min_nodes()
            )));
        }
        if !nemesis.partitions.is_empty() && !nemesis.faults.iter().any(|fault| fault.has_shape()) {
            return Err(Failure::usage(
                "--network-partition is set, but `partition` is not in --nemesis",
            ));
        }
        check_targets(&rotation.targets, cluster, queue)?;
        let scripted = script.injections().filter_map(|injection| injection.target.as_ref());
        let coordinator = NodeTarget::Coordinator(CoordinatorKind::Transaction);
        if scripted.chain(&rotation.targets).any(|target| *target == coordinator)
            && !self.has_transactions()
        {
            return Err(Failure::usage("the target txn-coordinator needs --workload txn or eos"));
        }
        let no_fault_fits = nemesis.interval_ms.saturating_mul(7) / 10 > *time_limit_ms;
        if !nemesis.faults.is_empty() && !self.has_episodes() && no_fault_fits {
            return Err(Failure::usage(format!(
                "no fault fits into --time-limit {time_limit_ms} ms with --nemesis-interval {} ms; \
                 shorten the interval, or use --nemesis none",
                nemesis.interval_ms
            )));
        }
        Ok(())
    }
}

fn check_name(name: &str) -> Result<(), Failure> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    // `latest` is reserved for the symlink to the newest run.
    if name == "latest" || name.is_empty() || name.starts_with('.') || !name.chars().all(is_legal) {
        return Err(Failure::usage(format!(
            "--name `{name}`: use letters, digits, `.`, `_` and `-`, without a leading `.`, and not `latest`"
        )));
    }
    Ok(())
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

/// Checks that a script's nodes and partitions exist, and that its network partition shapes fit the
/// cluster.
fn check_script(script: &Program, cluster: &ClusterPlan, queue: &QueuePlan) -> Result<(), Failure> {
    let nodes = cluster.roles().len();
    let known = Known {
        keys: target_keys(cluster, queue).into_iter().collect(),
        nodes: cluster.roles().last().map_or(0, |(name, _)| name.id()),
        names: BTreeSet::new(),
    };
    for step in &script.steps {
        check_step_config(&step.action)
            .map_err(|reason| Failure::usage(format!("--nemesis-script: {reason}")))?;
        let inject = match &step.action {
            Action::Inject(inject) => inject,
            Action::FaultStep(fault_step) => {
                let keys = fault_step.key().into_iter().map(|key| known.key(key));
                let who = fault_step.who().flatten().map(|who| match who {
                    Selector::Node(node) => check_node(*node, cluster),
                    who => known.who(who),
                });
                let checked = keys.chain(who).collect::<Result<(), String>>();
                checked.and_then(|()| fault_step.check_for_verdict()).map_err(|why| {
                    Failure::usage(format!("--nemesis-script: `{fault_step}`: {why}"))
                })?;
                continue;
            }
            _ => continue,
        };
        check_targets(inject.target.as_slice(), cluster, queue)?;
        let nodes = nodes + usize::from(inject.target.iter().any(NodeTarget::is_auxiliary));
        if let Some(shape) = inject.shape.filter(|shape| shape.min_nodes() > nodes) {
            return Err(Failure::usage(format!(
                "--nemesis-script: {shape} needs at least {} nodes, this cluster has {nodes}",
                shape.min_nodes()
            )));
        }
    }
    Ok(())
}

/// Returns the partitions by which a fault can select its nodes.
pub(crate) fn target_keys(cluster: &ClusterPlan, queue: &QueuePlan) -> Vec<Key> {
    queue.keys().into_iter().chain(cluster.app.iter().flat_map(AppPlan::partitions)).collect()
}

fn check_node(node: NodeName, cluster: &ClusterPlan) -> Result<(), String> {
    let names: Vec<NodeName> = cluster.roles().into_iter().map(|(name, _)| name).collect();
    match names.first().zip(names.last()) {
        Some((first, last)) if !node.is_auxiliary() && !names.contains(&node) => {
            Err(format!("unknown node {node}; the cluster has {first} to {last}"))
        }
        _ => Ok(()),
    }
}

fn check_targets(
    targets: &[NodeTarget],
    cluster: &ClusterPlan,
    queue: &QueuePlan,
) -> Result<(), Failure> {
    let keys = target_keys(cluster, queue);
    let nodes = cluster.roles();
    for target in targets {
        match target {
            NodeTarget::Zone if cluster.features.zones.is_none() => {
                return Err(Failure::usage("the target zone needs --zones"));
            }
            NodeTarget::Leader(Some(key)) | NodeTarget::Followers(Some(key))
                if !keys.contains(key) =>
            {
                return Err(Failure::usage(format!(
                    "fault target {target}: this run has no partition `{key}`; its first is `{}`",
                    keys.first().map_or_default(ToString::to_string)
                )));
            }
            NodeTarget::Nodes(named) => {
                let mut members = named.iter().filter(|node| !node.is_auxiliary());
                let unknown = members.find(|node| !nodes.iter().any(|(name, _)| name == *node));
                if let Some(unknown) = unknown {
                    return Err(Failure::usage(format!(
                        "fault target {target}: this cluster has no node {unknown}; it has {} to {}",
                        nodes[0].0,
                        nodes[nodes.len() - 1].0
                    )));
                }
            }
            _ => {}
        }
    }
    Ok(())
}
