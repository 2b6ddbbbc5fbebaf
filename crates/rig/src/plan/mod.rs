//! The plan of a run: one serializable value, stored before the run starts.

pub(crate) mod app;
mod expectation;
pub(crate) mod faults;
pub mod guarantee;
pub mod load;
pub mod nodes;
pub mod options;
mod portable;
pub mod run_config;
mod stored;
pub mod syntax;
pub mod text;
pub(crate) mod validate;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use cluster::probe::{Placement, TopicSpec};
use cluster::security::{Secret, hide_secret};
use cluster::{NodeName, Role, RoleConfigs, SystemOptions};
use history::lane::LanePlan;
use history::{NodeEvent, SloLimit};
use nemesis::{FaultKind, Needs, NemesisPlan, Rhythm};
use serde::{Deserialize, Serialize};
use workloads::{ProducerPlan, QueuePlan, Workload, registry};

use crate::plan::app::AppPlan;
pub use crate::plan::expectation::Expectation;
use crate::plan::load::client::ClientChoice;
use crate::plan::load::final_steps::LastSteps;
use crate::plan::load::probing::Probing;
use crate::plan::load::workload_names::WorkloadNames;
use crate::plan::nodes::existing::ExistingPlan;
use crate::plan::nodes::features::{Features, UpgradePlan};
use crate::plan::nodes::preflight;
use crate::plan::nodes::system::{BackendKind, BuildSource, SystemKind};
use crate::plan::options::config_file::ConfigFile;
pub use crate::plan::portable::is_portable_config;
pub(crate) use crate::plan::stored::BUILD_KEY;
use crate::plan::syntax::secrets;
use crate::process::exit::Failure;
use crate::systems::{Installation, Setup, Software};

/// The system under test, its topology and its backend.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "independent options, stored by name")]
pub struct ClusterPlan {
    pub system: SystemKind,
    pub version: String,
    pub backend: BackendKind,
    pub brokers: u32,
    /// Number of dedicated controllers. With 0, the brokers also act as controllers.
    pub controllers: u32,
    /// Broker configs that override the rig's defaults. A credential is serialized as a reference to
    /// an environment variable.
    #[serde(serialize_with = "secrets::serialize")]
    pub system_config: BTreeMap<String, String>,
    /// The configs in which the roles differ. `system_config` has the value that decides.
    #[serde(default, skip_serializing_if = "RoleConfigs::is_empty")]
    pub role_configs: RoleConfigs,
    /// Keep the system's default timeouts.
    pub stock_timeouts: bool,
    /// Use the JVM options of Kafka's start scripts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stock_jvm: bool,
    /// Assign replicas round-robin, so that the nodes have the same roles in every run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fixed_placement: bool,
    /// Give the partitions different replica orders and traffic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub varied_partitions: bool,
    #[serde(flatten)]
    pub build: BuildSource,
    /// Log filter for the nodes, or `None` for their default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_log: Option<String>,
    /// Further options for the JVM of each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jvm_options: Vec<String>,
    /// The user's name for the build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build_label: Option<String>,
    /// Timeout for cluster startup.
    pub ready_limit_ms: u64,
    /// Node capabilities that the planned faults require.
    pub node_needs: BTreeSet<Needs>,
    /// Proxy the client connections, so that faults can intercept their messages.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_proxies: bool,
    /// Load the agent that implements failpoints into every node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failpoints: bool,
    /// Record which of Kafka's code the nodes execute.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub coverage: bool,
    /// Set if the run used `--bootstrap-server`. The other fields then describe the cluster that a
    /// replay starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub existing: Option<ExistingPlan>,
    #[serde(flatten)]
    pub features: Features,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradePlan>,
    /// The application whose instances and services run on the cluster's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<AppPlan>,
}

