//! Decides whether a system has the nodes, configs and capabilities that a scenario uses.

use checkers::counted;
use history::lane;
use history::{Capability, Effect};
use nemesis::Selector;
use nemesis::{Action, Condition, Program, Step, parse_steps};

use super::file::Scenario;
use super::validate::selectors_of;
use crate::plan::{ClusterPlan, Expectation};
use crate::systems::SystemKind;

const REPLICATION: &str = "Kafka's replication (port 9091, or the capability replica-probes)";

/// Returns the reason why the system of `cluster` cannot run `scenario` on any host.
pub(super) fn unsupported(scenario: &Scenario, cluster: &ClusterPlan) -> Option<String> {
    let (system, features) = (cluster.system, scenario.cluster.features());
    let configs = scenario.node_configs(system);
    let mut cluster = ClusterPlan { features, ..cluster.clone() };
    cluster.add_configs(configs.clone());
    if let Err(reason) = cluster.check_features() {
        return Some(reason);
    }
    let definition = system.definition();
    let max_brokers = definition.topology().max_brokers;
    let is_fixed = definition.topology().fixed_roles.is_some();
    let is_too_few =
        definition.topology().fixed_size().is_some_and(|it| scenario.cluster.brokers < it.0);
    if is_too_few
        || (scenario.cluster.brokers > max_brokers && scenario.reduced_to(max_brokers).is_none())
    {
        return Some(format!("it needs {}", counted(scenario.cluster.brokers.into(), "broker")));
    }
    if !scenario.load.workloads.is_empty() && !cluster.supports(Capability::Transactions) {
        return Some(format!("its load needs the capability {}", Capability::Transactions));
    }
    let protocol = scenario.consumer.get("group.protocol");
    if protocol.is_some_and(|name| name.eq_ignore_ascii_case("consumer"))
        && !cluster.has_consumer_group_protocol()
    {
        return Some(format!("it needs the capability {}", Capability::ConsumerGroupProtocol));
    }
    if !scenario.lane.is_empty() && !scenario.plain_lanes && !cluster.has_kafka_replication() {
        return Some(format!("its lanes need {REPLICATION}"));
    }
    if !scenario.lane.is_empty() && cluster.has_standbys() {
        return Some("its lanes need brokers that all serve clients".to_owned());
    }
    let name = system.portable_name();
    if provokes_anomaly(scenario, is_fixed)
        && !scenario.expect.contains_key(&name)
        && (is_fixed || !cluster.supports(Capability::ReplicaProbes))
    {
        return Some(format!("it provokes an anomaly by design, and has no `expect.\"{name}\"`"));
    }
    let mut lane_steps = scenario.lane.iter().flat_map(|lane| &lane.phases).flatten();
    if lane_steps.any(|it| matches!(it, lane::Step::Share(_))) && !cluster.has_share_groups() {
        return Some(format!("it needs the capability {}", Capability::ShareGroups));
    }
    let fixed = definition.fixed_configs();
    let lacks = |(name, value): &(&String, &String)| {
        !definition.receives_config(name) && fixed.get(*name) != Some(value)
    };
    if let Some((name, value)) = configs.iter().find(lacks) {
        let value = if fixed.is_empty() { String::new() } else { format!("={value}") };
        return Some(format!("it needs the broker config {name}{value}"));
    }
    let first_id = scenario.cluster.first_id;
    let program = Program { steps: parse_steps(&scenario.steps).ok()? };
    let lacking = program.steps.iter().find_map(|step| {
        let names_id = selectors_of(step).any(|selector| matches!(selector, Selector::Node(_)));
        if first_id != definition.topology().first_id && names_id {
            return Some(format!("`{step}` needs node IDs that start at {first_id}"));
        }
        let names_controller = selectors_of(step).any(|selector| {
            matches!(selector, Selector::Node(it) if !it.is_auxiliary() && it.id() > scenario.cluster.brokers)
        });
        let controllers = scenario.cluster.controllers;
        if names_controller && definition.topology().fixed_size().is_some_and(|it| it.1 != controllers) {
            return Some(format!("`{step}` needs {}", counted(controllers.into(), "dedicated controller")));
        }
        let changes_release = step.fault().is_some_and(|it| it.has_effect(Effect::ReleaseChange));
        if changes_release && cluster.upgrade.is_none() {
            return Some("it needs --upgrade-to".to_owned());
        }
        if step.conditions().any(needs_replicas) && !cluster.has_kafka_replication() {
            return Some(format!("`{step}` needs {REPLICATION}"));
        }
        let lacking = capability(step).filter(|needed| !cluster.supports(*needed));
        let lacking = lacking.map(|needed| format!("the capability {needed}"));
        let lacking = lacking
            .or_else(|| step.needs().find_map(|needs| definition.lacks(needs)).map(str::to_owned));
        let lacking = lacking.or_else(|| definition.lacks_for(step.fault()?).map(str::to_owned));
        let optional = step.fault().filter(|it| {
            it.has_effect(Effect::VoterChange) || it.has_effect(Effect::RemoteStoreFailure)
        });
        let lacking = lacking.or_else(|| cluster.lacks_for(optional?).map(str::to_owned));
        Some(format!("`{step}` needs {}", lacking?))
    });
    lacking.or_else(|| {
        let spare = scenario.spare_voters(&cluster)?;
        let reason = "it needs a dedicated controller, unless its [cluster] has controllers = 0";
        program.sparing_quorum().strains_quorum(spare).then(|| reason.to_owned())
    })
}

