//! A consumer in the host. Its records are verified here, and its commits recorded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use history::record_check::RecordReader;
use history::{CommittedValue, ObserverEvent, Rebalance, RebalanceKind};
use wire::TopicPartition;

use super::session::Handle;
use crate::clients::api::{
    Aftermath, Batch, Consumer, ConsumerSpec, DriverError, GroupMember, PollError, Position,
};
use crate::clients::commits::Commits;
use crate::clients::librdkafka::messages::{
    Call, Committed, ConsumerCall, Fetched, GroupChange, Polled, Record, Returned,
};
use crate::shared::journal::Journal;
use crate::shared::partitions::PartitionTable;
use crate::shared::records::codec::ReadRecord;
use crate::shared::records::verifier::{RecordVerifier, Source};

pub(super) struct Client {
    handle: Handle,
    group: String,
    journal: Arc<Journal>,
    keys: Arc<PartitionTable>,
    verifier: Arc<RecordVerifier>,
    commits: Commits,
    /// An error that followed records in the previous poll. The next poll returns it.
    pending: Option<PollError>,
}

impl Client {
    pub(super) fn new(handle: Handle, spec: &ConsumerSpec<'_>) -> Self {
        Self {
            handle,
            group: spec.group.to_owned(),
            journal: Arc::clone(spec.journal),
            keys: Arc::clone(spec.partitions),
            verifier: Arc::clone(spec.verifier),
            commits: Commits::new(spec),
            pending: None,
        }
    }

    fn call(&self, call: ConsumerCall) -> Result<Returned, DriverError> {
        self.handle.call(Call::Consumer(call))
    }

    fn by_key(&self, offsets: Committed) -> BTreeMap<String, Option<i64>> {
        let name =
            |(topic, partition): TopicPartition| self.keys.key(&topic, partition).to_string();
        offsets.into_iter().map(|(partition, offset)| (name(partition), offset)).collect()
    }

    /// `began_ns` is a time before the host began the poll.
    fn batch(&self, Polled { fetched, error, changes }: Polled, began_ns: u64) -> Batch {
        let fault =
            error.map(|(aftermath, error)| PollError { aftermath, error, unreadable: None });
        let mut batch = Batch { fault, ..Batch::default() };
        for change in changes {
            let (event, partitions) = match change {
                GroupChange::Assigned(partitions) => (RebalanceKind::Assign, partitions),
                GroupChange::Revoked(partitions) => (RebalanceKind::Revoke, partitions),
                GroupChange::Resumed { asked_after, offsets } => {
                    let asked_ns = began_ns + u64::try_from(asked_after.as_nanos()).unwrap_or(0);
                    let (group, offsets) = (self.group.clone(), self.by_key(offsets));
                    let value = CommittedValue { group, asked_ns, offsets };
                    self.journal.observe(ObserverEvent::Committed(value));
                    continue;
                }
            };
            let keys = partitions.iter().map(|(topic, number)| self.keys.key(topic, *number));
            batch.rebalances.push(Rebalance { event, keys: keys.collect() });
        }
        for one in fetched {
            match one {
                Fetched::End(partition) => drop(batch.at_end.insert(partition)),
                Fetched::Record(record) => {
                    if let Err(fault) = self.take(&record, &mut batch) {
                        batch.fault = Some(fault);
                        break;
                    }
                }
            }
        }
        batch
    }

    fn take(&self, record: &Record, batch: &mut Batch) -> Result<(), PollError> {
        let Record { partition: (ref topic, partition), offset, time_ms, timestamp_type, .. } =
            *record;
        let headers = record.headers.iter();
        let read = ReadRecord {
            offset,
            key: record.key.as_ref().map(|it| &it[..]),
            value: record.value.as_ref().map(|it| &it[..]),
            headers: headers.map(|(name, it)| (&name[..], it.as_ref().map(|it| &it[..]))).collect(),
            time_ms,
            timestamp_type,
        };
        let (key, origin) = (self.keys.key(topic, partition), self.keys.origin(topic, partition));
        let source = Source { reader: RecordReader::Consumer, node: None, key: &key, origin };
        let consumed = self.verifier.consume(source, &read, true);
        batch.add((key, partition), offset, consumed)
    }
}

impl Consumer for Client {
    fn subscribe(&self, topics: &[&str]) -> Result<(), DriverError> {
        self.call(ConsumerCall::Subscribe(topics.iter().map(|&it| it.into()).collect())).map(drop)
    }

    fn assign(&self, partitions: &[(TopicPartition, Position)]) -> Result<(), DriverError> {
        self.call(ConsumerCall::Assign(partitions.to_vec())).map(drop)
    }

    fn poll(&mut self, wait: Duration, max_records: usize) -> Batch {
        if self.pending.is_some() {
            return Batch { fault: self.pending.take(), ..Batch::default() };
        }
        let began_ns = self.journal.now_ns();
        let polled = match self.call(ConsumerCall::Poll { wait, max_records }) {
            Ok(Returned::Polled(polled)) => polled,
            other => {
                let error = Some((Aftermath::Lost, error_of(other).code));
                Polled { error, ..Polled::default() }
            }
        };
        let mut batch = self.batch(polled, began_ns);
        if batch.count > 0 {
            // Discard recoverable errors if the poll returned records.
            self.pending = batch.fault.take().filter(|fault| fault.aftermath == Aftermath::Lost);
        }
        batch
    }

    fn commit(&self, offsets: &[(TopicPartition, i64)]) -> Result<(), DriverError> {
        let end = self.commits.begin(offsets);
        let call = Call::Consumer(ConsumerCall::Commit(offsets.to_vec()));
        self.handle.request(call, |result| end(result.err().map(|error| error.message)));
        Ok(())
    }

    fn is_committing(&self) -> bool {
        self.commits.is_open()
    }

    fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<String, Option<i64>>, DriverError> {
        match self.call(ConsumerCall::Committed(partitions.to_vec())) {
            Ok(Returned::Committed(offsets)) => Ok(self.by_key(offsets)),
            other => Err(error_of(other)),
        }
    }

    fn group_member(&self) -> Result<GroupMember, DriverError> {
        let member = self.handle.open_beside(Call::OpenMember { consumer: self.handle.id })?;
        Ok(GroupMember { number: member.id, _kept: Some(Box::new(member)) })
    }
}

/// Returns the error of a call that did not return what it should.
fn error_of(result: Result<Returned, DriverError>) -> DriverError {
    result.err().unwrap_or_else(|| DriverError::new("illegal-state".to_owned()))
}