stored::versioned! {
/// The complete description of a run. Its JSON has a `format`, and is upgraded wherever it is read.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "independent options, stored by name")]
pub struct Plan {
    /// Name under which the run is stored.
    pub name: String,
    /// Seed for all random choices.
    pub seed: u64,
    pub cluster: ClusterPlan,
    pub workload: WorkloadNames,
    /// Client and load parameters.
    pub queue: QueuePlan,
    #[serde(default, skip_serializing_if = "ClientChoice::is_built_in")]
    pub client: ClientChoice,
    /// Vary the records' keys, headers and value sizes, up to this size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) vary_records: Option<u32>,
    pub replication_factor: u32,
    /// Config overrides for the test topics.
    pub topic_config: BTreeMap<String, String>,
    /// The faults to inject.
    pub nemesis: NemesisPlan,
    /// The logged events that start a scheduled fault early.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) triggers: Vec<NodeEvent>,
    /// Pause the workload's writes across every second scheduled fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pause_writes: bool,
    /// Aim the episodes at the risky states that the run has not reached.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) steered: bool,
    /// Pace steered episodes for JVMs on any system, so that runs are comparable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) slow_nodes: bool,
    /// Omit the steered episodes that lose unsynced data, so that runs are comparable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_unsynced: bool,
    /// Continue a steered run beyond its time limit until it has completed every kind of episode.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) whole_cycle: bool,
    /// The time between the earliest starts of two episodes. Episodes do not use the interval in
    /// `nemesis`, because by default each starts when the previous one ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) incident_interval_ms: Option<u64>,
    /// Duration of the workload and faults.
    pub time_limit_ms: u64,
    /// Duration of the workload before the time limit and the fault schedule start.
    pub warm_up_ms: u64,
    /// Replica probe interval and jitter.
    #[serde(flatten)]
    pub probing: Probing,
    /// Record each broker's partition states while the steps of a scenario run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub record_states: bool,
    /// After the last step, record the states until they have not changed for this long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_states_ms: Option<u64>,
    /// Timeout for recovery after all faults are healed.
    pub recovery_limit_ms: u64,
    /// Optional steps between the last fault and the final read.
    #[serde(flatten)]
    pub last_steps: LastSteps,
    /// Performance objectives.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slos: Vec<SloLimit>,
    /// Anomalies and classes that do not fail the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    /// Keep node data directories even if the run is valid.
    pub keep_data: bool,
    /// The options that `--swarm` chose, in command-line syntax.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drawn: Vec<String>,
    /// The origins of the configs that `@FILE` set. A run does not read these files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub config_files: Vec<ConfigFile>,
    /// The scenario that replaces the generated workload and fault schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario: Option<ScenarioPlan>,
    /// The lanes that the scenario's `lanes` steps run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lanes: Vec<LanePlan>,
    /// Restrict all lanes to what a broker without Kafka's replication can do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plain_lanes: bool,
}
}

/// The scenario of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScenarioPlan {
    /// Scenario name, including the variant.
    pub name: String,
    /// Source text of the steps.
    pub steps: String,
    pub expected: Expectation,
}

impl ClusterPlan {
    pub(crate) const fn placement(&self) -> Placement {
        if self.fixed_placement { Placement::RoundRobin } else { Placement::Automatic }
    }

    /// Names the system and version, or the existing cluster, for reports.
    pub fn label(&self) -> String {
        match (&self.existing, &self.upgrade) {
            (Some(existing), _) => format!("cluster at {}", existing.bootstrap),
            (None, Some(upgrade)) => {
                format!("{} {} to {}", self.system, self.version, upgrade.version)
            }
            (None, None) => format!("{} {}", self.system, self.version),
        }
    }

    /// Returns the name and role of each node: brokers first, then dedicated controllers.
    pub fn roles(&self) -> Vec<(NodeName, Role)> {
        if let Some(existing) = &self.existing {
            return existing.brokers.keys().map(|name| (*name, Role::Broker)).collect();
        }
        if let Some(roles) = self.system.definition().topology().fixed_roles {
            return (1..).map(NodeName::new).zip(roles.iter().copied()).collect();
        }
        let broker = if self.controllers == 0 { Role::Combined } else { Role::Broker };
        let first_id = self.system.definition().topology().first_id;
        let role = |index| if index < self.brokers { broker } else { Role::Controller };
        let indices = 0..self.brokers + self.controllers;
        indices.map(|index| (NodeName::new(first_id + index), role(index))).collect()
    }

    pub(crate) fn system_options(&self) -> SystemOptions {
        let mut overrides = self.features.broker_configs();
        overrides.extend(self.system_config.iter().map(|(name, value)| {
            let secret = secrets::resolve(value);
            (name.clone(), secret.as_ref().map_or(value.as_str(), Secret::expose).to_owned())
        }));
        SystemOptions {
            overrides,
            role_configs: self.configs_of_roles(),
            stock_timeouts: self.stock_timeouts,
            stock_jvm: self.stock_jvm,
            own_clocks: self.node_needs.contains(&Needs::Clocks),
        }
    }

