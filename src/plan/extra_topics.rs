//! Topics for `--extra-topics`, configured so that segment rolls, retention and compaction happen
//! within seconds.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{
    COMPACTED, EXPIRES_AFTER_MS, EXPIRING, LEDGER, LEDGER_PARTITIONS, REMADE, compacts_expiring,
    keeps_deletions,
};
use cluster::Cluster;
use cluster::probe::{TopicSpec, create_topics};

use crate::plan::system::SystemKind;
use crate::process::exit::Failure;

/// Broker configs for frequent compaction and retention checks, and short group sessions.
const OF_NODES: [(&str, &str); 3] = [
    ("log.cleaner.backoff.ms", "300"),
    ("log.retention.check.interval.ms", "500"),
    ("group.min.session.timeout.ms", "1000"),
];
const OF_ALL: [(&str, &str); 1] = [("segment.ms", "1000")];
/// Values of `index.interval.bytes` for a dense and a sparse index. A lookup between two entries
/// takes a different code path.
const INDEX_INTERVALS: [&str; 2] = ["100", "1000"];
/// Configs of the compacted topic. Its `retention.ms` must have no effect without the `delete`
/// policy.
const OF_COMPACTED: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("min.cleanable.dirty.ratio", "0.01"),
    ("retention.ms", "1000"),
];
/// Values of `delete.retention.ms`: tombstones expire almost at once, or outlast the run.
const DELETIONS_FOR: [&str; 2] = ["200", "86400000"];

/// Timeout for creating the topics on a ready cluster.
const LIMIT: Duration = Duration::from_secs(30);

/// Adds the broker configs that the extra topics need, keeping any user overrides.
pub(crate) fn set_nodes_up(settings: &mut BTreeMap<String, String>) {
    for (name, value) in OF_NODES {
        settings.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }
}

/// Creates the extra topics. `seed` selects their config variants.
pub(crate) async fn create(
    cluster: &Cluster,
    system: SystemKind,
    (replicas, seed): (u32, u64),
) -> Result<(), Failure> {
    let specs = specs(system, replicas, seed);
    Ok(create_topics(cluster.nodes(), &specs, LIMIT).await?)
}

fn specs(system: SystemKind, replicas: u32, seed: u64) -> [TopicSpec; 4] {
    let interval = INDEX_INTERVALS[usize::from(!seed.is_multiple_of(2))];
    let deletions_for = DELETIONS_FOR[usize::from(keeps_deletions(seed))];
    let compacted: Vec<_> =
        OF_COMPACTED.into_iter().chain([("delete.retention.ms", deletions_for)]).collect();
    let expires_after = EXPIRES_AFTER_MS.to_string();
    let expiring = if compacts_expiring(seed) { "compact,delete" } else { "delete" };
    let expiring = [
        ("cleanup.policy", expiring),
        ("retention.ms", expires_after.as_str()),
        ("segment.ms", "500"),
    ];
    // Kafka rejects segments this small.
    let small =
        system.supports(history::Capability::SmallSegments).then_some(("segment.bytes", "3000"));
    let topic = |name: &str, partitions, settings: &[(&str, &str)]| {
        let config = OF_ALL.into_iter().chain([("index.interval.bytes", interval)]);
        let config = config.chain(small).chain(settings.iter().copied());
        TopicSpec {
            name: name.to_owned(),
            partitions,
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    };
    [
        topic(LEDGER, LEDGER_PARTITIONS, &[]),
        topic(COMPACTED, 1, &compacted),
        topic(EXPIRING, 1, &expiring),
        topic(REMADE, 1, &[]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_overrides_are_kept_and_kafka_gets_no_small_segments() {
        let mut settings = BTreeMap::from([("log.cleaner.backoff.ms".to_owned(), "9".to_owned())]);
        set_nodes_up(&mut settings);
        assert_eq!(settings["log.cleaner.backoff.ms"], "9");
        assert_eq!(settings["log.retention.check.interval.ms"], "500");
        let [ledger, compacted, ..] = specs(SystemKind::Highwater, 3, 0);
        assert_eq!(
            (ledger.config["segment.bytes"].as_str(), ledger.replication_factor),
            ("3000", 3)
        );
        assert_eq!(compacted.config["cleanup.policy"], "compact");
        assert!(!specs(SystemKind::Kafka, 3, 0)[0].config.contains_key("segment.bytes"));
    }
}
