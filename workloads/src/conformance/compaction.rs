//! Checks that compaction preserves the keys, values, headers and timestamps of retained records.

use std::time::Duration;

use bytes::Bytes;
use cluster::deadline::Deadline;
use kafka_protocol::records::Compression;
use rand::seq::IndexedRandom as _;
use wire::records::Payload;
use wire::{TopicPartition, requests};

use super::attempt::Attempt;
use super::batches::{
    ConsumedRecord, batch, lookup_offset, producer_id, read_to_end, record, single, write,
    write_each, write_first,
};
use super::exchange::{TIMEOUT_MS, WAIT_TIMEOUT, back_off, poll_for};
use super::observation::Abort;
use super::records::CODECS;
use crate::shared::clock::now_ms;

/// Timestamp types. The suite creates one topic for each.
const TIMESTAMP_TYPES: [&str; 2] = ["CreateTime", "LogAppendTime"];
const TOPIC_CONFIGS: [(&str, &str); 8] = [
    ("compression.type", "producer"),
    // A time-based roll would let the cleaner start before the records were first read.
    ("segment.ms", "604800000"),
    ("cleanup.policy", "compact"),
    ("segment.bytes", "3000"),
    ("min.cleanable.dirty.ratio", "0.01"),
    ("min.compaction.lag.ms", "0"),
    ("delete.retention.ms", "0"),
    ("min.insync.replicas", "1"),
];
/// Configs under which only `max.compaction.lag.ms` triggers compaction: no segment fills up, and
/// the dirty ratio is never exceeded.
const MAX_LAG_CONFIGS: [(&str, &str); 6] = [
    ("message.timestamp.type", "CreateTime"),
    ("segment.jitter.ms", "0"),
    ("cleanup.policy", "compact"),
    ("min.cleanable.dirty.ratio", "1.0"),
    ("max.compaction.lag.ms", "1000"),
    ("min.insync.replicas", "1"),
];
/// A record size large enough to roll any non-empty segment. The record and its batch header must
/// still fit in one segment.
const RECORD_BYTES: usize = 2_900;
/// Maximum wait for the log cleaner. Checks are skipped on a broker whose cleaner runs less often.
const CLEANER_TIMEOUT: Duration = Duration::from_secs(3);
const CLEANER_IDLE: &str = "the log cleaner did not run in time";
/// Number of records in the first two batches. Compaction empties the first batch but keeps its
/// header for the producer state.
const RECORDS: i64 = 6;
/// Keys whose original records compaction eventually removes.
const OBSOLETE_KEYS: [&str; 2] = ["gone", "deleted"];

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let mut slowest = Duration::ZERO;
    for time in TIMESTAMP_TYPES {
        let topic = format!("{}-{time}", attempt.name);
        let configs = [&TOPIC_CONFIGS[..], &[("message.timestamp.type", time)]].concat();
        let led = attempt.prepare_small_segment_topic(&topic, 1, &configs).await?;
        let Some(leader) = led.first() else { return Ok(()) };
        let took = compact(attempt, &topic, &leader.address, time == "LogAppendTime").await?;
        slowest = slowest.max(took);
    }
    compact_by_time(attempt, slowest).await
}

/// Checks a compacted log and returns how long the cleaner took to start.
async fn compact(
    attempt: &mut Attempt,
    topic: &str,
    broker: &str,
    uses_append_time: bool,
) -> Result<Duration, Abort> {
    let base_ms = now_ms() - 60_000;
    let records = [
        record(base_ms, [Some("gone"), Some("1")], &[]),
        record(base_ms + 3_000, [Some("stays"), Some("2")], &[("h", Some("x")), ("i", None)]),
        record(base_ms + 9_000, [Some("gone"), Some("3")], &[]),
        record(base_ms + 1_000, [Some("stays, too"), Some("")], &[]),
        record(base_ms + 2_000, [Some("deleted"), None], &[]),
    ];
    let codec = CODECS.choose(&mut attempt.rng).copied().unwrap_or(Compression::None);
    let producer = producer_id(attempt, broker).await?;
    let other = producer_id(attempt, broker).await?;
    let produce_request = |producer, records: &[Payload]| {
        let batch = batch(producer, 0, records, codec)?;
        Ok::<_, Abort>(requests::produce([(topic, vec![(0, batch)])], TIMEOUT_MS))
    };
    write_first(attempt, broker, &produce_request(other, &records[..1])?).await?;
    let main = produce_request(producer, &records)?;
    let check = "produce-second-batch";
    for (code, _) in write(attempt, check, broker, &main).await? {
        attempt.code(check, broker, None, code)?;
    }
    let before = read(attempt, topic, broker).await?;
    for key in ["gone", "full"] {
        fill(attempt, topic, key, broker).await?;
    }
    let check = "preserves-records";
    let deadline = Deadline::after(CLEANER_TIMEOUT);
    while read(attempt, topic, broker).await?.len() == before.len() {
        if deadline.expiry().is_some() {
            return Err(Abort::skipped(check, CLEANER_IDLE));
        }
        back_off(&deadline).await;
    }
    let took = deadline.elapsed().min(CLEANER_TIMEOUT);
    // Read again, because the last read may have overlapped the cleaner's segment swap.
    let after = read(attempt, topic, broker).await?;
    compare(attempt, check, broker, &before, &after);
    let tp = (topic.to_owned(), 0);
    let check = "lookup-after-empty-batch";
    let first = lookup_offset(attempt, check, broker, &tp, base_ms).await?;
    attempt.compare(check, broker, &after.first().map(|entry| entry.offset), &Some(first));
    if uses_append_time {
        // Only the records' append times are later than this timestamp, not their create times.
        let check = "lookup-by-append-time";
        let found = lookup_offset(attempt, check, broker, &tp, base_ms + 30_000).await?;
        attempt.compare(check, broker, &true, &(0..RECORDS).contains(&found));
    }
    let check = "deduplicates-compacted-batch";
    for (code, offset) in write(attempt, check, broker, &main).await? {
        attempt.code(check, broker, None, code)?;
        attempt.compare(check, broker, &1, &offset);
    }
    compact_again(attempt, topic, broker, &before).await?;
    Ok(took)
}

