//! A producer in a client driver.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use history::Kind;
use history::client_error::{Attempts, ErrorCode, reported_failure};

use super::protocol::{Headers, Partition, Request, Response, Status};
use super::session::{Failure, Session};
use crate::clients::api::{
    DeliveryReports, DriverError, OpenSend, Outcome, Producer, ProducerRecord, ProducerSpec,
    Queued, TRANSACTION_CALL_TIMEOUT, TransactionCall,
};
use crate::shared::journal::millis;
use crate::shared::plan::Acks;
use crate::shared::records::codec::Encoded;

pub(super) struct Client {
    number: u64,
    has_whole_records: bool,
    shared: Arc<Shared>,
}

/// The state that the responses to sends need.
struct Shared {
    session: Arc<Session>,
    reports: Arc<dyn DeliveryReports>,
    acks: Acks,
    attempts: Attempts,
    /// The driver has reported a fatal error.
    is_broken: AtomicBool,
}

impl Client {
    pub(super) fn new(
        session: &Arc<Session>,
        number: u64,
        spec: &ProducerSpec,
        attempts: Attempts,
        has_whole_records: bool,
        reports: Arc<dyn DeliveryReports>,
    ) -> Self {
        let (session, is_broken) = (Arc::clone(session), AtomicBool::new(false));
        let shared = Shared { session, reports, acks: spec.plan.acks, attempts, is_broken };
        Self { number, has_whole_records, shared: Arc::new(shared) }
    }
}

impl Shared {
    fn complete(&self, send: OpenSend, response: Response) {
        self.is_broken.fetch_or(response.fatal, Ordering::Relaxed);
        let is_ok = response.status == Status::Ok;
        let is_acknowledged = is_ok && self.acks != Acks::None;
        let offset = response.offset.filter(|offset| *offset >= 0);
        self.session.count(|counts| {
            counts.sends += 1;
            counts.successful_sends += u64::from(is_ok);
            counts.acks_without_offset += u64::from(is_acknowledged && offset.is_none());
        });
        if is_acknowledged {
            return self.reports.acknowledged(send, offset);
        }
        let error = response.error.unwrap_or_else(|| "not-acknowledged".to_owned());
        let kind = match response.status {
            Status::Fail => reported_failure(ErrorCode::of(&error), self.attempts),
            Status::Ok | Status::Info => Kind::Info,
        };
        self.reports.failed(send, Outcome { kind, error });
    }
}

impl Producer for Client {
    fn send(&self, send: OpenSend, record: ProducerRecord<'_>) -> Queued {
        let shared = Arc::clone(&self.shared);
        if shared.is_broken.load(Ordering::Relaxed) {
            shared.reports.failed(send, Outcome { kind: Kind::Fail, error: "fatal".to_owned() });
            return Queued::Broken;
        }
        let Encoded { key, value, headers, time_ms } = &record.content;
        let headers = headers.iter().cloned();
        let request = Request::Send {
            topic: record.topic,
            partition: record.partition,
            key: key.as_deref(),
            value: value.as_deref(),
            headers: if self.has_whole_records {
                Headers::Pairs(headers.collect())
            } else {
                Headers::Object(headers.filter_map(|(name, value)| Some((name, value?))).collect())
            },
            timestamp: *time_ms,
        };
        let complete = move |response| shared.complete(send, response);
        self.shared.session.request(self.number, &request, complete);
        Queued::Yes
    }

    fn sets_timestamps(&self) -> bool {
        self.has_whole_records
    }

    fn transact(&self, call: &TransactionCall<'_>) -> Result<(), DriverError> {
        let timeout_ms = millis(TRANSACTION_CALL_TIMEOUT);
        let request = match call {
            TransactionCall::Init => Request::InitTransactions { timeout_ms },
            TransactionCall::Begin => Request::BeginTransaction,
            TransactionCall::SendOffsets { offsets, member } => {
                let consumer = member.number;
                let partitions = offsets.iter().map(|(at, next)| Partition::new(at, Some(*next)));
                Request::SendOffsets { consumer, partitions: partitions.collect(), timeout_ms }
            }
            TransactionCall::Commit => Request::CommitTransaction { timeout_ms },
            TransactionCall::Abort => Request::AbortTransaction { timeout_ms },
        };
        // A late response does not mean that the driver hangs, because the call may be queued
        // after sends that block. Closing the producer detects a hang.
        let session = &self.shared.session;
        let response = session.try_call(self.number, &request, 2 * TRANSACTION_CALL_TIMEOUT);
        if let Some(error) = response.map_or(Some("timed-out".to_owned()), |it| it.error) {
            return Err(DriverError::new(error));
        }
        // Sends report a fatal error until the failed transaction is aborted.
        if matches!(call, TransactionCall::Abort) {
            self.shared.is_broken.store(false, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let session = &self.shared.session;
        session.call(self.number, &Request::Close);
        if let unanswered @ 1.. = session.pending(self.number) {
            session.fail(&Failure::UnansweredSends(unanswered));
        }
    }
}
