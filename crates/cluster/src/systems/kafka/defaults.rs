//! The rig's overrides of Kafka's default broker configs, with their rationale.

/// A broker config with Kafka's default and the rig's value.
#[derive(Clone, Copy, Debug)]
pub struct Default {
    pub key: &'static str,
    /// Kafka's default.
    pub kafka: &'static str,
    /// The rig's value.
    pub rig: &'static str,
    /// Whether this is a timeout, which `--stock-timeouts` leaves at Kafka's default.
    pub is_timeout: bool,
    /// Rationale for the rig's value.
    pub why: &'static str,
}

const fn timeout(
    key: &'static str,
    kafka: &'static str,
    rig: &'static str,
    why: &'static str,
) -> Default {
    Default { key, kafka, rig, is_timeout: true, why }
}

const fn fixed(
    key: &'static str,
    kafka: &'static str,
    rig: &'static str,
    why: &'static str,
) -> Default {
    Default { key, kafka, rig, is_timeout: false, why }
}

/// All overrides. `docs/reference/kafka-configs.md` is generated from them.
pub const FAULT_FRIENDLY: &[Default] = &[
    timeout(
        "broker.session.timeout.ms",
        "9000",
        "4000",
        "fences a dead broker before the fault ends",
    ),
    timeout(
        "broker.heartbeat.interval.ms",
        "2000",
        "500",
        "must be well below the session timeout",
    ),
    timeout(
        "replica.lag.time.max.ms",
        "30000",
        "3000",
        "lets the ISR shrink and expand several times per minute (R6)",
    ),
    timeout(
        "replica.socket.timeout.ms",
        "30000",
        "3000",
        "lets a follower abandon an unresponsive leader quickly",
    ),
    timeout("replica.fetch.backoff.ms", "1000", "200", "resumes replication soon after an error"),
    timeout(
        "controller.quorum.election.timeout.ms",
        "1000",
        "1000",
        "shorter timeouts cause failed elections when three JVMs share two cores",
    ),
    timeout(
        "controller.quorum.fetch.timeout.ms",
        "2000",
        "2000",
        "pinned because it determines failover time",
    ),
    timeout(
        "controller.quorum.request.timeout.ms",
        "2000",
        "2000",
        "pinned because it determines failover time",
    ),
    timeout(
        "controller.socket.timeout.ms",
        "30000",
        "4000",
        "lets a broker find the new controller before the fault ends",
    ),
    timeout(
        "request.timeout.ms",
        "30000",
        "5000",
        "times out requests between nodes before the fault ends",
    ),
    timeout(
        "offsets.commit.timeout.ms",
        "5000",
        "3000",
        "times out an unreplicated commit before the fault ends",
    ),
    fixed(
        "group.initial.rebalance.delay.ms",
        "3000",
        "0",
        "forms groups quickly, since consumers restart often",
    ),
    fixed("auto.create.topics.enable", "true", "false", "the rig creates topics explicitly"),
    fixed(
        "default.replication.factor",
        "1",
        "3",
        "manually created topics survive a broker failure",
    ),
    fixed("min.insync.replicas", "1", "2", "an acknowledged write is on two replicas"),
    fixed("offsets.topic.num.partitions", "50", "4", "shortens recovery"),
    fixed("offsets.topic.replication.factor", "3", "3", "capped at the number of brokers"),
    fixed("transaction.state.log.num.partitions", "50", "4", "shortens recovery"),
    fixed("transaction.state.log.replication.factor", "3", "3", "capped at the number of brokers"),
    fixed("transaction.state.log.min.isr", "2", "2", "capped at the number of brokers"),
    fixed("share.coordinator.state.topic.num.partitions", "50", "4", "shortens recovery"),
    fixed(
        "share.coordinator.state.topic.replication.factor",
        "3",
        "3",
        "capped at the number of brokers",
    ),
    fixed("share.coordinator.state.topic.min.isr", "2", "2", "capped at the number of brokers"),
    fixed("num.network.threads", "3", "2", "three brokers share a small machine"),
    fixed("num.io.threads", "8", "4", "three brokers share a small machine"),
    fixed("log.cleaner.dedupe.buffer.size", "134217728", "8388608", "fits a small heap"),
    fixed("log.segment.bytes", "1073741824", "16777216", "segments roll within a run"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_config_is_unique() {
        let names: BTreeSet<_> = FAULT_FRIENDLY.iter().map(|default| default.key).collect();
        assert_eq!(names.len(), FAULT_FRIENDLY.len());
    }
}
