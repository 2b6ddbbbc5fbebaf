//! Validates the records of a produce request before they are appended.

use bytes::Bytes;
use kafka_protocol::ResponseError;
use thiserror::Error;

use crate::log::LogSettings;
use crate::log::batch::{Batch, BatchError, batches, check, set_times};
use crate::log::compression::recompressed;
use crate::log::records::{RecordsError, each_outline};

/// Kafka's value for a missing timestamp.
const NO_TIME: i64 = -1;
/// Maximum number of rejected records that are listed. A small batch can have millions.
pub(crate) const MAX_REJECTED_RECORDS: usize = 1_000;

/// The reason produced records were rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ValidationError {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error("no records")]
    Empty,
    /// A batch is too large.
    #[error("batch size {bytes} exceeds max.message.bytes ({most})")]
    TooLarge { bytes: usize, most: usize },
    /// A control batch, a transactional batch without a producer ID, or several batches.
    #[error("{0}")]
    NotAllowed(&'static str),
    /// The header's record count does not match its last offset delta.
    #[error("record count {records} is inconsistent with last offset delta {last_offset_delta}")]
    Counts { records: i32, last_offset_delta: i32 },
    /// The records contradict the header or cannot be decompressed.
    #[error("malformed records: {0}")]
    Records(String),
    /// Individual records are invalid, which fails the whole batch (KIP-467).
    #[error("{} records were rejected; first error: {}", count(records), first_reason(records))]
    Rejected {
        /// True if any record has an invalid timestamp.
        for_time: bool,
        records: Vec<RejectedRecord>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedRecord {
    /// Index of the record in its batch.
    pub index: i32,
    pub reason: String,
}

fn count(records: &[RejectedRecord]) -> String {
    let qualifier = if records.len() < MAX_REJECTED_RECORDS { "" } else { "at least " };
    format!("{qualifier}{}", records.len())
}

fn first_reason(records: &[RejectedRecord]) -> &str {
    records.first().map_or("", |record| &record.reason)
}

impl ValidationError {
    /// Returns the Kafka error code.
    pub(crate) const fn response(&self) -> ResponseError {
        match self {
            Self::Batch(BatchError::Checksum { .. }) | Self::Records(_) => {
                ResponseError::CorruptMessage
            }
            Self::TooLarge { .. } => ResponseError::MessageTooLarge,
            Self::Rejected { for_time: true, .. } => ResponseError::InvalidTimestamp,
            Self::Batch(_)
            | Self::Counts { .. }
            | Self::Empty
            | Self::NotAllowed(_)
            | Self::Rejected { .. } => ResponseError::InvalidRecord,
        }
    }
}

/// Validates that `records` is exactly one v2 batch with a correct CRC and counts, whose size and
/// records satisfy the topic config at `now_ms`. Returns it compressed according to
/// `compression.type` and with the header's timestamps corrected, or the first error.
pub(crate) fn validate_from_producer(
    records: &Bytes,
    settings: &LogSettings,
    now_ms: i64,
) -> Result<(Bytes, Batch), ValidationError> {
    let (batch, max_timestamp) = checked(records, settings, now_ms)?;
    let (records, batch) = with_times(records, batch, max_timestamp)?;
    let most = settings.max_message_bytes;
    let failed = |error| match error {
        RecordsError::Oversized(bytes) => ValidationError::TooLarge { bytes, most },
        error => ValidationError::Records(error.to_string()),
    };
    let again = match settings.compression {
        Some(compression) => recompressed(&records, &batch, compression, most).map_err(failed)?,
        None => None,
    };
    let Some(again) = again else { return Ok((records, batch)) };
    let batch = Batch::header(&again)?;
    Ok((again.into(), batch))
}

/// Corrects the header fields that retention, compaction and lookups by time trust: the largest
/// timestamp, and the delete horizon, which only compaction may set. Copies only a wrong batch.
fn with_times(
    records: &Bytes,
    batch: Batch,
    max_timestamp: i64,
) -> Result<(Bytes, Batch), BatchError> {
    if batch.max_timestamp == max_timestamp && batch.delete_horizon_ms().is_none() {
        return Ok((records.clone(), batch));
    }
    let mut corrected = records.to_vec();
    set_times(&mut corrected, max_timestamp);
    let batch = Batch::header(&corrected)?;
    Ok((corrected.into(), batch))
}

/// Checks the batch against `max.message.bytes`.
fn fits(batch: &Batch, settings: &LogSettings) -> Result<(), ValidationError> {
    let (bytes, most) = (batch.bytes, settings.max_message_bytes);
    if bytes > most { Err(ValidationError::TooLarge { bytes, most }) } else { Ok(()) }
}

/// Returns the header of a valid batch and the largest timestamp of its records.
fn checked(
    records: &Bytes,
    settings: &LogSettings,
    now_ms: i64,
) -> Result<(Batch, i64), ValidationError> {
    let mut found = batches(records);
    let (_, batch) = found.next().ok_or(ValidationError::Empty)??;
    fits(&batch, settings)?;
    if found.next().transpose()?.is_some() {
        // Reject multiple batches: they could have different outcomes, but the response has only
        // one result per partition.
        return Err(ValidationError::NotAllowed("only one batch per partition is allowed"));
    }
    if batch.is_control() {
        return Err(ValidationError::NotAllowed("producers may not write control batches"));
    }
    if batch.is_transactional() && !batch.has_producer() {
        return Err(ValidationError::NotAllowed("a transactional batch requires a producer ID"));
    }
    if batch.count != batch.last_offset_delta.saturating_add(1) || batch.count <= 0 {
        let (records, last_offset_delta) = (batch.count, batch.last_offset_delta);
        return Err(ValidationError::Counts { records, last_offset_delta });
    }
    check(records)?;
    Ok((batch, inside(records, &batch, settings, now_ms)?))
}

/// Validates each record and returns the largest timestamp.
fn inside(
    bytes: &Bytes,
    batch: &Batch,
    settings: &LogSettings,
    now_ms: i64,
) -> Result<i64, ValidationError> {
    let mut max_timestamp = NO_TIME;
    let mut expected = 0;
    let mut are_numbered = true;
    let mut for_time = false;
    let mut rejected = Vec::new();
    each_outline(bytes, batch, |record| {
        if rejected.len() == MAX_REJECTED_RECORDS {
            return;
        }
        are_numbered &= record.offset_delta == i64::from(expected);
        let time = batch.base_timestamp.checked_add(record.timestamp_delta);
        max_timestamp = max_timestamp.max(time.unwrap_or(NO_TIME));
        let reason = if settings.compacts && !record.has_key {
            Some("a compacted topic requires a record key".to_owned())
        } else if batch.codec() != 0 && record.bytes > settings.max_unpacked_bytes {
            let (bytes, most) = (record.bytes, settings.max_unpacked_bytes);
            Some(format!("record size {bytes} exceeds max.decompressed.message.bytes ({most})"))
        } else {
            let reason = timestamp_error(time, batch, settings, now_ms);
            for_time |= reason.is_some();
            reason
        };
        rejected.extend(reason.map(|reason| RejectedRecord { index: expected, reason }));
        expected += 1;
    })
    .map_err(|error| ValidationError::Records(error.to_string()))?;
    if !are_numbered {
        return Err(ValidationError::Records("offset deltas are not consecutive".into()));
    }
    if rejected.is_empty() {
        return Ok(max_timestamp);
    }
    Err(ValidationError::Rejected { for_time, records: rejected })
}

/// Returns the reason a timestamp is invalid. `time` is `None` if it overflows.
fn timestamp_error(
    time: Option<i64>,
    batch: &Batch,
    settings: &LogSettings,
    now_ms: i64,
) -> Option<String> {
    let Some(time) = time else { return Some("the timestamp overflows 64 bits".to_owned()) };
    if settings.log_append_time {
        return None;
    }
    if batch.has_log_append_time() {
        return Some("producers may not set the timestamp type to LogAppendTime".to_owned());
    }
    let (before, after) = (settings.timestamp_before_max_ms, settings.timestamp_after_max_ms);
    let is_off = now_ms.saturating_sub(time) > before || time.saturating_sub(now_ms) > after;
    (time != NO_TIME && is_off).then(|| {
        format!(
            "timestamp {time} is out of range: it must be at most {before} ms before or {after} ms \
         after {now_ms}"
        )
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;
    use proptest::prelude::*;

    use super::*;
    use crate::log::batch::tests::batch;
    use crate::log::records::tests::encoded;

    /// The timestamp of the test records.
    const NOW_MS: i64 = 1_000;

    fn validate(bytes: Vec<u8>) -> Result<i32, ValidationError> {
        let settings = LogSettings { max_message_bytes: 1_000, ..LogSettings::default() };
        validate_from_producer(&Bytes::from(bytes), &settings, NOW_MS).map(|(_, batch)| batch.count)
    }

    /// Recomputes the batch's CRC.
    fn sealed(mut bytes: Vec<u8>) -> Vec<u8> {
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    #[test]
    fn each_kind_of_invalid_batch_gets_its_error() {
        assert_eq!(validate(batch(0, 0, 3)), Ok(3));
        // Regression test: one duplicate among several batches caused the others to be dropped.
        let several = validate([batch(0, 0, 3), batch(0, 0, 2)].concat()).unwrap_err();
        assert_eq!(several.response(), ResponseError::InvalidRecord);
        assert_eq!(validate(Vec::new()), Err(ValidationError::Empty));
        let mut old = batch(0, 0, 1);
        old[16] = 1;
        assert_eq!(validate(old).unwrap_err().response(), ResponseError::InvalidRecord);
        let mut flipped = batch(0, 0, 1);
        flipped[65] ^= 1;
        assert_eq!(validate(flipped).unwrap_err().response(), ResponseError::CorruptMessage);
        let mut control = batch(0, 0, 1);
        control[22] |= 0x20;
        assert!(matches!(validate(sealed(control)), Err(ValidationError::NotAllowed(_))));
        let mut count = batch(0, 0, 2);
        count[60] = 3;
        assert_eq!(validate(sealed(count)).unwrap_err().response(), ResponseError::InvalidRecord);
        let mut delta = batch(0, 0, 2);
        let second = delta.len() - 5;
        delta[second] = 8;
        assert!(matches!(validate(sealed(delta)), Err(ValidationError::Records(_))));
        let cut = batch(0, 0, 2);
        assert!(matches!(validate(cut[..70].to_vec()), Err(ValidationError::Batch(_))));
    }

    #[test]
    fn oversized_batch_is_rejected() {
        let settings = LogSettings { max_message_bytes: 62, ..LogSettings::default() };
        let large = validate_from_producer(&Bytes::from(batch(0, 0, 1)), &settings, NOW_MS);
        assert!(matches!(large, Err(ValidationError::TooLarge { .. })));
    }

    /// Returns the error code and the indexes of the rejected records.
    fn rejected(records: &Bytes, settings: &LogSettings, now_ms: i64) -> (ResponseError, Vec<i32>) {
        let error = validate_from_producer(records, settings, now_ms).unwrap_err();
        let ValidationError::Rejected { records, .. } = &error else { panic!("{error}") };
        (error.response(), records.iter().map(|record| record.index).collect())
    }

    #[test]
    fn rejected_records_are_reported_by_index() {
        let pairs = [Some(vec![1]), None, Some(vec![2]), None].map(|key| (key, None));
        let records = encoded(0, &pairs, Compression::Zstd);
        let settings = LogSettings { compacts: true, ..LogSettings::default() };
        let keyless = rejected(&records, &settings, NOW_MS);
        assert_eq!(keyless, (ResponseError::InvalidRecord, vec![1, 3]));
        // Only the records with a one-byte key exceed this limit.
        let settings = LogSettings { max_unpacked_bytes: 6, ..LogSettings::default() };
        let large = rejected(&records, &settings, NOW_MS);
        assert_eq!(large, (ResponseError::InvalidRecord, vec![0, 2]));
        // The timestamps are 1000 to 1003.
        let settings = LogSettings {
            timestamp_before_max_ms: 100,
            timestamp_after_max_ms: 50,
            ..LogSettings::default()
        };
        let early = rejected(&records, &settings, 1_102);
        assert_eq!(early, (ResponseError::InvalidTimestamp, vec![0, 1]));
        assert_eq!(rejected(&records, &settings, 952).1, [3]);
        assert!(validate_from_producer(&records, &settings, 1_100).is_ok());
        let own = LogSettings { log_append_time: true, ..settings };
        assert!(
            validate_from_producer(&records, &own, 952).is_ok(),
            "LogAppendTime ignores the producer's timestamp"
        );
    }

    #[test]
    fn largest_timestamp_is_taken_from_the_records() {
        let gzip = crate::log::Compressor::named("gzip", |_| 1);
        for (codec, compression) in
            [(Compression::None, None), (Compression::Zstd, None), (Compression::None, gzip)]
        {
            for claimed in [-1, 0, 1_001, i64::MAX] {
                let mut bytes = encoded(0, &vec![(None, None); 3], codec).to_vec();
                bytes[35..43].copy_from_slice(&claimed.to_be_bytes());
                let settings = LogSettings { compression, ..LogSettings::default() };
                let (stored, batch) =
                    validate_from_producer(&sealed(bytes).into(), &settings, NOW_MS).unwrap();
                check(&stored).unwrap();
                assert_eq!((Batch::header(&stored).unwrap(), batch.max_timestamp), (batch, 1_002));
            }
        }
    }

    #[test]
    fn list_of_rejected_records_is_limited() {
        let records = encoded(0, &vec![(None, None); 3 * MAX_REJECTED_RECORDS], Compression::Zstd);
        let settings = LogSettings { compacts: true, ..LogSettings::default() };
        assert_eq!(rejected(&records, &settings, NOW_MS).1.len(), MAX_REJECTED_RECORDS);
    }

    #[test]
    fn correct_batch_is_not_copied() {
        let records = encoded(0, &vec![(None, None); 3], Compression::None);
        let (stored, _) =
            validate_from_producer(&records, &LogSettings::default(), NOW_MS).unwrap();
        assert_eq!(stored.as_ptr(), records.as_ptr());
    }

    /// Compaction would remove the batch's tombstones before `delete.retention.ms`.
    #[test]
    fn delete_horizon_of_a_producer_is_cleared() {
        let mut bytes = batch(0, 0, 1);
        bytes[22] |= 0x40;
        let settings = LogSettings::default();
        let (_, batch) = validate_from_producer(&sealed(bytes).into(), &settings, NOW_MS).unwrap();
        assert_eq!(batch.delete_horizon_ms(), None);
    }

    #[test]
    fn overflowing_timestamp_is_rejected() {
        let mut bytes = encoded(0, &vec![(None, None); 2], Compression::None).to_vec();
        bytes[27..35].copy_from_slice(&i64::MAX.to_be_bytes());
        let settings = LogSettings { timestamp_after_max_ms: i64::MAX, ..LogSettings::default() };
        let found = rejected(&sealed(bytes).into(), &settings, NOW_MS);
        assert_eq!(found, (ResponseError::InvalidTimestamp, vec![1]));
    }

    proptest! {
        #[test]
        fn corrupt_records_do_not_panic(at in 61..80_usize, with: u8, codec in 0..8_u8) {
            let mut bytes = batch(0, 0, 4);
            let at = at.min(bytes.len() - 1);
            bytes[at] = with;
            bytes[22] = codec;
            // Any result is acceptable except a panic.
            let _ = validate(sealed(bytes));
        }
    }
}
