//! Maps librdkafka error codes to operation outcomes.
//!
//! The meaning of a code depends on where it is returned:
//!
//! - **enqueue**: the client rejected the record before queueing it. Nothing was sent, so every
//!   code is `fail`.
//! - **delivery**: there may have been several attempts even with `retries=0`, because librdkafka
//!   does not count those after a leader change or a briefly unknown topic. Its message status is
//!   unreliable too: it is "not persisted" if a leader appended, lost leadership and returned
//!   `NOT_LEADER_OR_FOLLOWER` (KAFKA-13574). [`send_outcome`] decides which codes are definite.
//! - **poll**: if the consumer recovers and keeps its position, the poll read nothing and is
//!   `fail`. If the position is lost, the poll is `info`. The client is then replaced and the
//!   process retired, so that later reads are not compared with the old position.

use history::client_error::{Attempts, ErrorCode, send_outcome};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};

pub use crate::clients::api::{Aftermath, Outcome};

/// Error codes that share a classification, with the rationale.
struct Group {
    means: Aftermath,
    #[cfg_attr(not(test), allow(dead_code, reason = "for the reader, and a test"))]
    because: &'static str,
    codes: &'static [Code],
}

/// Classification of poll errors. Unlisted codes are [`Aftermath::Lost`].
const POLL: &[Group] = &[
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

fn of_send(error: &KafkaError, attempts: Attempts) -> Outcome {
    let error = error_code(error);
    Outcome { kind: send_outcome(ErrorCode::of(&error), attempts), error }
}

/// Classifies an enqueue error. The record was definitely not sent.
pub(crate) fn of_enqueue(error: &KafkaError) -> Outcome {
    of_send(error, Attempts::None)
}

/// Classifies a delivery report error.
pub(crate) fn of_delivery(error: &KafkaError) -> Outcome {
    of_send(error, Attempts::Unknown)
}

/// Classifies a poll error.
pub fn of_poll(error: &KafkaError) -> Aftermath {
    if matches!(error, KafkaError::MessageConsumptionFatal(_)) {
        return Aftermath::Lost;
    }
    let code = error.rdkafka_error_code();
    let group = code.and_then(|code| POLL.iter().find(|group| group.codes.contains(&code)));
    group.map_or(Aftermath::Lost, |group| group.means)
}

/// Like [`error_text`], and adds librdkafka's `reason` if the code has several causes that checkers
/// must distinguish.
pub(super) fn poll_error_text(error: &KafkaError, reason: &str) -> String {
    let text = error_text(error);
    let is_ambiguous =
        matches!(ErrorCode::of(&text), Some(ErrorCode::PositionLost | ErrorCode::UndecodableBatch));
    if is_ambiguous && !reason.is_empty() { format!("{text}: {reason}") } else { text }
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

    use history::Kind;
    use rdkafka::types::RDKafkaRespErr;

    use super::*;

    /// Codes that the workloads' calls cannot return: success, range markers, and errors of offset
    /// files, plugins, pattern subscriptions, and the admin, election, token, quorum, share and
    /// streams APIs.
    const NOT_MET: &[&str] = &[
        "begin",
        "end",
        "end-all",
        "no-error",
        "file-system",
        "read-only",
        "no-ent",
        "invalid-type",
        "application",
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
        "mismatched-endpoint-type",
        "unsupported-endpoint-type",
        "unknown-controller-id",
        "invalid-registration",
        "invalid-record-state",
        "share-session-not-found",
        "invalid-share-session-epoch",
        "fenced-state-epoch",
        "invalid-voter-key",
        "duplicate-voter",
        "voter-not-found",
        "invalid-regular-expression",
        "streams-invalid-topology",
        "streams-invalid-topology-epoch",
        "streams-topology-fenced",
        "share-session-limit-reached",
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

    /// confluent-kafka names an error after its C constant.
    #[test]
    fn every_code_has_the_same_classification_under_both_of_its_names() {
        let errors = (-200..=1000).filter_map(|number| RDKafkaRespErr::try_from(number).ok());
        assert!(errors.clone().count() > 150);
        for error in errors {
            let (name, constant) = (name(error.into()), format!("{error:?}"));
            let code = ErrorCode::of(&name);
            assert_eq!(code.is_none(), NOT_MET.contains(&name.as_str()), "{name}");
            assert_eq!(
                ErrorCode::of(&constant.replace("RD_KAFKA_RESP_ERR_", "")),
                code,
                "{constant}"
            );
        }
    }

    #[test]
    fn poll_groups_have_a_rationale_and_share_no_code() {
        assert!(POLL.iter().all(|group| group.because.len() > 10));
        let listed: Vec<_> =
            POLL.iter().flat_map(|group| group.codes).map(|it| name(*it)).collect();
        assert_eq!(listed.iter().collect::<BTreeSet<_>>().len(), listed.len(), "{listed:?}");
    }

    #[test]
    fn only_permanent_rejections_are_definite_delivery_failures() {
        let fails: Vec<String> = every_code()
            .into_iter()
            .filter(|code| of_delivery(&KafkaError::MessageProduction(*code)).kind == Kind::Fail)
            .map(name)
            .collect();
        // No delivery report has one of the first three, which precede queueing.
        let local = ["queue-full", "key-serialization", "value-serialization"];
        assert_eq!(fails, [&local[..], &["invalid-topic", "invalid-required-acks"]].concat());
    }

    #[test]
    fn indeterminate_delivery_errors_are_info() {
        for code in [
            Code::MessageTimedOut,
            Code::BrokerTransportFailure,
            Code::NotLeaderForPartition,
            Code::NotEnoughReplicas,
            Code::NotEnoughReplicasAfterAppend,
            Code::TopicAuthorizationFailed,
            Code::ClusterAuthorizationFailed,
            Code::InvalidRecord,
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
