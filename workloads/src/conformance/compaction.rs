//! Checks that compaction preserves the keys, values, headers and timestamps of retained records.

use std::time::Duration;

use bytes::Bytes;
use cluster::deadline::Deadline;
use kafka_protocol::records::Compression;
use rand::seq::IndexedRandom as _;

use super::attempt::Attempt;
use super::batches::{
    Seen, batch, found, producer_id, read_to_end, record, single, write, write_each, write_first,
};
use super::exchange::{TIMEOUT_MS, WAIT_TIMEOUT, back_off, poll_for};
use super::observation::Abort;
use super::records::OF_PRODUCER;
use crate::protocol::brokers::TopicPartition;
use crate::protocol::messages::{Payload, now_ms, produce_batches};

/// Timestamp types. The suite creates one topic for each.
const TIMES: [&str; 2] = ["CreateTime", "LogAppendTime"];
const SETTINGS: [(&str, &str); 8] = [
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
const BY_TIME: [(&str, &str); 6] = [
    ("message.timestamp.type", "CreateTime"),
    ("segment.jitter.ms", "0"),
    ("cleanup.policy", "compact"),
    ("min.cleanable.dirty.ratio", "1.0"),
    ("max.compaction.lag.ms", "1000"),
    ("min.insync.replicas", "1"),
];
/// Large enough to roll any non-empty segment. With its batch header it must fit in one.
const RECORD_BYTES: usize = 2_900;
/// Checks are skipped on a broker whose cleaner runs less often.
const CLEANER_TIMEOUT: Duration = Duration::from_secs(3);
const CLEANER_IDLE: &str = "the log cleaner did not run in time";
/// Number of records in the first two batches. Compaction empties the first batch but keeps its
/// header for the producer state.
const RECORDS: i64 = 6;
/// Keys whose original records compaction eventually removes.
const GOING: [&str; 2] = ["gone", "deleted"];

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let mut slowest = Duration::ZERO;
    for time in TIMES {
        let topic = format!("{}-{time}", attempt.name);
        let settings = [&SETTINGS[..], &[("message.timestamp.type", time)]].concat();
        let led = attempt.make_topic_of_small_segments(&topic, 1, &settings).await?;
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
    by: &str,
    has_logs_time: bool,
) -> Result<Duration, Abort> {
    let base_ms = now_ms() - 60_000;
    let records = [
        record(base_ms, [Some("gone"), Some("1")], &[]),
        record(base_ms + 3_000, [Some("stays"), Some("2")], &[("h", Some("x")), ("i", None)]),
        record(base_ms + 9_000, [Some("gone"), Some("3")], &[]),
        record(base_ms + 1_000, [Some("stays, too"), Some("")], &[]),
        record(base_ms + 2_000, [Some("deleted"), None], &[]),
    ];
    let codec = OF_PRODUCER.choose(&mut attempt.rng).copied().unwrap_or(Compression::None);
    let producer = producer_id(attempt, by).await?;
    let other = producer_id(attempt, by).await?;
    let one = |producer, records: &[Payload]| {
        let batch = batch(producer, 0, records, codec)?;
        Ok::<_, Abort>(produce_batches([(topic, vec![(0, batch)])], TIMEOUT_MS))
    };
    write_first(attempt, by, &one(other, &records[..1])?).await?;
    let main = one(producer, &records)?;
    let check = "produce-second-batch";
    for (code, _) in write(attempt, check, by, &main).await? {
        attempt.code(check, by, None, code)?;
    }
    let before = read(attempt, topic, by).await?;
    for key in ["gone", "full"] {
        fill(attempt, (topic, key), by).await?;
    }
    let check = "preserves-records";
    let deadline = Deadline::after(CLEANER_TIMEOUT);
    while read(attempt, topic, by).await?.len() == before.len() {
        if deadline.expiry().is_some() {
            return Err(Abort::skipped(check, CLEANER_IDLE));
        }
        back_off(&deadline).await;
    }
    let took = deadline.elapsed().min(CLEANER_TIMEOUT);
    // The last read may have overlapped the cleaner's segment swap.
    let after = read(attempt, topic, by).await?;
    compare(attempt, check, by, (&before, &after));
    let place = (topic.to_owned(), 0);
    let check = "lookup-after-empty-batch";
    let first = found(attempt, check, by, (&place, base_ms)).await?;
    attempt.compare(check, by, &after.first().map(|one| one.offset), &Some(first));
    if has_logs_time {
        // Only the records' append times are later than this timestamp, not their create times.
        let check = "lookup-by-append-time";
        let found = found(attempt, check, by, (&place, base_ms + 30_000)).await?;
        attempt.compare(check, by, &true, &(0..RECORDS).contains(&found));
    }
    let check = "deduplicates-compacted-batch";
    for (code, offset) in write(attempt, check, by, &main).await? {
        attempt.code(check, by, None, code)?;
        attempt.compare(check, by, &1, &offset);
    }
    compact_again(attempt, topic, by, &before).await?;
    Ok(took)
}

/// Checks the log after a second cleaner pass, which is detected by the removal of the tombstone.
async fn compact_again(
    attempt: &mut Attempt,
    topic: &str,
    by: &str,
    before: &[Seen],
) -> Result<(), Abort> {
    let check = "second-pass-preserves-records";
    let deadline = Deadline::after(CLEANER_TIMEOUT);
    while deadline.expiry().is_none() {
        fill(attempt, (topic, "full"), by).await?;
        let after = read(attempt, topic, by).await?;
        if !after.iter().any(|one| one.record.key.as_deref() == Some(b"deleted")) {
            compare(attempt, check, by, (before, &after));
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
    (topic, key): (&str, &'static str),
    by: &str,
) -> Result<(), Abort> {
    let check = "fill-segment";
    let value = Some(Bytes::from(vec![b'x'; RECORD_BYTES]));
    let full = Payload { key: Some(key.into()), value, time_ms: now_ms(), ..Payload::default() };
    for (code, _) in write(attempt, check, by, &single(topic, full)?).await? {
        attempt.code(check, by, None, code)?;
    }
    Ok(())
}

/// Checks that retained records are present and unchanged. Obsolete records may still be present.
fn compare(
    attempt: &mut Attempt,
    check: &'static str,
    by: &str,
    (before, after): (&[Seen], &[Seen]),
) {
    let stays = |one: &&Seen| {
        let goes = GOING.iter().any(|key| one.record.key.as_deref() == Some(key.as_bytes()));
        !goes || after.iter().any(|other| other.offset == one.offset)
    };
    let expected: Vec<&Seen> = before.iter().filter(stays).collect();
    attempt.compare(check, by, &expected, &after.iter().collect());
}

/// Checks that `max.compaction.lag.ms` triggers compaction (KIP-354). The timeout grows with
/// `took`, the cleaner delay observed on the other topics.
async fn compact_by_time(attempt: &mut Attempt, took: Duration) -> Result<(), Abort> {
    let topic = format!("{}-by-time", attempt.name);
    let led = attempt.make_topic(&topic, 1, &BY_TIME).await?;
    let Some(leader) = led.first() else { return Ok(()) };
    let (by, place): (_, TopicPartition) = (leader.address.as_str(), (topic.clone(), 0));
    let now_ms = now_ms();
    // The third record rolls a segment: it is more than the maximum lag newer than the first,
    // although no two adjacent records are that far apart.
    let records = [("gone", 62_100), ("gone", 61_400), ("other", 60_700), ("last", 60_000)]
        .map(|(key, age_ms)| record(now_ms - age_ms, [Some(key), Some("1")], &[]));
    let check = "max-compaction-lag";
    write_each(attempt, check, by, (&place, &records)).await?;
    let is_compacted =
        async || Ok(read(attempt, &topic, by).await?.iter().all(|one| one.offset > 0));
    let seen = poll_for(WAIT_TIMEOUT + took * 4, check, by, &true, is_compacted).await?;
    attempt.observe(seen);
    Ok(())
}

/// Returns the remaining records of the first two batches.
async fn read(attempt: &Attempt, topic: &str, by: &str) -> Result<Vec<Seen>, Abort> {
    let check = "fetch-compacted";
    let records = read_to_end(attempt, check, by, &(topic.to_owned(), 0), 0).await?;
    Ok(records.into_iter().filter(|one| one.offset < RECORDS).collect())
}
