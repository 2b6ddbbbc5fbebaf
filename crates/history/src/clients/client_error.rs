//! The errors that clients record, and what they imply about a send.
//!
//! A library reports only the error of a send's last attempt, which says nothing about earlier
//! attempts: one of them may have been appended and its response lost. [`send_outcome`] is the only
//! place that decides whether an error is definite. Clients and importers state only how many
//! attempts there may have been.

mod spellings;

use crate::Kind;
use crate::names::NameId;

/// The error with which an operation completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientError {
    /// The [`crate::OpId`] of the operation.
    pub op: u32,
    /// The code and message, interned in [`crate::History::error_texts`].
    pub text: NameId,
}

/// The meaning of an error, whichever library reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorCode {
    /// The library rejected a record before queueing it.
    NotSent,
    /// The workload aborted a transaction, crashed a client or sent with acks=0.
    Deliberate,
    /// The client was closed.
    Closed,
    /// The client dropped a request that may have been in flight.
    Abandoned,
    /// An earlier error has made the client unusable.
    Fatal,
    /// The client could not be created, or rejected a call in its current state.
    ClientState,
    /// The process of a client driver failed.
    DriverFailed,
    Timeout,
    Network,
    Authentication,
    Authorization,
    Throttled,
    /// The broker does not lead the partition, or the client's metadata or fetch session is stale.
    StaleMetadata,
    UnknownTopic,
    /// The broker's log directory is offline.
    Storage,
    UnknownServerError,
    /// The broker does not support a request, version or codec.
    Unsupported,
    /// The broker considers a request or a config invalid.
    InvalidRequest,
    /// The topic name or `acks` is invalid, which no retry can change.
    InvalidTopicOrAcks,
    NotEnoughReplicas,
    NotEnoughReplicasAfterAppend,
    /// A record or batch exceeds a size limit.
    TooLarge,
    /// A record failed validation, for example of its key or timestamp.
    InvalidRecord,
    /// The broker and an idempotent producer disagree about what was appended.
    Sequence,
    /// A newer epoch has fenced the producer.
    ProducerFenced,
    /// The coordinator rejected a request in the transaction's current state.
    TransactionState,
    /// A group or transaction coordinator is loading, moving or unavailable.
    Coordinator,
    /// The group is rebalancing, or has evicted the member.
    Rebalance,
    /// The coordinator rejected the group's or the member's configuration.
    GroupRejected,
    EndOfPartition,
    /// The consumer could not look up the offset to start from.
    NoStartOffset,
    /// `OFFSET_OUT_OF_RANGE`, or the leader's log ends before the consumer's position.
    OutOfRange,
    /// Either `NoStartOffset` or `OutOfRange`: librdkafka has one code for both.
    PositionLost,
    /// `CORRUPT_MESSAGE`: the broker found a batch to be corrupt.
    CorruptMessage,
    /// A batch failed its CRC check or could not be decoded.
    UndecodableBatch,
    /// A record's value is not one that the workload writes.
    BadPayload,
    /// A response other than its record batches could not be parsed.
    MalformedResponse,
}

impl ErrorCode {
    /// Classifies the `error` of an event. Returns `None` for an error that nobody has classified.
    pub fn of(error: &str) -> Option<Self> {
        spellings::find(error)
    }
}

/// The number of Produce requests that may have carried a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempts {
    /// The error was raised before the record was queued.
    None,
    /// The library never retries.
    AtMostOne,
    Unknown,
}

impl Attempts {
    /// Returns the attempts that the Java producer's `retries` config allows.
    pub fn with_retries(retries: Option<&str>) -> Self {
        let is_zero = retries.is_some_and(|retries| retries.parse() == Ok(0_u64));
        if is_zero { Self::AtMostOne } else { Self::Unknown }
    }
}

/// Returns [`Kind::Fail`] if no attempt of a send that ended with `code` can have been appended,
/// and otherwise [`Kind::Info`].
pub fn send_outcome(code: Option<ErrorCode>, attempts: Attempts) -> Kind {
    use ErrorCode as E;
    let is_definite = match (code, attempts) {
        (_, Attempts::None) | (Some(E::NotSent | E::InvalidTopicOrAcks), _) => true,
        // These precede the append, but ACLs, configs, the ISR and the batch can all change between
        // attempts. `NOT_LEADER_OR_FOLLOWER` is absent, because a deposed leader can return it
        // after appending (KAFKA-13574).
        (
            Some(
                E::Authorization
                | E::NotEnoughReplicas
                | E::TooLarge
                | E::InvalidRecord
                | E::CorruptMessage,
            ),
            _,
        ) => attempts == Attempts::AtMostOne,
        _ => false,
    };
    if is_definite { Kind::Fail } else { Kind::Info }
}

/// Returns the outcome of a send that a client driver reported as `fail`.
///
/// Only the driver knows whether its library queued the record, so it is believed unless the error
/// is the result of an attempt.
pub fn reported_failure(code: Option<ErrorCode>, attempts: Attempts) -> Kind {
    use ErrorCode as E;
    let is_local =
        matches!(code, None | Some(E::Closed | E::Fatal | E::ClientState | E::DriverFailed));
    send_outcome(code, if is_local { Attempts::None } else { attempts })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTEMPTS: [Attempts; 3] = [Attempts::None, Attempts::AtMostOne, Attempts::Unknown];

    #[test]
    fn rejection_of_the_last_attempt_is_definite_only_if_it_was_the_only_one() {
        use Kind::{Fail, Info};
        for (error, expected) in [
            ("invalid-required-acks", [Fail, Fail, Fail]),
            ("topic-authorization-failed", [Fail, Fail, Info]),
            ("NotEnoughReplicasException: too few", [Fail, Fail, Info]),
            ("NOT_ENOUGH_REPLICAS_AFTER_APPEND", [Fail, Info, Info]),
            ("not-leader-for-partition", [Fail, Info, Info]),
            ("something new", [Fail, Info, Info]),
        ] {
            let outcomes = ATTEMPTS.map(|attempts| send_outcome(ErrorCode::of(error), attempts));
            assert_eq!(outcomes, expected, "{error}");
        }
    }

    #[test]
    fn failure_that_a_driver_reports_stays_definite_only_if_it_is_local() {
        for (error, expected) in [
            ("TimeoutException: Topic t not present in metadata after 60000 ms.", Kind::Fail),
            ("TimeoutException: Expiring 1 record(s) for t-0", Kind::Info),
            ("_UNKNOWN_PARTITION: Unable to produce message: Local: Unknown partition", Kind::Fail),
            ("KafkaException: the producer was closed", Kind::Fail),
            ("TOPIC_AUTHORIZATION_FAILED: Broker: Topic authorization failed", Kind::Info),
            ("_PURGE_INFLIGHT: Local: Purged in flight", Kind::Info),
        ] {
            let outcome = reported_failure(ErrorCode::of(error), Attempts::Unknown);
            assert_eq!(outcome, expected, "{error}");
        }
    }
}
