//! Selects the logged errors that neither the protocol nor an injected fault explains.
//!
//! A lead never affects a verdict. It points to a defect that no model has noticed.

use history::{Disposition, LogLevel, LogMessages};

/// Parts of the names of exceptions that reject a request or report an absent peer.
const EXPECTED: [&str; 17] = [
    "Cancellation",
    "Connect",
    "Coordinator",
    "Disconnect",
    "Fenced",
    "InconsistentTopicId",
    "Interrupted",
    "Invalid",
    "NotController",
    "NotEnoughReplicas",
    "NotLeader",
    "OffsetOutOfRange",
    "OutOfOrderSequence",
    "RecordValidation",
    "Timeout",
    "TooLarge",
    "UnknownTopic",
];
/// The same for failed file system calls.
const OF_DISKS: [&str; 5] = ["AccessDenied", "File", "IOException", "InternalError", "Storage"];

/// Returns the name of the lead that `messages` belong to. `has_disk_fault` is true if their round
/// made file system calls fail. `has_exceptions` is false for a system whose errors have no class.
pub(super) fn name_of(
    messages: &LogMessages,
    has_disk_fault: bool,
    has_exceptions: bool,
) -> Option<String> {
    if messages.level < LogLevel::Error || matches!(messages.disposition, Disposition::Harmless(_))
    {
        return None;
    }
    let Some(exception) = &messages.exception else {
        return (!has_exceptions && !has_disk_fault).then(|| messages.template.clone());
    };
    let is_among = |parts: &[&str]| parts.iter().any(|part| exception.contains(part));
    let is_expected = is_among(&EXPECTED) || (has_disk_fault && is_among(&OF_DISKS));
    (!is_expected).then(|| format!("{exception}: {}", messages.template))
}
