//! Converts a scenario into a run plan.
//!
//! A scenario is three patches, applied beneath the flags of the command: the defaults that differ
//! from those of `test`, its tables, and its `[options]`. Its steps then replace the generated
//! faults, unless it has none and `[options]` selects faults instead.

use std::sync::LazyLock;
use std::time::Duration;

use cluster::Role;
use nemesis::Known;
use nemesis::{Action, Program, Step};
use serde::{Deserialize, Serialize};
use workloads::ProducerPlan;

use super::file::Scenario;
use super::support::unsupported;
use super::validate::{partitions_of, selectors_of};
use crate::plan::load::client::ClientChoice;
use crate::plan::nodes::system::SystemKind;
use crate::plan::options::patch::PlanPatch;
use crate::plan::options::patch::options::Config;
use crate::plan::validate::target_keys;
use crate::plan::{ClusterPlan, Expectation, Plan, ScenarioPlan};
use crate::process::exit::Failure;

/// Default replica probe interval. Kept low because scenarios are short.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum duration of the steps, not counting those with a fixed duration.
const TIME_LIMIT: Duration = Duration::from_secs(600);

/// Returns the defaults of scenarios that differ from those of `test`.
pub(super) fn defaults() -> PlanPatch {
    let mut patch = PlanPatch::default();
    patch.probing.probe_interval = Some(PROBE_INTERVAL);
    let timeout_ms = ProducerPlan::default().delivery_timeout_ms;
    patch.producer.delivery_timeout = Some(Duration::from_millis(timeout_ms.into()));
    patch
}

/// Returns the options in `patch` that name a program to execute.
fn programs(patch: &PlanPatch) -> impl Iterator<Item = &'static str> {
    let cluster = &patch.cluster;
    let is_built_in = |text: &String| {
        !text.contains(['/', '@'])
            && SystemKind::ALL.iter().any(|it| text.split(':').next() == Some(it.name()))
    };
    let named = [
        ("system", !cluster.system.iter().all(is_built_in)),
        ("upgrade-to", !cluster.upgrade_to.iter().all(is_built_in)),
        ("kafka-home", cluster.kafka_home.is_some()),
        ("kafka-image", cluster.kafka_image.is_some()),
        ("jvm-option", cluster.jvm_option.is_some()),
        ("program", cluster.program.is_some()),
        ("app", patch.workload.app.is_some()),
        ("client", matches!(patch.workload.client, Some(ClientChoice::Exec(_)))),
    ];
    named.into_iter().filter_map(|(name, is_named)| is_named.then_some(name))
}

/// A scenario's run on one system.
#[derive(Debug, Serialize, Deserialize)]
pub struct PlannedScenario {
    pub name: String,
    pub expected: Expectation,
    pub plan: Plan,
}

/// Plans each of `scenarios` with `flags`.
pub fn plan_all(
    scenarios: &[Scenario],
    flags: &PlanPatch,
) -> Result<Vec<PlannedScenario>, Failure> {
    let planned = scenarios.iter().map(|scenario| {
        let name = scenario.name.clone();
        let plan = scenario.plan(flags).map_err(|failure| Failure {
            message: format!("scenario {name}: {failure}"),
            ..failure
        })?;
        Ok(PlannedScenario {
            name,
            expected: scenario.expectation(&plan.cluster, &plan.client),
            plan,
        })
    });
    planned.collect()
}

impl Scenario {
    /// Returns the declared expectation for `cluster`, unless it or `client` lacks something that
    /// the scenario uses.
    pub fn expectation(&self, cluster: &ClusterPlan, client: &ClientChoice) -> Expectation {
        unsupported(self, cluster)
            .or_else(|| self.lacks_client(client).then(|| "it needs --client java".to_owned()))
            .map_or_else(|| self.expected(cluster.system), Expectation::Unsupported)
    }

    const fn lacks_client(&self, client: &ClientChoice) -> bool {
        self.needs_java_client && !matches!(client, ClientChoice::Java(_))
    }

    /// Returns the scenario without the options that name a program to execute.
    #[must_use]
    pub fn without_programs(mut self) -> Self {
        let names: Vec<&str> = programs(&self.options).collect();
        self.options = self.options.filtered(|name, _| !names.contains(&name));
        self
    }

