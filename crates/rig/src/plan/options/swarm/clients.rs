//! Randomizes the transactional workloads and the client library. Each choice has its own random
//! stream, so that it does not change a seed's other choices.

use std::sync::LazyLock;

use cluster::probe::CoordinatorKind;
use history::Capability;
use nemesis::NodeTarget;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::registry::{QUEUE, TRANSACTIONAL};

use super::choice::{Choice, java};
use super::draw::Draw;
use crate::plan::ClusterPlan;
use crate::plan::load::client::{ClientChoice, JavaVersion};
use crate::plan::options::patch::PlanPatch;

const TRANSACTIONS_PROBABILITY: f64 = 0.35;
/// The probability that a run with transactions, and without other targets, targets a coordinator.
const COORDINATOR_PROBABILITY: f64 = 0.5;
/// Parts of the names of the configs that may rule out transactions.
const CONFLICTS: [&str; 4] = ["retention", "cleanup.policy", "isolation", "transactional.id"];
const JAVA_PROBABILITY: f64 = 0.2;

/// Returns true if the Java client driver can be downloaded and run.
pub(super) fn has_java() -> bool {
    static FOUND: LazyLock<bool> = LazyLock::new(|| {
        cluster::is_executable("mvn", std::path::Path::new("."))
            && cluster::kafka::find_java().is_ok()
    });
    *FOUND
}

impl Draw<'_> {
    pub(super) fn transactions(&mut self) {
        let (mut rng, given) = (self.stream("transactions"), self.given);
        let is_possible = self.release_supports(Capability::Transactions)
            && given.workload.workload.is_none()
            && given.cluster.tiered_storage != Some(true)
            && !self.is_given_config_like(&CONFLICTS)
            // Only a running client driver reports whether it has transactions.
            && !matches!(given.workload.client, Some(ClientChoice::Exec(_) | ClientChoice::Wire));
        let workload = TRANSACTIONAL.choose(&mut rng);
        let is_drawn = rng.random_bool(TRANSACTIONS_PROBABILITY) && is_possible;
        let Some(workload) = workload.filter(|_| is_drawn) else { return };
        self.add(Choice::Workloads([QUEUE, workload]));
        if rng.random_bool(COORDINATOR_PROBABILITY) {
            let coordinator = NodeTarget::Coordinator(CoordinatorKind::Transaction);
            self.add_default(Choice::Targets(vec![coordinator, NodeTarget::Leader(None)]));
        }
    }

    pub(super) fn client_library(&mut self) {
        if self.happens("client", JAVA_PROBABILITY)
            && !self.given.fixes_client()
            && (self.environment.has_java)()
        {
            self.add(Choice::JavaClient(self.environment.java_client.clone()));
        }
    }
}

/// Returns the version of the Java client that suits `cluster`, or `None` for the default.
pub(super) fn java_version(cluster: &ClusterPlan) -> Option<JavaVersion> {
    match ClientChoice::java_for(cluster) {
        ClientChoice::Java(version) if version.0 == cluster.version => Some(version),
        _ => None,
    }
}

impl PlanPatch {
    /// Returns the client driver that some seeds choose on this host.
    pub fn optional_client(&self, cluster: &ClusterPlan) -> Option<ClientChoice> {
        (self.run.swarm == Some(true) && !self.fixes_client() && has_java())
            .then(|| java(java_version(cluster)))
    }

    /// Returns true if the user chose the client library, or set configs for the default one.
    const fn fixes_client(&self) -> bool {
        self.workload.client.is_some()
            || self.producer.producer_config.is_some()
            || self.consumer.consumer_config.is_some()
    }
}
