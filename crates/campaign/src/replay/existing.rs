//! Chooses the cluster that a replay starts in place of an existing one, such as a Compose project.
//!
//! The plan of such a run has the topics' configs, and the number of brokers. The rest comes from the
//! history: the configs that the brokers reported, and the IDs of the nodes.

use std::collections::{BTreeMap, BTreeSet};

use cluster::System as _;
use cluster::external::ExternalSystem;
use history::History;
use nemesis::Program;
use rig::plan::Plan;
use rig::plan::nodes::system::SystemKind;
use rig::run::REPLAYED_BROKER_CONFIGS;

use super::aliases::{Names, renamed};
use super::faults::fault_nodes;

/// A config that only the in-repo broker has.
const OWN_CONFIG: &str = "log.durability";

/// What a history shows of an existing cluster.
#[derive(Debug)]
pub struct ExistingCluster {
    /// The value that the most brokers reported, for each config.
    configs: BTreeMap<String, String>,
    /// The IDs of the nodes, those with replicas first.
    nodes: Vec<u32>,
}

impl ExistingCluster {
    /// Returns `None` if the rig started the cluster of `history`.
    pub fn of(history: &History) -> Option<Self> {
        history.system.as_ref().filter(|it| it.name == ExternalSystem(Vec::new()).name())?;
        let mut reported: Vec<_> = history.reported_configs.iter().map(|it| &it.value).collect();
        // A history may come from anyone, so it must not set arbitrary configs.
        reported.retain(|it| {
            REPLAYED_BROKER_CONFIGS.contains(&it.name.as_str())
                && it.value.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        });
        reported.sort_by_key(|it| it.nodes.len());
        let id = |name: &str| name.strip_prefix('n')?.parse().ok();
        let brokers = reported.iter().flat_map(|it| &it.nodes).map(String::as_str);
        let probed = history.probes.iter().map(|probe| history.probed.get(probe.node));
        let brokers: BTreeSet<u32> = brokers.chain(probed).filter_map(id).collect();
        let steps = history.faults().steps.iter();
        let named = steps.flat_map(|it| it.value.step.split([' ', ','])).filter_map(id);
        let others: BTreeSet<u32> = fault_nodes(history).chain(named).collect();
        Some(Self {
            configs: reported.iter().map(|it| (it.name.clone(), it.value.clone())).collect(),
            nodes: brokers.iter().chain(others.difference(&brokers)).copied().collect(),
        })
    }

    /// Makes `plan` describe the nearest cluster that the rig can start. `chosen` is the user's system.
    /// Returns the reasons, one sentence each.
    pub fn adapt(&self, plan: &mut Plan, chosen: Option<SystemKind>) -> Vec<String> {
        let (cluster, mut notes) = (&mut plan.cluster, Vec::new());
        if chosen.is_none() {
            let system = if self.configs.contains_key(OWN_CONFIG) {
                cluster.system = SystemKind::Highwater;
                format!("highwater, because its brokers reported {OWN_CONFIG}")
            } else {
                format!("kafka:{}, because the history does not name its software", cluster.version)
            };
            notes.push(format!("the existing cluster is replaced by --system {system}"));
        }
        let count = u32::try_from(self.nodes.len()).unwrap_or(u32::MAX);
        cluster.controllers = cluster.controllers.max(count.saturating_sub(cluster.brokers));
        let system = chosen.unwrap_or(cluster.system);
        // Such a system brings its own configs.
        if matches!(system, SystemKind::Directory(_)) {
            return notes;
        }
        let configs =
            self.configs.iter().filter(|it| it.0 != OWN_CONFIG || system == SystemKind::Highwater);
        cluster.system_config.extend(configs.clone().map(|it| (it.0.clone(), it.1.clone())));
        notes.push(match configs.count() {
            0 => "the history has no broker configs, so the timeouts are the rig's; pass the \
                  cluster's with --system-config @FILE --stock-timeouts"
                .to_owned(),
            count => format!(
                "the brokers get {count} configs that the existing cluster reported; --print-scenario lists them"
            ),
        });
        notes
    }

    /// Returns `program` with the nodes of `plan`, if that lacks some of the recorded ones.
    pub fn on_nodes_of(&self, plan: &Plan, program: Program) -> Program {
        let local: Vec<_> = plan.cluster.roles().into_iter().map(|(name, _)| name).collect();
        if self.nodes.iter().all(|id| local.iter().any(|name| name.id() == *id)) {
            return program;
        }
        let names =
            self.nodes.iter().zip(local).map(|(id, name)| (format!("n{id}"), name.to_string()));
        let names: Names = names.collect();
        let steps =
            program.steps.into_iter().map(|it| renamed(&it.to_string(), &names).unwrap_or(it));
        Program { steps: steps.collect() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::fixtures::{event, fault, history, probe};
    use super::*;

    fn cluster(system: &str, events: &[Value]) -> Option<ExistingCluster> {
        let system =
            json!({ "name": system, "version": "", "capabilities": [], "log_patterns": [] });
        ExistingCluster::of(&history([&[event(0, "observer", "system", &system)], events].concat()))
    }

    #[test]
    fn replay_gets_the_timeouts_of_most_brokers_and_no_other_config() {
        let configs = [
            ("replica.lag.time.max.ms", "7000", &["n1", "n2"][..]),
            ("replica.lag.time.max.ms", "9000", &["n3"]),
            ("replica.fetch.backoff.ms", "1\nlog.dirs=/", &["n1"]),
            ("metric.reporters", "a", &["n1"]),
            (OWN_CONFIG, "fsync", &["n1"]),
        ]
        .map(|(name, value, nodes)| json!({ "name": name, "value": value, "nodes": nodes, "topics": [] }));
        let events = [event(1, "observer", "reported-configs", &json!(configs))];
        assert!(cluster("kafka", &events).is_none());
        let adapted = |events: &[Value], chosen| {
            let mut plan = Plan::default();
            plan.cluster.system = SystemKind::Kafka;
            let notes = cluster("existing cluster", events).unwrap().adapt(&mut plan, chosen);
            (plan.cluster.system, json!(plan.cluster.system_config), notes.join("; "))
        };
        let (system, configs, notes) = adapted(&events, None);
        assert_eq!(system, SystemKind::Highwater, "{notes}");
        assert_eq!(configs, json!({ "replica.lag.time.max.ms": "7000", OWN_CONFIG: "fsync" }));
        let (_, configs, _) = adapted(&events, Some(SystemKind::Kafka));
        assert_eq!(configs, json!({ "replica.lag.time.max.ms": "7000" }));
        let (system, _, notes) = adapted(&[], None);
        assert!(system == SystemKind::Kafka && notes.contains("no broker configs"), "{notes}");
    }

    #[test]
    fn brokers_and_then_controllers_get_the_names_of_the_local_nodes() {
        let mut events = [11, 12, 13].map(|id| probe(1, id, false, &[11, 12, 13])).to_vec();
        events.push(fault(2, "kill", r#""id":1,"nodes":["n1","n12"]"#));
        let (cluster, mut plan) = (cluster("existing cluster", &events).unwrap(), Plan::default());
        cluster.adapt(&mut plan, None);
        let program = cluster.on_nodes_of(&plan, "at 1s: kill n1,n12".parse().unwrap());
        assert_eq!(program.to_string(), "at 1s: kill n4,n2");
    }
}