    /// Fails if a config refers to a credential that is not available.
    pub(crate) fn check_secrets(&self) -> Result<(), Failure> {
        for (name, value) in self.system_config.iter().filter(|it| secrets::resolve(it.1).is_none())
        {
            if let Some(variable) = secrets::variable(value) {
                return Err(Failure::usage(format!(
                    "credentials are not stored; set {variable} to the value of {name}"
                )));
            }
        }
        Ok(())
    }

    /// Returns true if installing the system may need a download, and fails if this host cannot do
    /// that.
    pub fn check_download(&self) -> Result<bool, Failure> {
        let own = self.system.definition().check_download(self.software())?;
        let upgrade =
            self.upgraded().map(|it| it.system.definition().check_download(it.software()));
        Ok(upgrade.transpose()?.unwrap_or(false) || own)
    }

    /// Returns the reason why this cluster cannot get `fault` on this host.
    pub(crate) fn unavailable(&self, fault: FaultKind) -> Option<String> {
        self.lacks_for(fault).map(|lacking| format!("it needs {lacking}")).or_else(|| {
            let (needs, image) = (fault.spec().needs, self.build.image());
            preflight::fault_prerequisite(needs, self.system, self.backend, image)
                .err()
                .map(|it| it.message)
        })
    }

    pub(crate) fn software(&self) -> Software<'_> {
        Software {
            version: &self.version,
            backend: self.backend,
            build: &self.build,
            tiered_storage: self.features.tiered_storage,
            remote_faults: self.has_remote_faults(),
            failpoints: self.failpoints,
            coverage: self.coverage,
            node_log: self.node_log.as_deref(),
            jvm_options: &self.jvm_options,
        }
    }

    /// Locates the system's software, and downloads it if necessary. Blocks the thread.
    pub(crate) fn install(&self) -> Result<Arc<dyn Installation>, Failure> {
        self.system.definition().install(self.software())
    }

    /// Returns the setup of a cluster whose node directories are in `dir`.
    pub(crate) fn setup<'a>(&'a self, dir: &'a Path, seed: u64) -> Setup<'a> {
        let (software, options) = (self.software(), self.system_options());
        Setup { software, brokers: self.brokers, options, dir, seed }
    }
}

impl Default for ClusterPlan {
    /// Returns a plan for three nodes of the in-repo broker on the namespaces backend.
    fn default() -> Self {
        Self {
            system: SystemKind::Highwater,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            backend: BackendKind::default(),
            brokers: 3,
            controllers: 0,
            system_config: BTreeMap::new(),
            role_configs: RoleConfigs::default(),
            stock_timeouts: false,
            stock_jvm: false,
            fixed_placement: false,
            varied_partitions: false,
            build: BuildSource::Release,
            node_log: None,
            jvm_options: Vec::new(),
            build_label: None,
            ready_limit_ms: 120_000,
            node_needs: BTreeSet::new(),
            client_proxies: false,
            failpoints: false,
            coverage: false,
            existing: None,
            features: Features::default(),
            upgrade: None,
            app: None,
        }
    }
}

impl Default for Plan {
    /// The plan of `highwater test --nemesis kill,pause,partition`, with a random seed. Every option
    /// takes its default from here, except in a run that sets no fault option.
    fn default() -> Self {
        let producer = ProducerPlan { delivery_timeout_ms: 3_000, ..ProducerPlan::default() };
        Self {
            name: "highwater-queue".to_owned(),
            seed: fresh_seed(),
            cluster: ClusterPlan::default(),
            workload: WorkloadNames::from_iter([registry::QUEUE]),
            queue: QueuePlan { producer, ..QueuePlan::default() },
            client: ClientChoice::default(),
            vary_records: None,
            replication_factor: 3,
            topic_config: BTreeMap::new(),
            nemesis: NemesisPlan {
                faults: vec![FaultKind::KILL, FaultKind::PAUSE, FaultKind::PARTITION],
                left_out: BTreeMap::new(),
                targets: Vec::new(),
                partitions: Vec::new(),
                interval_ms: 10_000,
                rhythm: Rhythm::Steady,
                script: Vec::new(),
            },
            triggers: Vec::new(),
            pause_writes: false,
            steered: false,
            slow_nodes: false,
            keeps_unsynced: false,
            whole_cycle: false,
            incident_interval_ms: None,
            time_limit_ms: 60_000,
            warm_up_ms: 0,
            probing: Probing { interval_ms: 1_000, jitter_percent: 50 },
            record_states: false,
            hold_states_ms: None,
            recovery_limit_ms: 60_000,
            last_steps: LastSteps::default(),
            slos: Vec::new(),
            allow: Vec::new(),
            keep_data: false,
            drawn: Vec::new(),
            config_files: Vec::new(),
            scenario: None,
            lanes: Vec::new(),
            plain_lanes: false,
        }
    }
}

