//! Builds producer requests and interprets their responses.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use cluster::probe::{ProbeError, topic_name};
use history::SequenceRefusedValue;
use kafka_protocol::ResponseError;
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use super::codec::pack;
use super::lane::{Answer, Lane};

/// Produce versions in use. All identify topics by name.
pub(crate) const PRODUCE: RangeInclusive<i16> = 7..=11;
/// acks=all.
const ALL: i16 = -1;

pub(crate) const INIT_PRODUCER_ID: RangeInclusive<i16> = 0..=4;

/// Builds a non-transactional `InitProducerId` request.
pub(crate) fn init_producer_id() -> InitProducerIdRequest {
    InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000)
}

/// A producer ID and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerId {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

impl ProducerId {
    /// For a producer that is not idempotent; its sequence numbers are [`NO_SEQUENCE`].
    pub(crate) const NONE: Self = Self { id: -1, epoch: -1 };
}

/// Base sequence of a non-idempotent batch.
pub(crate) const NO_SEQUENCE: i32 = -1;

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Payload {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    /// Timestamp in epoch milliseconds.
    pub(crate) time_ms: i64,
    pub(crate) headers: IndexMap<StrBytes, Option<Bytes>>,
}

/// A batch for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ToWrite<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    /// Base sequence number.
    pub(crate) sequence: i32,
    pub(crate) records: Vec<Payload>,
}

/// Encodes one batch per partition and builds an acks=all Produce request.
pub(crate) fn produce<'a>(
    producer: ProducerId,
    batches: impl IntoIterator<Item = ToWrite<'a>>,
    timeout_ms: i32,
) -> Result<ProduceRequest, ProbeError> {
    let mut topics: BTreeMap<&str, Vec<(i32, Bytes)>> = BTreeMap::new();
    for batch in batches {
        let records = encode(producer, batch.sequence, batch.records, Compression::None)?;
        topics.entry(batch.topic).or_default().push((batch.partition, records));
    }
    Ok(produce_batches(topics, timeout_ms))
}

/// Builds an acks=all Produce request from encoded batches, grouped by topic.
pub(crate) fn produce_batches<'a>(
    topics: impl IntoIterator<Item = (&'a str, Vec<(i32, Bytes)>)>,
    timeout_ms: i32,
) -> ProduceRequest {
    let topics = topics.into_iter().map(|(name, batches)| {
        let data = batches.into_iter().map(|(partition, records)| {
            PartitionProduceData::default().with_index(partition).with_records(Some(records))
        });
        TopicProduceData::default().with_name(topic_name(name)).with_partition_data(data.collect())
    });
    ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(ALL)
        .with_timeout_ms(timeout_ms)
        .with_topic_data(topics.collect())
}

/// Sets acks=0, so that the broker sends no response.
pub(crate) fn unanswered(request: ProduceRequest) -> ProduceRequest {
    request.with_acks(0)
}

/// Returns the wall-clock time in epoch milliseconds.
pub(crate) fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(0)
}

/// Encodes a record batch with base sequence `first`.
pub(crate) fn encode(
    producer: ProducerId,
    first: i32,
    records: Vec<Payload>,
    compression: Compression,
) -> Result<Bytes, ProbeError> {
    let records = (0_i32..).zip(records).map(|(place, record)| Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        timestamp_type: TimestampType::Creation,
        offset: place.into(),
        sequence: first.wrapping_add(place),
        timestamp: record.time_ms,
        key: record.key,
        value: record.value,
        headers: record.headers,
    });
    let records: Vec<Record> = records.collect();
    let options = RecordEncodeOptions { version: 2, compression };
    let mut bytes = BytesMut::new();
    RecordBatchEncoder::encode_with_custom_compression(&mut bytes, &records, &options, Some(pack))
        .map_err(|error| ProbeError::Garbled {
            address: "a request".to_owned(),
            reason: error.to_string(),
        })?;
    Ok(bytes.freeze())
}

/// Describes a partition's oldest pending batch if it was last rejected as out of sequence.
pub(crate) fn refusal<R: Clone>(
    key: &str,
    producer: Option<ProducerId>,
    lane: &Lane<R>,
) -> Option<SequenceRefusedValue> {
    let (sequence, tries, error) = lane.refused()?;
    Some(SequenceRefusedValue {
        key: key.to_owned(),
        producer_id: producer?.id,
        sequence,
        error: error.to_owned(),
        tries,
    })
}

/// Returns the outcome for each partition in a Produce response.
pub(crate) fn answers(response: &ProduceResponse) -> BTreeMap<(&str, i32), Answer> {
    let topics = response.responses.iter();
    let partitions = topics.flat_map(|topic| {
        topic.partition_responses.iter().map(|partition| (topic.name.0.as_str(), partition))
    });
    partitions
        .map(|(topic, said)| ((topic, said.index), answer(said.error_code, said.base_offset)))
        .collect()
}

fn answer(code: i16, offset: i64) -> Answer {
    use ResponseError as Error;
    let Some(error) = ResponseError::try_from_code(code) else {
        return Answer::Acknowledged(Some(offset).filter(|offset| *offset >= 0));
    };
    let name = format!("{error:?}");
    match error {
        Error::DuplicateSequenceNumber => Answer::Acknowledged(None),
        Error::OutOfOrderSequenceNumber
        | Error::UnknownProducerId
        | Error::InvalidProducerEpoch => Answer::OutOfSequence(name),
        _ => Answer::Again(name),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::RecordBatchDecoder;

    use super::*;

    #[test]
    fn encoded_batch_carries_producer_id_and_sequence() {
        let payload = |value: &'static str| Payload {
            value: Some(value.into()),
            time_ms: 9,
            ..Payload::default()
        };
        let records = vec![payload("5"), payload("6")];
        let batch = ToWrite { topic: "t", partition: 1, sequence: 9, records };
        let request = produce(ProducerId { id: 77, epoch: 2 }, [batch], 300).unwrap();
        let data = &request.topic_data[0].partition_data[0];
        assert_eq!((request.acks, request.timeout_ms, data.index), (-1, 300, 1));
        let mut bytes = data.records.clone().unwrap();
        let records = RecordBatchDecoder::decode(&mut bytes).unwrap().records;
        let told = records.iter().map(|one| (one.producer_id, one.producer_epoch, one.sequence));
        assert_eq!(told.collect::<Vec<_>>(), [(77, 2, 9), (77, 2, 10)]);
        assert_eq!(records[1].value.as_deref(), Some(&b"6"[..]));
    }

    #[test]
    fn duplicate_sequence_is_acknowledged_and_gap_is_out_of_sequence() {
        assert_eq!(answer(0, 12), Answer::Acknowledged(Some(12)));
        assert_eq!(answer(0, -1), Answer::Acknowledged(None));
        assert_eq!(answer(46, -1), Answer::Acknowledged(None));
        assert_eq!(answer(45, -1), Answer::OutOfSequence("OutOfOrderSequenceNumber".into()));
        assert_eq!(answer(6, -1), Answer::Again("NotLeaderOrFollower".into()));
    }
}
