//! Converts a scenario into a run plan.

use std::time::Duration;

use workloads::{ConsumerPlan, ProducerPlan, QueuePlan};

use super::file::{Expectation, Scenario};
use super::step::{Action, Step, parse_steps};
use super::support::unsupported;
use crate::plan::client::ClientChoice;
use crate::plan::config_validation::{check_system_settings, check_topic_settings};
use crate::plan::{ClusterPlan, Plan, ScenarioPlan};
use crate::process::exit::Failure;

/// Default replica probe interval. Kept low because scenarios are short.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum duration of the steps, not counting those with a fixed duration.
const TIME_LIMIT: Duration = Duration::from_secs(600);

impl Scenario {
    /// Returns the declared expectation for `cluster`, unless it or `client` lacks something that
    /// the scenario uses.
    pub(crate) fn expectation(&self, cluster: &ClusterPlan, client: &ClientChoice) -> Expectation {
        let lacks_client = self.needs_java_client && !matches!(client, ClientChoice::Java(_));
        unsupported(self, cluster)
            .or_else(|| lacks_client.then(|| "it needs --client java".to_owned()))
            .map_or_else(|| self.expected(cluster.system), Expectation::Unsupported)
    }

    /// Builds the plan for running this scenario. `base` supplies what a scenario file does not
    /// specify, such as the system, backend and seed. Its node configs override the scenario's.
    ///
    /// # Errors
    /// Returns a bad-data error if the scenario is invalid for the system.
    pub(crate) fn plan(&self, base: Plan) -> Result<Plan, Failure> {
        let mut plan = base;
        let system = plan.cluster.system;
        let mut configs = self.node_configs(system);
        let expected = self.expectation(&plan.cluster, &plan.client);
        plan.queue = self.workload();
        plan.queue.validate().map_err(|error| Failure::bad_data(error.to_string()))?;
        plan.client.check_configs(&plan.queue).map_err(Failure::bad_data)?;
        let is_supported = !matches!(expected, Expectation::Unsupported(_));
        if is_supported {
            check_topic_settings(Some(system), &self.topic.settings).map_err(Failure::bad_data)?;
            check_system_settings(system, &configs).map_err(Failure::bad_data)?;
        }
        configs.append(&mut plan.cluster.system_config);
        plan.cluster.system_config = configs;
        plan.cluster.features = self.cluster.features();
        plan.cluster.brokers = self.cluster.brokers;
        let has_controllers = system.definition().topology().has_controllers;
        plan.cluster.controllers = if has_controllers { self.cluster.controllers } else { 0 };
        plan.name = format!("scenario-{}", self.name.replace('/', "-"));
        plan.replication_factor = self.replication_factor();
        plan.topic_config.clone_from(&self.topic.settings);
        for name in &self.load.workloads {
            if plan.workload.split(',').all(|known| known != name) {
                plan.workload = format!("{},{name}", plan.workload);
            }
        }
        plan.add_workload_topics();
        plan.add_broker_configs(&plan.workloads());
        plan.add_group_protocol_configs();
        plan.add_feature_configs();
        let (name, steps) = (self.name.clone(), self.steps.clone());
        let plan = plan.with_scenario(ScenarioPlan { name, steps, expected })?;
        if is_supported {
            plan.check_transactions().map_err(Failure::bad_data)?;
        }
        Ok(plan)
    }

    /// Returns the workload that `load on` starts.
    fn workload(&self) -> QueuePlan {
        QueuePlan {
            topics: self.topic.names.clone(),
            partitions_per_topic: self.topic.partitions,
            producers: self.load.producers,
            consumers: self.load.consumers,
            rate_per_s: self.load.rate,
            poll_share: self.load.poll_share,
            producer: ProducerPlan { extra: self.producer.clone(), ..ProducerPlan::default() },
            consumer: ConsumerPlan {
                mode: self.load.consumer_mode,
                static_membership: self.load.static_members,
                extra: self.consumer.clone(),
                ..ConsumerPlan::default()
            },
            ..QueuePlan::default()
        }
    }
}

impl Plan {
    /// Replaces the fault schedule and the time limit with the steps of `scenario`.
    pub(crate) fn with_scenario(mut self, scenario: ScenarioPlan) -> Result<Self, Failure> {
        let steps = parse_steps(&scenario.steps).map_err(Failure::bad_data)?;
        let limit = steps.iter().fold(TIME_LIMIT, |limit, step| match step.action {
            Action::Wait(time) | Action::ExpectFor(_, time) => limit.saturating_add(time),
            _ => limit,
        });
        self.time_limit_ms = u32::try_from(limit.as_millis())
            .map_err(|_| Failure::bad_data("the steps wait for more than 49 days"))?
            .into();
        self.warm_up_ms = 0;
        self.queue.time_limit_ms = self.time_limit_ms;
        self.cluster.node_needs = steps.iter().flat_map(Step::needs).collect();
        self.cluster.client_proxies = steps.iter().any(|step| {
            matches!(&step.action, Action::FaultStep(step) if step.kind().intercepts_clients())
        });
        self.nemesis = Self::default().nemesis;
        self.nemesis.faults.clear();
        self.triggers.clear();
        self.scenario = Some(scenario);
        Ok(self)
    }
}
