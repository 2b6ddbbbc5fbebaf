//! Encodes a lane's records, and decodes Fetch responses as a consumer does.

use bytes::{Buf as _, Bytes};
use history::lane::{Batch, Codec, ReadRecord, RecordShape, SentRecord};
use history::record_check::TimestampType;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::Compression;
use wire::WireError;
use wire::records::{NO_SEQUENCE, Payload, ProducerId, all_headers, encode_batch};
use wire::{FetchedBatch, fetched_batches};

use crate::shared::records::batch::visit_records;

/// Byte positions in a batch header.
const LEADER_EPOCH: usize = 12;
const CRC: usize = 17;
const ATTRIBUTES: usize = 21;
const MAX_TIMESTAMP: usize = 35;
const PRODUCER_ID: usize = 43;
const TRANSACTIONAL_FLAG: u8 = 0x10;

pub(super) fn new_record(lane: &str, id: u32, shape: RecordShape, now_ms: i64) -> SentRecord {
    let RecordShape { key, bytes, age_ms } = shape;
    let record = SentRecord { id, key, bytes, time_ms: now_ms - i64::from(age_ms), digest: 0 };
    SentRecord { digest: digest(&payload(lane, &record)), ..record }
}

/// The ID is in a header, because a tombstone has no value. Every fourth record repeats that header,
/// which a broker must not merge.
fn payload(lane: &str, record: &SentRecord) -> Payload {
    let id = record.id.to_string();
    let header = (StrBytes::from(lane.to_owned()), Some(Bytes::from(id.clone())));
    Payload {
        key: record.key.map(|length| vec![b'k'; length.into()].into()),
        value: record.bytes.map(|length| id.bytes().cycle().take(length.into()).collect()),
        time_ms: record.time_ms,
        headers: all_headers(vec![header; if record.id.is_multiple_of(4) { 2 } else { 1 }]),
    }
}

/// The name and the value of a header.
type Header<'a> = (&'a [u8], Option<&'a [u8]>);

fn headers(payload: &Payload) -> impl Iterator<Item = Header<'_>> {
    payload.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref()))
}

/// Returns zero if the record has no ID of this lane.
pub(super) fn record_id(lane: &str, payload: &Payload) -> u32 {
    id_in(lane, headers(payload))
}

fn id_in<'a>(lane: &str, mut headers: impl Iterator<Item = Header<'a>>) -> u32 {
    let header = headers.find(|(name, _)| *name == lane.as_bytes());
    header.and_then(|(_, id)| std::str::from_utf8(id?).ok()?.parse().ok()).unwrap_or(0)
}

pub(super) fn digest(payload: &Payload) -> u32 {
    digest_of([payload.key.as_deref(), payload.value.as_deref()], headers(payload))
}

fn digest_of<'a>(body: [Option<&'a [u8]>; 2], headers: impl Iterator<Item = Header<'a>>) -> u32 {
    let fields = body.into_iter().chain(headers.flat_map(|(name, value)| [Some(name), value]));
    fields.fold(0, |crc, field| {
        let length = field.map_or(usize::MAX, <[u8]>::len).to_le_bytes();
        crc32c::crc32c_append(crc32c::crc32c_append(crc, &length), field.unwrap_or_default())
    })
}

pub(super) fn encode(lane: &str, batch: &Batch) -> Result<Bytes, WireError> {
    let (producer, sequence) =
        batch.sequence.map_or((ProducerId::NONE, NO_SEQUENCE), |(it, sequence)| {
            (ProducerId { id: it.id, epoch: it.epoch }, sequence)
        });
    let compression = match batch.codec {
        Codec::None => Compression::None,
        Codec::Gzip => Compression::Gzip,
        Codec::Snappy => Compression::Snappy,
        Codec::Lz4 => Compression::Lz4,
        Codec::Zstd => Compression::Zstd,
    };
    let records = batch.records.iter().map(|record| payload(lane, record)).collect();
    let mut bytes = encode_batch(producer, sequence, records, compression)?.to_vec();
    if bytes.len() >= PRODUCER_ID {
        if batch.txn.is_some() {
            bytes[ATTRIBUTES + 1] |= TRANSACTIONAL_FLAG;
        }
        if let Some(ms) = batch.max_time_ms {
            bytes[MAX_TIMESTAMP..PRODUCER_ID].copy_from_slice(&ms.to_be_bytes());
        }
        let crc = crc32c::crc32c(&bytes[ATTRIBUTES..]);
        bytes[CRC..ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    }
    Ok(bytes.into())
}

/// Returns the records at or after `from` without markers and aborted transactions, and the next
/// offset to fetch.
pub(super) fn decode(
    lane: &str,
    data: PartitionData,
    from: i64,
) -> Result<(Vec<ReadRecord>, i64), WireError> {
    let listed = data.aborted_transactions.unwrap_or_default();
    let (mut visible, mut next) = (Vec::new(), from);
    for FetchedBatch { bytes: batch, end, is_aborted } in
        fetched_batches(data.records.unwrap_or_default(), &listed)
    {
        next = next.max(end);
        let epoch = batch.get(LEADER_EPOCH..).and_then(|mut it| it.try_get_i32().ok());
        let visited = visit_records(&batch, |record| {
            if !is_aborted && record.offset >= from {
                let headers = || record.headers.iter().copied();
                visible.push(ReadRecord {
                    offset: record.offset,
                    id: id_in(lane, headers()),
                    time_ms: record.time_ms,
                    append_time: record.timestamp_type == TimestampType::LogAppendTime,
                    epoch: epoch.unwrap_or(-1),
                    digest: digest_of([record.key, record.value], headers()),
                });
            }
        });
        visited.map_err(|error| WireError::malformed("Fetch", &error))?;
    }
    Ok((visible, next))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::records::batch::tests::rewritten;

    #[test]
    fn header_that_is_sent_twice_must_be_read_twice() {
        let record = SentRecord { id: 4, key: None, bytes: None, time_ms: 0, digest: 0 };
        let sent = payload("a", &record);
        let merged =
            Payload { headers: sent.headers.clone().into_iter().collect(), ..sent.clone() };
        for (stored, is_intact) in [(sent.clone(), true), (merged, false)] {
            let batch =
                encode_batch(ProducerId::NONE, NO_SEQUENCE, vec![stored], Compression::None);
            let data = PartitionData::default().with_records(batch.ok());
            let (read, _) = decode("a", data, 0).unwrap();
            assert_eq!((read[0].id, read[0].digest == digest(&sent)), (4, is_intact));
        }
    }

    #[test]
    fn repeated_header_changes_the_digest() {
        let header = |name: &'static str| (StrBytes::from_static_str(name), Some(Bytes::from("1")));
        let payload = |names: &[&'static str]| Payload {
            headers: names.iter().copied().map(header).collect(),
            ..Payload::default()
        };
        let records = vec![payload(&["a", "b"])];
        let batch =
            encode_batch(ProducerId::NONE, NO_SEQUENCE, records, Compression::None).unwrap();
        // The batch ends with the name of its last header, a length and the value.
        let repeated = rewritten(batch.to_vec(), batch.len() - 3, b'a');
        let data = PartitionData::default().with_records(Some(repeated.into()));
        let (read, _) = decode("a", data, 0).unwrap();
        assert_eq!(read[0].id, 1);
        assert_ne!(read[0].digest, digest(&payload(&["a"])));
    }
}
