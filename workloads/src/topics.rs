//! Topics of the protocol workloads, configured so that segment rolls, retention and compaction
//! happen within seconds.

use cluster::probe::TopicSpec;
use history::Capability;

use crate::log::topics::{
    COMPACTED, EXPIRES_AFTER_MS, EXPIRING, LEDGER, LEDGER_PARTITIONS, compacts_expiring,
    keeps_deletions,
};
use crate::workload::Setup;

/// Broker configs for frequent compaction and retention checks, and short group sessions.
pub(crate) const SHORT_TIMERS: &[(&str, &str)] = &[
    ("log.cleaner.backoff.ms", "300"),
    ("log.retention.check.interval.ms", "500"),
    ("group.min.session.timeout.ms", "1000"),
];

pub(crate) fn ledger(setup: &Setup<'_>) -> TopicSpec {
    topic(setup, LEDGER, LEDGER_PARTITIONS, &[])
}

pub(crate) fn compacted(setup: &Setup<'_>) -> TopicSpec {
    let configs = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0.01"),
        // Brokers must ignore this retention time, because the cleanup policy lacks `delete`.
        ("retention.ms", "1000"),
        // Tombstones outlast the run, or expire almost at once.
        ("delete.retention.ms", if keeps_deletions(setup.seed) { "86400000" } else { "200" }),
    ];
    topic(setup, COMPACTED, 1, &configs)
}

pub(crate) fn expiring(setup: &Setup<'_>) -> TopicSpec {
    let retention_ms = EXPIRES_AFTER_MS.to_string();
    let configs = [
        ("cleanup.policy", if compacts_expiring(setup.seed) { "compact,delete" } else { "delete" }),
        ("retention.ms", &retention_ms),
        ("segment.ms", "500"),
    ];
    topic(setup, EXPIRING, 1, &configs)
}

pub(crate) fn topic(
    setup: &Setup<'_>,
    name: &str,
    partitions: i32,
    configs: &[(&str, &str)],
) -> TopicSpec {
    // Vary the index interval by seed, because a lookup between two entries of a sparse index takes
    // a different code path.
    let index_interval = if setup.seed.is_multiple_of(2) { "100" } else { "1000" };
    let small_segments = setup.capabilities.contains(&Capability::SmallSegments);
    let config = [("segment.ms", "1000"), ("index.interval.bytes", index_interval)]
        .into_iter()
        .chain(small_segments.then_some(("segment.bytes", "3000")))
        .chain(configs.iter().copied());
    TopicSpec {
        name: name.to_owned(),
        partitions,
        replication_factor: setup.replication_factor,
        config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_use_small_segments_only_if_the_system_supports_them() {
        let setup =
            Setup { seed: 0, replication_factor: 3, capabilities: &[Capability::SmallSegments] };
        assert_eq!(ledger(&setup).config["segment.bytes"], "3000");
        assert_eq!(ledger(&setup).replication_factor, 3);
        assert_eq!(compacted(&setup).config["cleanup.policy"], "compact");
        assert!(
            !ledger(&Setup { capabilities: &[], ..setup }).config.contains_key("segment.bytes")
        );
    }
}
