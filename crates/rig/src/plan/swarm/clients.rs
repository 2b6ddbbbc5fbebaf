//! Randomizes the transactional workloads and the client library. Each choice has its own random
//! stream, so that it does not change a seed's other choices.

use std::sync::LazyLock;

use history::Capability;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::registry::{QUEUE, TRANSACTIONAL};
use workloads::rng::stream;

use super::{Draw, has_flag};
use crate::plan::ClusterPlan;
use crate::plan::client::ClientChoice;
use crate::plan::flag::GivenFlag;
use crate::plan::patch::PlanPatch;
use crate::systems::{SystemFlag, SystemKind};

const TRANSACTIONS_PROBABILITY: f64 = 0.35;
/// The probability that a run with transactions, and without other targets, targets a coordinator.
const COORDINATOR_PROBABILITY: f64 = 0.5;
/// Parts of the names of the options and configs that may rule out transactions.
const CONFLICTS: [&str; 6] =
    ["workload", "retention", "cleanup.policy", "isolation", "transactional.id", "tiered-storage"];
const JAVA_PROBABILITY: f64 = 0.2;
/// The options that fix the client library. The user's client configs are meant for the default.
const CLIENT_OPTIONS: [&str; 3] = ["client", "producer-config", "consumer-config"];

/// Returns true if the Java client driver can be downloaded and run.
pub(super) fn has_java() -> bool {
    static FOUND: LazyLock<bool> = LazyLock::new(|| {
        cluster::is_executable("mvn", std::path::Path::new("."))
            && cluster::kafka::find_java().is_ok()
    });
    *FOUND
}

impl Draw {
    pub(super) fn transactions(&mut self, seed: u64, given: &[GivenFlag]) {
        let mut rng = stream(seed, "swarm, transactions");
        // Only a running client driver can tell whether it has transactions.
        let mut clients = given.iter().filter(|it| it.name == "client").flat_map(|it| &it.values);
        let mut words = given.iter().flat_map(|flag| flag.values.iter().chain([&flag.name]));
        let is_possible = self.capabilities.contains(&Capability::Transactions)
            && !words.any(|word| CONFLICTS.iter().any(|part| word.contains(part)))
            && !clients.any(|client| matches!(client.parse(), Ok(ClientChoice::Exec(_))));
        let workload = TRANSACTIONAL.choose(&mut rng);
        let is_drawn = rng.random_bool(TRANSACTIONS_PROBABILITY) && is_possible;
        let Some(workload) = workload.filter(|_| is_drawn) else { return };
        self.flag("workload", &format!("{QUEUE},{workload}"));
        if rng.random_bool(COORDINATOR_PROBABILITY) && !has_flag(&self.drawn, "target") {
            self.flag("target", "txn-coordinator,leader");
        }
    }

    pub(super) fn client_library(
        &mut self,
        seed: u64,
        version: &str,
        given: &[GivenFlag],
        has_java: fn() -> bool,
    ) {
        if stream(seed, "swarm, client").random_bool(JAVA_PROBABILITY)
            && !CLIENT_OPTIONS.iter().any(|it| has_flag(given, it))
            && has_java()
        {
            self.flag("client", &java_client(self.system, version));
        }
    }
}

/// Returns the value of `--client` for the Java client that suits a system.
fn java_client(system: SystemKind, version: &str) -> String {
    // Test the client of the same Apache Kafka release, which other versions do not name.
    let same = format!("java:{version}");
    let is_release = system.accepts(SystemFlag::KafkaHome)
        && !version.contains('-')
        && same.parse::<ClientChoice>().is_ok();
    if is_release { same } else { "java".to_owned() }
}

impl PlanPatch {
    /// Returns the client driver that some seeds choose on this host.
    pub fn optional_client(&self, cluster: &ClusterPlan) -> Option<ClientChoice> {
        let given = self.entries();
        let is_open = self.run.swarm == Some(true)
            && !CLIENT_OPTIONS.iter().any(|it| given.contains_key(*it));
        java_client(cluster.system, &cluster.version).parse().ok().filter(|_| is_open && has_java())
    }
}
