//! The defaults of a run that sets no fault option. They lie beneath all other patches, and apply only
//! if the result can be steered. Any other run keeps the timed rotation of [`Plan::default`].

use std::time::Duration;

use cluster::Protocol;
use history::Capability;
use history::lane::MIX;
use nemesis::{FaultKind, Rhythm};
use workloads::registry::QUEUE;

use super::PlanPatch;
use super::options::{Config, NemesisOptions};
use crate::plan::Plan;
use crate::process::exit::Failure;

/// A producer has one request in flight per broker, so a stalled leader gets records for only as many
/// partitions as there are producers.
const PRODUCERS: u32 = 6;
/// Longer than an episode stalls a partition, so that sends are retried instead of abandoned.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// A broker may store each batch as an object. At the usual rate it would spend a run in a backlog.
const OBJECT_STORE_RATE_PER_S: f64 = 100.0;
/// At the usual rate, Kafka on two cores does not catch up between the episodes.
const COPY_RATE_PER_S: f64 = 200.0;
/// Time for one cycle of episodes on an application that starts within a few seconds.
const APPLICATION_TIME_LIMIT: Duration = Duration::from_secs(100);

fn with_mix() -> Vec<String> {
    [QUEUE, MIX].map(str::to_owned).into()
}

impl Plan {
    /// Returns true if the workloads are those that a steered run has by default.
    pub(crate) fn has_default_mix(&self) -> bool {
        self.is_steered() && self.workload.names().eq(with_mix())
    }
}

impl NemesisOptions {
    /// Returns true if an option chooses the faults, their targets or their timing.
    pub(in crate::plan) fn chooses_faults(&self) -> bool {
        self.nemesis.is_some()
            || self.nemesis_script.is_some()
            || self.nemesis_rhythm.is_some()
            || self.nemesis_interval.is_some()
            || self.nemesis_trigger.is_some()
            || self.target.is_some()
            || self.network_partition.is_some()
            || self.pause_writes == Some(true)
    }
}

impl PlanPatch {
    /// Like [`Self::draft`], with the defaults of a steered run where they apply.
    pub(in crate::plan) fn draft_default_run(&self) -> Result<Plan, Failure> {
        let unsteered = self.draft()?;
        if self.nemesis.chooses_faults() || self.run.swarm == Some(true) {
            return Ok(unsteered);
        }
        Ok(match self.draft_steered_by_replicas(&unsteered)? {
            Ok(plan) => plan,
            Err(_) => self.draft_black_box(&unsteered)?.unwrap_or(unsteered),
        })
    }

