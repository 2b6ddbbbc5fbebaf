//! The spellings of each [`ErrorCode`] in librdkafka, confluent-kafka, the Java client, franz-go,
//! Kafka's protocol and the rig's own clients.
//!
//! An error is `NAME` or `NAME: MESSAGE`. Names are compared without case, punctuation or the
//! suffix `Exception`, so `not-enough-replicas` also stands for `NOT_ENOUGH_REPLICAS` and
//! `NotEnoughReplicasException`. Errors without a name are recognized by a phrase.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::{ErrorCode, ErrorCode as E};

/// Phrases that are more specific than the name of their error, in lower case.
const REFINEMENTS: &[(ErrorCode, &[&str])] = &[
    (
        E::NotSent,
        &["unable to produce message", "not present in metadata after", "bytes when serialized"],
    ),
    (E::NoStartOffset, &["no previously committed offset", "failed to query logical offset"]),
    (E::OutOfRange, &["requested offset not available on the broker", "log truncation"]),
];

const NAMES: &[(ErrorCode, &str)] = &[
    (E::NotSent, "queue-full buffer-exhausted serialization key-serialization value-serialization"),
    (E::Deliberate, "aborted crashed not-acknowledged"),
    (E::Closed, "closed producer-closed client-closed"),
    (
        E::Abandoned,
        "purge-queue purge-inflight broker-destroy destroy destroy-broker canceled \
         context-canceled interrupted intr interrupt wakeup transaction-aborted never-acknowledged \
         client-crashed",
    ),
    (E::Fatal, "fatal"),
    (
        E::ClientState,
        "state illegal-state illegal-argument invalid-argument invalid-arg conflict \
         existing-subscription not-configured client-config client-creation config subscription \
         critical-system-resource crit-sys-resource foreign-consumer no-open-transaction",
    ),
    (E::DriverFailed, "client-driver-failed"),
    (
        E::Timeout,
        "timeout timed-out message-timed-out msg-timed-out operation-timed-out timed-out-queue \
         request-timed-out context-deadline-exceeded",
    ),
    // librdkafka reports a connection that it closes for any other reason as `fail`.
    (
        E::Network,
        "network disconnect transport broker-transport-failure all-brokers-down resolve fail eof \
         unexpected-eof",
    ),
    (
        E::Authentication,
        "authentication ssl ssl-authentication sasl-authentication sasl-authentication-failed \
         unsupported-sasl-mechanism illegal-sasl-state security-disabled",
    ),
    (
        E::Authorization,
        "authorization topic-authorization topic-authorization-failed group-authorization \
         group-authorization-failed cluster-authorization cluster-authorization-failed \
         transactional-id-authorization transactional-id-authorization-failed",
    ),
    (E::Throttled, "throttling-quota-exceeded"),
    (
        E::StaleMetadata,
        "not-leader-for-partition not-leader-or-follower leader-not-available broker-not-available \
         replica-not-available fenced-leader-epoch unknown-leader-epoch offset-not-available \
         not-controller stale-controller-epoch stale-ctrl-epoch controller-moved \
         stale-broker-epoch \
         listener-not-found unknown-broker node-update rebootstrap-required outdated wait-cache \
         retry in-progress previous-in-progress prev-in-progress noop stale-metadata \
         fetch-session-id-not-found invalid-fetch-session-epoch fetch-session-topic-id \
         fetch-session-topic-id-error",
    ),
    (
        E::UnknownTopic,
        "unknown-topic unknown-partition unknown-topic-or-partition unknown-topic-or-part \
         unknown-topic-id inconsistent-topic-id",
    ),
    (E::Storage, "kafka-storage kafka-storage-error"),
    (E::UnknownServerError, "unknown unknown-server unknown-server-error"),
    (
        E::Unsupported,
        "unsupported-version unsupported-feature unsupported-for-message-format \
         unsupported-compression-type",
    ),
    (E::InvalidRequest, "invalid-request invalid-config invalid-configuration policy-violation"),
    (E::InvalidTopicOrAcks, "invalid-topic topic invalid-required-acks"),
    (E::NotEnoughReplicas, "not-enough-replicas isr-insufficient isr-insuff"),
    (E::NotEnoughReplicasAfterAppend, "not-enough-replicas-after-append"),
    (
        E::TooLarge,
        "message-size-too-large msg-size-too-large message-too-large record-too-large \
         message-batch-too-large record-batch-too-large record-list-too-large \
         invalid-message-size invalid-msg-size invalid-fetch-size",
    ),
    (E::InvalidRecord, "invalid-record invalid-different-record invalid-timestamp"),
    (
        E::Sequence,
        "out-of-order-sequence out-of-order-sequence-number duplicate-sequence \
         duplicate-sequence-number unknown-producer-id gapless-guarantee inconsistent",
    ),
    (
        E::ProducerFenced,
        "fenced producer-fenced invalid-producer-epoch invalid-producer-id-mapping \
         invalid-pid-mapping",
    ),
    (
        E::TransactionState,
        "invalid-transactional-state invalid-txn-state concurrent-transactions \
         transaction-abortable transaction-coordinator-fenced transactional-id-not-found \
         invalid-transaction-timeout invalid-txn-timeout operation-not-attempted",
    ),
    (
        E::Coordinator,
        "coordinator-load-in-progress coordinator-not-available not-coordinator \
         waiting-for-coordinator wait-coord unstable-offset-commit retriable-commit-failed",
    ),
    (
        E::Rebalance,
        "rebalance-in-progress illegal-generation unknown-member-id member-id-required \
         poll-exceeded max-poll-exceeded assignment-lost stale-member-epoch fenced-member-epoch \
         fenced-instance-id unreleased-instance-id assign-partitions revoke-partitions \
         commit-failed group-id-not-found unknown-group",
    ),
    (
        E::GroupRejected,
        "inconsistent-group-protocol unknown-protocol invalid-group-id invalid-session-timeout \
         invalid-commit-offset-size offset-metadata-too-large group-max-size-reached \
         unsupported-assignor",
    ),
    (E::EndOfPartition, "partition-eof"),
    (E::NoStartOffset, "no-offset no-offset-for-partition"),
    (E::OutOfRange, "offset-out-of-range log-truncation"),
    (E::PositionLost, "auto-offset-reset"),
    (E::CorruptMessage, "corrupt-message corrupt-record invalid-message invalid-msg"),
    // librdkafka reports an unknown magic byte or codec as `not-implemented`.
    (
        E::UndecodableBatch,
        "bad-message bad-msg bad-compression not-implemented key-deserialization \
         value-deserialization record-deserialization",
    ),
    (E::BadPayload, "bad-payload"),
    (E::MalformedResponse, "underflow partial schema buffer-underflow correlation-id-mismatch"),
];

