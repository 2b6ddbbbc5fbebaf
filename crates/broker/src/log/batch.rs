//! Parses and edits v2 record batches in their wire format.

use bytes::BufMut as _;
use replication::types::{LeaderEpoch, Offset};
use thiserror::Error;

pub const HEADER_BYTES: usize = 61;
/// Size of the base offset and length fields, which the length excludes.
pub(crate) const OVERHEAD_BYTES: usize = 12;
/// Position of the first byte covered by the CRC.
const CRC_COVERS_FROM: usize = 21;
/// Set if the base timestamp holds the delete horizon for tombstones (KIP-534).
const DELETE_HORIZON: i16 = 0x40;
pub(super) const CONTROL: i16 = 0x20;
pub(super) const TRANSACTIONAL: i16 = 0x10;
const LOG_APPEND_TIME: i16 = 0x08;
const CODEC: i16 = 0x07;

/// A malformed record batch.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BatchError {
    /// The input is truncated.
    #[error("truncated batch: expected {needed} bytes, found {found}")]
    Cut { needed: usize, found: usize },
    /// The format is not v2.
    #[error("unsupported record batch magic {0}, expected 2")]
    Magic(i8),
    #[error("invalid batch length {0}")]
    Length(i32),
    #[error("CRC mismatch: stored {found:08x}, computed {computed:08x}")]
    Checksum {
        /// CRC stored in the header.
        found: u32,
        computed: u32,
    },
    /// Counts in the header contradict each other.
    #[error("{0}")]
    Inconsistent(String),
}

/// The header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    pub base_offset: Offset,
    /// Total size, including the header.
    pub bytes: usize,
    /// The leader epoch in which it was appended.
    pub leader_epoch: LeaderEpoch,
    /// CRC-32C of everything after this field.
    pub crc: u32,
    /// Compression codec, timestamp type and flags.
    pub attributes: i16,
    pub last_offset_delta: i32,
    /// Timestamp of the first record, or the delete horizon if that flag is set.
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    /// -1 if the producer is not idempotent.
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// Sequence number of the first record.
    pub base_sequence: i32,
    pub count: i32,
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

impl Batch {
    /// Parses the header at the start of `bytes`, which need not contain the whole batch.
    pub fn header(bytes: &[u8]) -> Result<Self, BatchError> {
        Self::parse(bytes)
            .unwrap_or(Err(BatchError::Cut { needed: HEADER_BYTES, found: bytes.len() }))
    }

    fn parse(bytes: &[u8]) -> Option<Result<Self, BatchError>> {
        let length = i32::from_be_bytes(array(bytes, 8)?);
        let magic = i8::from_be_bytes(array(bytes, 16)?);
        if magic != 2 {
            return Some(Err(BatchError::Magic(magic)));
        }
        let total = usize::try_from(length).ok().map(|length| length + OVERHEAD_BYTES);
        let Some(total) = total.filter(|total| *total >= HEADER_BYTES) else {
            return Some(Err(BatchError::Length(length)));
        };
        let batch = Self {
            base_offset: Offset(i64::from_be_bytes(array(bytes, 0)?)),
            bytes: total,
            leader_epoch: LeaderEpoch(i32::from_be_bytes(array(bytes, 12)?)),
            crc: u32::from_be_bytes(array(bytes, 17)?),
            attributes: i16::from_be_bytes(array(bytes, 21)?),
            last_offset_delta: i32::from_be_bytes(array(bytes, 23)?),
            base_timestamp: i64::from_be_bytes(array(bytes, 27)?),
            max_timestamp: i64::from_be_bytes(array(bytes, 35)?),
            producer_id: i64::from_be_bytes(array(bytes, 43)?),
            producer_epoch: i16::from_be_bytes(array(bytes, 51)?),
            base_sequence: i32::from_be_bytes(array(bytes, 53)?),
            count: i32::from_be_bytes(array(bytes, 57)?),
        };
        if batch.last_offset_delta < 0 || batch.base_offset < Offset::ZERO {
            return Some(Err(BatchError::Inconsistent(format!(
                "invalid base offset {} or last offset delta {}",
                batch.base_offset, batch.last_offset_delta
            ))));
        }
        Some(Ok(batch))
    }

