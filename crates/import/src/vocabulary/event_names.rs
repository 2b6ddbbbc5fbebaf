//! Interprets the event names and error messages that applications log.

use history::Kind;
use history::client_error::{Attempts, ErrorCode, send_outcome};

use crate::text::normalize;

/// The kind of event that a row records. Rows with equal timestamps are sorted in variant order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowKind {
    Send,
    /// The send definitely failed. Until the configs are known, this includes `Retried`.
    Failed,
    /// The last attempt of the send was rejected, but an earlier one may have been appended.
    Retried,
    Indeterminate,
    Acknowledged,
    /// The record's transaction was aborted.
    Aborted,
    Committed,
    Read,
}

/// An event name, before the row's offset and error are taken into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventName {
    Send,
    Acknowledged,
    /// The name says that the broker did not write the record.
    Rejected,
    Failed,
    /// The name indicates an error, but the record may still have been written.
    Error,
    Indeterminate,
    Aborted,
    Committed,
    Read,
    Ignore,
}

/// Normalized words of the errors that reject an attempt before it is appended.
const REJECTIONS: &[(ErrorCode, &str)] = &[
    (ErrorCode::NotSent, "serialization whenserialized queuefull bufferexhausted"),
    (ErrorCode::InvalidTopicOrAcks, "invalidtopic invalidrequiredacks"),
    (ErrorCode::NotEnoughReplicas, "notenoughreplicas notenoughinsyncreplicas fewerinsyncreplicas"),
    (ErrorCode::Authorization, "authorizationfailed authorizationexception notauthorized"),
    (ErrorCode::TooLarge, "toolarge"),
    (ErrorCode::InvalidRecord, "invalidrecord invalidtimestamp"),
    (ErrorCode::CorruptMessage, "corruptmessage corruptrecord"),
];
/// Errors after which the record may be in the log, normalized.
const INDETERMINATE_ERRORS: &str = "timeout timedout expir deadline afterappend writtento \
    disconnect network transport connection notleader storage";

impl EventName {
    pub(crate) const CHOICES: &str =
        "send, acknowledged, failed, unknown, aborted, committed, read or ignore";

    pub(crate) fn parse(name: &str) -> Option<Self> {
        Some(match normalize(name).as_str() {
            "send" | "sent" | "sending" | "produce" | "produced" | "producing" | "write"
            | "written" | "publish" | "published" | "publishing" | "invoke" | "retry"
            | "resend" => Self::Send,
            "ack" | "acked" | "acknowledged" | "ok" | "success" | "delivered" | "delivery"
            | "deliveryreport" | "sendok" | "sendsuccess" => Self::Acknowledged,
            "refused" | "rejected" => Self::Rejected,
            "fail" | "failed" | "failure" => Self::Failed,
            "error" | "exception" | "senderror" | "sendfailed" | "deliveryfailed" => Self::Error,
            "info" | "unknown" | "unclear" | "indeterminate" | "timeout" | "timedout" => {
                Self::Indeterminate
            }
            "abort" | "aborted" | "rollback" | "rolledback" => Self::Aborted,
            "commit" | "committed" => Self::Committed,
            "read" | "received" | "receive" | "consume" | "consumed" | "poll" | "polled"
            | "fetch" | "fetched" => Self::Read,
            "ignore" => Self::Ignore,
            "producersendsuccess" => return Self::of_verifiable_client("producer_send_success"),
            "producersenderror" => return Self::of_verifiable_client("producer_send_error"),
            _ => return Self::of_verifiable_client(name),
        })
    }

    /// Parses the `name` field of Kafka's verifiable clients.
    pub(crate) fn of_verifiable_client(name: &str) -> Option<Self> {
        Some(match name {
            "producer_send_success" => Self::Acknowledged,
            // The producer may have retried, and an earlier attempt may have been written.
            "producer_send_error" => Self::Indeterminate,
            "record_data" => Self::Read,
            "startup_complete"
            | "shutdown_requested"
            | "shutdown_complete"
            | "tool_data"
            | "records_consumed"
            | "offsets_committed"
            | "partitions_assigned"
            | "partitions_revoked" => Self::Ignore,
            _ => return None,
        })
    }

    /// Returns the kind of a row with this event name, or `None` if the row should be ignored.
    /// A failure with an error describes only the last attempt; see [`is_definite`].
    pub(crate) fn row_kind(self, has_offset: bool, error: Option<&str>) -> Option<RowKind> {
        let error = error.map(normalize);
        let mentions = |words: &str| error.as_ref().is_some_and(|error| has_any(error, words));
        Some(match self {
            Self::Ignore => return None,
            Self::Read => RowKind::Read,
            Self::Aborted => RowKind::Aborted,
            Self::Committed => RowKind::Committed,
            Self::Indeterminate => RowKind::Indeterminate,
            _ if mentions(INDETERMINATE_ERRORS) => RowKind::Indeterminate,
            _ if REJECTIONS.iter().any(|(_, words)| mentions(words)) => RowKind::Failed,
            Self::Rejected => RowKind::Failed,
            Self::Failed if error.is_none() => RowKind::Failed,
            Self::Failed | Self::Error => RowKind::Indeterminate,
            _ if mentions("error exception fail") => RowKind::Indeterminate,
            Self::Acknowledged if error.is_some() && !has_offset => RowKind::Indeterminate,
            Self::Acknowledged => RowKind::Acknowledged,
            Self::Send => RowKind::Send,
        })
    }
}

fn has_any(text: &str, words: &str) -> bool {
    words.split(' ').any(|word| text.contains(word))
}

/// Returns true if a send whose last attempt was rejected with `error` cannot be in the log.
pub(crate) fn is_definite(error: &str, attempts: Attempts) -> bool {
    let error = normalize(error);
    let known = REJECTIONS.iter().find(|(_, words)| has_any(&error, words));
    // An unfamiliar error belongs to a row whose event name says that the broker rejected the
    // record.
    let code = known.map_or(ErrorCode::InvalidRecord, |(code, _)| *code);
    send_outcome(Some(code), attempts) == Kind::Fail
}

/// Returns true for the text that clients log in place of an error after a success.
pub(crate) fn is_no_error(text: &str) -> bool {
    ["", "0", "ok", "false", "success", "noerror"].contains(&normalize(text).as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempt_fails_only_if_it_cannot_have_been_written() {
        for (name, error, expected) in [
            ("failed", None, RowKind::Failed),
            ("error", None, RowKind::Indeterminate),
            ("error", Some("NOT_ENOUGH_REPLICAS"), RowKind::Failed),
            ("failed", Some("NotEnoughReplicasAfterAppendException"), RowKind::Indeterminate),
            ("failed", Some("something new"), RowKind::Indeterminate),
            ("rejected", Some("something new"), RowKind::Failed),
            ("rejected", Some("REQUEST_TIMED_OUT"), RowKind::Indeterminate),
            ("delivered", Some("Local: Purged in flight"), RowKind::Indeterminate),
            ("delivered", None, RowKind::Acknowledged),
        ] {
            let kind = EventName::parse(name).unwrap().row_kind(false, error);
            assert_eq!(kind, Some(expected), "{name} {error:?}");
        }
    }
}
