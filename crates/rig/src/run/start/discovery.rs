//! The parts of a run that differ on a system whose brokers must be discovered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::external::{Feature, SupportedApis};
use cluster::probe::TopicSpec;
use cluster::probe::{create_on_demand, existing_topics};
use cluster::{Cluster, NodeSpec};
use history::{Capability, Record};
use history::{DiscoveryValue, OMITTED_PREFIX, ObserverEvent, TrailingBytesValue};
use nemesis::FaultKind;
use nemesis::{Program, Step};
use tokio::runtime::Handle;
use tracing::{info, warn};
use workloads::QueueClients;
use workloads::{LaneFeature, LaneSupport, Setback, TrialLane, try_lanes};

use super::host::Host;
use super::lane_support::{Omitted, fit, has_lanes, omitted_steps, plain_reason};
use super::trials::Trials;
use crate::plan::Plan;
use crate::process::exit::Failure;
use crate::run::existing::compatibility::{self, Adaptation, FETCH_PROBE_CHECKS, TOO_OLD};

/// The ID that the history gives a broker which has not reported one.
const STANDBY_ID: i32 = -1;

/// Queries the brokers, and fails unless they have the APIs that every run needs.
pub(crate) async fn discover(cluster: &Cluster, limit: Duration) -> Result<(), Failure> {
    compatibility::require(&cluster.discover(limit).await?.apis, Feature::Basics, TOO_OLD)
}

/// Checks that none of `topics` exists. Creates them and returns true if the brokers have no request
/// for that.
pub(super) async fn prepare_topics(
    cluster: &Cluster,
    topics: &[TopicSpec],
    limit: Duration,
) -> Result<bool, Failure> {
    let Some(discovery) = cluster.discovery() else { return Ok(false) };
    let existing = existing_topics(cluster.nodes(), limit).await?;
    if let Some(topic) = topics.iter().find(|topic| existing.contains(&topic.name)) {
        return Err(Failure::usage(format!(
            "the system starts with a topic `{}` of its own; choose other names with --topics",
            topic.name
        )));
    }
    let Some(reason) = discovery.apis.missing(Feature::TopicCreation) else { return Ok(false) };
    if topics.iter().any(|topic| !topic.config.is_empty()) {
        return Err(Failure::usage(format!("{reason}; omit the topic configs")));
    }
    create_on_demand(cluster.nodes(), topics, limit).await?;
    Ok(true)
}

/// A plan that fits the brokers.
pub(crate) struct Adapted {
    pub(crate) plan: Plan,
    changes: Adaptation,
    omitted: Omitted,
    trials: Trials,
    failed_trials: BTreeMap<String, String>,
    lanes: LaneSupport,
    omitted_steps: BTreeMap<String, String>,
    /// Only the run that has made the trial has its lane.
    trial_lane: Option<TrialLane>,
}

impl Adapted {
    /// Leaves the plan of a built-in system or an existing cluster as it is.
    pub(crate) async fn new(
        plan: &Plan,
        cluster: &Cluster,
        host: &Host,
        recorder: Arc<dyn Record>,
    ) -> Result<Self, Failure> {
        let mut adapted = Self {
            plan: plan.clone(),
            changes: Adaptation::default(),
            omitted: Omitted::new(),
            trials: Trials::default(),
            failed_trials: BTreeMap::new(),
            lanes: LaneSupport::complete(plan.plain_lanes),
            omitted_steps: BTreeMap::new(),
            trial_lane: None,
        };
        if let Some(discovery) = cluster.discovery() {
            adapted.changes = compatibility::adapt(&discovery.apis, &mut adapted.plan)?;
            adapted.try_mechanisms(cluster, &discovery.apis, host).await?;
            if has_lanes(&adapted.plan) {
                Box::pin(adapted.fit_lanes(cluster, &discovery.apis, host, recorder)).await?;
            }
            adapted.list_omissions();
        }
        for (feature, reason) in &adapted.changes.turned_off {
            info!("turned off {feature}: {reason}");
        }
        for (feature, reason) in &adapted.failed_trials {
            warn!("the trial of {feature} failed: {reason}");
        }
        Ok(adapted)
    }

    async fn try_mechanisms(
        &mut self,
        cluster: &Cluster,
        apis: &SupportedApis,
        host: &Host,
    ) -> Result<(), Failure> {
        let is_first = !host.trials.initialized();
        let trials = host.trials.get_or_init(|| Trials::run(&self.plan, cluster, apis));
        self.trials = trials.await.clone();
        // A finding belongs to the run that has made it.
        self.trials.fetches.attempts.retain(|_| is_first);
        if let Some(reason) = self.trials.direct_refusal().filter(|_| self.changes.is_direct) {
            return Err(Failure::usage(format!("the rig's own client fails: {reason}; {TOO_OLD}")));
        }
        if let Some(Setback::Failed(reason)) = &self.trials.direct_setback {
            self.failed_trials.insert("a write without idempotence".to_owned(), reason.clone());
        }
        Ok(())
    }

