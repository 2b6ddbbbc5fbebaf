//! Wraps a librdkafka consumer so that polls return batches of records.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::record_check::{RecordReader, TimestampType};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::{BorrowedHeaders, BorrowedMessage, Headers as _, Message as _};
use rdkafka::{Offset, Timestamp, TopicPartitionList};
use wire::{TopicPartition, security};

use super::group::{GroupContext, committed_by_key, fetch_committed, settle};
use super::{config, outcome};
use crate::clients::api::{
    Aftermath, Batch, Consumer, ConsumerSpec, DriverError, GroupMember, PollError, Position,
};
use crate::shared::partitions::PartitionTable;
use crate::shared::records::codec::{Header, ReadRecord};
use crate::shared::records::verifier::{RecordVerifier, Source};

/// A consumer client.
pub(super) struct Client {
    consumer: Arc<BaseConsumer<GroupContext>>,
    keys: Arc<PartitionTable>,
    verifier: Arc<RecordVerifier>,
    /// An error that followed records in the previous poll. The next poll returns it.
    pending: Option<PollError>,
}

impl Client {
    pub(super) fn start(spec: &ConsumerSpec<'_>) -> KafkaResult<Self> {
        let ConsumerSpec { plan, group, journal, partitions, .. } = *spec;
        let config =
            config::consumer(plan, spec.bootstrap, spec.client_id, group, spec.instance_id);
        let context =
            GroupContext::new(group, journal, partitions, plan.commits, spec.from_beginning);
        let consumer: Arc<BaseConsumer<_>> = Arc::new(config.create_with_context(context)?);
        if security::current().uses_tokens() {
            // Only a poll serves the first token callback, and some consumers never poll. Nothing
            // is assigned yet, so no record is lost.
            drop(consumer.poll(Duration::ZERO));
        }
        let verifier = Arc::clone(spec.verifier);
        Ok(Self { consumer, keys: Arc::clone(partitions), verifier, pending: None })
    }

    fn fill(&self, batch: &mut Batch, until: Instant, max_records: usize) {
        while batch.count < max_records {
            let left = if batch.count == 0 {
                whole_ms(until.saturating_duration_since(Instant::now()))
            } else {
                Duration::ZERO
            };
            match self.consumer.poll(left) {
                Some(Ok(message)) => {
                    if let Err(fault) = self.take(&message, batch) {
                        batch.fault = Some(fault);
                        return;
                    }
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => {
                    batch.at_end.insert(partition);
                }
                Some(Err(error)) => {
                    let aftermath = outcome::of_poll(&error);
                    let fault = PollError {
                        aftermath,
                        error: outcome::poll_error_text(
                            &error,
                            &self.consumer.context().take_reason(),
                        ),
                        unreadable: None,
                    };
                    if aftermath == Aftermath::Lost {
                        batch.fault = Some(fault);
                        return;
                    }
                    batch.fault.get_or_insert(fault);
                }
                None if batch.count > 0 || Instant::now() >= until => return,
                None => {}
            }
        }
    }

    fn take(&self, message: &BorrowedMessage<'_>, batch: &mut Batch) -> Result<(), PollError> {
        let (partition, offset) = (message.partition(), message.offset());
        let key = self.keys.key(message.topic(), partition);
        let (time_ms, timestamp_type) = match message.timestamp() {
            Timestamp::CreateTime(ms) => (ms, TimestampType::CreateTime),
            Timestamp::LogAppendTime(ms) => (ms, TimestampType::LogAppendTime),
            Timestamp::NotAvailable => (-1, TimestampType::CreateTime),
        };
        let record = ReadRecord {
            offset,
            key: message.key(),
            value: message.payload(),
            headers: message.headers().map_or_default(read_headers),
            time_ms,
            timestamp_type,
        };
        let origin = self.keys.origin(message.topic(), partition);
        let source = Source { reader: RecordReader::Consumer, node: None, key: &key, origin };
        let consumed = self.verifier.consume(source, &record, true);
        batch.add((key, partition), offset, consumed)
    }
}

impl Consumer for Client {
    fn subscribe(&self, topics: &[&str]) -> Result<(), DriverError> {
        Ok(self.consumer.subscribe(topics)?)
    }

    fn assign(&self, partitions: &[(TopicPartition, Position)]) -> Result<(), DriverError> {
        let mut list = TopicPartitionList::new();
        for ((topic, partition), position) in partitions {
            let offset = match *position {
                Position::Beginning => Offset::Beginning,
                Position::End => Offset::End,
                Position::Offset(offset) => Offset::Offset(offset),
            };
            list.add_partition_offset(topic, *partition, offset)?;
        }
        self.consumer.assign(&list)?;
        settle(&self.consumer);
        Ok(())
    }

    fn poll(&mut self, wait: Duration, max_records: usize) -> Batch {
        let mut batch = Batch { fault: self.pending.take(), ..Batch::default() };
        if batch.fault.is_none() {
            self.fill(&mut batch, Instant::now() + wait, max_records);
        }
        if batch.count > 0 {
            // Discard recoverable errors if the poll returned records.
            self.pending = batch.fault.take().filter(|fault| fault.aftermath == Aftermath::Lost);
        }
        batch.rebalances = self.consumer.context().take_rebalances();
        batch
    }

    fn commit(&self, offsets: &[(TopicPartition, i64)]) -> Result<(), DriverError> {
        let mut list = TopicPartitionList::new();
        for ((topic, partition), offset) in offsets {
            list.add_partition_offset(topic, *partition, Offset::Offset(*offset))?;
        }
        GroupContext::commit(&self.consumer, list);
        Ok(())
    }

    fn is_committing(&self) -> bool {
        self.consumer.context().is_commit_open()
    }

    fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<String, Option<i64>>, DriverError> {
        let mut list = TopicPartitionList::new();
        for (topic, partition) in partitions {
            list.add_partition(topic, *partition);
        }
        Ok(committed_by_key(&self.keys, &fetch_committed(&self.consumer, &list)?)?)
    }

    fn group_member(&self) -> Result<GroupMember, DriverError> {
        // An evicted member's metadata may have neither a member ID nor a generation, which the
        // coordinator accepts without fencing. So check for eviction after taking it.
        let metadata = self.consumer.group_metadata().filter(|_| !self.consumer.assignment_lost());
        let member = metadata.map(Arc::new).map(GroupMember::Librdkafka);
        member.ok_or_else(|| DriverError::new("assignment-lost".to_owned()))
    }
}

fn read_headers(headers: &BorrowedHeaders) -> Vec<Header<'_>> {
    let all = || headers.iter().map(|header| (header.key.as_bytes(), header.value)).collect();
    // The `rdkafka` crate panics on a name that is not UTF-8, which a broker can return.
    catch_unwind(AssertUnwindSafe(all)).unwrap_or_else(|_| vec![("(not UTF-8)".as_bytes(), None)])
}

/// Rounds up to whole milliseconds, because a poll would busy-wait for any fraction.
fn whole_ms(time: Duration) -> Duration {
    const NEARLY_ONE_MS: Duration = Duration::from_nanos(999_999);
    let ms = (time + NEARLY_ONE_MS).as_millis();
    Duration::from_millis(u64::try_from(ms).unwrap_or(u64::MAX))
}
