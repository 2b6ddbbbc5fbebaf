//! Builds Fetch and `ListOffsets` requests and decodes their responses.

use std::ops::RangeInclusive;

use bytes::{Buf as _, Bytes};
use cluster::probe::fetches::{self, ANY_EPOCH, Asked, CONSUMER, NO_EPOCH};
use cluster::probe::topic_name;
use history::{ExtraRecord, Key};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
};
use kafka_protocol::records::{Record, RecordBatchDecoder};

use super::brokers::TopicPartition;
use super::codec::unpack;

/// `ListOffsets` versions that carry the current leader epoch.
pub(crate) const LIST_OFFSETS: RangeInclusive<i16> = 4..=7;
/// `ListOffsets` sentinel for the log start offset.
pub(crate) const EARLIEST: i64 = -2;
/// `ListOffsets` sentinel for the latest offset, which for consumers is the high watermark.
pub(crate) const LATEST: i64 = -1;

/// Builds a consumer Fetch request from (partition, offset) pairs. `most_of_each` and `most_bytes`
/// are the per-partition and total size limits.
pub fn fetch(
    from: &[(TopicPartition, i64)],
    (min_bytes, wait_ms): (i32, i32),
    (most_of_each, most_bytes): (i32, i32),
) -> FetchRequest {
    let keys: Vec<(Key, i64)> = from
        .iter()
        .map(|((topic, partition), from)| (Key::new(topic, *partition), *from))
        .collect();
    let asked = keys.iter().map(|(key, from)| Asked {
        key,
        leader_epoch: ANY_EPOCH,
        from: *from,
        last_epoch: NO_EPOCH,
    });
    fetches::request(asked, most_of_each, most_bytes)
        .with_max_wait_ms(wait_ms)
        .with_min_bytes(min_bytes)
}

/// The decoded Fetch response for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Served {
    pub(crate) error: i16,
    pub(crate) log_start: i64,
    pub(crate) high_watermark: i64,
    /// The next offset to fetch.
    pub(crate) next: i64,
    pub(crate) records: Vec<ExtraRecord>,
}

impl Served {
    /// Returns true if the batches extend past `from` but compaction removed their records there.
    /// A response ends with its segment, so later records may still follow.
    pub(crate) const fn is_compacted_gap(&self, from: i64) -> bool {
        self.records.is_empty() && from < self.next && self.next < self.high_watermark
    }
}

/// Decodes a partition's records from offset `from`. Returns `None` if the response omits the
/// partition, and an error if a batch is corrupt.
pub(crate) fn served(
    answer: &FetchResponse,
    place: &TopicPartition,
    from: i64,
) -> Result<Option<Served>, String> {
    let topics = answer.responses.iter().filter(|topic| topic.topic.0.as_str() == place.0);
    let mut partitions = topics.flat_map(|topic| &topic.partitions);
    let Some(data) = partitions.find(|data| data.partition_index == place.1) else {
        return Ok(None);
    };
    let mut served = Served {
        error: data.error_code,
        log_start: data.log_start_offset,
        high_watermark: data.high_watermark,
        next: from,
        records: Vec::new(),
    };
    let (records, next) = records_in(data.records.clone().unwrap_or_default(), from)?;
    served.next = next;
    served.records.extend(records.iter().filter(|record| record.offset >= from).map(|record| {
        ExtraRecord {
            offset: record.offset,
            key: record.key.as_deref().and_then(number),
            value: record.value.as_deref().and_then(number),
            time_ms: record.timestamp,
        }
    }));
    Ok(Some(served))
}

/// Decodes the complete batches in `bytes`. Returns their records and the next offset to fetch,
/// which is at least `from`. Fails if a batch is corrupt.
pub(crate) fn records_in(mut bytes: Bytes, from: i64) -> Result<(Vec<Record>, i64), String> {
    let (mut records, mut next) = (Vec::new(), from);
    while let Some((mut batch, behind)) = whole_batch(&mut bytes) {
        let read = RecordBatchDecoder::decode_with_custom_compression(&mut batch, Some(unpack))
            .map_err(|error| error.to_string())?;
        records.extend(read.records);
        next = behind.max(next);
    }
    Ok((records, next))
}

