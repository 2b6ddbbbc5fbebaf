//! Parses record batch headers (magic 2), as found in Fetch responses and log segments.

use history::{BatchMark, TxnBatch, TxnBatchKind};

/// Size of the base offset and batch length fields.
pub(crate) const LENGTH_END: usize = 12;
/// Size of the header, from the base offset through the record count.
pub(crate) const HEADER_BYTES: usize = 61;
/// The value of the length field in a batch without records.
const MIN_LENGTH: usize = HEADER_BYTES - LENGTH_END;
const MAGIC: u8 = 2;
/// Position of the low byte of the attributes, and two of its flags.
const ATTRIBUTES: usize = 22;
const TRANSACTIONAL: u8 = 1 << 4;
const CONTROL: u8 = 1 << 5;

/// Parses a 61-byte batch header. Returns the batch's summary and total size in bytes, or `None` if
/// the header is invalid.
pub(crate) fn read_header(bytes: &[u8]) -> Option<(BatchMark, usize)> {
    let header: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
    let number =
        |at: usize| -> Option<u32> { Some(u32::from_be_bytes(*header.get(at..)?.first_chunk()?)) };
    let first = i64::from_be_bytes(*header.first_chunk()?);
    let length = usize::try_from(number(8)?).ok()?;
    let span = number(23)?.cast_signed();
    if length < MIN_LENGTH || header[16] != MAGIC || first < 0 || span < 0 {
        return None;
    }
    let last = first.checked_add(i64::from(span))?;
    let mark = BatchMark { first, last, epoch: number(12)?.cast_signed(), crc: number(17)? };
    Some((mark, length.checked_add(LENGTH_END)?))
}

/// The producer and sequence numbers of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Numbers {
    /// Producer id and epoch.
    pub(crate) producer: (i64, i16),
    /// Base sequence number.
    pub(crate) first: i32,
    /// Last sequence number. Sequence numbers wrap to 0 after `i32::MAX`.
    pub(crate) last: i32,
    /// A transactional producer's epoch bump aborts its transaction, so it excuses no duplicate.
    pub(crate) is_transactional: bool,
}

/// Returns the batch's sequence numbers, or `None` for a non-idempotent or control batch.
pub(crate) fn read_numbers(header: &[u8; HEADER_BYTES]) -> Option<Numbers> {
    let number =
        |at: usize| -> Option<i32> { Some(i32::from_be_bytes(*header.get(at..)?.first_chunk()?)) };
    let (id, epoch) = read_producer(header)?;
    let (first, span) = (number(53)?, number(23)?);
    if id < 0 || first < 0 || header[ATTRIBUTES] & CONTROL != 0 {
        return None;
    }
    let last = (i64::from(first) + i64::from(span)) % (i64::from(i32::MAX) + 1);
    let is_transactional = header[ATTRIBUTES] & TRANSACTIONAL != 0;
    Some(Numbers {
        producer: (id, epoch),
        first,
        last: i32::try_from(last).ok()?,
        is_transactional,
    })
}

fn read_producer(header: &[u8]) -> Option<(i64, i16)> {
    let id = i64::from_be_bytes(*header.get(43..)?.first_chunk()?);
    Some((id, i16::from_be_bytes(*header.get(51..)?.first_chunk()?)))
}

/// Summarizes a complete batch, if it holds transactional records or a transaction marker.
pub(crate) fn read_transactional(batch: &[u8]) -> Option<TxnBatch> {
    let (BatchMark { first, last, .. }, _) = read_header(batch)?;
    let (producer_id, producer_epoch) = read_producer(batch)?;
    let kind = match batch[ATTRIBUTES] & (TRANSACTIONAL | CONTROL) {
        TRANSACTIONAL => TxnBatchKind::Data,
        0 | CONTROL => return None,
        _ => {
            let (records, _) = wire::records::decode_batches(batch.to_vec().into(), first).ok()?;
            // A marker's key is a version and a type, of two bytes each.
            match records.first()?.key.as_deref()? {
                [_, _, 0, 0] => TxnBatchKind::Abort,
                [_, _, 0, 1] => TxnBatchKind::Commit,
                _ => return None,
            }
        }
    };
    Some(TxnBatch { first, last, producer_id, producer_epoch, kind })
}

/// Parses the complete batches in fetched data, ignoring a trailing partial batch.
pub(crate) fn read_batches(mut bytes: &[u8]) -> Vec<BatchMark> {
    let mut batches = Vec::new();
    while let Some((mark, size)) = read_header(bytes) {
        let Some(rest) = bytes.get(size..) else { break };
        batches.push(mark);
        bytes = rest;
    }
    batches
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Encodes a batch with `body` bytes after its header.
    pub(crate) fn batch(mark: BatchMark, body: usize) -> Vec<u8> {
        let mut bytes = vec![0; HEADER_BYTES + body];
        let length = u32::try_from(MIN_LENGTH + body).unwrap();
        bytes[..8].copy_from_slice(&mark.first.to_be_bytes());
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[12..16].copy_from_slice(&mark.epoch.to_be_bytes());
        bytes[16] = MAGIC;
        bytes[17..21].copy_from_slice(&mark.crc.to_be_bytes());
        let span = i32::try_from(mark.last - mark.first).unwrap();
        bytes[23..27].copy_from_slice(&span.to_be_bytes());
        bytes
    }

    pub(crate) const fn mark(first: i64, last: i64, epoch: i32, crc: u32) -> BatchMark {
        BatchMark { first, last, epoch, crc }
    }

    #[test]
    fn trailing_partial_batch_is_ignored() {
        let (a, b) = (mark(3, 5, 1, 77), mark(6, 6, 2, u32::MAX));
        let mut bytes = batch(a, 10);
        bytes.extend(batch(b, 0));
        assert_eq!(read_batches(&bytes), [a, b]);
        bytes.extend(&batch(mark(7, 7, 2, 1), 20)[..70]);
        assert_eq!(read_batches(&bytes), [a, b]);
        bytes.truncate(HEADER_BYTES + 10 + HEADER_BYTES - 1);
        assert_eq!(read_batches(&bytes), [a]);
    }

    #[test]
    fn invalid_header_is_rejected() {
        for (position, byte) in [(0, 0xff), (11, 3), (16, 1), (23, 0xff)] {
            let mut bytes = batch(mark(3, 5, 1, 77), 10);
            bytes[position] = byte;
            assert_eq!(read_header(&bytes), None, "byte {position}");
        }
        assert_eq!(read_header(&[0; HEADER_BYTES]), None);
    }
}