    pub(crate) fn last_offset(&self) -> Offset {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// The offset after its last record.
    pub(crate) fn next_offset(&self) -> Offset {
        self.last_offset() + 1
    }

    /// Returns the compression codec, or 0 if uncompressed.
    pub const fn codec(&self) -> i16 {
        self.attributes & CODEC
    }

    pub(crate) const fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    pub(crate) const fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    pub(crate) const fn has_log_append_time(&self) -> bool {
        self.attributes & LOG_APPEND_TIME != 0
    }

    /// Returns when the batch's tombstones may be removed, in epoch ms. `None` until compaction has
    /// found a tombstone in it.
    pub(crate) const fn delete_horizon_ms(&self) -> Option<i64> {
        if self.attributes & DELETE_HORIZON == 0 { None } else { Some(self.base_timestamp) }
    }

    /// Returns true if an idempotent producer wrote the batch.
    pub(crate) const fn has_producer(&self) -> bool {
        self.producer_id >= 0
    }
}

/// Verifies the CRC of a complete batch.
pub fn check(bytes: &[u8]) -> Result<(), BatchError> {
    let batch = Batch::header(bytes)?;
    let covered = bytes
        .get(CRC_COVERS_FROM..batch.bytes)
        .ok_or(BatchError::Cut { needed: batch.bytes, found: bytes.len() })?;
    let computed = crc32c::crc32c(covered);
    if computed == batch.crc {
        return Ok(());
    }
    Err(BatchError::Checksum { found: batch.crc, computed })
}

/// The number of leading bytes that [`place`] can change.
pub(super) const PLACED_BYTES: usize = 16;

/// Sets the base offset and leader epoch. The CRC covers neither.
pub fn place(bytes: &mut [u8], base_offset: Offset, leader_epoch: LeaderEpoch) {
    if let Some(field) = bytes.get_mut(0..8) {
        field.copy_from_slice(&base_offset.0.to_be_bytes());
    }
    if let Some(field) = bytes.get_mut(12..16) {
        field.copy_from_slice(&leader_epoch.0.to_be_bytes());
    }
}

/// Sets the log append time (`message.timestamp.type=LogAppendTime`) and recomputes the CRC.
pub fn stamp(bytes: &mut [u8], now_ms: i64) {
    let Ok(batch) = Batch::header(bytes) else { return };
    put_times(bytes, &batch, batch.attributes | LOG_APPEND_TIME, now_ms);
}

/// Sets the largest timestamp, clears the delete horizon and recomputes the CRC.
pub(super) fn set_times(bytes: &mut [u8], max_timestamp: i64) {
    let Ok(batch) = Batch::header(bytes) else { return };
    put_times(bytes, &batch, batch.attributes & !DELETE_HORIZON, max_timestamp);
}

fn put_times(bytes: &mut [u8], batch: &Batch, attributes: i16, max_timestamp: i64) {
    if let Some(field) = bytes.get_mut(21..23) {
        field.copy_from_slice(&attributes.to_be_bytes());
    }
    if let Some(field) = bytes.get_mut(35..43) {
        field.copy_from_slice(&max_timestamp.to_be_bytes());
    }
    if let Some(whole) = bytes.get_mut(..batch.bytes) {
        checksum(whole);
    }
}

/// Header fields that depend on the batch's records.
#[derive(Clone, Copy, Debug)]
pub(super) struct Contents {
    pub(super) codec: i16,
    pub(super) count: i32,
    pub(super) max_timestamp: i64,
    /// The new delete horizon, or `None` to leave it unchanged.
    pub(super) delete_horizon_ms: Option<i64>,
}

/// Encodes the header of a batch at offset 0. The caller appends the records and calls [`reseal`].
pub(super) fn unsealed_header(
    attributes: i16,
    count: i32,
    timestamp_ms: i64,
    (producer_id, producer_epoch, base_sequence): (i64, i16, i32),
) -> Vec<u8> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.put_i64(0); // base offset
    header.put_i32(i32::MAX); // length, set by `reseal`
    header.put_i32(-1); // leader epoch
    header.put_u8(2); // magic
    header.put_u32(0); // CRC, set by `reseal`
    header.put_i16(attributes);
    header.put_i32(count - 1); // last offset delta
    header.put_i64(timestamp_ms); // base timestamp
    header.put_i64(timestamp_ms); // max timestamp
    header.put_i64(producer_id);
    header.put_i16(producer_epoch);
    header.put_i32(base_sequence);
    header.put_i32(count);
    header
}

/// Updates the header, including length and CRC, after the records have changed.
pub(super) fn reseal(bytes: &mut [u8], now: Contents) {
    let Ok(batch) = Batch::header(bytes) else { return };
    let length = i32::try_from(bytes.len() - OVERHEAD_BYTES).unwrap_or(i32::MAX);
    let mut attributes = (batch.attributes & !CODEC) | now.codec;
    let mut base_timestamp = batch.base_timestamp;
    if let Some(horizon_ms) = now.delete_horizon_ms {
        attributes |= DELETE_HORIZON;
        base_timestamp = horizon_ms;
    }
    let mut put = |at: usize, value: &[u8]| {
        if let Some(field) = bytes.get_mut(at..at + value.len()) {
            field.copy_from_slice(value);
        }
    };
    put(8, &length.to_be_bytes());
    put(21, &attributes.to_be_bytes());
    put(27, &base_timestamp.to_be_bytes());
    put(35, &now.max_timestamp.to_be_bytes());
    put(57, &now.count.to_be_bytes());
    checksum(bytes);
}

/// Flips a bit in the last record's value and recomputes the batch's CRC. The record must have no
/// headers, so that its value ends one byte before the batch does.
pub fn corrupt(bytes: &mut [u8]) {
    if let Some(last) = bytes.len().checked_sub(2).and_then(|at| bytes.get_mut(at)) {
        *last ^= 1;
    }
    checksum(bytes);
}

