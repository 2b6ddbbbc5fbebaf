//! Converts responses and client errors to the observations that the history stores.

use std::fmt::Display;

use history::Expiry;
use history::conformance::{AttemptValue, Observation, Outcome};
use history::head_if_longer;
use kafka_protocol::ResponseError;
use wire::WireError;

const MAX_MATCHING_CHARS: usize = 60;
const MAX_DIFFERING_CHARS: usize = 2_000;

/// An observation that ends an attempt, because later checks depend on the expected outcome.
#[derive(Debug)]
pub(crate) struct Abort(pub(crate) Box<Observation>);

impl From<Observation> for Abort {
    fn from(observation: Observation) -> Self {
        Self(Box::new(observation))
    }
}

impl Abort {
    /// Creates an `Abort` for a request that was expected to succeed.
    pub(crate) fn new(check: &str, broker: &str, actual: Outcome) -> Self {
        observation(check, broker, Outcome::Success, actual).into()
    }

    pub(crate) fn skipped(check: &str, reason: impl Into<String>) -> Self {
        Self::new(check, "", Outcome::Skipped(reason.into()))
    }

    pub(crate) fn malformed(check: &str, broker: &str, reason: impl Display) -> Self {
        Self::new(check, broker, Outcome::Malformed(reason.to_string()))
    }

    pub(crate) fn no_leader(check: &str, broker: &str) -> Self {
        Self::new(check, broker, error_code(ResponseError::LeaderNotAvailable.code()))
    }

    pub(crate) fn from_error(check: &str, broker: &str, error: WireError) -> Self {
        let actual = match error {
            // Treat a wall-clock timeout as inconclusive, since it does not allow for CPU
            // starvation.
            WireError::Deadline { .. } => Outcome::Timeout(Expiry::HardLimit),
            WireError::Broken { reason, .. } => Outcome::Transport(reason),
            WireError::Garbled { reason, .. } => Outcome::Malformed(reason),
            WireError::Unsupported { api, ours, .. } => {
                Outcome::Skipped(format!("the broker does not support {api} in {ours}"))
            }
            // The error code is not preserved, so assume that a retry may succeed.
            WireError::Refused { .. } => Outcome::Retriable(error.to_string()),
        };
        Self::new(check, broker, actual)
    }

    /// Returns true if a retry may have a different outcome.
    pub(crate) fn is_transient(&self) -> bool {
        self.0.is_unexpected() && !self.0.actual.is_definite()
    }
}

pub(crate) fn observation(
    check: &str,
    broker: &str,
    expected: Outcome,
    actual: Outcome,
) -> Observation {
    let (check, broker) = (check.to_owned(), broker.to_owned());
    Observation { check, subject: String::new(), broker, expected, actual }
}

/// Creates the observation of a value, truncated to keep the history small.
pub(crate) fn values(check: &str, broker: &str, expected: &str, actual: &str) -> Observation {
    let max_chars = if expected == actual { MAX_MATCHING_CHARS } else { MAX_DIFFERING_CHARS };
    let value = |text: &str| {
        let checked = |head| format!("{head}... (crc32c {:08x})", crc32c::crc32c(text.as_bytes()));
        Outcome::Value(head_if_longer(text, max_chars).map_or_else(|| text.to_owned(), checked))
    };
    observation(check, broker, value(expected), value(actual))
}

/// Marks the observed value as the last state of a wait that expired.
pub(crate) fn pending(observation: Observation, expiry: Expiry) -> Observation {
    let last = observation.actual.to_string();
    Observation { actual: Outcome::Pending { last, expiry }, ..observation }
}

pub(crate) fn error_code(code: i16) -> Outcome {
    match ResponseError::try_from_code(code) {
        None => Outcome::Success,
        Some(error) if is_retriable(error) => Outcome::Retriable(format!("{error:?}")),
        Some(error) => Outcome::Error(format!("{error:?}")),
    }
}

/// Returns true if the error depends on the cluster's state rather than on the request.
pub(crate) fn is_retriable(error: ResponseError) -> bool {
    error.is_retriable()
        && !matches!(error, ResponseError::CorruptMessage | ResponseError::ElectionNotNeeded)
}

/// Aborts on any error code.
pub(crate) fn require_success(check: &str, broker: &str, code: i16) -> Result<(), Abort> {
    if code == 0 { Ok(()) } else { Err(Abort::new(check, broker, error_code(code))) }
}

/// Creates the event of a suite's first attempt.
pub(crate) fn first_attempt(suite: &str, observations: Vec<Observation>) -> AttemptValue {
    AttemptValue { suite: suite.to_owned(), attempt: 1, observations, ..AttemptValue::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_preserves_equality_and_difference() {
        let [first, second] = ["a", "b"].map(|last| "é".repeat(3 * MAX_DIFFERING_CHARS) + last);
        assert!(values("c", "b:1", &first, &second).is_unexpected());
        let matching = values("c", "b:1", &first, &first);
        assert!(!matching.is_unexpected());
        assert!(matching.actual.to_string().chars().count() < 2 * MAX_MATCHING_CHARS);
    }
}
