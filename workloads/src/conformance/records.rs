//! Checks idempotent Produce, Fetch, `ListOffsets` and `DeleteRecords` on one partition.

use kafka_protocol::ResponseError as Error;
use kafka_protocol::records::Compression;
use rand::seq::IndexedRandom as _;
use wire::records::{NO_SEQUENCE, Payload, ProducerId};
use wire::requests::{EARLIEST, LATEST, MAX_TIMESTAMP, Target};
use wire::{TopicPartition, requests, versions};

use super::attempt::{Attempt, Leader};
use super::batches::{
    batch, consumed, fetched, lookup_offset, producer_id, read_to_end, record, write, write_first,
    written,
};
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;
use crate::shared::clock::now_ms;

/// Topic configs that override any broker defaults that could affect the checks.
pub(crate) const TOPIC_CONFIGS: [(&str, &str); 8] = [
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
const COMPRESSION_TYPES: [&str; 6] = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
pub(crate) const CODECS: [Compression; 5] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];
/// A fetch size that fits all records.
pub(crate) const FETCH_MAX_BYTES: i32 = 4 << 20;

pub(crate) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let compression = COMPRESSION_TYPES.choose(&mut attempt.rng).copied().unwrap_or("producer");
    let codec = CODECS.choose(&mut attempt.rng).copied().unwrap_or(Compression::None);
    let configs = [&TOPIC_CONFIGS[..], &[("compression.type", compression)]].concat();
    let led = attempt.prepare_topic(&topic, 2, &configs).await?;
    let [first, ..] = &led[..] else { return Ok(()) };
    let tp = (topic, 0);
    let records = write_all(attempt, &tp, &first.address, codec).await?;
    check_rejections(attempt, &tp, &first.address).await?;
    read(attempt, &tp, first, &records).await?;
    look_up(attempt, &tp, &first.address, &records).await?;
    delete_some(attempt, &tp, &first.address).await?;
    wrap_sequence(attempt, &tp, &first.address).await
}

/// Checks that sequence numbers wrap from `i32::MAX` to 0.
async fn wrap_sequence(
    attempt: &mut Attempt,
    (topic, _): &TopicPartition,
    broker: &str,
) -> Result<(), Abort> {
    let producer = producer_id(attempt, broker).await?;
    let records = [record(now_ms(), [Some("a"), Some("1")], &[])];
    for (check, sequence) in [
        ("produce-max-sequence", i32::MAX),
        ("produce-wrapped-sequence", 0),
        ("produce-after-wrap", 1),
    ] {
        let batch = batch(producer, sequence, &records, Compression::None)?;
        let request = requests::produce([(topic.as_str(), vec![(0, batch)])], TIMEOUT_MS);
        for (code, _) in write(attempt, check, broker, &request).await? {
            attempt.code(check, broker, None, code)?;
        }
    }
    Ok(())
}

/// Checks sequence and epoch validation. Returns the records that the log should then contain.
async fn write_all(
    attempt: &mut Attempt,
    (topic, _): &TopicPartition,
    broker: &str,
    codec: Compression,
) -> Result<Vec<Payload>, Abort> {
    let producer = producer_id(attempt, broker).await?;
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
    let produce_request = |producer, sequence, records: &[Payload]| {
        let batch = batch(producer, sequence, records, codec)?;
        Ok::<_, Abort>(requests::produce([(topic.as_str(), vec![(0, batch)])], TIMEOUT_MS))
    };
    write_first(attempt, broker, &produce_request(producer, 0, &first)?).await?;
    for (check, request, expected) in [
        ("produce-duplicate", produce_request(producer, 0, &first)?, Ok(0)),
        (
            "produce-sequence-gap",
            produce_request(producer, 7, &second)?,
            Err(Error::OutOfOrderSequenceNumber),
        ),
        ("produce-next-batch", produce_request(producer, 3, &second)?, Ok(3)),
        ("produce-next-epoch", produce_request(next_epoch, 0, &third)?, Ok(5)),
        (
            "produce-stale-epoch",
            produce_request(producer, 5, &second)?,
            Err(Error::InvalidProducerEpoch),
        ),
    ] {
        for (code, offset) in write(attempt, check, broker, &request).await? {
            attempt.code(check, broker, expected.err(), code)?;
            if let (Ok(expected), 0) = (expected, code) {
                attempt.compare(check, broker, &expected, &offset);
            }
        }
    }
    Ok(first.into_iter().chain(second).chain(third).collect())
}