    /// Builds the plan for running this scenario. `flags` override the scenario.
    ///
    /// # Errors
    /// Returns a usage error for invalid flags, and a bad-data error if the scenario is invalid
    /// for the system.
    pub fn plan(&self, flags: &PlanPatch) -> Result<Plan, Failure> {
        let plan = self.plan_for_any_app(flags)?;
        let keys = target_keys(&plan.cluster, &plan.queue).into_iter().collect();
        let known = Known { keys, ..Known::default() };
        for step in self.parsed_steps().map_err(Failure::bad_data)? {
            let checked = selectors_of(&step).try_for_each(|it| plan.cluster.check_auxiliary(&it));
            let checked = checked.and_then(|()| match (&plan.cluster.app, &step.action) {
                (Some(_), _) => partitions_of(&step).try_for_each(|key| known.key(&key)),
                (None, Action::Application(_)) => Err("this step needs --app".to_owned()),
                (None, _) => Ok(()),
            });
            checked.map_err(|reason| Failure::usage(format!("`{step}`: {reason}")))?;
        }
        Ok(plan)
    }

    /// Like [`Self::plan`], but accepts steps on instances and services that the plan lacks.
    pub(super) fn plan_for_any_app(&self, flags: &PlanPatch) -> Result<Plan, Failure> {
        self.check_flags(flags)?;
        let given = self.options.clone().then(flags);
        let is_from_file = !self.options.is_empty() && !flags.has_files();
        let blame =
            |error: Failure| if is_from_file { Failure::bad_data(error.message) } else { error };
        let mut cluster = ClusterPlan::default();
        given.cluster.apply(&mut cluster).map_err(blame)?;
        cluster.check_features().map_err(Failure::usage).map_err(blame)?;
        if let Some(reduced) = self.reduced_to(cluster.system.definition().topology().max_brokers) {
            return reduced.plan_for_any_app(flags);
        }
        let patch = defaults().then(&self.tables(cluster.system)).then(&given);
        let mut plan = patch.draft().map_err(blame)?;
        for name in &self.load.workloads {
            plan.workload.add(&[name]);
        }
        plan.plain_lanes = self.plain_lanes;
        let expected = self.expectation(&cluster, &plan.client);
        let is_supported = !matches!(expected, Expectation::Unsupported(_));
        if !self.is_generated() {
            let (name, steps) = (self.name.clone(), self.steps_for(&plan)?);
            plan = plan.with_scenario(ScenarioPlan { name, steps, expected })?;
            plan.lanes = super::lanes::copied(&self.lane, self.lane_copies);
        }
        if let Some(unused) = given.conflict_with(&plan) {
            let (name, reason) = (unused.name, unused.reason);
            return Err(if self.options.entries().contains_key(&name) {
                Failure::bad_data(format!("`options.{name}` has no effect {reason}"))
            } else {
                Failure::usage(format!("--{name} has no effect {reason}"))
            });
        }
        if is_supported {
            plan = plan.resolve().map_err(|failure| Failure::bad_data(failure.message))?;
        } else {
            plan.queue.validate().map_err(|error| Failure::bad_data(error.to_string()))?;
            if !self.lacks_client(&plan.client) {
                plan.client.check_configs(&plan.queue).map_err(Failure::bad_data)?;
            }
        }
        // Set last, because a file's name need not be valid for `--name`.
        if given.run.name.is_none() {
            plan.name = self.run_name();
        }
        Ok(plan)
    }

    /// Returns the steps, fitted to a system with its own timeouts and roles. Their limits assume the
    /// rig's short timeouts, unless the scenario says otherwise.
    fn steps_for(&self, plan: &Plan) -> Result<String, Failure> {
        let Some(session) = plan.cluster.session_timeout() else { return Ok(self.steps.clone()) };
        let mut program: Program = self.steps.parse().map_err(Failure::bad_data)?;
        if self.spare_voters(&plan.cluster).is_some() {
            program = program.sparing_quorum();
        }
        if self.options.cluster.stock_timeouts != Some(true) {
            program = program.with_longer_limits(session.saturating_add(plan.shrink_time()));
        }
        Ok(program.to_string())
    }

    /// Returns the number of nodes that the quorum can spare, if the scenario has dedicated controllers
    /// but those of the system are among its brokers.
    pub(super) fn spare_voters(&self, cluster: &ClusterPlan) -> Option<usize> {
        let roles = cluster.system.definition().topology().fixed_roles?;
        let voters = roles.iter().filter(|role| role.is_controller()).count();
        (self.cluster.controllers > 0 && roles.contains(&Role::Combined)).then(|| (voters - 1) / 2)
    }

