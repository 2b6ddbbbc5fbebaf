//! Encodes a lane's records, and decodes Fetch responses as a consumer does.

use bytes::{Buf as _, Bytes};
use history::lane::{Batch, Codec, ReadRecord, RecordShape, SentRecord};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{Compression, TimestampType};
use wire::WireError;
use wire::records::{NO_SEQUENCE, Payload, ProducerId, decode_batches, encode_batch};
use wire::{FetchedBatch, fetched_batches};

/// Byte positions in a batch header.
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

/// The ID is in a header, because a tombstone has no value.
fn payload(lane: &str, record: &SentRecord) -> Payload {
    let id = record.id.to_string();
    Payload {
        key: record.key.map(|length| vec![b'k'; length.into()].into()),
        value: record.bytes.map(|length| id.bytes().cycle().take(length.into()).collect()),
        time_ms: record.time_ms,
        headers: [(StrBytes::from(lane.to_owned()), Some(Bytes::from(id)))].into_iter().collect(),
    }
}

/// Returns zero if the record has no ID of this lane.
pub(super) fn record_id(lane: &str, payload: &Payload) -> u32 {
    let header = payload.headers.iter().find(|(name, _)| name.as_str() == lane);
    header.and_then(|(_, id)| std::str::from_utf8(id.as_ref()?).ok()?.parse().ok()).unwrap_or(0)
}

pub(super) fn digest(payload: &Payload) -> u32 {
    let headers = payload.headers.iter();
    let headers = headers.flat_map(|(name, value)| [Some(name.as_bytes()), value.as_deref()]);
    let fields = [payload.key.as_deref(), payload.value.as_deref()].into_iter().chain(headers);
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
        let max_time_ms = batch.get(MAX_TIMESTAMP..).and_then(|mut it| it.try_get_i64().ok());
        let (records, _) =
            decode_batches(batch, from).map_err(|error| WireError::malformed("Fetch", &error))?;
        for record in records {
            if record.control || is_aborted || record.offset < from {
                continue;
            }
            let append_time = record.timestamp_type == TimestampType::LogAppend;
            let time_ms = max_time_ms.filter(|_| append_time).unwrap_or(record.timestamp);
            let payload =
                Payload { key: record.key, value: record.value, time_ms, headers: record.headers };
            visible.push(ReadRecord {
                offset: record.offset,
                id: record_id(lane, &payload),
                time_ms,
                append_time,
                epoch: record.partition_leader_epoch,
                digest: digest(&payload),
            });
        }
    }
    Ok((visible, next))
}