    /// Returns what `plan` lacks to be steered by replicas, if these options leave the faults to the default.
    pub fn lacks_for_steering(&self, plan: &Plan) -> Option<&'static str> {
        let is_default = !self.nemesis.chooses_faults()
            && self.run.swarm != Some(true)
            && self.nemesis.steered.is_none();
        // Without replica probes, or with nodes of its own choice, another broker has episodes with other prerequisites.
        let definition = plan.cluster.system.definition();
        let has_own = definition.needs_discovery()
            && (!plan.cluster.supports(Capability::ReplicaProbes)
                || definition.topology().fixed_roles.is_some());
        if !is_default || plan.is_steered_by_replicas() || has_own {
            return None;
        }
        // A config may have limited the replicas.
        let mut patch = self.clone();
        patch.workload.replication_factor = Some(plan.replication_factor);
        patch.draft_steered_by_replicas(plan).ok()?.err()
    }

    /// Returns the defaults that make a run inject `faults` as steered episodes.
    fn steering(faults: &[FaultKind]) -> Self {
        let mut defaults = Self::default();
        defaults.nemesis.nemesis = Some(faults.iter().map(ToString::to_string).collect());
        defaults.nemesis.nemesis_rhythm = Some(Rhythm::Incidents);
        defaults.nemesis.steered = Some(true);
        defaults
    }

    fn draft_black_box(&self, unsteered: &Plan) -> Result<Option<Plan>, Failure> {
        let cluster = &unsteered.cluster;
        let mut faults = cluster.black_box_faults().to_vec();
        faults.extend(cluster.is_lone_broker().then_some(FaultKind::POWER_OFF));
        let mut left_out = Vec::new();
        faults.retain(|fault| {
            let reason = cluster.unavailable(*fault);
            left_out.extend(reason.iter().map(|reason| Config(format!("{fault}={reason}"))));
            reason.is_none()
        });
        let mut defaults = Self::steering(&faults);
        defaults.nemesis.left_out = Some(left_out).filter(|it| !it.is_empty());
        // Discovery removes what the brokers turn out not to support.
        defaults.workload.workload = unsteered.workloads().is_empty().then(with_mix);
        // A broker that is cut off from the others must still reach a controller.
        let has_controllers = cluster.system.definition().topology().has_controllers;
        defaults.cluster.controllers = (has_controllers && cluster.brokers > 1).then_some(1);
        defaults.workload.producers = Some(PRODUCERS);
        // Elsewhere the usual rate stays, because races between writes need it.
        let has_store = cluster.fault_services().iter().any(|it| it.1 == Some(Protocol::Http));
        defaults.workload.rate = has_store.then_some(OBJECT_STORE_RATE_PER_S);
        // Only a copy has timeouts that the rig cannot shorten. Its partitions stall for a long time, and
        // each expired send replaces its producer, while cold JVMs need the CPU.
        if cluster.session_timeout().is_some() {
            defaults.producer.delivery_timeout = Some(DELIVERY_TIMEOUT);
            defaults.workload.rate = Some(COPY_RATE_PER_S);
        }
        Ok(Some(defaults.then(self).draft()?).filter(Plan::is_steered))
    }

    /// Returns the plan with the defaults of a steered run, or else the prerequisite that it lacks.
    fn draft_steered_by_replicas(
        &self,
        unsteered: &Plan,
    ) -> Result<Result<Plan, &'static str>, Failure> {
        if !unsteered.cluster.system.definition().topology().has_controllers {
            return Ok(Err("a system with controllers"));
        }
        let partitions =
            unsteered.cluster.full_layout().div_ceil(unsteered.queue.topics.len().max(1));
        let mut defaults = Self::steering(unsteered.steered_faults());
        defaults.cluster.controllers = Some(1);
        if unsteered.cluster.app.is_some() {
            defaults.workload.time_limit = Some(APPLICATION_TIME_LIMIT);
        } else {
            defaults.cluster.varied_partitions = Some(true);
            defaults.workload.partitions = u32::try_from(partitions).ok();
            defaults.workload.producers = Some(PRODUCERS);
            defaults.producer.delivery_timeout = Some(DELIVERY_TIMEOUT);
            let cluster = &unsteered.cluster;
            let has_lanes = cluster.supports(Capability::Transactions)
                || cluster.system.definition().needs_discovery();
            defaults.workload.workload =
                (has_lanes && unsteered.workloads().is_empty()).then(with_mix);
        }
        let mut plan = defaults.then(self).draft()?;
        if !plan.is_steered_by_replicas() {
            return Ok(Err(plan.lacks_for_steering().unwrap_or("its default options")));
        }
        if plan.cluster.app.is_none() {
            plan.add_steering_configs();
        }
        Ok(Ok(plan))
    }

    /// Returns this patch with the options that give the systems of its `plans` the same faults and
    /// timeouts, which are those of the least capable one.
    #[must_use]
    pub fn common_to(mut self, plans: &[Plan]) -> Self {
        if plans.iter().all(Plan::is_steered_by_replicas) {
            self.nemesis.slow_nodes = Some(!plans.iter().all(Plan::has_fast_nodes));
            self.nemesis.keeps_unsynced = Some(!plans.iter().all(Plan::may_lose_unsynced));
            if plans.windows(2).any(|it| it[0].workload != it[1].workload) {
                self.workload.workload = Some(vec![QUEUE.to_owned()]);
            }
        } else {
            self.nemesis.steered = Some(false);
        }
        self
    }
}

