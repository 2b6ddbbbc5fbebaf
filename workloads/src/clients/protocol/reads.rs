//! Decodes Fetch and `ListOffsets` responses.

use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchResponse, ListOffsetsResponse};
use wire::TopicPartition;
use wire::records::{CorruptBatch, decode_batches};

use crate::shared::records::stamp::Stamp;

/// The decoded Fetch response for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FetchedPartition {
    pub(crate) error: i16,
    pub(crate) log_start: i64,
    pub(crate) high_watermark: i64,
    /// The next offset to fetch.
    pub(crate) next: i64,
    pub(crate) records: Vec<NumberedRecord>,
}

/// A record whose key and value are numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NumberedRecord {
    pub(crate) offset: i64,
    pub(crate) key: Option<i64>,
    pub(crate) value: Option<i64>,
    pub(crate) time_ms: i64,
}

pub(crate) fn find_partition<'a>(
    response: &'a FetchResponse,
    tp: &TopicPartition,
) -> Option<&'a PartitionData> {
    let topics = response.responses.iter().filter(|topic| topic.topic.0.as_str() == tp.0);
    topics.flat_map(|topic| &topic.partitions).find(|data| data.partition_index == tp.1)
}

/// Decodes a partition's records from offset `from`. Returns `None` if the response omits the
/// partition, and an error if a batch is corrupt.
pub(crate) fn decode_partition(
    response: &FetchResponse,
    tp: &TopicPartition,
    from: i64,
) -> Result<Option<FetchedPartition>, CorruptBatch> {
    let Some(data) = find_partition(response, tp) else {
        return Ok(None);
    };
    let mut served = FetchedPartition {
        error: data.error_code,
        log_start: data.log_start_offset,
        high_watermark: data.high_watermark,
        next: from,
        records: Vec::new(),
    };
    let (records, next) = decode_batches(data.records.clone().unwrap_or_default(), from)?;
    served.next = next;
    served.records.extend(records.iter().filter(|record| record.offset >= from).map(|record| {
        NumberedRecord {
            offset: record.offset,
            key: record.key.as_deref().and_then(number),
            value: record.value.as_deref().and_then(number),
            time_ms: record.timestamp,
        }
    }));
    Ok(Some(served))
}

/// Returns the number in a stamp, or in a text that has nothing else.
fn number(text: &[u8]) -> Option<i64> {
    let stamped = Stamp::parse(text).map(|sealed| sealed.stamp.sequence);
    stamped.or_else(|| std::str::from_utf8(text).ok()?.parse().ok())
}

/// Returns the offset in a `ListOffsets` response, or `None` on an error or if no record matched.
pub(crate) fn listed_offset(response: &ListOffsetsResponse) -> Option<i64> {
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let found = partitions.next().filter(|found| found.error_code == 0)?;
    Some(found.offset).filter(|offset| *offset >= 0)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::FetchableTopicResponse;

    use bytes::Bytes;
    use wire::records::{Payload, ProducerId, next_offset};
    use wire::requests::topic_name;

    use super::*;
    use crate::clients::protocol::produce::{PartitionBatch, produce};

    fn batch(values: &[&'static str]) -> Bytes {
        let records = values.iter().map(|value| Payload {
            key: Some("7".into()),
            value: Some((*value).into()),
            time_ms: 5,
            ..Payload::default()
        });
        let batch =
            PartitionBatch { topic: "t", partition: 0, sequence: 0, records: records.collect() };
        let request = produce(ProducerId { id: 1, epoch: 0 }, [batch], 1).unwrap();
        request.topic_data[0].partition_data[0].records.clone().unwrap()
    }

    #[test]
    fn fetch_decoding_ignores_trailing_partial_batch() {
        let whole = batch(&["1", "2", "3"]);
        let mut bytes = whole.to_vec();
        bytes.extend_from_slice(&whole[..40]);
        assert_eq!(next_offset(bytes.clone().into(), 1), 3);
        assert_eq!(next_offset(whole.slice(..40), 1), 1);
        let data = PartitionData::default()
            .with_high_watermark(9)
            .with_log_start_offset(1)
            .with_records(Some(bytes.into()));
        let other = data.clone().with_partition_index(1).with_high_watermark(1);
        let topic = FetchableTopicResponse::default()
            .with_topic(topic_name("t"))
            .with_partitions(vec![other, data]);
        let response = FetchResponse::default().with_responses(vec![topic]);
        let tp = ("t".to_owned(), 0);
        let served = decode_partition(&response, &tp, 1).unwrap().unwrap();
        assert_eq!((served.next, served.high_watermark, served.log_start), (3, 9, 1));
        let records: Vec<_> =
            served.records.iter().map(|record| (record.offset, record.key, record.value)).collect();
        assert_eq!(records, [(1, Some(7), Some(2)), (2, Some(7), Some(3))]);
    }
}
