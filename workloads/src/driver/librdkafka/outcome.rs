//! Maps librdkafka error codes to operation outcomes.
//!
//! The meaning of a code depends on where it is returned:
//!
//! - **enqueue**: the client rejected the record before queueing it. Nothing was sent, so every
//!   code is `fail`.
//! - **delivery**: a delivery report describes only the *last* attempt. An earlier attempt may have
//!   been appended and its response lost, and librdkafka does not count all attempts as retries
//!   (for example after a leader change or a briefly unknown topic). Its message status is
//!   unreliable too: it is "not persisted" if a leader appended, lost leadership and returned
//!   `NOT_LEADER_OR_FOLLOWER` (KAFKA-13574). So a code is `fail` only if it would have rejected
//!   every attempt before the append. All others, including unknown codes, are `info`.
//! - **poll**: if the consumer recovers and keeps its position, the poll read nothing and is
//!   `fail`. If the position is lost, the poll is `info`. The client is then replaced and the
//!   process retired, so that later reads are not compared with the old position.

use history::Kind;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};

pub use crate::driver::api::{Aftermath, Outcome};

/// Error codes that share a classification, with the rationale.
struct Group<T> {
    means: T,
    #[cfg_attr(not(test), allow(dead_code, reason = "for the reader, and a test"))]
    because: &'static str,
    codes: &'static [Code],
}

/// Classification of delivery report errors. Unlisted codes are `info`.
const DELIVERY: &[Group<Kind>] = &[
    Group {
        means: Kind::Fail,
        because: "rejected before the append on every attempt: it depends only on ACLs, the topic \
                  name, acks or the record, which do not change during a run",
        codes: &[
            Code::TopicAuthorizationFailed,
            Code::ClusterAuthorizationFailed,
            Code::InvalidTopic,
            Code::InvalidRequiredAcks,
            Code::InvalidRecord,
        ],
    },
    Group {
        means: Kind::Info,
        because: "no response: the request may have been in flight",
        codes: &[
            Code::MessageTimedOut,
            Code::OperationTimedOut,
            Code::TimedOutQueue,
            Code::RequestTimedOut,
            Code::BrokerTransportFailure,
            Code::NetworkException,
            Code::AllBrokersDown,
            Code::BrokerDestroy,
            Code::DestroyBroker,
            Code::Resolve,
            Code::SSL,
            Code::Authentication,
            Code::SaslAuthenticationFailed,
            Code::UnsupportedSASLMechanism,
            Code::IllegalSASLState,
            Code::Interrupted,
            Code::Partial,
            Code::Underflow,
            Code::BadMessage,
            Code::Unknown,
            Code::Fail,
        ],
    },
    Group {
        means: Kind::Info,
        because: "appended, but replicated to too few replicas",
        codes: &[Code::NotEnoughReplicasAfterAppend],
    },
    Group {
        means: Kind::Info,
        because: "a deposed leader may return this after appending (KAFKA-13574), and an earlier \
                  attempt may have reached the leader",
        codes: &[
            Code::NotLeaderForPartition,
            Code::LeaderNotAvailable,
            Code::BrokerNotAvailable,
            Code::ReplicaNotAvailable,
            Code::FencedLeaderEpoch,
            Code::UnknownLeaderEpoch,
            Code::NotController,
            Code::StaleControllerEpoch,
            Code::StaleBrokerEpoch,
            Code::ListenerNotFound,
            Code::UnknownBroker,
            Code::KafkaStorageError,
            Code::UnknownTopicOrPartition,
            Code::UnknownTopicId,
            Code::UnknownTopic,
            Code::UnknownPartition,
            Code::RebootstrapRequired,
        ],
    },
    Group {
        means: Kind::Info,
        because: "this attempt was rejected, but the cause is transient (ISR, quotas, clocks, \
                  broker versions), so an earlier attempt may have been appended",
        codes: &[
            Code::NotEnoughReplicas,
            Code::ISRInsufficient,
            Code::InvalidMessage,
            Code::InvalidTimestamp,
            Code::PolicyViolation,
            Code::ThrottlingQuotaExceeded,
            Code::UnsupportedVersion,
            Code::UnsupportedFeature,
            Code::UnsupportedForMessageFormat,
            Code::UnsupportedCompressionType,
            Code::InvalidRequest,
            Code::InvalidConfig,
            Code::OperationNotAttempted,
            Code::SecurityDisabled,
        ],
    },
    Group {
        means: Kind::Info,
        because: "applies to the batch, and batches are regrouped between attempts: an earlier, \
                  smaller one may have been appended",
        codes: &[
            Code::MessageSizeTooLarge,
            Code::MessageBatchTooLarge,
            Code::InvalidMessageSize,
            Code::InvalidDifferentRecord,
        ],
    },
    Group {
        means: Kind::Info,
        because: "broker and producer disagree about what was appended",
        codes: &[
            Code::OutOfOrderSequenceNumber,
            Code::DuplicateSequenceNumber,
            Code::UnknownProducerId,
            Code::InvalidProducerEpoch,
            Code::InvalidProducerIdMapping,
            Code::InvalidTransactionalState,
            Code::InvalidTransactionTimeout,
            Code::ConcurrentTransactions,
            Code::TransactionCoordinatorFenced,
            Code::TransactionalIdAuthorizationFailed,
            Code::ProducerFenced,
            Code::Fenced,
            Code::GaplessGuarantee,
            Code::Inconsistent,
            Code::Fatal,
            Code::Retry,
        ],
    },
    Group {
        means: Kind::Info,
        because: "abandoned by the client; a queued record may have been waiting for a retry",
        codes: &[
            Code::PurgeInflight,
            Code::PurgeQueue,
            Code::QueueFull,
            Code::InvalidArgument,
            Code::State,
            Code::CriticalSystemResource,
            Code::BadCompression,
            Code::FileSystem,
            Code::KeySerialization,
            Code::ValueSerialization,
        ],
    },
];

