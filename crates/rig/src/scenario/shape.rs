//! Fits scenarios to systems that have fewer brokers than they declare.
//!
//! A scenario means the same with any number of brokers if nothing in it depends on a second replica:
//! no step names a node or expects a failover, and no config counts replicas.

use nemesis::{Action, Condition, Step, parse_steps};
use nemesis::{FaultKind, Selector};

use super::file::Scenario;
use super::support::needs_replicas;
use super::validate::selectors_of;
use crate::plan::{ClusterPlan, Expectation};
use crate::systems::SystemKind;

/// The faults that mean the same on all brokers, however many those are.
const WHOLE_CLUSTER_FAULTS: [FaultKind; 4] =
    [FaultKind::KILL, FaultKind::STOP, FaultKind::PAUSE, FaultKind::POWER_OFF];

/// The largest cluster that each of several systems can form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommonShape {
    pub max_brokers: u32,
    /// True if all replicate as Kafka does.
    pub has_replication: bool,
}

impl CommonShape {
    pub fn of(clusters: &[ClusterPlan]) -> Self {
        let limits = clusters.iter().map(|it| it.system.definition().topology().max_brokers);
        let has_replication = clusters.iter().all(ClusterPlan::has_kafka_replication);
        Self { max_brokers: limits.min().unwrap_or(u32::MAX), has_replication }
    }
}

impl Scenario {
    /// Returns the scenario on `brokers`, if it declares more and does not depend on them.
    pub fn reduced_to(&self, brokers: u32) -> Option<Self> {
        let cluster = &self.cluster;
        let of_systems = cluster.system_config.values().flat_map(|it| it.keys());
        let mut configs = cluster.config.keys().chain(self.topic.config.keys()).chain(of_systems);
        let systems = [SystemKind::Kafka, SystemKind::Highwater];
        let is_reducible = cluster.brokers > brokers
            && self.topic.replication_factor.is_none_or(|factor| factor <= brokers)
            && (cluster.zones, cluster.follower_reads) == (1, false)
            && self.lane.is_empty()
            && !configs.any(|name| counts_replicas(name))
            && systems.iter().all(|system| self.expected(*system) == Expectation::Valid)
            && !self.is_generated()
            && parse_steps(&self.steps).ok()?.iter().all(ignores_replicas);
        is_reducible.then(|| {
            let mut reduced = self.clone();
            reduced.cluster.brokers = brokers;
            reduced
        })
    }
}

fn counts_replicas(config: &str) -> bool {
    ["insync", "min.isr", "replication.factor", "unclean"].iter().any(|it| config.contains(it))
}

fn ignores_replicas(step: &Step) -> bool {
    let is_of_leadership = |it: &Condition| {
        use Condition as C;
        matches!(it, C::LeaderIs(..) | C::LeaderIsNot(..) | C::EpochIs(..) | C::Fenced(_))
    };
    let is_portable = match step.action.request() {
        Action::Configure(_, name, _) => !counts_replicas(name),
        Action::Reassign(..)
        | Action::CancelReassign(_)
        | Action::Elect(_)
        | Action::ElectAll
        | Action::Unregister(_)
        | Action::Inject(_) => false,
        _ => true,
    };
    // A fault on the leader alone expects another broker to take over.
    let may_name_leader = step.fault().is_none_or(FaultKind::intercepts_clients);
    is_portable
        && (may_name_leader || step.fault().is_some_and(|it| WHOLE_CLUSTER_FAULTS.contains(&it)))
        && !step.conditions().any(|it| needs_replicas(it) || is_of_leadership(it))
        && selectors_of(step).all(|selector| match selector {
            Selector::All | Selector::Clients => true,
            Selector::Leader(_) => may_name_leader,
            _ => false,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenario_is_reduced_only_if_nothing_depends_on_a_second_replica() {
        for (steps, tables, is_reduced) in [
            ("send 1 to t-0; kill all; start all; read t-0", "", true),
            ("await leo of t-0 on leader of t-0 reaches 1 within 1s", "", true),
            ("kill leader of t-0", "", false),
            ("kill n2", "", false),
            ("await leo of t-0 on followers of t-0 reaches 1 within 1s", "", false),
            ("read t-0", "[topic]\nreplication-factor = 2", false),
            ("read t-0", "[topic.config]\n'min.insync.replicas' = '2'", false),
        ] {
            let steps = steps.replace("; ", "\n");
            let text = format!("title = 't'\nabout = 'a'\nsteps = '''{steps}'''\n{tables}");
            let scenario = Scenario::parse("s", &text).unwrap();
            let brokers = scenario.reduced_to(1).map(|it| it.cluster.brokers);
            assert_eq!(brokers, is_reduced.then_some(1), "{text}");
            assert_eq!(scenario.reduced_to(3), None);
        }
    }
}
