//! Helpers for producing and fetching records with keys, values, headers and timestamps.

use bytes::{Buf as _, Bytes};
use history::conformance::Outcome;
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{Compression, Record, TimestampType};
use wire::records::{
    CorruptBatch, NO_SEQUENCE, Payload, ProducerId, decode_batches, encode_batch, split_batch,
};
use wire::requests::MAX_TIMESTAMP;
use wire::{TopicPartition, requests, versions};

use super::attempt::Attempt;
use super::exchange::{TIMEOUT_MS, retry};
use super::observation::{Abort, require_success};

const FETCH_BYTES: i32 = 4 << 20;
/// Byte position of `maxTimestamp` in a record batch.
const MAX_TIMESTAMP_POSITION: usize = 35;

/// Builds a record. `time_ms` is in epoch milliseconds.
pub(crate) fn record(
    time_ms: i64,
    [key, value]: [Option<&'static str>; 2],
    headers: &[(&'static str, Option<&'static str>)],
) -> Payload {
    let headers = headers
        .iter()
        .map(|(name, value)| (StrBytes::from_static_str(name), value.map(Bytes::from)));
    Payload {
        key: key.map(Bytes::from),
        value: value.map(Bytes::from),
        time_ms,
        headers: headers.collect::<IndexMap<_, _>>(),
    }
}

/// Obtains a new producer ID.
pub(crate) async fn producer_id(attempt: &mut Attempt, broker: &str) -> Result<ProducerId, Abort> {
    let check = "init-producer-id";
    // A broker returns COORDINATOR_LOAD_IN_PROGRESS while it fetches the next block of ids.
    let given = retry(async || {
        let given = attempt
            .send(check, broker, versions::INIT_PRODUCER_ID, &requests::init_producer_id())
            .await?;
        require_success(check, broker, given.error_code).map(|()| given)
    })
    .await?;
    attempt.code(check, broker, None, given.error_code)?;
    Ok(ProducerId { id: given.producer_id.0, epoch: given.producer_epoch })
}

/// Encodes a record batch.
pub(crate) fn batch(
    producer: ProducerId,
    sequence: i32,
    records: &[Payload],
    codec: Compression,
) -> Result<Bytes, Abort> {
    let batch = encode_batch(producer, sequence, records.to_vec(), codec);
    batch.map_err(|error| Abort::new("encode-batch", "", Outcome::Transport(error.to_string())))
}

/// Builds a non-idempotent Produce request with one record for partition 0.
pub(crate) fn single(topic: &str, record: Payload) -> Result<ProduceRequest, Abort> {
    single_to(topic, 0, record)
}

/// Like [`single`], for a given partition.
pub(crate) fn single_to(
    topic: &str,
    partition: i32,
    record: Payload,
) -> Result<ProduceRequest, Abort> {
    let batch = batch(ProducerId::NONE, NO_SEQUENCE, &[record], Compression::None)?;
    Ok(requests::produce([(topic, vec![(partition, batch)])], TIMEOUT_MS))
}

/// Sends a Produce request. Returns the error code and base offset of each partition.
pub(crate) async fn write(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
    request: &ProduceRequest,
) -> Result<Vec<(i16, i64)>, Abort> {
    let response = attempt.send(check, broker, versions::PRODUCE, request).await?;
    let mut results: Vec<_> =
        response.responses.iter().flat_map(|topic| &topic.partition_responses).collect();
    results.sort_by_key(|entry| entry.index);
    Ok(results.iter().map(|entry| (entry.error_code, entry.base_offset)).collect())
}

/// Writes a partition's first batch. A retry could append it twice, so any error aborts.
pub(crate) async fn write_first(
    attempt: &mut Attempt,
    broker: &str,
    request: &ProduceRequest,
) -> Result<(), Abort> {
    let check = "produce-first-batch";
    let Some((code, offset)) = write(attempt, check, broker, request).await?.pop() else {
        return Err(Abort::malformed(check, broker, "the partition is missing"));
    };
    attempt.code(check, broker, None, code)?;
    attempt.compare(check, broker, &0, &offset);
    Ok(())
}

/// Produces each record in a separate batch to an empty partition.
pub(crate) async fn write_each(
    attempt: &mut Attempt,
    check: &'static str,
    broker: &str,
    tp: &TopicPartition,
    records: &[Payload],
) -> Result<(), Abort> {
    for (number, record) in records.iter().enumerate() {
        let request = single_to(&tp.0, tp.1, record.clone())?;
        if number == 0 {
            write_first(attempt, broker, &request).await?;
            continue;
        }
        for (code, _) in write(attempt, check, broker, &request).await? {
            attempt.code(check, broker, None, code)?;
        }
    }
    Ok(())
}

/// A record as a consumer sees it.
#[derive(Debug, PartialEq)]
pub(crate) struct ConsumedRecord {
    pub(crate) offset: i64,
    pub(crate) record: Payload,
}

/// Returns the expected result of reading from offset `from`, for a log that holds `records` from
/// offset 0.
pub(crate) fn written(records: &[Payload], from: i64) -> Vec<ConsumedRecord> {
    let all = (0..).zip(records).filter(|(offset, _)| *offset >= from);
    all.map(|(offset, record)| ConsumedRecord { offset, record: record.clone() }).collect()
}

/// Converts fetched records, dropping those below offset `from`.
pub(crate) fn consumed(records: Vec<Record>, from: i64) -> Vec<ConsumedRecord> {
    let served = records.into_iter().filter(|record| record.offset >= from);
    let seen = served.map(|record| ConsumedRecord {
        offset: record.offset,
        record: Payload {
            key: record.key,
            value: record.value,
            time_ms: record.timestamp,
            headers: record.headers,
        },
    });
    seen.collect()
}

/// Fetches one partition and returns its error code and records.
pub(crate) async fn fetched(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
    request: &FetchRequest,
) -> Result<(i16, Vec<Record>), Abort> {
    let data = fetch_partition(attempt, check, broker, request).await?;
    let (records, _) = decode_records(data.records.unwrap_or_default(), 0)
        .map_err(|error| Abort::malformed(check, broker, error))?;
    Ok((data.error_code, records))
}

/// Reads a partition from `from` to its high watermark. One Fetch returns at most one segment.
pub(crate) async fn read_to_end(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
    tp: &TopicPartition,
    from: i64,
) -> Result<Vec<ConsumedRecord>, Abort> {
    let (mut all, mut offset) = (Vec::new(), from);
    loop {
        let request = requests::fetch_from(&[(tp.clone(), offset)], FETCH_BYTES);
        let data = fetch_partition(attempt, check, broker, &request).await?;
        require_success(check, broker, data.error_code)?;
        // Advance by batch, because compaction can leave batches without records.
        let (records, next) = decode_records(data.records.unwrap_or_default(), offset)
            .map_err(|error| Abort::malformed(check, broker, error))?;
        all.extend(consumed(records, offset));
        if next == offset {
            return Ok(all);
        }
        offset = next;
    }
}

/// Decodes records as a consumer sees them, and returns the next offset to fetch.
///
/// Under `LogAppendTime` every record has the batch's `maxTimestamp`. The per-record timestamps
/// are meaningless, and Kafka's log cleaner overwrites them.
pub(crate) fn decode_records(
    mut bytes: Bytes,
    from: i64,
) -> Result<(Vec<Record>, i64), CorruptBatch> {
    let (mut all, mut next) = (Vec::new(), from);
    while let Some((batch, end)) = split_batch(&mut bytes) {
        let (records, _) = decode_batches(batch.clone(), from)?;
        for mut record in records {
            if matches!(record.timestamp_type, TimestampType::LogAppend) {
                record.timestamp = batch.slice(MAX_TIMESTAMP_POSITION..).get_i64();
            }
            all.push(record);
        }
        next = next.max(end);
    }
    Ok((all, next))
}

async fn fetch_partition(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
    request: &FetchRequest,
) -> Result<PartitionData, Abort> {
    let response = attempt.send(check, broker, versions::FETCH, request).await?;
    require_success(check, broker, response.error_code)?;
    let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
    partitions.next().ok_or_else(|| Abort::malformed(check, broker, "the partition is missing"))
}

/// Returns the `ListOffsets` result for a timestamp or sentinel.
pub(crate) async fn lookup_offset(
    attempt: &mut Attempt,
    check: &'static str,
    broker: &str,
    tp: &TopicPartition,
    time_ms: i64,
) -> Result<i64, Abort> {
    // The max-timestamp lookup requires version 7.
    let versions = if time_ms == MAX_TIMESTAMP { 7..=9 } else { versions::LIST_OFFSETS };
    let response =
        attempt.send(check, broker, versions, &requests::list_offset(tp, time_ms)).await?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let Some(found) = partitions.next() else {
        return Err(Abort::malformed(check, broker, "the partition is missing"));
    };
    attempt.code(check, broker, None, found.error_code)?;
    Ok(found.offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_append_time_overrides_record_timestamps() {
        let timestamps = |bytes: Bytes| {
            let (records, _) = decode_records(bytes, 0).unwrap();
            records.iter().map(|entry| entry.timestamp).collect::<Vec<_>>()
        };
        let records = [5, 9].map(|time_ms| record(time_ms, [None, None], &[]));
        let created =
            batch(ProducerId { id: 1, epoch: 0 }, 0, &records, Compression::None).unwrap();
        // Set the timestamp type in the attributes, then update the CRC that covers them.
        let mut appended = created.to_vec();
        appended[22] |= 1 << 3;
        let crc = crc32c::crc32c(&appended[21..]);
        appended[17..21].copy_from_slice(&crc.to_be_bytes());
        assert_eq!(timestamps(created), [5, 9]);
        assert_eq!(timestamps(appended.into()), [9, 9]);
    }
}
