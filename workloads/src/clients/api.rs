//! The interface of a Kafka client library. Calls may block, so clients run on their own threads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use history::ClientRole;
use history::lane::AckType;
use history::{Draft, Function, Key, Kind, MicroOp, Pair, Process, Rebalance, Value};
use serde::{Deserialize, Serialize};
use wire::TopicPartition;
use wire::records::Payload;

use crate::shared::journal::Journal;
use crate::shared::partitions::PartitionTable;
use crate::shared::plan::{ConsumerPlan, ProducerPlan};
use crate::shared::records::codec::Encoded;
use crate::shared::records::verifier::{Consumed, RecordVerifier};
use crate::shared::stop::Stop;

/// Creates clients. No broker needs to be reachable.
pub(crate) trait Driver: Send + Sync {
    fn producer(
        &self,
        spec: &ProducerSpec,
        reports: Arc<dyn DeliveryReports>,
    ) -> Result<Box<dyn Producer>, DriverError>;

    fn consumer(&self, spec: &ConsumerSpec<'_>) -> Result<Box<dyn Consumer>, DriverError>;

    /// Creates a member of a share group that subscribes to `topic`.
    fn share_consumer(
        &self,
        _spec: &ConsumerSpec<'_>,
        _topic: &str,
    ) -> Result<Arc<dyn ShareConsumer>, DriverError> {
        Err(DriverError::new("the client has no share consumer".to_owned()))
    }

    /// Returns true for a library under test, as opposed to the rig's own.
    fn is_external(&self) -> bool {
        false
    }

    /// Returns the name of the library that has `role`, or `None` for the rig's wire client.
    fn library(&self, _role: ClientRole) -> Option<String> {
        None
    }

    /// Declares that later operations do not belong to the workload.
    fn end_workload(&self) {}

    /// Returns false if the clients cannot set timestamps, keep headers in order, or return whole
    /// records.
    fn has_whole_records(&self) -> bool {
        true
    }

    /// Loads the library, if creating its first clients is slow.
    fn warm_up(&self, _producer: &ProducerSpec, _consumer: &ConsumerSpec<'_>) {}

    /// Signals `stop` if the driver breaks, after which all operations fail.
    fn stop_on_failure(&self, _stop: &Stop) {}
}

/// The `request.timeout.ms` of a share consumer, which limits the age of what it returns.
pub(crate) const SHARE_REQUEST_TIMEOUT_MS: u64 = 3_000;

/// A member of a share group, with explicit acknowledgement.
pub(crate) trait ShareConsumer: Send + Sync {
    fn poll(&self) -> Result<Vec<SharedRecord>, DriverError>;

    /// Acknowledges each record of the last poll, and returns the partitions that confirmed it.
    fn acknowledge(&self, types: &[AckType]) -> Vec<i32>;

    fn close(&self);
}

/// A record with its leader epoch and delivery count.
pub(crate) struct SharedRecord {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) epoch: i32,
    pub(crate) count: i16,
    pub(crate) payload: Payload,
}

/// A producer client. Dropping it abandons its in-flight sends and reports them as indeterminate.
pub(crate) trait Producer: Send + Sync {
    /// Enqueues a record. Exactly one delivery report follows, even if the record is rejected.
    fn send(&self, send: OpenSend, record: ProducerRecord<'_>) -> Queued;

    /// Returns false if the library always chooses the timestamp.
    fn sets_timestamps(&self) -> bool {
        true
    }

    /// Makes a call of the transaction API, and waits about [`TRANSACTION_CALL_TIMEOUT`] for it.
    ///
    /// Every error is indeterminate. Libraries retry requests and report only the last attempt, so
    /// even `PRODUCER_FENCED` can follow an `EndTxn` that took effect.
    fn transact(&self, call: &TransactionCall<'_>) -> Result<(), DriverError>;
}

/// Timeout of [`Producer::transact`].
pub(crate) const TRANSACTION_CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// A call of a transactional producer.
pub(crate) enum TransactionCall<'a> {
    /// Fences earlier producers with the same transactional ID, and ends their transaction.
    Init,
    Begin,
    /// Adds a group's next offsets to read to the transaction.
    SendOffsets {
        offsets: &'a [(TopicPartition, i64)],
        member: &'a GroupMember,
    },
    Commit,
    Abort,
}

/// The identity with which a consumer's offsets are committed in a transaction.
pub(crate) struct GroupMember {
    /// Names it in the process that has the consumer.
    pub(crate) number: u64,
    /// Keeps that name valid.
    pub(crate) _kept: Option<Box<dyn Send>>,
}

/// Receives a producer's results, on any thread.
pub(crate) trait DeliveryReports: Send + Sync {
    /// Reports a successful send. `offset` is `None` if the broker did not return one.
    fn acknowledged(&self, send: OpenSend, offset: Option<i64>);

    fn failed(&self, send: OpenSend, outcome: Outcome);

    fn all_brokers_down(&self);
}

pub(crate) trait Consumer: Send {
    fn subscribe(&self, topics: &[&str]) -> Result<(), DriverError>;

    /// Replaces the assignment, and returns once it is in effect.
    fn assign(&self, partitions: &[(TopicPartition, Position)]) -> Result<(), DriverError>;