impl Plan {
    #[must_use]
    pub fn with_seed(&self, seed: u64) -> Self {
        Self { seed, ..self.clone() }
    }

    /// Returns the workloads that run beside `queue`.
    pub fn workloads(&self) -> Vec<&'static dyn Workload> {
        registry::select(&self.workload.names().collect::<Vec<_>>())
    }

    /// Returns the duration of the workload, including the warm-up.
    pub(crate) const fn duration_ms(&self) -> u64 {
        self.time_limit_ms.saturating_add(self.warm_up_ms)
    }

    /// Returns the topics of the `queue` workload.
    pub(crate) fn topics(&self) -> Vec<TopicSpec> {
        let spec = |name: &String| TopicSpec {
            name: name.clone(),
            partitions: i32::try_from(self.queue.partitions_per_topic).unwrap_or(i32::MAX),
            replication_factor: i16::try_from(self.replication_factor).unwrap_or(i16::MAX),
            config: self.topic_config.clone(),
        };
        self.queue.topics.iter().map(spec).collect()
    }

    /// Adds the broker configs that `workloads` need, keeping the user's overrides.
    pub fn add_broker_configs(&mut self, workloads: &[&dyn Workload]) {
        for &(name, value) in workloads.iter().flat_map(|workload| workload.broker_configs()) {
            self.cluster.add_default_config(name, value);
        }
    }

    /// Fills in the fields that derive from others, and validates the plan.
    pub fn resolve(mut self) -> Result<Self, Failure> {
        self.queue.time_limit_ms = self.duration_ms();
        self.add_workload_topics();
        self.validate()?;
        self.check_config_files().map_err(Failure::usage)?;
        self.add_broker_configs(&self.workloads());
        self.add_group_protocol_configs();
        self.add_feature_configs();
        self.add_prerequisites();
        Ok(self)
    }
}

/// Generates a random seed. Callers print and record it so that the run can be repeated.
pub fn fresh_seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    // The standard library seeds this from the operating system. Kept below 2^53 so that any
    // JSON reader shows it exactly.
    RandomState::new().hash_one(std::process::id()) >> 11
}

/// Splits the schedulable faults into those available for `cluster` on this host and the rest, each
/// with the reason why it is unavailable.
pub(crate) fn all_faults(cluster: &ClusterPlan) -> (Vec<FaultKind>, BTreeMap<FaultKind, String>) {
    let mut faults = Vec::new();
    let mut left_out = BTreeMap::new();
    for kind in FaultKind::scheduled() {
        let lasting = kind.changes_topics().then(|| "it changes the topics for good".to_owned());
        match lasting.or_else(|| cluster.unavailable(kind)) {
            None => faults.push(kind),
            Some(why) => drop(left_out.insert(kind, why)),
        }
    }
    (faults, left_out)
}

/// Parses `key=value` arguments and rejects duplicate keys.
pub(crate) fn pairs(
    flag: &str,
    texts: &[impl AsRef<str>],
) -> Result<BTreeMap<String, String>, Failure> {
    let mut map = BTreeMap::new();
    for text in texts.iter().map(AsRef::as_ref) {
        let (key, value) =
            text.split_once('=').filter(|(key, _)| !key.trim().is_empty()).ok_or_else(|| {
                Failure::usage(format!("{flag} `{}`: write KEY=VALUE or @FILE", hide_secret(text)))
            })?;
        if map.insert(key.trim().to_owned(), value.trim().to_owned()).is_some() {
            return Err(Failure::usage(format!("{flag}: `{}` is given twice", key.trim())));
        }
    }
    Ok(map)
}
