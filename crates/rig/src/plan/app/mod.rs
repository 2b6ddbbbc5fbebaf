//! The application under test: the value of `--app`.
//!
//! A plan holds only the path of the application's file and the facts that planning needs. A run
//! reads the file again, so no stored plan has a command or a credential. A path in a stored run or
//! in a scenario is used only if `--app` confirms it.

mod endpoints;
mod env_file;
mod file;
mod ids;
mod tables;
#[cfg(test)]
mod tests;
mod validate;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cluster::AuxiliaryPlan;
use cluster::NodeName;
use history::Key;
use history::application::Guarantee;
use nemesis::Selector;
use serde::{Deserialize, Serialize};
use workloads::Setup;

pub(crate) use self::endpoints::Topic;
pub(crate) use self::file::AppFile;
use super::syntax::durations::as_millis;
use super::{ClusterPlan, Plan};
use crate::process::exit::Failure;

/// The default topic and rate of the `queue` workload, which must leave names and CPU time to the
/// application.
pub(super) const QUEUE_TOPIC: &str = "highwater-queue";
pub(super) const QUEUE_RATE_PER_S: f64 = 100.0;
/// The rate without fault options. The faults then aim at the application, and all traffic is proxied.
pub(super) const STEERED_QUEUE_RATE_PER_S: f64 = 20.0;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPlan {
    /// An absolute path, or only the file's name in a plan that is embedded in a history.
    pub file: PathBuf,
    pub instances: u32,
    pub services: Vec<NodeName>,
    /// The application's topics on the tested cluster.
    pub topics: BTreeSet<String>,
    /// The time without progress after which a wait for the application ends.
    pub patience_ms: u64,
    /// The number of partitions of each input topic, output topic and further topic in `topics`.
    pub inputs: BTreeMap<String, i32>,
    pub outputs: BTreeMap<String, i32>,
    pub other_topics: BTreeMap<String, i32>,
    /// `None` if the plan does not record it, nor the numbers of partitions and `has_reference`.
    pub guarantee: Option<Guarantee>,
    pub has_reference: bool,
}

impl AppPlan {
    pub(super) fn new(path: &Path) -> Result<Self, Failure> {
        Ok(Self::of(path, &AppFile::read(path)?))
    }

    fn of(path: &Path, file: &AppFile) -> Self {
        let others = file.topics.iter().filter(|(name, _)| file.spec.other_topics.contains(name));
        Self {
            file: file.nodes.dir.join(path.file_name().unwrap_or_default()),
            instances: file.nodes.instances,
            services: file.spec.services.clone(),
            topics: file.topics.keys().cloned().collect(),
            patience_ms: as_millis(file.spec.patience),
            inputs: file.spec.input_topics(),
            outputs: file.spec.output_topics(),
            other_topics: others.map(|(name, topic)| (name.clone(), topic.partitions)).collect(),
            guarantee: Some(file.spec.guarantee),
            has_reference: file.spec.has_reference(),
        }
    }

    /// Returns the partitions of all of the application's topics.
    pub(crate) fn partitions(&self) -> Vec<Key> {
        let topics = self.inputs.iter().chain(&self.outputs).chain(&self.other_topics);
        topics.flat_map(|(topic, count)| (0..*count).map(move |it| Key::new(topic, it))).collect()
    }

    /// Reads the application's file.
    pub(crate) fn read(&self) -> Result<AppFile, Failure> {
        let path = self.file.display();
        if self.file.is_relative() {
            return Err(Failure::usage(format!("name the application `{path}` with --app FILE")));
        }
        let file = AppFile::read(&self.file)?;
        let mut current = Self::of(&self.file, &file);
        if self.guarantee.is_none() {
            let Self { file, instances, services, topics, patience_ms, .. } = current;
            current = Self { file, instances, services, topics, patience_ms, ..self.clone() };
        }
        if current != *self {
            return Err(Failure::usage(format!(
                "{path} has changed since this run was planned; start it again with --app"
            )));
        }
        Ok(file)
    }

    /// Returns the plan without the file's directory.
    pub(super) fn portable(self) -> Self {
        Self { file: self.file.file_name().unwrap_or_default().into(), ..self }
    }
}

impl ClusterPlan {
    /// Returns the definitions of the application's nodes, with their credentials.
    pub(crate) fn auxiliary_plan(&self) -> Result<Option<AuxiliaryPlan>, Failure> {
        self.app.as_ref().map(|app| Ok(app.read()?.nodes)).transpose()
    }

    /// Returns the names by which faults can target instances and services.
    pub(super) fn auxiliary_names(&self) -> BTreeSet<NodeName> {
        let mut names = self.system.auxiliary_names(None);
        if let Some(app) = &self.app {
            names.extend((1..=app.instances).map(NodeName::instance));
            names.extend(app.services.iter().copied().chain([NodeName::ALL_INSTANCES]));
        }
        names
    }

    /// Fails if a selector names an instance or a service that the run does not have.
    pub(crate) fn check_auxiliary(&self, selector: &Selector) -> Result<(), String> {
        let Selector::Node(node) = selector else { return Ok(()) };
        let known = self.auxiliary_names();
        if !node.is_auxiliary() || known.contains(node) {
            return Ok(());
        }
        let known: Vec<String> = known.iter().map(ToString::to_string).collect();
        Err(match self.app {
            Some(_) => format!("unknown node {node}; this run has {}", known.join(", ")),
            None => format!("the node {node} needs --app FILE"),
        })
    }
}

impl Plan {
    /// Rejects an application that shares a topic with a workload.
    pub(super) fn check_app(&self) -> Result<(), Failure> {
        let Some(app) = &self.cluster.app else { return Ok(()) };
        let capabilities = self.cluster.system.definition().capabilities_of(&self.cluster.version);
        let setup = Setup { seed: self.seed, replication_factor: 1, capabilities };
        let others = self.workloads().into_iter().flat_map(|workload| workload.topics(&setup));
        let mut names = self.queue.topics.iter().cloned().chain(others.map(|topic| topic.name));
        names.find(|name| app.topics.contains(name)).map_or(Ok(()), |name| {
            Err(Failure::usage(format!(
                "the application's topic `{name}` is also a topic of the rig's workloads; choose \
                 other --topics or --workload"
            )))
        })
    }
}