/// Phrases of franz-go's errors and of Java's plain `KafkaException`, in lower case.
const PHRASES: &[(ErrorCode, &[&str])] = &[
    (E::Closed, &["producer was closed", "producer closed while", "metadata update after close"]),
    (
        E::Abandoned,
        &[
            "producer is closed forcefully",
            "aborting buffered records",
            "purged while buffered",
            "retried too many times",
            "can no longer retry",
            "transaction was aborted",
        ],
    ),
    (E::Fatal, &["we are in an error state"]),
    (E::Timeout, &["timed out", "i/o timeout", "deadline exceeded"]),
    (
        E::Network,
        &[
            "unable to dial",
            "connection has died",
            "connection reset",
            "connection refused",
            "closed the connection",
            "closed network connection",
            "broken pipe",
            "no route to host",
            "due to request failures",
        ],
    ),
    (
        E::StaleMetadata,
        &[
            "no usable partitions",
            "no partitions available",
            "missing a partition",
            "did not return topics",
            "controller broker is",
        ],
    ),
    (E::Coordinator, &["broker coordinator"]),
    (E::Rebalance, &["unable to join group session"]),
    (E::Sequence, &["but the producer id"]),
    (E::TransactionState, &["could not add partitions to transaction"]),
    (E::UnknownServerError, &["experienced an unexpected error"]),
    (E::NoStartOffset, &["no prior committed offset"]),
    (E::OutOfRange, &["lost records;"]),
    (E::CorruptMessage, &["encountered corrupt message"]),
    (
        E::UndecodableBatch,
        &[
            "record is corrupt",
            "is invalid, cause",
            "does not match calculated crc",
            "does not match read length",
            "too short to allow for a crc",
            "invalid record batch",
            "unknown magic",
            "unknown batch magic",
            "unable to decompress",
        ],
    ),
    (E::MalformedResponse, &["response size", "not enough data"]),
];

