//! Wraps a librdkafka consumer so that polls return batches of records.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use history::record_check::TimestampType;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _, ConsumerGroupMetadata};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::{BorrowedHeaders, BorrowedMessage, Header, Headers as _, Message as _};
use rdkafka::{ClientConfig, Offset, Timestamp, TopicPartitionList};
use serde_bytes::ByteBuf;
use wire::TopicPartition;

use super::group::{GroupContext, fetch_committed, offset_list, read_committed, settle};
use super::link::Link;
use crate::clients::api::{Aftermath, DriverError, Position};
use crate::clients::librdkafka::messages::{
    Fetched, GroupStart, Offsets, Polled, Record, Returned,
};
use crate::clients::librdkafka::outcome;

pub(super) struct Client(Arc<BaseConsumer<GroupContext>>);

impl Client {
    pub(super) fn start(
        config: &ClientConfig,
        start: GroupStart,
        link: &Arc<Link>,
    ) -> KafkaResult<Self> {
        let consumer: BaseConsumer<_> =
            config.create_with_context(GroupContext::new(start, link))?;
        // Only a poll serves the first callback for an OAuth token, and some consumers never poll.
        // Nothing is assigned yet, so no record is lost.
        drop(consumer.poll(Duration::ZERO));
        Ok(Self(Arc::new(consumer)))
    }

    pub(super) fn subscribe(&self, topics: &[String]) -> Result<Returned, DriverError> {
        self.0.subscribe(&Vec::from_iter(topics.iter().map(String::as_str)))?;
        Ok(Returned::Nothing)
    }

    pub(super) fn assign(
        &self,
        partitions: &[(TopicPartition, Position)],
    ) -> Result<Returned, DriverError> {
        let mut list = TopicPartitionList::new();
        for ((topic, partition), position) in partitions {
            let offset = match *position {
                Position::Beginning => Offset::Beginning,
                Position::End => Offset::End,
                Position::Offset(offset) => Offset::Offset(offset),
            };
            list.add_partition_offset(topic, *partition, offset)?;
        }
        self.0.assign(&list)?;
        settle(&self.0);
        Ok(Returned::Nothing)
    }

    /// Waits up to `wait` for a first record, then takes what else has been fetched.
    pub(super) fn poll(&self, wait: Duration, max_records: usize) -> Polled {
        let (began, mut polled, mut count) = (self.0.context().begin_poll(), Polled::default(), 0);
        while count < max_records {
            let left =
                if count == 0 { wait.saturating_sub(began.elapsed()) } else { Duration::ZERO };
            match self.0.poll(whole_ms(left)) {
                Some(Ok(message)) => {
                    polled.fetched.push(Fetched::Record(copy(&message)));
                    count += 1;
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => {
                    polled.fetched.push(Fetched::End(partition));
                }
                Some(Err(error)) => {
                    let aftermath = outcome::of_poll(&error);
                    let text = outcome::poll_error_text(&error, &self.0.context().take_reason());
                    if aftermath == Aftermath::Lost {
                        polled.error = Some((aftermath, text));
                        break;
                    }
                    polled.error.get_or_insert((aftermath, text));
                }
                None if count > 0 || began.elapsed() >= wait => break,
                None => {}
            }
        }
        polled.changes = self.0.context().take_changes();
        polled
    }

    /// Returns a call that commits `offsets`. It runs on another thread, so that an unavailable
    /// coordinator does not block polls during a fault.
    ///
    /// librdkafka's asynchronous commit does not report its result to clients that use the event
    /// API, as these do. The synchronous one is bounded by the session and request timeouts.
    pub(super) fn commit(
        &self,
        offsets: Offsets,
    ) -> impl FnOnce() -> Result<(), DriverError> + use<> {
        let consumer = Arc::clone(&self.0);
        move || Ok(consumer.commit(&offset_list(&offsets)?, CommitMode::Sync)?)
    }

    pub(super) fn committed(&self, partitions: &[TopicPartition]) -> Result<Returned, DriverError> {
        let mut list = TopicPartitionList::new();
        for (topic, partition) in partitions {
            list.add_partition(topic, *partition);
        }
        Ok(Returned::Committed(read_committed(&fetch_committed(&self.0, &list)?)?))
    }

    pub(super) fn group_metadata(&self) -> Result<ConsumerGroupMetadata, DriverError> {
        // An evicted member's metadata may have neither a member ID nor a generation, which the
        // coordinator accepts without fencing. So check for eviction after taking it.
        let metadata = self.0.group_metadata().filter(|_| !self.0.assignment_lost());
        metadata.ok_or_else(|| DriverError::new("assignment-lost".to_owned()))
    }
}

fn copy(message: &BorrowedMessage<'_>) -> Record {
    let (time_ms, timestamp_type) = match message.timestamp() {
        Timestamp::CreateTime(ms) => (ms, TimestampType::CreateTime),
        Timestamp::LogAppendTime(ms) => (ms, TimestampType::LogAppendTime),
        Timestamp::NotAvailable => (-1, TimestampType::CreateTime),
    };
    Record {
        partition: (message.topic().to_owned(), message.partition()),
        offset: message.offset(),
        key: message.key().map(ByteBuf::from),
        value: message.payload().map(ByteBuf::from),
        headers: message.headers().map_or_default(read_headers),
        time_ms,
        timestamp_type,
    }
}

fn read_headers(headers: &BorrowedHeaders) -> Vec<(ByteBuf, Option<ByteBuf>)> {
    let copy = |it: Header<'_, &[u8]>| (ByteBuf::from(it.key), it.value.map(ByteBuf::from));
    // The `rdkafka` crate panics on a name that is not UTF-8, which a broker can return.
    catch_unwind(AssertUnwindSafe(|| headers.iter().map(copy).collect()))
        .unwrap_or_else(|_| vec![(ByteBuf::from("(not UTF-8)"), None)])
}

/// Rounds up to whole milliseconds, because a poll would busy-wait for any fraction.
fn whole_ms(time: Duration) -> Duration {
    const NEARLY_ONE_MS: Duration = Duration::from_nanos(999_999);
    let ms = (time + NEARLY_ONE_MS).as_millis();
    Duration::from_millis(u64::try_from(ms).unwrap_or(u64::MAX))
}
