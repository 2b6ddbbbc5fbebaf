//! Records `observation` events and retries requests after recovery.

use std::sync::Arc;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::Expiry;
use history::ObserverEvent;
use history::observation::{
    Check, ErrorKind, Observation, Observed, Pending, RequestError, Unmet, WriteOutcome,
};
use kafka_protocol::ResponseError;
use tokio::time::sleep;
use wire::WireError;

use crate::shared::journal::{Journal, millis};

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
        self.journal.observe(ObserverEvent::Observation(value));
    }

    pub(crate) fn skip(&self, reason: &str) {
        self.record(Observed::Skipped(reason.to_owned()));
    }
}

/// The backoff and deadline of a retry loop.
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

    /// Restarts the time budget after progress. The deadline's hard limit is not extended.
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
    pub(crate) async fn retry(&mut self, error: &WireError, log: &CheckLog) -> bool {
        tracing::debug!("{} of {}: {error}", log.check.id(), log.subject);
        if matches!(error, WireError::Unsupported { .. }) {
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

pub(crate) fn request_error(error: &WireError) -> RequestError {
    let kind = match error {
        WireError::Deadline { .. } => ErrorKind::Timeout,
        WireError::Broken { .. } => ErrorKind::Connection,
        WireError::Garbled { .. } => ErrorKind::Malformed,
        WireError::Unsupported { .. } => ErrorKind::Unsupported,
        WireError::Refused { .. } => ErrorKind::Rejected,
    };
    RequestError { kind, message: error.to_string() }
}

/// Returns the error for a response that does not show the awaited state yet.
pub(crate) fn not_ready(subject: &str, reason: &str) -> WireError {
    WireError::rejected(subject, &reason)
}

/// Returns the error for a response that omits the requested topic, partition or user.
pub(crate) fn omitted(subject: &str) -> WireError {
    WireError::malformed(subject, &"the response omits the requested entry")
}

/// Classifies the error code of an admin write.
///
/// Only validation errors are definite. A controller may commit a write and then time out or
/// resign, and a broker's retry of a forwarded deletion may return `RESOURCE_NOT_FOUND`.
pub(crate) fn write_outcome(code: &Result<i16, WireError>) -> WriteOutcome {
    match code.as_ref().map(|code| ResponseError::try_from_code(*code)) {
        Ok(None) => WriteOutcome::Ok,
        Ok(Some(
            ResponseError::InvalidConfig
            | ResponseError::InvalidReplicaAssignment
            | ResponseError::InvalidRequest
            | ResponseError::NoReassignmentInProgress
            | ResponseError::UnacceptableCredential,
        ))
        | Err(WireError::Unsupported { .. }) => WriteOutcome::Fail,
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
