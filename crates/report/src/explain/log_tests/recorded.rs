//! Holds the overview of real clients' logs against the fault that `drivers/logs/record` injected.
//!
//! `recorded/` has an excerpt of each log. `HIGHWATER_CLIENT_LOGS` names a directory of whole ones.

use std::path::PathBuf;
use std::{env, fs};

use diagnosis::Severity;
use diagnosis::overview::{ClientFinding, Impact, Overview};
use import::Options;

use super::{overview_with, screen};

const EXCERPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/explain/log_tests/recorded");
const CLIENTS: [&str; 8] = [
    "classic",
    "consumer",
    "streams",
    "librdkafka",
    "kafka-python",
    "franz-go",
    "sarama",
    "kafkajs",
];

/// Fails unless `is_named` holds for the overview of each client's log, given the client's name.
fn check(fault: &str, is_named: impl Fn(&str, &Overview) -> bool) {
    let directory = PathBuf::from(env::var_os("HIGHWATER_CLIENT_LOGS").unwrap_or(EXCERPTS.into()));
    let mut wrong = Vec::new();
    for client in CLIENTS {
        let log = fs::read_to_string(directory.join(fault).join(format!("{client}.log"))).unwrap();
        let overview = overview_with(client, log.as_bytes(), &Options::default());
        // Each client logs every send that fails.
        let has_failed =
            ["ould not store the order", "Delivery failed"].iter().any(|it| log.contains(it));
        let reports_failure = overview.clients.iter().any(|it| it.impact == Impact::FailedWrites);
        if has_failed != reports_failure || !is_named(client, &overview) {
            wrong.push(format!("{fault}/{client}: {}", screen(&overview)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

fn names_partition(finding: &ClientFinding, client: &str) -> bool {
    finding.partitions.iter().any(|it| it.starts_with(&format!("orders-{client}-")))
}

#[test]
fn lost_leader_is_named_by_its_broker_or_partition() {
    check("leader-loss", |client, overview| {
        overview.clients.iter().any(|it| {
            ["10.117.0.12:9092", "node 2"].iter().any(|name| it.brokers.contains(*name))
                || (it.impact == Impact::RetriedWrites && names_partition(it, client))
        })
    });
}

#[test]
fn too_few_replicas_fail_or_delay_writes() {
    check("min-isr", |client, overview| {
        let impacts = [Impact::FailedWrites, Impact::RetriedWrites];
        let writes =
            || overview.clients.iter().filter(|it| it.is_alarm() && impacts.contains(&it.impact));
        let has_code = writes().any(|it| it.error.as_deref() == Some("NOT_ENOUGH_REPLICAS"));
        // These libraries do not log the code, or else the partition.
        (has_code || ["librdkafka", "franz-go"].contains(&client))
            && (writes().any(|it| names_partition(it, client)) || client == "kafkajs")
    });
}

#[test]
fn eviction_is_named_with_its_group() {
    check("eviction", |client, overview| {
        // librdkafka does not log the group.
        let group = (client != "librdkafka").then(|| format!("billing-{client}"));
        overview.clients.iter().any(|it| it.impact == Impact::Evictions && it.group == group)
    });
}

#[test]
fn truncation_is_named_with_its_partition() {
    check("truncation", |client, overview| {
        let impacts = [Impact::Truncation, Impact::LostPosition, Impact::Rewind];
        let is_named = overview
            .clients
            .iter()
            .any(|it| impacts.contains(&it.impact) && names_partition(it, client));
        // librdkafka's consumer continued without logging anything about its position.
        is_named != (client == "librdkafka")
    });
}

#[test]
fn calm_minute_raises_no_alarm() {
    check("calm", |_, overview| {
        overview.severity() <= Some(Severity::Changed)
            && overview.log_entries.unexplained.is_empty()
    });
}
