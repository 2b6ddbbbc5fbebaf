//! Encodes and decodes record batches (magic 2).

use std::hash::BuildHasher as _;

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::indexmap::map::RawEntryApiV1 as _;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use crate::compression::{compress, decompress};
use crate::error::WireError;

/// A record batch that cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CorruptBatch(anyhow::Error);

/// A producer ID and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerId {
    pub id: i64,
    pub epoch: i16,
}

impl ProducerId {
    /// The ID and epoch of a non-idempotent producer, whose sequence numbers are [`NO_SEQUENCE`].
    pub const NONE: Self = Self { id: -1, epoch: -1 };
}

/// Base sequence of a non-idempotent batch.
pub const NO_SEQUENCE: i32 = -1;

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payload {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    /// Timestamp in epoch milliseconds.
    pub time_ms: i64,
    pub headers: IndexMap<StrBytes, Option<Bytes>>,
}

/// Collects headers in their order. Unlike `collect`, it keeps each one of the same name, so the map
/// can only be iterated over.
pub fn all_headers(
    headers: impl IntoIterator<Item = (StrBytes, Option<Bytes>)>,
) -> IndexMap<StrBytes, Option<Bytes>> {
    let mut map = IndexMap::new();
    for (name, value) in headers {
        let hash = map.hasher().hash_one(&name);
        map.raw_entry_mut_v1().from_hash(hash, |_| false).or_insert(name, value);
    }
    map
}

/// Encodes a record batch whose first offset is 0.
pub fn encode_batch(
    producer: ProducerId,
    base_sequence: i32,
    records: Vec<Payload>,
    compression: Compression,
) -> Result<Bytes, WireError> {
    let records = (0_i32..).zip(records).map(|(delta, record)| Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        timestamp_type: TimestampType::Creation,
        offset: delta.into(),
        sequence: base_sequence.wrapping_add(delta),
        timestamp: record.time_ms,
        key: record.key,
        value: record.value,
        headers: record.headers,
    });
    let records: Vec<Record> = records.collect();
    let options = RecordEncodeOptions { version: 2, compression };
    let mut bytes = BytesMut::new();
    RecordBatchEncoder::encode_with_custom_compression(
        &mut bytes,
        &records,
        &options,
        Some(compress),
    )
    .map_err(|error| WireError::malformed("record batch", &error))?;
    Ok(bytes.freeze())
}

/// Decodes the complete batches in `bytes`. Returns their records and the next offset to fetch,
/// which is at least `from`. Fails if a batch is corrupt.
pub fn decode_batches(mut bytes: Bytes, from: i64) -> Result<(Vec<Record>, i64), CorruptBatch> {
    let (mut records, mut next) = (Vec::new(), from);
    while let Some((mut batch, end)) = split_batch(&mut bytes) {
        let read = RecordBatchDecoder::decode_with_custom_compression(&mut batch, Some(decompress))
            .map_err(CorruptBatch)?;
        records.extend(read.records);
        next = end.max(next);
    }
    Ok((records, next))
}

/// Splits off the first batch and returns it with the offset after it, or `None` if it is
/// incomplete.
pub fn split_batch(bytes: &mut Bytes) -> Option<(Bytes, i64)> {
    // Size of the header fields up to the last one needed here: base offset, length, leader epoch,
    // magic, CRC, attributes and last offset delta.
    const HEADER: usize = 27;
    let mut header = bytes.get(..HEADER)?;
    let base = header.get_i64();
    let length = usize::try_from(header.get_i32()).ok()? + 12;
    header.advance(11);
    let last = base + i64::from(header.get_i32());
    (bytes.len() >= length).then(|| (bytes.split_to(length), last + 1))
}

/// Returns the offset after the last complete batch in `bytes`, or `from` if there is none.
pub fn next_offset(mut bytes: Bytes, from: i64) -> i64 {
    let mut next = from;
    while let Some((_, end)) = split_batch(&mut bytes) {
        next = end.max(next);
    }
    next
}