fn normalize(name: &str) -> String {
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    let mut name: String = letters.map(|letter| letter.to_ascii_lowercase()).collect();
    name.truncate(name.strip_suffix("exception").map_or(name.len(), str::len));
    name
}

fn names() -> impl Iterator<Item = (String, ErrorCode)> {
    NAMES.iter().flat_map(|(code, names)| names.split(' ').map(|name| (normalize(name), *code)))
}

pub(super) fn find(error: &str) -> Option<ErrorCode> {
    static BY_NAME: LazyLock<HashMap<String, ErrorCode>> = LazyLock::new(|| names().collect());
    let by_name = || BY_NAME.get(&normalize(error.split(':').next()?)).copied();
    if !error.contains(' ') {
        return by_name();
    }
    let text = error.to_ascii_lowercase();
    let by_phrase = |table: &[(ErrorCode, &[&str])]| {
        let found = table.iter().find(|(_, phrases)| phrases.iter().any(|it| text.contains(it)));
        found.map(|(code, _)| *code)
    };
    // Go wraps an error by prefixing it, as in `shard errors, first: NOT_COORDINATOR: ...`.
    let by_wrapped_name = || {
        let mut constants = error.split(':').filter(|part| !part.contains(char::is_lowercase));
        constants.find_map(|constant| BY_NAME.get(&normalize(constant)).copied())
    };
    by_phrase(REFINEMENTS).or_else(by_name).or_else(|| by_phrase(PHRASES)).or_else(by_wrapped_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_is_empty_or_listed_twice() {
        let mut seen = HashMap::new();
        for (name, code) in names() {
            assert!(!name.is_empty(), "{code:?}");
            assert_eq!(seen.insert(name.clone(), code), None, "{name}");
        }
    }

    #[test]
    fn errors_of_every_library_are_recognized() {
        for (error, expected) in [
            ("message-timed-out: purge-inflight", Some(E::Timeout)),
            ("_MSG_TIMED_OUT: Local: Message timed out", Some(E::Timeout)),
            ("records have timed out before they were able to be produced", Some(E::Timeout)),
            ("NetworkException: Disconnected from node 2", Some(E::Network)),
            ("INVALID_TOPIC_EXCEPTION: The request attempted", Some(E::InvalidTopicOrAcks)),
            ("auto-offset-reset", Some(E::PositionLost)),
            ("auto-offset-reset: no previously committed offset available", Some(E::NoStartOffset)),
            ("_AUTO_OFFSET_RESET: Partition log truncation detected at", Some(E::OutOfRange)),
            ("OffsetOutOfRangeException: Fetch position 7 is out of range", Some(E::OutOfRange)),
            (
                "KafkaException: Record batch for partition t-0 is invalid, cause",
                Some(E::UndecodableBatch),
            ),
            ("encoded crc 1 does not match calculated crc 2", Some(E::UndecodableBatch)),
            ("1 shard error, first: NOT_COORDINATOR: wrong broker", Some(E::Coordinator)),
            ("KafkaException: Requested metadata update after close", Some(E::Closed)),
            ("KafkaException: something new", None),
            ("", None),
        ] {
            assert_eq!(find(error), expected, "{error}");
        }
    }
}