    pub(super) fn run_name(&self) -> String {
        format!("scenario-{}", self.name.replace('/', "-"))
    }

    fn check_flags(&self, flags: &PlanPatch) -> Result<(), Failure> {
        let given = flags.entries();
        // The steps were validated against the tables, and configs cannot invalidate them.
        let is_fixed = |name: &&String| Self::defines(name) && !name.ends_with("-config");
        if let Some(name) = given.keys().find(is_fixed) {
            return Err(Failure::usage(format!("--{name} cannot override a scenario's tables")));
        }
        // Scenario files are shared, so they must not choose what is executed.
        match programs(&self.options).find(|name| !given.contains_key(*name)) {
            Some(name) => Err(Failure::usage(format!(
                "`options.{name}` names a program to execute; confirm or replace it with --{name}"
            ))),
            None => Ok(()),
        }
    }

    /// Returns true for an option that the tables set, or that would randomize them.
    pub(super) fn defines(option: &str) -> bool {
        static DEFINED: LazyLock<toml::Table> =
            LazyLock::new(|| Scenario::default().tables(SystemKind::Kafka).entries());
        option == "swarm" || DEFINED.contains_key(option)
    }

    /// Returns the options that the tables set on `system`.
    fn tables(&self, system: SystemKind) -> PlanPatch {
        let mut patch = PlanPatch::default();
        let PlanPatch { cluster, workload, producer, consumer, .. } = &mut patch;
        let has_controllers = system.definition().topology().has_controllers;
        cluster.brokers = Some(self.cluster.brokers);
        cluster.controllers = has_controllers.then_some(self.cluster.controllers);
        cluster.system_config = Some(Config::list(&self.node_configs(system)));
        cluster.follower_reads = Some(self.cluster.follower_reads);
        cluster.log_dirs = Some(self.cluster.log_dirs);
        cluster.zones = Some(self.cluster.zones);
        cluster.tiered_storage = Some(self.cluster.tiered_storage);
        workload.topics = Some(self.topic.names.clone());
        workload.partitions = Some(self.topic.partitions);
        // A standby holds no replica that Metadata would list.
        let lone = system.definition().topology().has_standbys.then_some(1);
        workload.replication_factor =
            Some(self.topic.replication_factor.or(lone).unwrap_or(self.replication_factor()));
        workload.topic_config = Some(Config::list(&self.topic.config));
        workload.rate = Some(self.load.rate);
        workload.poll_share = Some(self.load.poll_share);
        workload.producers = Some(self.load.producers);
        workload.consumers = Some(self.load.consumers);
        producer.producer_config = Some(Config::list(&self.producer));
        consumer.consumer_mode = Some(self.load.consumer_mode);
        consumer.static_members = Some(self.load.static_members);
        consumer.consumer_config = Some(Config::list(&self.consumer));
        patch
    }
}

impl Plan {
    /// Replaces the fault schedule and the time limit with the steps of `scenario`.
    pub fn with_scenario(mut self, scenario: ScenarioPlan) -> Result<Self, Failure> {
        let program: Program = scenario.steps.parse().map_err(Failure::bad_data)?;
        let steps = &program.steps;
        let last_time = steps.iter().filter_map(Step::time).max().unwrap_or_default();
        let fixed = steps.iter().map(Step::fixed_duration).chain([last_time]);
        let limit = fixed.fold(TIME_LIMIT, Duration::saturating_add);
        self.time_limit_ms = u32::try_from(limit.as_millis())
            .map_err(|_| Failure::bad_data("the steps wait for more than 49 days"))?
            .into();
        self.warm_up_ms = 0;
        self.queue.time_limit_ms = self.time_limit_ms;
        self.cluster.node_needs.clear();
        (self.cluster.failpoints, self.cluster.client_proxies) = (false, false);
        self.cluster.provide_for(&program);
        self.nemesis = Self::default().nemesis;
        self.nemesis.faults.clear();
        self.incident_interval_ms = None;
        self.triggers.clear();
        self.pause_writes = false;
        (self.steered, self.slow_nodes) = (false, false);
        (self.whole_cycle, self.keeps_unsynced) = (false, false);
        if let Some(upgrade) = &mut self.cluster.upgrade {
            upgrade.rolls_back = false;
        }
        self.scenario = Some(scenario);
        Ok(self)
    }
}