/// Checks the log after a second cleaner pass, which is detected by the removal of the tombstone.
async fn compact_again(
    attempt: &mut Attempt,
    topic: &str,
    broker: &str,
    before: &[ConsumedRecord],
) -> Result<(), Abort> {
    let check = "second-pass-preserves-records";
    let deadline = Deadline::after(CLEANER_TIMEOUT);
    while deadline.expiry().is_none() {
        fill(attempt, topic, "full", broker).await?;
        let after = read(attempt, topic, broker).await?;
        if !after.iter().any(|entry| entry.record.key.as_deref() == Some(b"deleted")) {
            compare(attempt, check, broker, before, &after);
            return Ok(());
        }
        back_off(&deadline).await;
    }
    attempt.skip(check, CLEANER_IDLE);
    Ok(())
}

/// Writes a record that fills a segment.
async fn fill(
    attempt: &mut Attempt,
    topic: &str,
    key: &'static str,
    broker: &str,
) -> Result<(), Abort> {
    let check = "fill-segment";
    let value = Some(Bytes::from(vec![b'x'; RECORD_BYTES]));
    let full = Payload { key: Some(key.into()), value, time_ms: now_ms(), ..Payload::default() };
    for (code, _) in write(attempt, check, broker, &single(topic, full)?).await? {
        attempt.code(check, broker, None, code)?;
    }
    Ok(())
}

/// Checks that retained records are present and unchanged. Obsolete records may still be present.
fn compare(
    attempt: &mut Attempt,
    check: &'static str,
    broker: &str,
    before: &[ConsumedRecord],
    after: &[ConsumedRecord],
) {
    let is_retained = |entry: &&ConsumedRecord| {
        let is_obsolete =
            OBSOLETE_KEYS.iter().any(|key| entry.record.key.as_deref() == Some(key.as_bytes()));
        !is_obsolete || after.iter().any(|other| other.offset == entry.offset)
    };
    let expected: Vec<&ConsumedRecord> = before.iter().filter(is_retained).collect();
    attempt.compare(check, broker, &expected, &after.iter().collect());
}

/// Checks that `max.compaction.lag.ms` triggers compaction (KIP-354). The timeout grows with
/// `took`, the cleaner delay observed on the other topics.
async fn compact_by_time(attempt: &mut Attempt, took: Duration) -> Result<(), Abort> {
    let topic = format!("{}-by-time", attempt.name);
    let led = attempt.prepare_topic(&topic, 1, &MAX_LAG_CONFIGS).await?;
    let Some(leader) = led.first() else { return Ok(()) };
    let (broker, tp): (_, TopicPartition) = (leader.address.as_str(), (topic.clone(), 0));
    let now_ms = now_ms();
    // The third record rolls a segment: it is more than the maximum lag newer than the first,
    // although no two adjacent records are that far apart.
    let records = [("gone", 62_100), ("gone", 61_400), ("other", 60_700), ("last", 60_000)]
        .map(|(key, age_ms)| record(now_ms - age_ms, [Some(key), Some("1")], &[]));
    let check = "max-compaction-lag";
    write_each(attempt, check, broker, &tp, &records).await?;
    let is_compacted =
        async || Ok(read(attempt, &topic, broker).await?.iter().all(|entry| entry.offset > 0));
    let seen = poll_for(WAIT_TIMEOUT + took * 4, check, broker, &true, is_compacted).await?;
    attempt.observe(seen);
    Ok(())
}

/// Returns the remaining records of the first two batches.
async fn read(attempt: &Attempt, topic: &str, broker: &str) -> Result<Vec<ConsumedRecord>, Abort> {
    let check = "fetch-compacted";
    let records = read_to_end(attempt, check, broker, &(topic.to_owned(), 0), 0).await?;
    Ok(records.into_iter().filter(|entry| entry.offset < RECORDS).collect())
}