impl Plan {
    /// Makes the faults of a Compose project episodes, as in a default run, unless `patch` chooses
    /// them. Its own timeouts stay, so the limit for a recovery follows them.
    pub fn steer_project(&mut self, patch: &PlanPatch) {
        if self.cluster.project().is_none() {
            return;
        }
        if patch.nemesis.recovery_limit.is_none() {
            self.allow_for_sessions();
        }
        if !patch.nemesis.chooses_faults() && self.supports_black_box_steering() {
            (self.steered, self.nemesis.rhythm) = (true, Rhythm::Incidents);
            if patch.workload.time_limit.is_none() {
                self.extend_to_cycle();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{patch, plan};
    use super::*;
    use crate::plan::options::resolve::resolve;

    #[test]
    fn missing_prerequisite_is_named_only_if_the_faults_are_the_default() {
        for (flags, expected) in [
            ("", None),
            ("--brokers 2", Some("three replicas")),
            ("--brokers 2 --nemesis kill", None),
            ("--system-config default.replication.factor=1", Some("three replicas")),
            ("--controllers 0", Some("a dedicated controller")),
            ("--partitions 500", Some("fewer partitions")),
            ("--probe-interval 0s", Some("replica probes")),
            ("--upgrade-to highwater", Some("a run without --upgrade-to")),
        ] {
            let patch = patch(flags);
            let mut limited = patch.clone();
            limited.limit_replicas();
            let plan = limited.draft_default_run().unwrap();
            assert_eq!(patch.lacks_for_steering(&plan), expected, "{flags}");
        }
    }

    #[test]
    fn added_workloads_are_named_once() {
        for (flags, names) in [
            ("", "queue,mix"),
            ("--compare-after-restart", "queue,restart"),
            ("--workload restart,queue --compare-after-restart", "restart,queue"),
        ] {
            assert_eq!(plan(flags).unwrap().workload.to_string(), names, "{flags}");
        }
    }

    #[test]
    fn run_is_steered_unless_it_chooses_faults_or_lacks_a_prerequisite() {
        for flags in ["", "--system kafka", "--brokers 5", "--acks 1", "--time-limit 2s"] {
            assert!(plan(flags).unwrap().is_steered(), "{flags}");
        }
        for flags in [
            "--nemesis kill",
            "--nemesis-rhythm incidents",
            "--nemesis-interval 5s",
            "--target n1",
            "--pause-writes",
            "--brokers 1",
            "--controllers 0",
            "--replication-factor 2",
            "--partitions 500",
            "--probe-interval 0s",
            "--slo gap~<~1s",
            "--upgrade-to highwater",
        ] {
            let patch = patch(&format!("--seed 1 {flags}"));
            assert_eq!(patch.draft_default_run().unwrap(), patch.draft().unwrap(), "{flags}");
        }
    }

    #[test]
    fn default_run_has_the_mix_unless_its_workloads_or_faults_are_given() {
        for (flags, workload, name) in [
            ("", "queue,mix", "highwater-queue"),
            ("--system kafka --acks 1 --rate 200", "queue,mix", "kafka-queue"),
            ("--workload queue", "queue", "highwater-queue"),
            ("--workload txn", "txn", "highwater-txn"),
            ("--compare-after-restart", "queue,restart", "highwater-queue"),
            (
                "--workload txn,log --extra-topics",
                "txn,log,groups,admin,conformance",
                "highwater-txn-log",
            ),
            ("--workload log --extra-topics=false", "log", "highwater-log"),
            ("--nemesis kill", "queue", "highwater-queue"),
            ("--nemesis kill --workload mix", "mix", "highwater-mix"),
        ] {
            let plan = plan(flags).unwrap();
            assert_eq!((&*plan.workload.to_string(), &*plan.name), (workload, name), "{flags}");
        }
    }

    #[test]
    fn run_awaits_its_cycle_only_without_a_time_limit() {
        let awaits = |plan: Plan| plan.program().unwrap().to_string().contains("await cycle");
        for (flags, expected) in [
            ("", true),
            ("--system kafka", true),
            ("--time-limit 60s", false),
            ("--nemesis-rhythm incidents", false),
        ] {
            assert_eq!(awaits(plan(flags).unwrap()), expected, "{flags}");
        }
        for (flags, expected) in [("--acks 1", true), ("--time-limit 9s", false)] {
            let (stored, own) = (plan("").unwrap(), patch(flags));
            assert_eq!(awaits(resolve(&[&PlanPatch::of(&stored), &own]).unwrap()), expected);
            assert_eq!(awaits(own.apply(stored).unwrap()), expected, "{flags}");
        }
    }

    #[test]
    fn unsynced_data_is_lost_only_with_eligible_leader_replicas_and_without_fsync() {
        for (flags, expected) in [
            ("", true),
            ("--system kafka --topic-config min.insync.replicas=1", true),
            ("--system kafka:3.9.1", false),
            ("--system-config eligible.leader.replicas.enable=false", false),
            ("--system-config log.flush.interval.messages=1", false),
            ("--topic-config flush.ms=10", false),
            ("--system-config log.durability=fsync", false),
            ("--system-config log.durability=page-cache", true),
        ] {
            let steps = plan(flags).unwrap().program().unwrap().to_string();
            assert_eq!(steps.contains("lose-tail"), expected, "{flags}");
        }
    }

    #[test]
    fn mix_does_not_change_the_faults() {
        let program = |flags| plan(flags).unwrap().program().unwrap();
        assert_eq!(program("--seed 1"), program("--seed 1 --workload queue"));
    }

    #[test]
    fn steered_plan_survives_its_patch_and_yields_to_a_fault_option() {
        let steered = plan("").unwrap();
        assert_eq!(resolve(&[&PlanPatch::of(&steered)]).unwrap(), steered);
        assert!(patch("--acks 1").apply(steered.clone()).unwrap().is_steered());
        assert!(!patch("--nemesis-interval 9s").apply(steered).unwrap().is_steered());
    }

    #[test]
    fn session_is_not_shortened_below_a_given_heartbeat_interval() {
        let has_session = |flags| {
            plan(flags).unwrap().cluster.system_config.contains_key("broker.session.timeout.ms")
        };
        assert!(has_session(""));
        assert!(!has_session("--system-config broker.heartbeat.interval.ms=2000"));
        assert!(!has_session("--stock-timeouts"));
    }

    #[test]
    fn compared_systems_get_the_same_steps_and_configs() {
        let compared = |other| {
            let plans =
                |own: &PlanPatch| ["", other].map(|it| resolve(&[own, &patch(it)]).unwrap());
            let own = patch("--seed 1");
            plans(&own.clone().common_to(&plans(&own)))
        };
        let [first, second] = compared("--system kafka");
        assert_eq!(first.program().unwrap(), second.program().unwrap());
        assert_eq!(first.cluster.system_config, second.cluster.system_config);
        let [first, without_elr] = compared("--system kafka:3.9.1");
        assert_eq!(first.program().unwrap(), without_elr.program().unwrap());
    }
}
