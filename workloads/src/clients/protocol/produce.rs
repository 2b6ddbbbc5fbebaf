//! Builds producer requests and interprets their responses.

use std::collections::BTreeMap;

use bytes::Bytes;
use history::SequenceRefusedValue;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use kafka_protocol::records::Compression;
use wire::records::{Payload, ProducerId, encode_batch};
use wire::{WireError, requests};

use super::window::{BatchOutcome, SendWindow};

/// A batch for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionBatch<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    /// Base sequence number.
    pub(crate) sequence: i32,
    pub(crate) records: Vec<Payload>,
}

/// Encodes one batch per partition and builds an acks=all Produce request.
pub(crate) fn produce<'a>(
    producer: ProducerId,
    batches: impl IntoIterator<Item = PartitionBatch<'a>>,
    timeout_ms: i32,
) -> Result<ProduceRequest, WireError> {
    let mut topics: BTreeMap<&str, Vec<(i32, Bytes)>> = BTreeMap::new();
    for batch in batches {
        let records = encode_batch(producer, batch.sequence, batch.records, Compression::None)?;
        topics.entry(batch.topic).or_default().push((batch.partition, records));
    }
    Ok(requests::produce(topics, timeout_ms))
}

/// Describes a partition's oldest pending batch if it was last rejected as out of sequence.
pub(crate) fn sequence_rejection<R: Clone>(
    key: &str,
    producer: Option<ProducerId>,
    window: &SendWindow<R>,
) -> Option<SequenceRefusedValue> {
    let (sequence, tries, error) = window.sequence_rejections()?;
    Some(SequenceRefusedValue {
        key: key.to_owned(),
        producer_id: producer?.id,
        sequence,
        error: error.to_owned(),
        tries,
    })
}

/// Returns the outcome for each partition in a Produce response.
pub(crate) fn batch_outcomes(response: &ProduceResponse) -> BTreeMap<(&str, i32), BatchOutcome> {
    let topics = response.responses.iter();
    let partitions = topics.flat_map(|topic| {
        topic.partition_responses.iter().map(|partition| (topic.name.0.as_str(), partition))
    });
    partitions
        .map(|(topic, result)| {
            ((topic, result.index), batch_outcome(result.error_code, result.base_offset))
        })
        .collect()
}

fn batch_outcome(code: i16, offset: i64) -> BatchOutcome {
    use ResponseError as Error;
    let Some(error) = ResponseError::try_from_code(code) else {
        return BatchOutcome::Acknowledged(Some(offset).filter(|offset| *offset >= 0));
    };
    let name = format!("{error:?}");
    match error {
        Error::DuplicateSequenceNumber => BatchOutcome::Acknowledged(None),
        Error::OutOfOrderSequenceNumber
        | Error::UnknownProducerId
        | Error::InvalidProducerEpoch => BatchOutcome::OutOfSequence(name),
        _ => BatchOutcome::Retry(name),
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
        let batch = PartitionBatch { topic: "t", partition: 1, sequence: 9, records };
        let request = produce(ProducerId { id: 77, epoch: 2 }, [batch], 300).unwrap();
        let data = &request.topic_data[0].partition_data[0];
        assert_eq!((request.acks, request.timeout_ms, data.index), (-1, 300, 1));
        let mut bytes = data.records.clone().unwrap();
        let records = RecordBatchDecoder::decode(&mut bytes).unwrap().records;
        let sequences =
            records.iter().map(|entry| (entry.producer_id, entry.producer_epoch, entry.sequence));
        assert_eq!(sequences.collect::<Vec<_>>(), [(77, 2, 9), (77, 2, 10)]);
        assert_eq!(records[1].value.as_deref(), Some(&b"6"[..]));
    }

    #[test]
    fn duplicate_sequence_is_acknowledged_and_gap_is_out_of_sequence() {
        assert_eq!(batch_outcome(0, 12), BatchOutcome::Acknowledged(Some(12)));
        assert_eq!(batch_outcome(0, -1), BatchOutcome::Acknowledged(None));
        assert_eq!(batch_outcome(46, -1), BatchOutcome::Acknowledged(None));
        assert_eq!(
            batch_outcome(45, -1),
            BatchOutcome::OutOfSequence("OutOfOrderSequenceNumber".into())
        );
        assert_eq!(batch_outcome(6, -1), BatchOutcome::Retry("NotLeaderOrFollower".into()));
    }
}
