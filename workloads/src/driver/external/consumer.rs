//! A consumer in a client driver.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use history::{COMMIT, CommitPhase, CommitValue, Key, Rebalance, RebalanceKind};
use serde_json::json;
use wire::TopicPartition;

use super::process::excerpt;
use super::protocol::{AssignmentChange, EARLIEST, LATEST, Partition, Request, Response, Status};
use super::session::{Failure, Session};
use crate::driver::api::{
    Aftermath, Batch, Consumer, ConsumerSpec, DriverError, GroupMember, PollError, Position,
    VALUE_HEADER,
};
use crate::journal::{Journal, millis};
use crate::partitions::PartitionTable;
use crate::values::value_in;

const OFFSET_FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Leaving a group can block for as long as the coordinator is unreachable, so exceeding this does
/// not mean that the driver hangs.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Client {
    session: Arc<Session>,
    number: u64,
    group: String,
    from_beginning: bool,
    journal: Arc<Journal>,
    partitions: Arc<PartitionTable>,
    is_committing: Arc<AtomicBool>,
}

impl Client {
    pub(super) fn new(session: &Arc<Session>, number: u64, spec: &ConsumerSpec<'_>) -> Self {
        session.count(|counts| counts.consumers += 1);
        Self {
            session: Arc::clone(session),
            number,
            group: spec.group.to_owned(),
            from_beginning: spec.from_beginning,
            journal: Arc::clone(spec.journal),
            partitions: Arc::clone(spec.partitions),
            is_committing: Arc::default(),
        }
    }

    fn key(&self, topic: &str, partition: i32) -> Result<Key, Failure> {
        let key = self.partitions.key(topic, partition);
        if self.partitions.index(topic, partition).is_none() {
            let name = excerpt(key.as_str());
            return Err(Failure::Unexpected(format!("{name}, which is not a test partition")));
        }
        Ok(key)
    }

    fn batch(&self, response: Response) -> Result<Batch, Failure> {
        let mut batch = Batch { fault: poll_error(&response), ..Batch::default() };
        for change in response.rebalances.into_iter().flatten() {
            let (event, partitions) = match change {
                AssignmentChange::Assigned(partitions) => (RebalanceKind::Assign, partitions),
                AssignmentChange::Revoked(partitions) => (RebalanceKind::Revoke, partitions),
            };
            let keys = partitions.iter().flatten().map(|it| self.key(&it.topic, it.index));
            batch.rebalances.push(Rebalance { event, keys: keys.collect::<Result<_, _>>()? });
        }
        for record in response.records.into_iter().flatten() {
            let (key, offset) = (self.key(&record.topic, record.partition)?, record.offset);
            let payload = record.value.or_else(|| record.headers?.remove(VALUE_HEADER));
            let Some(value) = payload.and_then(|payload| value_in(payload.as_bytes())) else {
                return Err(Failure::Unexpected(format!(
                    "a value that does not start with an integer, at offset {offset} of {key}"
                )));
            };
            batch.records.entry(key).or_default().push((offset, value));
            batch.count += 1;
        }
        Ok(batch)
    }
}

fn poll_error(response: &Response) -> Option<PollError> {
    let aftermath =
        if response.status == Status::Fail { Aftermath::GoesOn } else { Aftermath::Lost };
    Some(PollError { aftermath, error: response.error.clone()?, unreadable: None })
}

impl Consumer for Client {
    fn subscribe(&self, topics: &[&str]) -> Result<(), DriverError> {
        let request = Request::Subscribe { topics, from_beginning: self.from_beginning };
        self.session.call_ok(self.number, &request).map(drop)
    }

    fn assign(&self, partitions: &[(TopicPartition, Position)]) -> Result<(), DriverError> {
        let partitions = partitions.iter().map(|(partition, position)| {
            let offset = match *position {
                Position::Beginning => EARLIEST,
                Position::End => LATEST,
                Position::Offset(offset) => offset,
            };
            Partition::new(partition, Some(offset))
        });
        let request = Request::Assign { partitions: partitions.collect() };
        self.session.call_ok(self.number, &request).map(drop)
    }

    fn poll(&mut self, wait: Duration, max_records: usize) -> Batch {
        if self.session.failure().is_some() {
            // Callers rely on polls to pace their loops.
            thread::sleep(wait);
        }
        let request = Request::Poll { timeout_ms: millis(wait), max_records };
        let response = self.session.call(self.number, &request);
        let batch = self.batch(response).unwrap_or_else(|failure| {
            self.session.fail(&failure);
            Batch { fault: poll_error(&Response::missing(Status::Info)), ..Batch::default() }
        });
        self.session.count(|counts| counts.records += batch.count as u64);
        batch
    }

    fn commit(&self, offsets: &[(TopicPartition, i64)]) -> Result<(), DriverError> {
        let by_key = offsets.iter().map(|((topic, partition), offset)| {
            (self.partitions.key(topic, *partition).to_string(), *offset)
        });
        let mut commit = CommitValue {
            id: self.journal.fresh_commit(),
            group: self.group.clone(),
            phase: CommitPhase::Asked,
            offsets: by_key.collect(),
        };
        self.journal.observe(COMMIT, json!(commit));
        self.is_committing.store(true, Ordering::Relaxed);
        let (journal, is_committing) = (Arc::clone(&self.journal), Arc::clone(&self.is_committing));
        let partitions = offsets.iter().map(|(at, offset)| Partition::new(at, Some(*offset)));
        let request = Request::Commit { partitions: partitions.collect() };
        self.session.request(self.number, &request, move |response| {
            commit.phase = if let Some(error) = response.error {
                tracing::debug!(%error, "offset commit failed");
                journal.live().failed_commits.fetch_add(1, Ordering::Relaxed);
                CommitPhase::Unknown
            } else {
                CommitPhase::Acknowledged
            };
            journal.observe(COMMIT, json!(commit));
            is_committing.store(false, Ordering::Relaxed);
        });
        Ok(())
    }

    fn is_committing(&self) -> bool {
        self.is_committing.load(Ordering::Relaxed)
    }

    fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<String, Option<i64>>, DriverError> {
        let request = Request::Committed {
            partitions: partitions.iter().map(|at| Partition::new(at, None)).collect(),
            timeout_ms: millis(OFFSET_FETCH_TIMEOUT),
        };
        let response = self.session.call_ok(self.number, &request)?;
        let offsets = response.partitions.into_iter().flatten().map(|found| {
            let key = self.partitions.key(&found.topic, found.index);
            (key.to_string(), found.offset.filter(|offset| *offset >= 0))
        });
        Ok(offsets.collect())
    }

    fn group_member(&self) -> Result<GroupMember, DriverError> {
        Ok(GroupMember::External(self.number))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.session.try_call(self.number, &Request::Close, CLOSE_TIMEOUT);
    }
}
