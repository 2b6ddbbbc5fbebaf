//! Parses record batches (magic 2) as a consumer sees them.
//!
//! The decoder of `kafka-protocol` merges headers of the same name and ignores `LogAppendTime`, so
//! it would hide some alterations.

use bytes::{Buf as _, Bytes};
use history::record_check::TimestampType;
use kafka_protocol::records::Compression;

use super::codec::ReadRecord;

/// Size of the base offset and batch length fields.
const LENGTH_END: usize = 12;
const MAGIC: u8 = 2;
const CODEC_MASK: i16 = 0b111;
const LOG_APPEND_TIME: i16 = 1 << 3;
const CONTROL: i16 = 1 << 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BatchError {
    /// The CRC does not match, so every client rejects the batch.
    #[error("the CRC of a batch does not match")]
    Damaged,
    /// The CRC matches, but the records cannot be parsed.
    #[error("the records of a batch cannot be parsed")]
    Malformed,
}

/// Iterates over the complete batches in `bytes`, with their base offsets.
pub(crate) fn batches(mut bytes: &[u8]) -> impl Iterator<Item = (i64, &[u8])> {
    std::iter::from_fn(move || {
        let mut header = bytes;
        let (base, length) = (header.try_get_i64().ok()?, header.try_get_u32().ok()?);
        Some((base, bytes.split_off(..LENGTH_END + length as usize)?))
    })
}

/// Calls `visit` with each record of a complete batch. Skips transaction markers.
pub(crate) fn visit_records(
    batch: &[u8],
    visit: impl FnMut(&ReadRecord<'_>),
) -> Result<(), BatchError> {
    let (base, checked) = checked_part(batch).ok_or(BatchError::Damaged)?;
    parse(base, checked, visit).ok_or(BatchError::Malformed)
}

/// Returns the offset and the history's value of each record of a batch, or `None` if the batch
/// cannot be decoded.
pub fn values_in(batch: &[u8]) -> Option<Vec<history::Pair>> {
    let mut pairs = Vec::new();
    visit_records(batch, |it| pairs.extend(it.sequence().map(|value| (it.offset, value)))).ok()?;
    Some(pairs)
}

/// Returns the base offset and the bytes that the CRC covers, if it matches.
fn checked_part(mut batch: &[u8]) -> Option<(i64, &[u8])> {
    let base = batch.try_get_i64().ok()?;
    // The batch length and the partition leader epoch.
    batch.split_off(..8)?;
    let (magic, crc) = (batch.try_get_u8().ok()?, batch.try_get_u32().ok()?);
    (magic == MAGIC && crc == crc32c::crc32c(batch)).then_some((base, batch))
}

fn parse(base: i64, mut bytes: &[u8], mut visit: impl FnMut(&ReadRecord<'_>)) -> Option<()> {
    let (attributes, _last_delta) = (bytes.try_get_i16().ok()?, bytes.try_get_i32().ok()?);
    let (base_ms, max_ms) = (bytes.try_get_i64().ok()?, bytes.try_get_i64().ok()?);
    // The producer ID, producer epoch and base sequence.
    bytes.split_off(..14)?;
    let count = bytes.try_get_u32().ok()?;
    if count == 0 {
        return Some(());
    }
    let codec = match attributes & CODEC_MASK {
        0 => None,
        1 => Some(Compression::Gzip),
        2 => Some(Compression::Snappy),
        3 => Some(Compression::Lz4),
        4 => Some(Compression::Zstd),
        _ => return None,
    };
    let decompress = |codec| wire::decompress(&mut Bytes::copy_from_slice(bytes), codec);
    let decompressed = codec.map(decompress).transpose().ok()?;
    let mut records = decompressed.as_deref().unwrap_or(bytes);
    for _ in 0..count {
        let mut record = sized(&mut records)??;
        let _attributes = record.try_get_u8().ok()?;
        let (delta_ms, offset_delta) = (varint(&mut record)?, varint(&mut record)?);
        let (key, value) = (sized(&mut record)?, sized(&mut record)?);
        let mut headers = Vec::new();
        for _ in 0..varint(&mut record)? {
            headers.push((sized(&mut record)??, sized(&mut record)?));
        }
        if !record.is_empty() {
            return None;
        }
        let (time_ms, timestamp_type) = match attributes & LOG_APPEND_TIME {
            0 => (base_ms.wrapping_add(delta_ms), TimestampType::CreateTime),
            _ => (max_ms, TimestampType::LogAppendTime),
        };
        let offset = base.wrapping_add(offset_delta);
        // A consumer parses a marker too, and fails if it is malformed.
        if attributes & CONTROL == 0 {
            visit(&ReadRecord { offset, key, value, headers, time_ms, timestamp_type });
        }
    }
    records.is_empty().then_some(())
}

/// Reads a zigzag-encoded variable-length integer.
fn varint(bytes: &mut &[u8]) -> Option<i64> {
    let mut bits = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
        }
    }
    None
}

/// Reads bytes after their length. The inner `None` is a null field.
#[allow(clippy::option_option, reason = "a field may be null, and parsing may fail")]
fn sized<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match varint(bytes)? {
        -1 => Some(None),
        length => bytes.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use wire::records::{NO_SEQUENCE, ProducerId, encode_batch};

    use super::super::codec::Encoded;
    use super::super::codec::tests::{encoded, read};
    use super::super::stamp::Body;
    use super::*;

    pub(crate) fn batch_of(records: &[Encoded], codec: Compression) -> Vec<u8> {
        let records = records.iter().cloned().map(Into::into).collect();
        encode_batch(ProducerId::NONE, NO_SEQUENCE, records, codec).unwrap().to_vec()
    }

    /// Changes one byte and restores the CRC.
    pub(crate) fn rewritten(mut batch: Vec<u8>, position: usize, byte: u8) -> Vec<u8> {
        batch[position] = byte;
        let crc = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        batch
    }

    #[test]
    fn records_are_parsed_with_every_codec() {
        use Compression::{Gzip, Lz4, Snappy, Zstd};
        let records = [Body::Null, Body::Empty, Body::Padded(300)].map(encoded);
        for codec in [Compression::None, Gzip, Snappy, Lz4, Zstd] {
            let mut expected =
                (0..).zip(&records).map(|(offset, it)| ReadRecord { offset, ..read(it) });
            let compare =
                |record: &ReadRecord<'_>| assert_eq!(Some(record), expected.next().as_ref());
            visit_records(&batch_of(&records, codec), compare).unwrap();
            assert_eq!(expected.next(), None);
        }
    }

    #[test]
    fn only_a_batch_with_a_matching_crc_is_malformed() {
        let batch = batch_of(&[encoded(Body::Null)], Compression::None);
        assert_eq!(batches(&[&batch[..], &batch[..70]].concat()).count(), 1);
        let mut damaged = batch.clone();
        damaged[60] = 2;
        assert_eq!(visit_records(&damaged, |_| {}), Err(BatchError::Damaged));
        assert_eq!(visit_records(&rewritten(batch, 60, 2), |_| {}), Err(BatchError::Malformed));
    }
}
