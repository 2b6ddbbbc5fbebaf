//! Kafka broker configs that this broker ignores.

/// Configs that tune Kafka's internals, match this broker's fixed behaviour, or belong to
/// unsupported protocols. A trailing dot marks a prefix.
const WITHOUT_EFFECT: &[&str] = &[
    "auto.include.jmx.reporter",
    "background.threads",
    "controller.quorum.append.linger.ms",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.election.backoff.max.ms",
    "controller.quorum.retry.backoff.ms",
    "controlled.shutdown.enable",
    "fetch.purgatory.purge.interval.requests",
    "group.consumer.",
    "group.coordinator.",
    "group.share.",
    "initial.broker.registration.timeout.ms",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.enable",
    "log.cleaner.io.",
    "log.cleaner.threads",
    "log.dir.failure.timeout.ms",
    "log.flush.scheduler.interval.ms",
    "log.flush.start.offset.checkpoint.interval.ms",
    "log.initial.task.delay.ms",
    "max.incremental.fetch.session.cache.slots",
    "metadata.",
    "metric.reporters",
    "metrics.",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.alter.log.dirs.threads",
    "num.replica.fetchers",
    "offsets.load.buffer.size",
    "producer.id.expiration.check.interval.ms",
    "producer.purgatory.purge.interval.requests",
    "queued.max.requests",
    "quota.window.",
    "replica.socket.receive.buffer.bytes",
    "sasl.",
    "server.max.startup.time.ms",
    "share.coordinator.",
    "socket.listen.backlog.size",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "ssl.",
    "telemetry.max.bytes",
    "transaction.",
];

/// Configs that match a prefix in [`WITHOUT_EFFECT`] but are implemented.
const IMPLEMENTED: &[&str] = &[
    "group.consumer.assignors",
    "group.consumer.heartbeat.interval.ms",
    "group.consumer.max.heartbeat.interval.ms",
    "group.consumer.max.session.timeout.ms",
    "group.consumer.max.size",
    "group.consumer.min.heartbeat.interval.ms",
    "group.consumer.min.session.timeout.ms",
    "group.consumer.session.timeout.ms",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    "transaction.max.timeout.ms",
    "transaction.state.log.min.isr",
    "transaction.state.log.num.partitions",
    "transaction.state.log.replication.factor",
    "transaction.version",
];

/// Returns true if ignoring this Kafka config can affect only performance.
pub fn is_without_effect(name: &str) -> bool {
    !IMPLEMENTED.contains(&name)
        && WITHOUT_EFFECT
            .iter()
            .any(|known| name == *known || (known.ends_with('.') && name.starts_with(known)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_configs_match_by_name_or_prefix() {
        assert!(is_without_effect("num.network.threads"));
        assert!(is_without_effect("metrics.num.samples"));
        assert!(is_without_effect("sasl.kerberos.min.time.before.relogin"));
        assert!(!is_without_effect("transaction.version"));
        assert!(!is_without_effect("num.network.threadz"));
        assert!(!is_without_effect("authorizer.class.name"));
    }
}
