//! Invalid record batches that a broker must reject.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::records::Compression;
use wire::records::{NO_SEQUENCE, ProducerId};
use wire::{TopicPartition, requests, versions};

use super::log::payload;
use super::player::{Player, STEP, format_codes};
use super::step::{BatchDefect, Record};
use crate::conformance::batches::batch;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;

/// Byte position of `magic` in a batch header. The next constants locate the CRC, the attributes
/// (where CRC coverage starts), and the low bytes of `lastOffsetDelta` and the record count.
const MAGIC: usize = 16;
const CHECKSUM: std::ops::Range<usize> = 17..21;
const ATTRIBUTES: usize = 21;
const LAST_OFFSET: usize = 26;
const COUNT: usize = 60;
/// The lower byte of the attributes.
const FLAGS: usize = 22;
const TRANSACTIONAL: u8 = 1 << 4;
const CONTROL: u8 = 1 << 5;

impl Player<'_> {
    pub(super) async fn produce_damaged(
        &mut self,
        tp: TopicPartition,
        damage: BatchDefect,
    ) -> Result<String, Abort> {
        let broker = self.leader(&tp, false).await?;
        let record = Record { time_ms: 1_000, key: Some(1), value: Some(1) };
        let records = [payload(&record, self.time(record.time_ms))];
        let whole = batch(ProducerId::NONE, NO_SEQUENCE, &records, Compression::None)?;
        let request = request(&tp, damaged(&whole, damage).as_ref());
        let response = self.attempt.send(STEP, &broker, versions::PRODUCE, &request).await?;
        let results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        Ok(format_codes(results.map(|entry| entry.error_code)))
    }
}

fn request((topic, partition): &TopicPartition, records: Option<&Bytes>) -> ProduceRequest {
    let batches = [(topic.as_str(), vec![(*partition, records.cloned().unwrap_or_default())])];
    let mut request = requests::produce(batches, TIMEOUT_MS);
    for data in request.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
        data.records = records.cloned();
    }
    request
}

/// Returns the batch with `damage` applied, or `None` for a null records field.
fn damaged(whole: &Bytes, damage: BatchDefect) -> Option<Bytes> {
    let mut bytes = BytesMut::from(&whole[..]);
    match damage {
        BatchDefect::Missing => return None,
        BatchDefect::Twice => return Some([&whole[..], &whole[..]].concat().into()),
        BatchDefect::Cut => return Some(whole.slice(..whole.len() / 2)),
        BatchDefect::Checksum => {
            bytes[CHECKSUM.start] ^= 1;
            return Some(bytes.freeze());
        }
        BatchDefect::Magic => bytes[MAGIC] = 1,
        BatchDefect::Control => bytes[FLAGS] |= CONTROL,
        BatchDefect::Transactional => bytes[FLAGS] |= TRANSACTIONAL,
        BatchDefect::Count => bytes[COUNT] += 1,
        BatchDefect::LastOffset => bytes[LAST_OFFSET] += 1,
    }
    let checksum = crc32c::crc32c(&bytes[ATTRIBUTES..]);
    bytes[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
    Some(bytes.freeze())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::RecordBatchDecoder;

    use super::*;

    #[test]
    fn damaged_batch_has_only_the_requested_defect() {
        let record = Record { time_ms: 1_000, key: Some(1), value: Some(1) };
        let records = [payload(&record, 1_000)];
        let whole = batch(ProducerId::NONE, NO_SEQUENCE, &records, Compression::None).unwrap();
        let read = |damage| {
            let mut bytes = damaged(&whole, damage).unwrap();
            RecordBatchDecoder::decode(&mut bytes).map(|read| read.records)
        };
        assert!(read(BatchDefect::Control).unwrap()[0].control);
        assert!(read(BatchDefect::Transactional).unwrap()[0].transactional);
        read(BatchDefect::Checksum).unwrap_err();
        read(BatchDefect::Cut).unwrap_err();
        assert_eq!(damaged(&whole, BatchDefect::Missing), None);
        assert_eq!(damaged(&whole, BatchDefect::Twice).unwrap().len(), whole.len() * 2);
    }
}
