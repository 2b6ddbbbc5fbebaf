//! A consumer in a client driver.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use history::record_check::{RecordReader, TimestampType};
use history::{Key, Rebalance, RebalanceKind};
use wire::TopicPartition;

use super::process::excerpt;
use super::protocol::{
    AssignmentChange, ConsumedRecord, EARLIEST, Headers, LATEST, Partition, Request, Response,
    Status,
};
use super::session::{Failure, Session};
use crate::clients::api::{
    Aftermath, Batch, Consumer, ConsumerSpec, DriverError, GroupMember, PollError, Position,
};
use crate::clients::commits::Commits;
use crate::shared::journal::millis;
use crate::shared::partitions::PartitionTable;
use crate::shared::records::codec::{ReadRecord, borrow_headers};
use crate::shared::records::verifier::{Consumed, RecordVerifier, Source};

const OFFSET_FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Leaving a group can block for as long as the coordinator is unreachable, so exceeding this does
/// not mean that the driver hangs.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Client {
    session: Arc<Session>,
    number: u64,
    from_beginning: bool,
    partitions: Arc<PartitionTable>,
    verifier: Arc<RecordVerifier>,
    has_whole_records: bool,
    commits: Commits,
    /// An error that followed records in the previous poll. The next poll returns it.
    pending: Option<PollError>,
}

impl Client {
    pub(super) fn new(
        session: &Arc<Session>,
        number: u64,
        spec: &ConsumerSpec<'_>,
        has_whole_records: bool,
    ) -> Self {
        session.count(|counts| counts.consumers += 1);
        Self {
            session: Arc::clone(session),
            number,
            from_beginning: spec.from_beginning,
            partitions: Arc::clone(spec.partitions),
            verifier: Arc::clone(spec.verifier),
            has_whole_records,
            commits: Commits::new(spec),
            pending: None,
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

    fn batch(&mut self, response: Response) -> Result<Batch, Failure> {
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
            let partition = record.partition;
            let consumed = self.verify(&key, record)?;
            if let Err(error) = batch.add((key, partition), offset, consumed) {
                // The records before this one are a successful poll.
                *(if batch.count == 0 { &mut batch.fault } else { &mut self.pending }) =
                    Some(error);
                break;
            }
        }
        Ok(batch)
    }

    fn verify(&self, key: &Key, record: ConsumedRecord) -> Result<Consumed, Failure> {
        let offset = record.offset;
        let unexpected = |what| Failure::Unexpected(format!("{what}, at offset {offset} of {key}"));
        let (time_ms, timestamp_type) = match record.timestamp.zip(record.timestamp_type) {
            Some(timestamp) => timestamp,
            None if self.has_whole_records => {
                return Err(unexpected("a record without `timestamp` and `timestamp_type`"));
            }
            None => (-1, TimestampType::CreateTime),
        };
        let headers = record.headers.map_or_default(Headers::into_pairs);
        let read = ReadRecord {
            offset,
            key: record.key.as_deref().map(str::as_bytes),
            value: record.value.as_deref().map(str::as_bytes),
            headers: borrow_headers(&headers),
            time_ms,
            timestamp_type,
        };
        let origin = self.partitions.origin(&record.topic, record.partition);
        let source = Source { reader: RecordReader::ClientDriver, node: None, key, origin };
        match self.verifier.consume(source, &read, self.has_whole_records) {
            // A driver that shortens values may also have encoded them.
            Consumed::Unidentifiable if !self.has_whole_records => {
                Err(unexpected("a value that does not start with an integer"))
            }
            consumed => Ok(consumed),
        }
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
        if self.pending.is_some() {
            return Batch { fault: self.pending.take(), ..Batch::default() };
        }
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
        let end = self.commits.begin(offsets);
        let partitions = offsets.iter().map(|(at, offset)| Partition::new(at, Some(*offset)));
        let request = Request::Commit { partitions: partitions.collect() };
        self.session.request(self.number, &request, |response| end(response.error));
        Ok(())
    }

    fn is_committing(&self) -> bool {
        self.commits.is_open()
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
        Ok(GroupMember { number: self.number, _kept: None })
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.session.try_call(self.number, &Request::Close, CLOSE_TIMEOUT);
    }
}
