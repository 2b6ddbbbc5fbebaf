//! The outcomes after which a lane retries a request.

use history::lane::Outcome;

/// The errors that a retry can cure within a lane's retry timeout.
const TRANSIENT: &[&str] = &[
    "CONCURRENT_TRANSACTIONS",
    "COORDINATOR_LOAD_IN_PROGRESS",
    "COORDINATOR_NOT_AVAILABLE",
    "KAFKA_STORAGE_ERROR",
    "LEADER_NOT_AVAILABLE",
    "NOT_CONTROLLER",
    "NOT_COORDINATOR",
    "NOT_LEADER_OR_FOLLOWER",
    "REQUEST_TIMED_OUT",
    "UNKNOWN_TOPIC_OR_PARTITION",
];

pub(super) fn is_transient(outcome: &Outcome) -> bool {
    *outcome == Outcome::NoResponse || outcome.is_error(TRANSIENT)
}
