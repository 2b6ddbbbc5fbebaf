//! The client configs that a file may set, and the libraries that have them.

use workloads::{ConsumerPlan, ProducerPlan, check_settings};

use crate::plan::syntax::scope::Scope;

#[derive(Clone, Copy)]
pub(super) enum Support {
    Both,
    Java,
    Librdkafka,
    /// librdkafka has it under this name.
    Renamed(&'static str),
    /// Both have it, with the values of [`assignors`].
    Assignors,
}

const COMMON: &[(Support, &str)] = &[
    (
        Support::Both,
        "connections.max.idle.ms metadata.max.age.ms metadata.recovery.strategy \
         reconnect.backoff.max.ms reconnect.backoff.ms retry.backoff.max.ms retry.backoff.ms \
         socket.connection.setup.timeout.ms topic.metadata.refresh.interval.ms",
    ),
    (
        Support::Java,
        "receive.buffer.bytes send.buffer.bytes socket.connection.setup.timeout.max.ms",
    ),
    (
        Support::Librdkafka,
        "socket.keepalive.enable socket.max.fails socket.nagle.disable socket.timeout.ms \
         socket.receive.buffer.bytes socket.send.buffer.bytes",
    ),
];

const PRODUCER: &[(Support, &str)] = &[
    (
        Support::Both,
        "acks batch.size compression.type delivery.timeout.ms enable.idempotence linger.ms \
         max.in.flight.requests.per.connection message.max.bytes request.timeout.ms retries \
         transaction.timeout.ms",
    ),
    (Support::Renamed("message.max.bytes"), "max.request.size"),
    (
        Support::Java,
        "buffer.memory compression.gzip.level compression.lz4.level compression.zstd.level \
         max.block.ms metadata.max.idle.ms",
    ),
    (
        Support::Librdkafka,
        "batch.num.messages compression.level queue.buffering.max.kbytes \
         queue.buffering.max.messages",
    ),
];

const CONSUMER: &[(Support, &str)] = &[
    (
        Support::Both,
        "check.crcs fetch.max.bytes fetch.message.max.bytes fetch.min.bytes fetch.wait.max.ms \
         group.protocol heartbeat.interval.ms isolation.level max.poll.interval.ms \
         session.timeout.ms",
    ),
    (Support::Renamed("fetch.wait.max.ms"), "fetch.max.wait.ms"),
    (Support::Renamed("fetch.message.max.bytes"), "max.partition.fetch.bytes"),
    (Support::Assignors, "partition.assignment.strategy"),
    (Support::Java, "default.api.timeout.ms exclude.internal.topics request.timeout.ms"),
    (
        Support::Librdkafka,
        "fetch.error.backoff.ms fetch.queue.backoff.ms queued.max.messages.kbytes \
         queued.min.messages",
    ),
];

/// Returns the name that both libraries have for an alias of librdkafka. If a client got both
/// names, either might take precedence.
pub(super) fn canonical(name: &str) -> &str {
    match name {
        "compression.codec" => "compression.type",
        "max.in.flight" => "max.in.flight.requests.per.connection",
        "message.send.max.retries" => "retries",
        "message.timeout.ms" => "delivery.timeout.ms",
        "queue.buffering.max.ms" => "linger.ms",
        "request.required.acks" => "acks",
        _ => name,
    }
}

/// Returns true if only a file for librdkafka's producer would have this config.
pub(super) fn is_of_librdkafka(name: &str) -> bool {
    canonical(name) != name || matches!(support(Scope::Producer, name), Some(Support::Librdkafka))
}

pub(super) fn support(scope: Scope, name: &str) -> Option<Support> {
    let mut rows = COMMON.iter().chain(if scope == Scope::Producer { PRODUCER } else { CONSUMER });
    rows.find(|(_, names)| names.split(' ').any(|it| it == name)).map(|(support, _)| *support)
}

/// Returns the client's name for the first of `assignors`, if that is built in. All members of a
/// run have the same list, so their group would choose that one.
pub(super) fn assignors(assignors: &str, is_java: bool) -> Option<String> {
    let first = assignors.split(',').next()?.trim();
    let built_in = [
        ("Range", "range"),
        ("RoundRobin", "roundrobin"),
        ("CooperativeSticky", "cooperative-sticky"),
    ];
    built_in.into_iter().find_map(|(stem, name)| {
        let class = format!("org.apache.kafka.clients.consumer.{stem}Assignor");
        (first == class || first == name).then(|| if is_java { class } else { name.to_owned() })
    })
}

/// Validates one config with librdkafka.
pub(super) fn check(scope: Scope, name: &str, value: &str) -> Result<(), String> {
    let (mut producer, mut consumer) = (ProducerPlan::default(), ConsumerPlan::default());
    let configs = if scope == Scope::Producer { &mut producer.extra } else { &mut consumer.extra };
    configs.insert(name.to_owned(), value.to_owned());
    check_settings(&producer, &consumer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn librdkafka_has_the_configs_that_it_is_given() {
        let is_known = |name: &str| {
            let values = ["5", "10000", "true", "none", "classic", "read_committed", "range"];
            values.iter().any(|value| check(Scope::Consumer, name, value).is_ok())
        };
        for &(support, names) in COMMON.iter().chain(PRODUCER).chain(CONSUMER) {
            match support {
                Support::Java => {}
                Support::Renamed(name) => assert!(is_known(name), "{name}"),
                _ => assert_eq!(names.split(' ').find(|name| !is_known(name)), None),
            }
        }
    }
}
