//! Checks idempotent Produce, Fetch, `ListOffsets` and `DeleteRecords` on one partition.

use std::ops::RangeInclusive;

use cluster::probe::fetches::{self, Asked, NO_EPOCH};
use cluster::probe::topic_name;
use cluster::{DELETE_RECORDS_VERSIONS, delete_records};
use history::Key;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::records::Compression;
use rand::seq::IndexedRandom as _;

use super::attempt::{Attempt, Led};
use super::batches::{
    NEWEST, batch, fetched, found, producer_id, read_to_end, record, seen, write, write_first,
    written,
};
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;
use crate::protocol::brokers::TopicPartition;
use crate::protocol::messages::{NO_SEQUENCE, Payload, ProducerId, now_ms, produce_batches};
use crate::protocol::reads::{EARLIEST, LATEST, fetch};

/// Topic configs that override any broker defaults that could affect the checks.
pub(crate) const SETTINGS: [(&str, &str); 8] = [
    ("segment.bytes", "16777216"),
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("max.message.bytes", "1000000"),
    ("min.insync.replicas", "1"),
];
/// Values of the topic's `compression.type`. Brokers recompress batches that use a different codec.
const OF_TOPIC: [&str; 6] = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
pub(crate) const OF_PRODUCER: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];
pub(crate) const EPOCH_ENDS: RangeInclusive<i16> = 3..=4;
/// A fetch size that fits all records.
pub(crate) const MANY_BYTES: i32 = 4 << 20;
/// Fetch `min_bytes` and `max_wait_ms` for an immediate response.
pub(crate) const AT_ONCE: (i32, i32) = (0, 0);

pub(crate) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let compression = OF_TOPIC.choose(&mut attempt.rng).copied().unwrap_or("producer");
    let codec = OF_PRODUCER.choose(&mut attempt.rng).copied().unwrap_or(Compression::None);
    let settings = [&SETTINGS[..], &[("compression.type", compression)]].concat();
    let led = attempt.make_topic(&topic, 2, &settings).await?;
    let [first, ..] = &led[..] else { return Ok(()) };
    let place = (topic, 0);
    let records = write_all(attempt, &place, &first.address, codec).await?;
    refuse(attempt, &place, &first.address).await?;
    read(attempt, &place, first, &records).await?;
    look_up(attempt, &place, &first.address, &records).await?;
    delete_some(attempt, &place, &first.address).await?;
    begin_again(attempt, &place, &first.address).await
}

/// Checks that sequence numbers wrap from `i32::MAX` to 0.
async fn begin_again(
    attempt: &mut Attempt,
    (topic, _): &TopicPartition,
    by: &str,
) -> Result<(), Abort> {
    let producer = producer_id(attempt, by).await?;
    let records = [record(now_ms(), [Some("a"), Some("1")], &[])];
    for (check, sequence) in [
        ("produce-max-sequence", i32::MAX),
        ("produce-wrapped-sequence", 0),
        ("produce-after-wrap", 1),
    ] {
        let batch = batch(producer, sequence, &records, Compression::None)?;
        let request = produce_batches([(topic.as_str(), vec![(0, batch)])], TIMEOUT_MS);
        for (code, _) in write(attempt, check, by, &request).await? {
            attempt.code(check, by, None, code)?;
        }
    }
    Ok(())
}

