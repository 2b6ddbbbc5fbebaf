//! Parses the lines of `kafka-dump-log` output.
//!
//! Fields are found by name, because their order differs between releases. Up to Kafka 2.1,
//! `--deep-iteration` and `--print-data-log` print records in place of their batches. Messages in
//! the formats before 0.11 are printed the same way.

use history::BatchMark;
use history::broker::{DumpedRecord, RecordKind};

use super::fields::{after, name, number};

/// The epoch of a batch whose dump states none.
pub(super) const NO_EPOCH: i32 = -1;

/// A batch header, or a record that stands for its batch.
#[derive(Clone, Copy)]
pub(crate) struct Batch {
    pub(crate) mark: BatchMark,
    pub(crate) is_valid: bool,
    pub(crate) timestamp_ms: Option<i64>,
    /// The producer's id and epoch, if the batch belongs to a transaction.
    pub(crate) producer: Option<(i64, i16)>,
    pub(crate) is_marker: bool,
    /// True for a compressed message in an old format, which states only its last offset.
    pub(crate) is_wrapper: bool,
}

/// What a dump shows of a record's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Payload<'a> {
    Text(&'a str),
    Null,
    /// The value is not printed, is binary, spans lines, or was rewritten by a decoder.
    Unavailable,
    Marker {
        is_abort: bool,
    },
}

pub(crate) struct Record<'a> {
    pub(crate) offset: i64,
    pub(crate) key: Option<&'a str>,
    pub(crate) payload: Payload<'a>,
}

pub(crate) fn segment_path(line: &str) -> Option<&str> {
    Some(line.trim().strip_prefix("Dumping ")?.trim_start())
}

pub(super) fn starts_like_batch(line: &str) -> bool {
    line.trim_start().starts_with("baseOffset: ")
}

/// Returns the part of `line` before the user's data.
fn header(line: &str) -> &str {
    let end = [" key: ", " payload: "].iter().filter_map(|label| line.find(label)).min();
    &line[..end.unwrap_or(line.len())]
}

pub(super) fn value_size(header: &str) -> Option<i64> {
    [" valueSize: ", " valuesize: ", " payloadsize: "].iter().find_map(|it| number(header, it))
}

pub(crate) fn batch(line: &str) -> Option<Batch> {
    let line = header(line.trim_start());
    let timestamp_ms = number(line, " CreateTime: ").or_else(|| number(line, " LogAppendTime: "));
    let is_true = |label| name(line, label).map(|word| word == "true");
    let is_transactional = is_true(" isTransactional: ") == Some(true);
    let producer = number(line, " producerId: ").zip(number(line, " producerEpoch: "));
    let (mark, is_marker, is_wrapper) = if starts_like_batch(line) {
        let mark = BatchMark {
            first: number(line, "baseOffset: ")?,
            last: number(line, " lastOffset: ")?,
            epoch: number(line, " partitionLeaderEpoch: ")?,
            crc: number(line, " crc: ")?,
        };
        // Before `isControl` was printed, only its lack of a sequence number identifies a marker.
        let lacks_sequence = || is_transactional && number(line, " baseSequence: ") == Some(-1);
        (mark, is_true(" isControl: ").unwrap_or_else(lacks_sequence), false)
    } else {
        let offset = number(line.strip_prefix("offset: ").map(|_| line)?, "offset: ")?;
        let magic: u8 = number(line, " magic: ")?;
        // A record in format 2 has no CRC of its own, so its metadata is used instead.
        let metadata =
            (timestamp_ms, value_size(line), producer, number::<i32>(line, " sequence: "));
        let crc = number(line, " crc: ")
            .unwrap_or_else(|| crc32c::crc32c(format!("{metadata:?}").as_bytes()));
        let codec = name(line, " compresscodec: ").unwrap_or("no").to_ascii_lowercase();
        let mark = BatchMark { first: offset, last: offset, epoch: NO_EPOCH, crc };
        (mark, line.contains(" endTxnMarker: "), magic < 2 && !codec.starts_with("no"))
    };
    let is_valid = !name(line, " isvalid: ")?.starts_with('f');
    let producer = producer.filter(|_| is_transactional);
    Some(Batch { mark, is_valid, timestamp_ms, producer, is_marker, is_wrapper })
}

pub(crate) fn record(line: &str) -> Option<Record<'_>> {
    let line = line.trim_start().trim_start_matches("| ");
    let header = header(line.strip_prefix("offset: ").map(|_| line)?);
    let (offset, size) = (number(header, "offset: ")?, value_size(header)?);
    // The size delimits the value, since a key may contain any text.
    let split = usize::try_from(size).ok().and_then(|size| {
        let (rest, value) = line.split_at_checked(line.len().checked_sub(size)?)?;
        Some((rest.strip_suffix(" payload: ")?, value))
    });
    let payload = match (name(header, " endTxnMarker: "), split) {
        (Some(marker), _) => Payload::Marker { is_abort: marker == "ABORT" },
        (None, Some((_, value))) if !value.contains('\u{fffd}') => Payload::Text(value),
        _ if size <= 0 => Payload::Null,
        _ => Payload::Unavailable,
    };
    let key = after(split.map_or(line, |(rest, _)| rest), " key: ");
    Some(Record { offset, key, payload })
}

/// Returns `None` unless `line` shows a record with its exact key. A key that is binary, spans lines
/// or was rewritten by a decoder is not printed in its stated size.
pub(super) fn keyed_record(line: &str, producer: Option<i64>) -> Option<DumpedRecord> {
    let (Record { offset, payload, .. }, header) = (record(line)?, header(line));
    let kind = match payload {
        Payload::Marker { is_abort: true } => RecordKind::AbortMarker,
        Payload::Marker { is_abort: false } => RecordKind::CommitMarker,
        _ if value_size(header)? < 0 => RecordKind::Tombstone,
        _ => RecordKind::Value,
    };
    let size: i64 = [" keySize: ", " keysize: "].iter().find_map(|it| number(header, it))?;
    let key = match usize::try_from(size) {
        Ok(size) if !matches!(payload, Payload::Marker { .. }) => {
            let (key, rest) =
                line[header.len()..].strip_prefix(" key: ")?.split_at_checked(size)?;
            let is_exact =
                (rest.is_empty() || rest.starts_with(" payload:")) && !key.contains('\u{fffd}');
            Some(is_exact.then(|| key.to_owned())?)
        }
        _ => None,
    };
    Some(DumpedRecord { offset, kind, key, producer })
}
