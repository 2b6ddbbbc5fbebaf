//! Records `observation` events and retries requests after recovery.

use std::sync::Arc;
use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::probe::ProbeError;
use history::Expiry;
use history::observation::{
    Check, ErrorKind, OBSERVATION, Observation, Observed, Pending, RequestError, Unmet,
    WriteOutcome,
};
use kafka_protocol::ResponseError;
use serde_json::json;
use tokio::time::sleep;

use crate::journal::{Journal, millis};

const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The recorder for one check on one subject.
pub(crate) struct CheckLog {
    journal: Arc<Journal>,
    check: Check,
    subject: String,
}

impl CheckLog {
    pub(crate) fn new(journal: &Arc<Journal>, check: Check, subject: &str) -> Self {
        Self { journal: Arc::clone(journal), check, subject: subject.to_owned() }
    }

    pub(crate) fn subject(&self) -> &str {
        &self.subject
    }

    pub(crate) fn record(&self, observed: Observed) {
        let value = Observation { check: self.check, subject: self.subject.clone(), observed };
        self.journal.observe(OBSERVATION, json!(value));
    }

    pub(crate) fn skip(&self, reason: &str) {
        self.record(Observed::Skipped(reason.to_owned()));
    }
}

/// Paces the attempts of a wait.
///
/// The last attempt starts after the deadline, so that a stall of the client cannot turn an old
/// result into the final one.
pub(crate) struct Wait {
    deadline: Deadline,
    /// The deadline's state when the current attempt started.
    expiry: Option<Expiry>,
}

impl Wait {
    pub(crate) fn new(budget: Duration) -> Self {
        Self { deadline: Deadline::after(budget), expiry: None }
    }

    /// Restarts the budget, but not the hard limit.
    pub(crate) fn progress(&mut self) {
        self.deadline.progress();
        self.expiry = self.expiry.filter(|expiry| *expiry == Expiry::HardLimit);
    }

    /// Backs off and returns true if another attempt should follow.
    pub(crate) async fn again(&mut self) -> bool {
        if self.expiry.is_some() {
            return false;
        }
        sleep(RETRY_BACKOFF).await;
        self.expiry = self.deadline.expiry();
        true
    }

    /// Like [`Wait::again`] after a failed request, and records the failure if it was the last.
    pub(crate) async fn retry(&mut self, error: &ProbeError, log: &CheckLog) -> bool {
        tracing::debug!("{} of {}: {error}", log.check.id(), log.subject);
        if matches!(error, ProbeError::Unsupported { .. }) {
            log.skip(&error.to_string());
            return false;
        }
        let again = self.again().await;
        if !again {
            log.record(self.result(Some(Pending::Error(request_error(error)))));
        }
        again
    }

    /// Returns the event for the end of this wait. `pending` is `None` if the condition held.
    pub(crate) fn result(&self, pending: Option<Pending>) -> Observed {
        let expiry = self.expiry.unwrap_or(Expiry::HardLimit);
        let unmet = pending.map(|pending| Unmet { expiry, pending });
        Observed::Waited { waited_ms: millis(self.deadline.elapsed()), unmet }
    }
}

pub(crate) fn request_error(error: &ProbeError) -> RequestError {
    let kind = match error {
        ProbeError::Deadline { .. } => ErrorKind::Timeout,
        ProbeError::Broken { .. } => ErrorKind::Connection,
        ProbeError::Garbled { .. } => ErrorKind::Malformed,
        ProbeError::Unsupported { .. } => ErrorKind::Unsupported,
        ProbeError::Refused { .. } => ErrorKind::Rejected,
    };
    RequestError { kind, message: error.to_string() }
}

/// Returns the error for a response that does not show the awaited state yet.
pub(crate) fn not_ready(subject: &str, reason: &str) -> ProbeError {
    ProbeError::Refused { address: subject.to_owned(), reason: reason.to_owned() }
}

/// Returns the error for a response that omits the requested topic, partition or user.
pub(crate) fn omitted(subject: &str) -> ProbeError {
    ProbeError::Garbled { address: subject.to_owned(), reason: "it has no result".to_owned() }
}

/// Classifies the error code of an admin write.
///
/// Only validation errors are definite. A controller may commit a write and then time out or
/// resign, and a broker's retry of a forwarded deletion may return `RESOURCE_NOT_FOUND`.
pub(crate) fn write_outcome(code: &Result<i16, ProbeError>) -> WriteOutcome {
    match code.as_ref().map(|code| ResponseError::try_from_code(*code)) {
        Ok(None) => WriteOutcome::Ok,
        Ok(Some(
            ResponseError::InvalidConfig
            | ResponseError::InvalidReplicaAssignment
            | ResponseError::InvalidRequest
            | ResponseError::NoReassignmentInProgress
            | ResponseError::UnacceptableCredential,
        ))
        | Err(ProbeError::Unsupported { .. }) => WriteOutcome::Fail,
        _ => WriteOutcome::Info,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_validation_errors_are_definite_failures() {
        assert_eq!(write_outcome(&Ok(0)), WriteOutcome::Ok);
        assert_eq!(write_outcome(&Ok(ResponseError::InvalidConfig.code())), WriteOutcome::Fail);
        assert_eq!(write_outcome(&Err(omitted("t"))), WriteOutcome::Info);
        for error in [
            ResponseError::RequestTimedOut,
            ResponseError::NotController,
            ResponseError::UnknownServerError,
            ResponseError::ResourceNotFound,
        ] {
            assert_eq!(write_outcome(&Ok(error.code())), WriteOutcome::Info, "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn wait_allows_one_attempt_after_the_deadline_and_resumes_on_progress() {
        let mut wait = Wait::new(Duration::ZERO);
        assert!(wait.again().await);
        assert!(!wait.again().await);
        wait.progress();
        assert!(wait.again().await);
    }
}