/// Checks sequence and epoch validation. Returns the records that the log should then contain.
async fn write_all(
    attempt: &mut Attempt,
    (topic, _): &TopicPartition,
    by: &str,
    codec: Compression,
) -> Result<Vec<Payload>, Abort> {
    let producer = producer_id(attempt, by).await?;
    let next_epoch = ProducerId { epoch: producer.epoch + 1, ..producer };

    let base_ms = now_ms() - 60_000;
    let first = [
        record(base_ms, [Some("a"), Some("1")], &[("h", Some("x")), ("i", None)]),
        record(base_ms + 5_000, [None, Some("")], &[]),
        record(base_ms + 1_000, [Some(""), None], &[("", Some(""))]),
    ];
    let second = [
        record(base_ms + 2_000, [Some("b"), Some("2")], &[]),
        record(base_ms + 3_000, [Some("b"), Some("3")], &[]),
    ];
    // Covers the same sequence numbers as the first batch of the previous epoch.
    let third = [9_000, 9_000, 8_000].map(|ms| record(base_ms + ms, [Some("c"), Some("4")], &[]));
    let one = |producer, sequence, records: &[Payload]| {
        let batch = batch(producer, sequence, records, codec)?;
        Ok::<_, Abort>(produce_batches([(topic.as_str(), vec![(0, batch)])], TIMEOUT_MS))
    };
    write_first(attempt, by, &one(producer, 0, &first)?).await?;
    for (check, request, expected) in [
        ("produce-duplicate", one(producer, 0, &first)?, Ok(0)),
        ("produce-sequence-gap", one(producer, 7, &second)?, Err(Error::OutOfOrderSequenceNumber)),
        ("produce-next-batch", one(producer, 3, &second)?, Ok(3)),
        ("produce-next-epoch", one(next_epoch, 0, &third)?, Ok(5)),
        ("produce-stale-epoch", one(producer, 5, &second)?, Err(Error::InvalidProducerEpoch)),
    ] {
        for (code, offset) in write(attempt, check, by, &request).await? {
            attempt.code(check, by, expected.err(), code)?;
            if let (Ok(expected), 0) = (expected, code) {
                attempt.compare(check, by, &expected, &offset);
            }
        }
    }
    Ok(first.into_iter().chain(second).chain(third).collect())
}

/// Checks that invalid Produce requests are rejected with the correct error code.
async fn refuse(attempt: &mut Attempt, (topic, _): &TopicPartition, by: &str) -> Result<(), Abort> {
    let one = [record(now_ms(), [Some("a"), Some("1")], &[])];
    let plain = batch(ProducerId::NONE, NO_SEQUENCE, &one, Compression::None)?;
    let mut damaged = plain.to_vec();
    if let Some(last) = damaged.last_mut() {
        *last ^= 1;
    }
    let to = |batches| produce_batches([(topic.as_str(), batches)], TIMEOUT_MS);
    let other = attempt.addresses.iter().find(|other| *other != by).cloned();
    for (check, by, request, expected) in [
        ("produce-bad-checksum", Some(by), to(vec![(0, damaged.into())]), Error::CorruptMessage),
        (
            "produce-invalid-acks",
            Some(by),
            to(vec![(0, plain.clone())]).with_acks(5),
            Error::InvalidRequiredAcks,
        ),
        (
            "produce-unknown-partition",
            Some(by),
            to(vec![(9, plain.clone())]),
            Error::UnknownTopicOrPartition,
        ),
        (
            "produce-to-follower",
            other.as_deref(),
            to(vec![(0, plain.clone())]),
            Error::NotLeaderOrFollower,
        ),
    ] {
        let Some(by) = by else {
            attempt.skip(check, "the cluster has one broker");
            continue;
        };
        for (code, _) in write(attempt, check, by, &request).await? {
            attempt.code(check, by, Some(expected), code)?;
        }
    }
    Ok(())
}