    /// Waits up to `wait` for a first record, then takes what else has been fetched, up to
    /// `max_records`.
    fn poll(&mut self, wait: Duration, max_records: usize) -> Batch;

    /// Commits the next offsets to read, in the background, and records the commit and its outcome.
    fn commit(&self, offsets: &[(TopicPartition, i64)]) -> Result<(), DriverError>;

    fn is_committing(&self) -> bool;

    /// Fetches the group's committed offsets, by the partitions' names in the history.
    fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<String, Option<i64>>, DriverError>;

    /// Returns the consumer's identity in its group. Fails if it has lost its partitions.
    fn group_member(&self) -> Result<GroupMember, DriverError>;
}

#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
#[error("{message}")]
pub(crate) struct DriverError {
    /// The error as recorded in the history.
    pub(crate) code: String,
    pub(crate) message: String,
}

impl DriverError {
    pub(crate) fn new(code: String) -> Self {
        Self { message: code.clone(), code }
    }
}

pub(crate) struct ProducerSpec {
    pub(crate) plan: ProducerPlan,
    pub(crate) bootstrap: Arc<str>,
    pub(crate) client_id: String,
    pub(crate) transactional_id: Option<String>,
}

pub(crate) struct ConsumerSpec<'a> {
    pub(crate) plan: &'a ConsumerPlan,
    pub(crate) bootstrap: &'a str,
    pub(crate) client_id: &'a str,
    pub(crate) group: &'a str,
    /// The `group.instance.id` of a static member.
    pub(crate) instance_id: Option<&'a str>,
    /// Read the first assignment from the log start, ignoring committed offsets.
    pub(crate) from_beginning: bool,
    pub(crate) journal: &'a Arc<Journal>,
    pub(crate) partitions: &'a Arc<PartitionTable>,
    pub(crate) verifier: &'a Arc<RecordVerifier>,
}

pub(crate) struct ProducerRecord<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) content: Encoded,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Position {
    Beginning,
    End,
    Offset(i64),
}

/// A send that has been invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenSend {
    pub(crate) process: u64,
    /// Index of the partition in the `PartitionTable`.
    pub(crate) key: usize,
    pub(crate) value: i64,
    /// Invocation time.
    pub(crate) since_ns: u64,
}

/// Result of enqueueing a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queued {
    /// Enqueued. A delivery report will follow.
    Yes,
    /// Rejected and recorded as `fail`.
    Refused,
    /// Rejected with a fatal error and recorded as `fail`. The client must be replaced.
    Broken,
}

/// The error of a failed poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PollError {
    pub(crate) aftermath: Aftermath,
    /// The error as recorded in the history: a code and an optional message.
    pub(crate) error: String,
    /// The partition with an undecodable record, if that caused the error.
    pub(crate) unreadable: Option<i32>,
}

/// The result of one poll.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) records: BTreeMap<Key, Vec<Pair>>,
    pub(crate) count: usize,
    /// Partitions that reached EOF after their last record in this batch. EOF events carry no topic
    /// name, so this is only useful when reading a single topic.
    pub(crate) at_end: BTreeSet<i32>,
    pub(crate) rebalances: Vec<Rebalance>,
    /// The poll's error. Set only if the batch has no records.
    pub(crate) fault: Option<PollError>,
}

impl Batch {
    /// Adds a verified record. Fails if the record cannot be identified.
    pub(crate) fn add(
        &mut self,
        (key, partition): (Key, i32),
        offset: i64,
        consumed: Consumed,
    ) -> Result<(), PollError> {
        match consumed {
            Consumed::Value(value) => {
                self.records.entry(key).or_default().push((offset, value));
                self.count += 1;
                self.at_end.remove(&partition);
                Ok(())
            }
            Consumed::Omitted => Ok(()),
            Consumed::Unidentifiable => Err(PollError {
                aftermath: Aftermath::Lost,
                error: format!("bad-payload: {key} at offset {offset} is not an integer"),
                unreadable: Some(partition),
            }),
        }
    }

    /// Returns the event that completes the poll of `process`.
    pub(crate) fn completion(&self, process: u64) -> Draft {
        let (kind, op) = match self.fault.as_ref().map(|fault| fault.aftermath) {
            None => (Kind::Ok, MicroOp::Polled(self.records.clone())),
            Some(Aftermath::GoesOn) => (Kind::Fail, MicroOp::Poll),
            Some(Aftermath::Lost) => (Kind::Info, MicroOp::Poll),
        };
        Draft {
            error: self.fault.as_ref().map(|fault| fault.error.clone()),
            rebalance_log: self.rebalances.clone(),
            ..Draft::new(Process::Client(process), kind, Function::Poll, Value::Ops(vec![op]))
        }
    }
}

/// The outcome of an unsuccessful operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// [`Kind::Fail`] or [`Kind::Info`].
    pub kind: Kind,
    /// The kebab-case error code recorded in the history.
    pub error: String,
}

/// The state of a consumer after an error event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Aftermath {
    /// The consumer recovers and keeps its position, unless it reports a rebalance.
    GoesOn,
    /// The consumer has lost its position and must be replaced.
    Lost,
}