/// Classification of poll errors. Unlisted codes are [`Aftermath::Lost`].
const POLL: &[Group<Aftermath>] = &[
    Group {
        means: Aftermath::GoesOn,
        because: "a connection error; the client reconnects",
        codes: &[
            Code::BrokerTransportFailure,
            Code::NetworkException,
            Code::AllBrokersDown,
            Code::BrokerDestroy,
            Code::DestroyBroker,
            Code::Resolve,
            Code::OperationTimedOut,
            Code::TimedOutQueue,
            Code::RequestTimedOut,
            Code::SSL,
            Code::NodeUpdate,
            Code::Interrupted,
        ],
    },
    Group {
        means: Aftermath::GoesOn,
        because: "leadership is changing; the client refreshes metadata and fetches again",
        codes: &[
            Code::NotLeaderForPartition,
            Code::LeaderNotAvailable,
            Code::BrokerNotAvailable,
            Code::ReplicaNotAvailable,
            Code::FencedLeaderEpoch,
            Code::UnknownLeaderEpoch,
            Code::OffsetNotAvailable,
            Code::KafkaStorageError,
            Code::ListenerNotFound,
            Code::StaleControllerEpoch,
            Code::StaleBrokerEpoch,
            Code::NotController,
            Code::UnknownTopicOrPartition,
            Code::UnknownTopicId,
            Code::UnknownTopic,
            Code::UnknownPartition,
            Code::UnknownBroker,
            Code::FetchSessionIdNotFound,
            Code::InvalidFetchSessionEpoch,
            Code::ThrottlingQuotaExceeded,
            Code::UnstableOffsetCommit,
            Code::RebootstrapRequired,
            Code::Outdated,
            Code::WaitCache,
            Code::Retry,
            Code::InProgress,
            Code::PreviousInProgress,
        ],
    },
    Group {
        means: Aftermath::GoesOn,
        because: "a group error; the client rejoins and reports a rebalance",
        codes: &[
            Code::CoordinatorLoadInProgress,
            Code::CoordinatorNotAvailable,
            Code::NotCoordinator,
            Code::WaitingForCoordinator,
            Code::RebalanceInProgress,
            Code::IllegalGeneration,
            Code::UnknownMemberId,
            Code::MemberIdRequired,
            Code::PollExceeded,
            Code::AssignmentLost,
            Code::StaleMemberEpoch,
            Code::FencedMemberEpoch,
            Code::UnreleasedInstanceId,
            Code::AssignPartitions,
            Code::RevokePartitions,
            Code::Noop,
        ],
    },
    Group {
        means: Aftermath::GoesOn,
        because: "not an error: the consumer reached the end of the partition",
        codes: &[Code::PartitionEOF],
    },
    Group {
        means: Aftermath::Lost,
        because: "the position was truncated or deleted. With auto.offset.reset=error the client \
                  stops instead of skipping",
        codes: &[
            Code::AutoOffsetReset,
            Code::LogTruncation,
            Code::OffsetOutOfRange,
            Code::NoOffset,
        ],
    },
    Group {
        means: Aftermath::Lost,
        because: "the client skips a batch that it cannot decode",
        codes: &[
            Code::BadMessage,
            Code::BadCompression,
            Code::InvalidMessage,
            Code::InvalidMessageSize,
            Code::MessageSizeTooLarge,
            Code::MessageBatchTooLarge,
            Code::InvalidRecord,
            Code::Underflow,
            Code::Partial,
            Code::KeyDeserialization,
            Code::ValueDeserialization,
            Code::UnsupportedFeature,
            Code::UnsupportedVersion,
            Code::UnsupportedCompressionType,
            Code::UnsupportedForMessageFormat,
            Code::NotImplemented,
        ],
    },
    Group {
        means: Aftermath::Lost,
        because: "a permanent error; the client must be replaced",
        codes: &[
            Code::Fatal,
            Code::Fenced,
            Code::FencedInstanceId,
            Code::TopicAuthorizationFailed,
            Code::GroupAuthorizationFailed,
            Code::ClusterAuthorizationFailed,
            Code::Authentication,
            Code::SaslAuthenticationFailed,
            Code::UnsupportedSASLMechanism,
            Code::IllegalSASLState,
            Code::SecurityDisabled,
            Code::InconsistentGroupProtocol,
            Code::InvalidGroupId,
            Code::InvalidSessionTimeout,
            Code::InvalidCommitOffsetSize,
            Code::OffsetMetadataTooLarge,
            Code::GroupMaxSizeReached,
            Code::GroupIdNotFound,
            Code::UnsupportedAssignor,
            Code::UnknownGroup,
            Code::UnknownProtocol,
            Code::InvalidTopic,
            Code::InvalidRequest,
            Code::InvalidArgument,
            Code::InvalidConfig,
            Code::PolicyViolation,
            Code::NotConfigured,
            Code::ExistingSubscription,
            Code::Conflict,
            Code::State,
            Code::CriticalSystemResource,
            Code::FileSystem,
            Code::Fail,
            Code::Unknown,
            Code::Inconsistent,
            Code::ReadOnly,
            Code::NoEnt,
            Code::InvalidType,
            Code::Application,
        ],
    },
];