async fn read(
    attempt: &mut Attempt,
    place: &TopicPartition,
    leader: &Led,
    records: &[Payload],
) -> Result<(), Abort> {
    let by = leader.address.as_str();
    let end = i64::try_from(records.len()).unwrap_or(0);
    let from = |from: i64, bytes: i32| fetch(&[(place.clone(), from)], AT_ONCE, (bytes, bytes));
    for (check, offset) in [("fetch-all", 0), ("fetch-mid-batch", 4), ("fetch-at-end", end)] {
        let actual = read_to_end(attempt, check, by, place, offset).await?;
        attempt.compare(check, by, &written(records, offset), &actual);
    }
    let check = "fetch-oversized-batch";
    let (code, served) = fetched(attempt, check, by, &from(0, 1)).await?;
    attempt.code(check, by, None, code)?;
    attempt.compare(check, by, &written(&records[..3], 0), &seen(served, 0));
    let check = "fetch-beyond-end";
    let (code, _) = fetched(attempt, check, by, &from(end + 1, MANY_BYTES)).await?;
    attempt.code(check, by, Some(Error::OffsetOutOfRange), code)?;

    let check = "fetch-future-epoch";
    let key = Key::new(&place.0, place.1);
    let later = Asked { key: &key, leader_epoch: leader.epoch + 7, from: 0, last_epoch: NO_EPOCH };
    let request = fetches::request([later], MANY_BYTES, MANY_BYTES);
    let (code, _) = fetched(attempt, check, by, &request).await?;
    attempt.code(check, by, Some(Error::UnknownLeaderEpoch), code)?;

    let check = "epoch-end-offset";
    let request = end_of_epoch(place, leader.epoch, leader.epoch);
    let response = attempt.send(check, by, EPOCH_ENDS, &request).await?;
    for said in response.topics.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, by, None, said.error_code)?;
        attempt.compare(check, by, &(leader.epoch, end), &(said.leader_epoch, said.end_offset));
    }
    Ok(())
}

/// Builds an `OffsetForLeaderEpoch` request for `epoch`, with `current` as the current leader
/// epoch.
pub(crate) fn end_of_epoch(
    place: &TopicPartition,
    current: i32,
    epoch: i32,
) -> OffsetForLeaderEpochRequest {
    let partition = OffsetForLeaderPartition::default()
        .with_partition(place.1)
        .with_current_leader_epoch(current)
        .with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(topic_name(&place.0))
        .with_partitions(vec![partition]);
    OffsetForLeaderEpochRequest::default()
        .with_replica_id(fetches::CONSUMER)
        .with_topics(vec![topic])
}

async fn look_up(
    attempt: &mut Attempt,
    place: &TopicPartition,
    by: &str,
    records: &[Payload],
) -> Result<(), Abort> {
    let base_ms = records.first().map_or(0, |record| record.time_ms);
    let end = i64::try_from(records.len()).unwrap_or(0);
    for (check, time_ms, expected) in [
        ("earliest-offset", EARLIEST, 0),
        ("latest-offset", LATEST, end),
        ("lookup-first-timestamp", base_ms, 0),
        ("lookup-within-batch", base_ms + 1, 1),
        ("lookup-later-batch", base_ms + 5_001, 5),
        ("lookup-after-last", base_ms + 9_001, -1),
    ] {
        let actual = found(attempt, check, by, (place, time_ms)).await?;
        attempt.compare(check, by, &expected, &actual);
    }
    let check = "lookup-max-timestamp";
    let actual = found(attempt, check, by, (place, NEWEST)).await?;
    // For a compressed batch, a broker may return any offset within the batch.
    attempt.compare(check, by, &true, &(5..end).contains(&actual));
    Ok(())
}

async fn delete_some(attempt: &mut Attempt, place: &TopicPartition, by: &str) -> Result<(), Abort> {
    for (check, before, expected) in [
        ("delete-records", 3, Ok(3)),
        ("delete-records-beyond-end", 100, Err(Error::OffsetOutOfRange)),
    ] {
        let request = delete_records(&place.0, place.1, before, TIMEOUT_MS);
        let response = attempt.send(check, by, DELETE_RECORDS_VERSIONS, &request).await?;
        for said in response.topics.iter().flat_map(|topic| &topic.partitions) {
            attempt.code(check, by, expected.err(), said.error_code)?;
            if let (Ok(expected), 0) = (expected, said.error_code) {
                attempt.compare(check, by, &expected, &said.low_watermark);
            }
        }
    }
    let check = "earliest-after-delete";
    let actual = found(attempt, check, by, (place, EARLIEST)).await?;
    attempt.compare(check, by, &3, &actual);
    let check = "fetch-deleted";
    let request = fetch(&[(place.clone(), 2)], AT_ONCE, (MANY_BYTES, MANY_BYTES));
    let (code, _) = fetched(attempt, check, by, &request).await?;
    attempt.code(check, by, Some(Error::OffsetOutOfRange), code)
}