/// Checks that invalid Produce requests are rejected with the correct error code.
async fn check_rejections(
    attempt: &mut Attempt,
    (topic, _): &TopicPartition,
    broker: &str,
) -> Result<(), Abort> {
    let records = [record(now_ms(), [Some("a"), Some("1")], &[])];
    let plain = batch(ProducerId::NONE, NO_SEQUENCE, &records, Compression::None)?;
    let mut damaged = plain.to_vec();
    if let Some(last) = damaged.last_mut() {
        *last ^= 1;
    }
    let to = |batches| requests::produce([(topic.as_str(), batches)], TIMEOUT_MS);
    let other = attempt.addresses.iter().find(|other| *other != broker).cloned();
    for (check, broker, request, expected) in [
        (
            "produce-bad-checksum",
            Some(broker),
            to(vec![(0, damaged.into())]),
            Error::CorruptMessage,
        ),
        (
            "produce-invalid-acks",
            Some(broker),
            to(vec![(0, plain.clone())]).with_acks(5),
            Error::InvalidRequiredAcks,
        ),
        (
            "produce-unknown-partition",
            Some(broker),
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
        let Some(broker) = broker else {
            attempt.skip(check, "the cluster has one broker");
            continue;
        };
        for (code, _) in write(attempt, check, broker, &request).await? {
            attempt.code(check, broker, Some(expected), code)?;
        }
    }
    Ok(())
}

async fn read(
    attempt: &mut Attempt,
    tp: &TopicPartition,
    leader: &Leader,
    records: &[Payload],
) -> Result<(), Abort> {
    let broker = leader.address.as_str();
    let end = i64::try_from(records.len()).unwrap_or(0);
    let from = |from: i64, bytes: i32| requests::fetch_from(&[(tp.clone(), from)], bytes);
    for (check, offset) in [("fetch-all", 0), ("fetch-mid-batch", 4), ("fetch-at-end", end)] {
        let actual = read_to_end(attempt, check, broker, tp, offset).await?;
        attempt.compare(check, broker, &written(records, offset), &actual);
    }
    let check = "fetch-oversized-batch";
    let (code, served) = fetched(attempt, check, broker, &from(0, 1)).await?;
    attempt.code(check, broker, None, code)?;
    attempt.compare(check, broker, &written(&records[..3], 0), &consumed(served, 0));
    let check = "fetch-beyond-end";
    let (code, _) = fetched(attempt, check, broker, &from(end + 1, FETCH_MAX_BYTES)).await?;
    attempt.code(check, broker, Some(Error::OffsetOutOfRange), code)?;

    let check = "fetch-future-epoch";
    let request = requests::fetch(&[Target::fenced(tp, leader.epoch + 7).at(0)], FETCH_MAX_BYTES);
    let (code, _) = fetched(attempt, check, broker, &request).await?;
    attempt.code(check, broker, Some(Error::UnknownLeaderEpoch), code)?;

    let check = "epoch-end-offset";
    let request =
        requests::offset_for_leader_epoch(&[(Target::fenced(tp, leader.epoch), leader.epoch)]);
    let response = attempt.send(check, broker, versions::OFFSET_FOR_LEADER_EPOCH, &request).await?;
    for result in response.topics.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, broker, None, result.error_code)?;
        attempt.compare(
            check,
            broker,
            &(leader.epoch, end),
            &(result.leader_epoch, result.end_offset),
        );
    }
    Ok(())
}

async fn look_up(
    attempt: &mut Attempt,
    tp: &TopicPartition,
    broker: &str,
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
        let actual = lookup_offset(attempt, check, broker, tp, time_ms).await?;
        attempt.compare(check, broker, &expected, &actual);
    }
    let check = "lookup-max-timestamp";
    let actual = lookup_offset(attempt, check, broker, tp, MAX_TIMESTAMP).await?;
    // For a compressed batch, a broker may return any offset within the batch.
    attempt.compare(check, broker, &true, &(5..end).contains(&actual));
    Ok(())
}

async fn delete_some(
    attempt: &mut Attempt,
    tp: &TopicPartition,
    broker: &str,
) -> Result<(), Abort> {
    for (check, before, expected) in [
        ("delete-records", 3, Ok(3)),
        ("delete-records-beyond-end", 100, Err(Error::OffsetOutOfRange)),
    ] {
        let request = requests::delete_records(&tp.0, tp.1, before, TIMEOUT_MS);
        let response = attempt.send(check, broker, versions::DELETE_RECORDS, &request).await?;
        for result in response.topics.iter().flat_map(|topic| &topic.partitions) {
            attempt.code(check, broker, expected.err(), result.error_code)?;
            if let (Ok(expected), 0) = (expected, result.error_code) {
                attempt.compare(check, broker, &expected, &result.low_watermark);
            }
        }
    }
    let check = "earliest-after-delete";
    let actual = lookup_offset(attempt, check, broker, tp, EARLIEST).await?;
    attempt.compare(check, broker, &3, &actual);
    let check = "fetch-deleted";
    let request = requests::fetch_from(&[(tp.clone(), 2)], FETCH_MAX_BYTES);
    let (code, _) = fetched(attempt, check, broker, &request).await?;
    attempt.code(check, broker, Some(Error::OffsetOutOfRange), code)
}