fn lookup<T: Copy>(table: &[Group<T>], code: Code) -> Option<T> {
    table.iter().find(|group| group.codes.contains(&code)).map(|group| group.means)
}

/// Classifies an enqueue error. The record was definitely not sent.
pub fn of_enqueue(error: &KafkaError) -> Outcome {
    Outcome { kind: Kind::Fail, error: error_code(error) }
}

/// Classifies a delivery report error.
pub fn of_delivery(error: &KafkaError) -> Outcome {
    let kind =
        error.rdkafka_error_code().and_then(|code| lookup(DELIVERY, code)).unwrap_or(Kind::Info);
    Outcome { kind, error: error_code(error) }
}

/// Classifies a poll error.
pub fn of_poll(error: &KafkaError) -> Aftermath {
    if matches!(error, KafkaError::MessageConsumptionFatal(_)) {
        return Aftermath::Lost;
    }
    error.rdkafka_error_code().and_then(|code| lookup(POLL, code)).unwrap_or(Aftermath::Lost)
}

/// Returns the kebab-case code recorded in the history for `error`.
pub fn error_code(error: &KafkaError) -> String {
    if let Some(code) = error.rdkafka_error_code() {
        return kebab(&format!("{code:?}"));
    }
    let name = match error {
        KafkaError::Canceled => "canceled",
        KafkaError::ClientConfig(..) => "client-config",
        KafkaError::ClientCreation(_) => "client-creation",
        KafkaError::Nul(_) => "nul-byte",
        KafkaError::PartitionEOF(_) => "partition-eof",
        KafkaError::Subscription(_) => "subscription",
        _ => "client-error",
    };
    name.to_owned()
}

/// Returns the error code, followed by the message if the error has no librdkafka code.
pub fn error_text(error: &KafkaError) -> String {
    let code = error_code(error);
    if error.rdkafka_error_code().is_some() { code } else { format!("{code}: {error}") }
}