fn checksum(bytes: &mut [u8]) {
    let crc = crc32c::crc32c(bytes.get(CRC_COVERS_FROM..).unwrap_or_default());
    if let Some(field) = bytes.get_mut(17..21) {
        field.copy_from_slice(&crc.to_be_bytes());
    }
}

/// Iterates over the position and header of each batch. Ends with an error at the first malformed
/// or truncated one.
pub fn batches(bytes: &[u8]) -> impl Iterator<Item = Result<(usize, Batch), BatchError>> {
    let mut at = 0;
    let mut failed = false;
    std::iter::from_fn(move || {
        if failed || at >= bytes.len() {
            return None;
        }
        let rest = &bytes[at..];
        let batch = Batch::header(rest).and_then(|batch| {
            if batch.bytes <= rest.len() {
                Ok(batch)
            } else {
                Err(BatchError::Cut { needed: batch.bytes, found: rest.len() })
            }
        });
        Some(match batch {
            Ok(batch) => {
                let begin = at;
                at += batch.bytes;
                Ok((begin, batch))
            }
            Err(error) => {
                failed = true;
                Err(error)
            }
        })
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::log::ProducerEpoch;

    /// A batch of `count` empty-keyed records with one-byte values, without a producer.
    pub(crate) fn batch(base_offset: i64, epoch: i32, count: i32) -> Vec<u8> {
        from_producer(base_offset, epoch, count, -1, -1, -1)
    }

    /// A transactional batch of one record with a one-byte key.
    pub(crate) fn transactional(producer: ProducerEpoch, sequence: i32, key: u8) -> Bytes {
        let mut bytes = from_producer(0, 0, 1, producer.id, producer.epoch, sequence);
        bytes[21..23].copy_from_slice(&TRANSACTIONAL.to_be_bytes());
        bytes.truncate(HEADER_BYTES);
        bytes.extend([16, 0, 0, 0, 2, key, 2, b'v', 0]);
        let contents =
            Contents { codec: 0, count: 1, max_timestamp: 1_000, delete_horizon_ms: None };
        reseal(&mut bytes, contents);
        bytes.into()
    }

    /// Like [`batch`], for an idempotent producer.
    pub(crate) fn from_producer(
        base_offset: i64,
        epoch: i32,
        count: i32,
        producer_id: i64,
        producer_epoch: i16,
        base_sequence: i32,
    ) -> Vec<u8> {
        let mut records = Vec::new();
        for delta in 0..count {
            // length, attributes, timestamp delta, offset delta, no key, one byte, no headers
            let zigzag = u8::try_from(delta * 2).unwrap();
            let body = [0, 0, zigzag, 1, 2, b'v', 0];
            records.push(u8::try_from(body.len() * 2).unwrap());
            records.extend(body);
        }
        let mut bytes = Vec::new();
        bytes.extend(base_offset.to_be_bytes());
        bytes.extend(i32::try_from(HEADER_BYTES - 12 + records.len()).unwrap().to_be_bytes());
        bytes.extend(epoch.to_be_bytes());
        bytes.push(2);
        bytes.extend([0; 4]);
        bytes.extend(0_i16.to_be_bytes());
        bytes.extend((count - 1).to_be_bytes());
        bytes.extend(1_000_i64.to_be_bytes());
        bytes.extend((1_000 + base_offset).to_be_bytes());
        bytes.extend(producer_id.to_be_bytes());
        bytes.extend(producer_epoch.to_be_bytes());
        bytes.extend(base_sequence.to_be_bytes());
        bytes.extend(count.to_be_bytes());
        bytes.extend(records);
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    #[test]
    fn setting_offset_epoch_and_timestamp_keeps_crc_valid() {
        let mut bytes = batch(7, 3, 5);
        check(&bytes).unwrap();
        place(&mut bytes, Offset(100), LeaderEpoch(9));
        check(&bytes).unwrap();
        let header = Batch::header(&bytes).unwrap();
        assert_eq!((header.base_offset, header.last_offset()), (Offset(100), Offset(104)));
        assert_eq!((header.leader_epoch, header.count), (LeaderEpoch(9), 5));
        stamp(&mut bytes, 77);
        check(&bytes).unwrap();
        assert_eq!(Batch::header(&bytes).unwrap().max_timestamp, 77);
    }

    #[test]
    fn flipped_bit_fails_crc_check() {
        let mut bytes = batch(0, 0, 2);
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        assert!(matches!(check(&bytes), Err(BatchError::Checksum { .. })));
    }

    proptest! {
        #[test]
        fn iterating_over_arbitrary_bytes_does_not_panic(bytes: Vec<u8>) {
            let walked: usize = batches(&bytes).flatten().map(|(_, batch)| batch.bytes).sum();
            prop_assert!(walked <= bytes.len());
        }

        #[test]
        fn iterating_over_mutated_batches_does_not_panic(at in 0..61_usize, with: u8) {
            let mut bytes = [batch(0, 0, 2), batch(2, 0, 3)].concat();
            bytes[at] = with;
            let walked: usize = batches(&bytes).flatten().map(|(_, batch)| batch.bytes).sum();
            prop_assert!(walked <= bytes.len());
        }
    }
}