/// Splits off the first batch and returns it with the offset after it, or `None` if it is
/// incomplete.
pub(crate) fn whole_batch(bytes: &mut Bytes) -> Option<(Bytes, i64)> {
    // Base offset, length, leader epoch, magic, CRC, attributes and last offset delta.
    const HEADER: usize = 27;
    let mut header = bytes.get(..HEADER)?;
    let base = header.get_i64();
    let length = usize::try_from(header.get_i32()).ok()? + 12;
    header.advance(11);
    let last = base + i64::from(header.get_i32());
    (bytes.len() >= length).then(|| (bytes.split_to(length), last + 1))
}

/// Returns the offset after the last complete batch in `bytes`, or `from` if there is none.
pub fn offset_behind(mut bytes: Bytes, from: i64) -> i64 {
    let mut next = from;
    while let Some((_, behind)) = whole_batch(&mut bytes) {
        next = behind.max(next);
    }
    next
}

fn number(text: &[u8]) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Builds a `ListOffsets` request for the first record with a timestamp of at least `time_ms`.
pub(crate) fn by_time(place: &TopicPartition, time_ms: i64) -> ListOffsetsRequest {
    by_time_in(ANY_EPOCH, place, time_ms)
}

/// Like [`by_time`], fenced by `leader_epoch`.
pub(crate) fn by_time_in(
    leader_epoch: i32,
    place: &TopicPartition,
    time_ms: i64,
) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(place.1)
        .with_current_leader_epoch(leader_epoch)
        .with_timestamp(time_ms);
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name(&place.0))
        .with_partitions(vec![partition]);
    ListOffsetsRequest::default().with_replica_id(CONSUMER).with_topics(vec![topic])
}

/// Returns the offset in a `ListOffsets` response, or `None` on an error or if no record matched.
pub(crate) fn found(answer: &ListOffsetsResponse) -> Option<i64> {
    let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
    let found = partitions.next().filter(|found| found.error_code == 0)?;
    Some(found.offset).filter(|offset| *offset >= 0)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};

    use super::*;
    use crate::protocol::messages::{Payload, ProducerId, ToWrite, produce};

    fn batch(values: &[&'static str]) -> Bytes {
        let records = values.iter().map(|value| Payload {
            key: Some("7".into()),
            value: Some((*value).into()),
            time_ms: 5,
            ..Payload::default()
        });
        let batch = ToWrite { topic: "t", partition: 0, sequence: 0, records: records.collect() };
        let request = produce(ProducerId { id: 1, epoch: 0 }, [batch], 1).unwrap();
        request.topic_data[0].partition_data[0].records.clone().unwrap()
    }

    #[test]
    fn fetch_decoding_ignores_trailing_partial_batch() {
        let whole = batch(&["1", "2", "3"]);
        let mut bytes = whole.to_vec();
        bytes.extend_from_slice(&whole[..40]);
        assert_eq!(offset_behind(bytes.clone().into(), 1), 3);
        assert_eq!(offset_behind(whole.slice(..40), 1), 1);
        let data = PartitionData::default()
            .with_high_watermark(9)
            .with_log_start_offset(1)
            .with_records(Some(bytes.into()));
        let other = data.clone().with_partition_index(1).with_high_watermark(1);
        let topic = FetchableTopicResponse::default()
            .with_topic(topic_name("t"))
            .with_partitions(vec![other, data]);
        let answer = FetchResponse::default().with_responses(vec![topic]);
        let place = ("t".to_owned(), 0);
        let served = served(&answer, &place, 1).unwrap().unwrap();
        assert_eq!((served.next, served.high_watermark, served.log_start), (3, 9, 1));
        let told: Vec<_> =
            served.records.iter().map(|one| (one.offset, one.key, one.value)).collect();
        assert_eq!(told, [(1, Some(7), Some(2)), (2, Some(7), Some(3))]);
    }

    #[test]
    fn empty_response_is_a_compacted_gap_only_if_it_advances_below_the_high_watermark() {
        let empty =
            |next| Served { error: 0, log_start: 0, high_watermark: 9, next, records: Vec::new() };
        assert_eq!([3, 4, 9].map(|next| empty(next).is_compacted_gap(3)), [false, true, false]);
    }
}