/// `MessageTimedOut` → `message-timed-out`, `PartitionEOF` → `partition-eof`.
fn kebab(camel: &str) -> String {
    let letters: Vec<char> = camel.chars().collect();
    let mut text = String::with_capacity(camel.len() + 8);
    for (i, letter) in letters.iter().enumerate() {
        let after_lower = i > 0 && !letters[i - 1].is_ascii_uppercase();
        let before_lower = letters.get(i + 1).is_some_and(char::is_ascii_lowercase);
        if letter.is_ascii_uppercase() && i > 0 && (after_lower || before_lower) {
            text.push('-');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rdkafka::types::RDKafkaRespErr;

    use super::*;

    /// Codes that sends, polls and metadata requests cannot return: success, range markers, and
    /// errors of the admin, transaction, election and token APIs.
    const NOT_MET: &[&str] = &[
        "begin",
        "end",
        "end-all",
        "no-error",
        "topic-already-exists",
        "invalid-partitions",
        "invalid-replication-factor",
        "invalid-replica-assignment",
        "log-dir-not-found",
        "reassignment-in-progress",
        "delegation-token-auth-disabled",
        "delegation-token-not-found",
        "delegation-token-owner-mismatch",
        "delegation-token-request-not-allowed",
        "delegation-token-authorization-failed",
        "delegation-token-expired",
        "invalid-principal-type",
        "non-empty-group",
        "topic-deletion-disabled",
        "preferred-leader-not-available",
        "eligible-leaders-not-available",
        "election-not-needed",
        "no-reassignment-in-progress",
        "group-subscribed-to-topic",
        "resource-not-found",
        "duplicate-resource",
        "unacceptable-credential",
        "inconsistent-voter-set",
        "invalid-update-version",
        "feature-update-failed",
        "principal-deserialization-failure",
        "unknown-subscription-id",
        "telemetry-too-large",
    ];

    fn every_code() -> Vec<Code> {
        (-200..=1000)
            .filter_map(|number| RDKafkaRespErr::try_from(number).ok())
            .map(Code::from)
            .collect()
    }

    fn name(code: Code) -> String {
        kebab(&format!("{code:?}"))
    }

    fn listed<T>(table: &[Group<T>]) -> Vec<String> {
        table.iter().flat_map(|group| group.codes).map(|code| name(*code)).collect()
    }

    #[test]
    fn every_code_is_classified_without_duplicates() {
        assert!(every_code().len() > 150, "{}", every_code().len());
        let (delivery, poll) = (listed(DELIVERY), listed(POLL));
        for list in [&delivery, &poll] {
            assert_eq!(
                list.iter().collect::<BTreeSet<_>>().len(),
                list.len(),
                "a code is in two groups: {list:?}"
            );
        }
        let missing: Vec<String> = every_code()
            .into_iter()
            .map(name)
            .filter(|code| !delivery.contains(code) && !poll.contains(code))
            .filter(|code| !NOT_MET.contains(&code.as_str()))
            .collect();
        assert_eq!(missing, [] as [String; 0]);
        for code in NOT_MET {
            assert!(!delivery.contains(&(*code).to_owned()), "{code}");
            assert!(!poll.contains(&(*code).to_owned()), "{code}");
        }
    }

    #[test]
    fn every_error_code_group_has_a_rationale() {
        assert!(DELIVERY.iter().all(|group| group.because.len() > 10));
        assert!(POLL.iter().all(|group| group.because.len() > 10));
    }

    #[test]
    fn only_permanent_rejections_are_definite_delivery_failures() {
        let fails: Vec<String> = every_code()
            .into_iter()
            .filter(|code| of_delivery(&KafkaError::MessageProduction(*code)).kind == Kind::Fail)
            .map(name)
            .collect();
        assert_eq!(
            fails,
            [
                "invalid-topic",
                "invalid-required-acks",
                "topic-authorization-failed",
                "cluster-authorization-failed",
                "invalid-record",
            ]
        );
    }

    #[test]
    fn indeterminate_delivery_errors_are_info() {
        for code in [
            Code::MessageTimedOut,
            Code::BrokerTransportFailure,
            Code::NotLeaderForPartition,
            Code::NotEnoughReplicas,
            Code::NotEnoughReplicasAfterAppend,
            Code::OutOfOrderSequenceNumber,
            Code::PurgeInflight,
            Code::PurgeQueue,
        ] {
            let outcome = of_delivery(&KafkaError::MessageProduction(code));
            assert_eq!(outcome.kind, Kind::Info, "{code:?}");
        }
        assert_eq!(of_delivery(&KafkaError::Canceled).kind, Kind::Info);
    }

    #[test]
    fn every_enqueue_error_is_fail() {
        for code in every_code() {
            let outcome = of_enqueue(&KafkaError::MessageProduction(code));
            assert_eq!(outcome.kind, Kind::Fail, "{code:?}");
        }
    }

    #[test]
    fn consumer_keeps_position_after_outage_but_not_after_truncation() {
        let after = |code| of_poll(&KafkaError::MessageConsumption(code));
        assert_eq!(after(Code::AllBrokersDown), Aftermath::GoesOn);
        assert_eq!(after(Code::NotLeaderForPartition), Aftermath::GoesOn);
        assert_eq!(after(Code::AutoOffsetReset), Aftermath::Lost);
        assert_eq!(after(Code::BadMessage), Aftermath::Lost);
        let fatal = KafkaError::MessageConsumptionFatal(Code::AllBrokersDown);
        assert_eq!(of_poll(&fatal), Aftermath::Lost);
    }

    #[test]
    fn codes_are_kebab_case() {
        assert_eq!(name(Code::MessageTimedOut), "message-timed-out");
        assert_eq!(name(Code::PartitionEOF), "partition-eof");
        assert_eq!(name(Code::SSL), "ssl");
        assert_eq!(name(Code::ISRInsufficient), "isr-insufficient");
        assert_eq!(name(Code::IllegalSASLState), "illegal-sasl-state");
        assert_eq!(error_code(&KafkaError::Canceled), "canceled");
    }
}
