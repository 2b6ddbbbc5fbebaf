//! Randomizes the transactional workloads and the client library. Each choice has its own random
//! stream, so that it does not change a seed's other choices.

use history::Capability;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::registry::{QUEUE, TRANSACTIONAL};
use workloads::rng::stream;

use super::{Draw, has_flag};
use crate::plan::client::ClientChoice;
use crate::plan::flag::GivenFlag;
use crate::systems::SystemFlag;

const TRANSACTIONS_PROBABILITY: f64 = 0.35;
/// The probability that a run with transactions, and without other targets, targets a coordinator.
const COORDINATOR_PROBABILITY: f64 = 0.5;
/// Parts of the names of the options and configs that may rule out transactions.
const CONFLICTS: [&str; 6] =
    ["workload", "retention", "cleanup.policy", "isolation", "transactional.id", "tiered-storage"];
const JAVA_PROBABILITY: f64 = 0.2;

/// Returns true if the Java client driver can be downloaded and run.
pub(super) fn has_java() -> bool {
    cluster::is_executable("mvn", std::path::Path::new(".")) && cluster::kafka::find_java().is_ok()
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
        // The user's client configs are meant for the default library.
        let is_chosen =
            ["client", "producer-config", "consumer-config"].iter().any(|it| has_flag(given, it));
        if !stream(seed, "swarm, client").random_bool(JAVA_PROBABILITY) || is_chosen || !has_java()
        {
            return;
        }
        // Test the client of the same Apache Kafka release, which other versions do not name.
        let same = format!("java:{version}");
        let is_release = self.system.accepts(SystemFlag::KafkaHome)
            && !version.contains('-')
            && same.parse::<ClientChoice>().is_ok();
        self.flag("client", if is_release { &same } else { "java" });
    }
}
