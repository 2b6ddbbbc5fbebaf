//! Timeout configs that are short enough to expire within a run.

/// A probability and a group of timeout configs that are set together.
pub(super) type Timeouts = (f64, &'static [&'static str]);

/// Timeouts with which a fault of one or two seconds shrinks the ISR and fences a broker. The long
/// lag time instead keeps a stalled follower in the ISR until it can be elected.
pub(super) const SHORT_TIMEOUTS: &[Timeouts] = &[
    (0.85, &["broker.session.timeout.ms=900", "broker.heartbeat.interval.ms=150"]),
    (0.4, &["replica.lag.time.max.ms=700"]),
    (0.4, &["replica.lag.time.max.ms=2000"]),
    (0.85, &["replica.lag.time.max.ms=20000"]),
    (
        0.5,
        &[
            "replica.socket.timeout.ms=1000",
            "controller.socket.timeout.ms=1500",
            "request.timeout.ms=2000",
        ],
    ),
    // Long enough for a delayed response to arrive after the cluster state has changed.
    (0.7, &["controller.socket.timeout.ms=4000", "request.timeout.ms=5000"]),
];

/// Longer timeouts for Kafka, whose JVMs can pause for a second.
pub(super) const SHORT_JVM_TIMEOUTS: &[Timeouts] = &[
    (0.85, &["broker.session.timeout.ms=2500", "broker.heartbeat.interval.ms=300"]),
    (0.65, &["replica.lag.time.max.ms=1500"]),
    (0.7, &["replica.lag.time.max.ms=20000"]),
    (0.6, &["replica.socket.timeout.ms=1500"]),
];

/// Short group sessions, so that a crashed member's partitions are reassigned within the run.
pub(super) const SHORT_SESSIONS: [(&str, &str); 3] = [
    ("system-config", "group.min.session.timeout.ms=1000"),
    ("consumer-config", "session.timeout.ms=1500"),
    ("consumer-config", "heartbeat.interval.ms=300"),
];

/// Consumer configs that the coordinator replaces in KIP-848, and that both libraries reject there.
pub(crate) const CLASSIC_CONFIGS: [&str; 3] =
    ["session.timeout.ms", "heartbeat.interval.ms", "partition.assignment.strategy"];

/// Configs for KIP-848 consumer groups. The coordinator sets their session timeout, here to match
/// that of classic groups.
pub(crate) const CONSUMER_PROTOCOL_CONFIGS: [(&str, &str); 5] = [
    ("consumer-config", "group.protocol=consumer"),
    ("system-config", "group.consumer.min.session.timeout.ms=6000"),
    ("system-config", "group.consumer.session.timeout.ms=6000"),
    ("system-config", "group.consumer.min.heartbeat.interval.ms=1000"),
    ("system-config", "group.consumer.heartbeat.interval.ms=1500"),
];