/// The default expectation, a valid verdict, would blame another system for Kafka's semantics. A system
/// with nodes of its own `may_be_kafka`, and so have its known defects too.
fn provokes_anomaly(scenario: &Scenario, may_be_kafka: bool) -> bool {
    let is_invalid = |system| matches!(scenario.expected(system), Expectation::Invalid { .. });
    is_invalid(SystemKind::Kafka) && (may_be_kafka || is_invalid(SystemKind::Highwater))
}

/// Any leader can report its high watermark, which its log has reached too.
pub(super) fn needs_replicas(condition: &Condition) -> bool {
    match condition {
        Condition::Reached(_, key, who, _) => *who != [Selector::Leader(key.clone())],
        Condition::IsrIs(..)
        | Condition::IsrHas(..)
        | Condition::IsrLacks(..)
        | Condition::CatchesUp(..)
        | Condition::Commits(_) => true,
        _ => false,
    }
}

fn capability(step: &Step) -> Option<Capability> {
    if matches!(step.action, Action::Transaction(..)) {
        return Some(Capability::Transactions);
    }
    if step.fault()?.is_failpoint() {
        return Some(Capability::Failpoints);
    }
    step.fault()?.spec().effects.iter().find_map(|effect| match effect {
        Effect::ReplicaCorruption => Some(Capability::KafkaDiskFormat),
        Effect::ForgedFetches => Some(Capability::ReplicaProbes),
        Effect::VoterChange => Some(Capability::DynamicQuorum),
        Effect::BrokerConfigChange => Some(Capability::DynamicBrokerConfigs),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use crate::plan::options::patch::PlanPatch;
    use crate::plan::run_config::{record_setup, run_config};
    use crate::scenario::{Expectation, find, plan_all};

    /// The end-to-end test of the library skips only these, and those for the Java client.
    #[test]
    fn in_repo_broker_runs_all_but_the_listed_scenarios() {
        const UNSUPPORTED: &[&str] = &[
            "broker-knows-only-its-leader",
            "deleted-offline-topic",
            "late-share-state",
            "missed-voter-change",
            "moved-leader-forgets-its-epoch",
            "moved-log-dir",
            "remote-store-outage",
            "removed-voter-responds",
            "replaced-controller",
            "rolling-upgrade",
            "share-by-duration-on-tiered-topic",
            "share-start-compacted-away",
            "share-start-in-aborted-batch",
            "stray-log-with-cleaner-checkpoint",
            "tiered-deletion-during-failover",
            "tiered-max-timestamp",
            "tiered-replica-forgets-producers",
            "tiered-storage-enabled-again",
        ];
        let mut scenarios = find(&["all".to_owned()]).unwrap();
        scenarios.retain(|it| !it.needs_java_client);
        let mut planned = plan_all(&scenarios, &PlanPatch::default()).unwrap();
        planned.retain(|it| matches!(it.expected, Expectation::Unsupported(_)));
        assert_eq!(planned.iter().map(|it| &it.name).collect::<Vec<_>>(), UNSUPPORTED);
    }

    #[test]
    fn both_backends_run_the_same_scenarios_with_the_same_checks() {
        let scenarios = find(&["all".to_owned()]).unwrap();
        for system in ["highwater", "kafka:4.4.0"] {
            let [namespaces, docker] = ["namespaces", "docker"].map(|backend| {
                let flags = format!("--system {system} --backend {backend} --seed 1");
                plan_all(&scenarios, &crate::plan::options::patch::tests::patch(&flags)).unwrap()
            });
            assert_eq!(namespaces.len(), docker.len());
            for (one, other) in namespaces.iter().zip(&docker) {
                assert_eq!(one.expected, other.expected, "{}", one.name);
                if !matches!(one.expected, Expectation::Unsupported(_)) {
                    let [one_checks, other_checks] = [one, other].map(|it| {
                        let program = it.plan.program().unwrap();
                        (run_config(&it.plan, &program), record_setup(&it.plan, &program))
                    });
                    assert_eq!(one_checks, other_checks, "{}", one.name);
                }
            }
        }
    }

    #[test]
    fn scenarios_run_without_probes_unless_they_need_replicas_or_provoke_an_anomaly() {
        for (ports, expected) in
            [("[9092]", [true, false, false]), ("[9091, 9092]", [true, true, false])]
        {
            let dir = tempfile::tempdir().unwrap();
            let manifest =
                format!("program = 'sh'\nargs = ['{{{{properties}}}}']\nports = {ports}");
            std::fs::write(dir.path().join("system.toml"), manifest).unwrap();
            let flags = crate::plan::options::patch::tests::patch(&format!(
                "--system {}",
                dir.path().display()
            ));
            let runs = ["calm", "raised-min-isr", "acks-1-loss"].map(|name| {
                let planned = plan_all(&find(&[name.to_owned()]).unwrap(), &flags).unwrap();
                !matches!(planned[0].expected, Expectation::Unsupported(_))
            });
            assert_eq!(runs, expected, "{ports}");
        }
    }
}