    async fn fit_lanes(
        &mut self,
        cluster: &Cluster,
        apis: &SupportedApis,
        host: &Host,
        recorder: Arc<dyn Record>,
    ) -> Result<(), Failure> {
        let tried = async {
            let reason = plain_reason(&self.plan, apis)?;
            let trying = async {
                let (trial, lane) =
                    try_lanes(recorder, &cluster.bootstrap(), reason.is_some()).await;
                self.trial_lane = lane;
                trial
            };
            let trial = host.lane_trial.get_or_init(|| Box::pin(trying)).await.clone();
            self.failed_trials.extend(trial.failures.into_iter().map(|it| (it.0.to_owned(), it.1)));
            Ok((trial.support?, reason))
        };
        let tried = Box::pin(tried).await;
        self.lanes = fit(&mut self.plan, tried, &mut self.omitted)?;
        // The lanes of a round are random, so none of their steps is the subject of the test.
        if !host.is_shared {
            self.omitted_steps = omitted_steps(&self.plan.lanes, &self.lanes);
        }
        Ok(())
    }

    /// Reads the records of the lanes' trial back. It must follow the last fault.
    pub(crate) async fn close_trial(&self, timeout: Duration) {
        if let Some(lane) = &self.trial_lane {
            Box::pin(lane.close(timeout)).await;
        }
    }

    /// Completes the lists of what the run does without.
    fn list_omissions(&mut self) {
        let Self { plan, changes: Adaptation { turned_off, .. }, omitted, trials, .. } = self;
        if plan.cluster.supports(Capability::Transactions)
            && !plan.has_transactions()
            && !has_lanes(plan)
            && plan.scenario.is_none()
        {
            omitted.insert(LaneFeature::Transactions.name(), "no workload has any".to_owned());
        }
        if plan.is_steered() {
            let reason = plan.nemesis.left_out.get(&FaultKind::POWER_OFF);
            omitted.extend(reason.map(|reason| ("power-loss", reason.clone())));
        }
        turned_off.extend(omitted.iter().map(|(name, it)| ((*name).to_owned(), it.clone())));
        if let Some(reason) = trials.direct_refusal().map(ToString::to_string) {
            turned_off.insert(checkers::DIRECT_READS_FEATURE.to_owned(), reason);
        }
        if let wait_ms @ 1.. = trials.fetches.wait_ms {
            let reason = format!("the brokers served a record only with max_wait_ms {wait_ms}");
            turned_off.insert("Fetch requests without a wait".to_owned(), reason);
        }
    }

    /// Returns the checkers and features for which the run gets no evidence, each with the reason.
    fn unobserved(&self, apis: &SupportedApis) -> BTreeMap<String, String> {
        let is_off = self.plan.probing.interval_ms == 0;
        let no_probes = is_off.then(|| "--probe-interval is 0".to_owned());
        let no_probes = no_probes.or_else(|| self.trials.probe_failure.clone());
        let probes = no_probes.iter().flat_map(|reason| {
            FETCH_PROBE_CHECKS.iter().map(|name| ((*name).to_owned(), reason.clone()))
        });
        let features =
            self.omitted.iter().map(|(name, it)| ([OMITTED_PREFIX, name].concat(), it.clone()));
        probes.chain(features).chain(compatibility::skipped_checkers(apis)).collect()
    }

    /// Records the system, and what was learned about it.
    pub(crate) fn record_system(
        &self,
        cluster: &Cluster,
        program: &Program,
        recorder: &dyn Record,
    ) {
        let mut system = cluster.system().describe();
        system
            .unobserved
            .extend(cluster.discovery().iter().flat_map(|it| self.unobserved(&it.apis)));
        recorder.record(ObserverEvent::System(system).into());
        let Some(discovery) = cluster.discovery() else { return };
        let aims = program.steps.iter().filter_map(Step::aims).flatten();
        let aims: BTreeSet<_> = aims.filter(|aim| aim.is_black_box()).collect();
        let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
        let id = |node: &NodeSpec| discovery.ids.get(&node.name).copied().unwrap_or(STANDBY_ID);
        let value = DiscoveryValue {
            brokers: brokers.map(|node| (node.name.to_string(), id(node))).collect(),
            broker_services: cluster.broker_services().map(|it| it.name.to_string()).collect(),
            turned_off: self.changes.turned_off.clone(),
            failed_trials: self.failed_trials.clone(),
            omitted_steps: self.omitted_steps.clone(),
            aims: aims.into_iter().map(ToString::to_string).collect(),
        };
        recorder.record(ObserverEvent::Discovery(value).into());
        for attempt in &self.trials.fetches.attempts {
            recorder.record(ObserverEvent::Conformance(attempt.clone()).into());
        }
    }

    pub(crate) fn configure(&self, cluster: &Cluster, clients: &QueueClients) {
        if cluster.discovery().is_some() && self.trials.direct_refusal().is_none() {
            clients.read_back_directly(Handle::current());
        }
        if self.changes.is_direct {
            clients.run_directly(Handle::current());
        }
        clients.set_lane_support(self.lanes.clone());
    }
}

pub(crate) fn record_trailing_bytes(cluster: &Cluster, recorder: &dyn Record) {
    for ((api, version), excess) in cluster.trailing_bytes() {
        let (bytes, has_undefined_tag) = (excess.bytes, excess.has_undefined_tag);
        let value = TrailingBytesValue { api, version, bytes, has_undefined_tag };
        recorder.record(ObserverEvent::TrailingBytes(value).into());
    }
}
