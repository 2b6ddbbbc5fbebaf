//! Snapshots of partition logs, and the rules for comparing them.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::RangeInclusive;

use bytes::Bytes;
use cluster::probe::{Dialogue as Connection, ProbeError, fetches, topic_name};
use history::conformance::Observation;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{
    DescribeProducersRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest,
};
use kafka_protocol::records::Record;

use super::Since;
use super::metadata::Led;
use crate::conformance::batches::{NEWEST, decode_records};
use crate::conformance::descriptions::PRODUCERS;
use crate::conformance::observation::values;
use crate::conformance::records::EPOCH_ENDS;
use crate::protocol::brokers::{TopicPartition, refused};
use crate::protocol::messages::now_ms;
use crate::protocol::reads::{EARLIEST, LATEST, fetch};

/// `ListOffsets` versions that support the max-timestamp lookup.
const LIST_OFFSETS: RangeInclusive<i16> = 7..=9;
/// Fetch size limit per partition.
const BYTES_OF_EACH: i32 = 32 * 1024;
const BYTES_AT_ONCE: i32 = 4 << 20;
/// Maximum number of fetches per broker, which may be configured to return one batch at a time.
const MOST_FETCHES: usize = 400;
/// Age beyond which records and idle producer state may expire.
const OLD_MS: i64 = 12 * 3_600_000;

/// A partition's state as reported by its leader.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    by: String,
    /// Topic config overrides.
    settings: BTreeMap<String, String>,
    /// Whether retention may delete records.
    expires: bool,
    /// Leader epoch in the baseline snapshot. `epoch_end` is its end offset.
    epoch: i32,
    epoch_end: i64,
    start: i64,
    end: i64,
    /// Offset of the record with the largest timestamp.
    newest: i64,
    /// Summaries of the records below `read_to`, by offset.
    records: BTreeMap<i64, String>,
    read_to: i64,
    producers: BTreeMap<i64, String>,
}

fn subject((topic, partition): &TopicPartition) -> String {
    format!("{topic}-{partition}")
}

impl Log {
    /// Returns true if the topic is compacted.
    fn compacts(&self) -> bool {
        self.settings.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    /// Returns true if `min.insync.replicas` requires all three replicas.
    fn needs_all(&self) -> bool {
        self.settings.get("min.insync.replicas").is_some_and(|least| least == "3")
    }

    /// Returns true if the high watermark has reached the end of the leader's log.
    pub(super) const fn is_committed(&self) -> bool {
        self.end >= self.epoch_end
    }

    /// Pairs each value that must be preserved with its value in a later snapshot.
    pub(super) fn compare(
        &self,
        now: &Self,
        place: &TopicPartition,
        since: &Since,
    ) -> Vec<Observation> {
        let mut observations = Vec::new();
        // With a replica down, the high watermark of such a partition cannot advance.
        if matches!(since, Since::Takeover(_)) && self.needs_all() {
            return observations;
        }
        let mut compare = |check: &str, expected: String, actual: String| {
            let seen = values(check, &now.by, &expected, &actual);
            observations.push(Observation { subject: subject(place), ..seen });
        };
        // The workload's producers may still be retrying sends.
        let has_late_writes = now.end > self.end && !place.0.starts_with("highwater-");
        if !has_late_writes {
            compare("end-offset", self.end.to_string(), now.end.to_string());
        }
        let expires = self.expires || now.expires;
        let stays = !expires && !self.compacts();
        // A log start offset set by DeleteRecords is only checkpointed once a minute.
        let keeps_start = matches!(since, Since::Moment | Since::Stop) || self.start == 0;
        if stays && keeps_start {
            compare("start-offset", self.start.to_string(), now.start.to_string());
            if !has_late_writes {
                compare("max-timestamp-offset", self.newest.to_string(), now.newest.to_string());
            }
        }
        if !has_late_writes && self.start < self.end && now.start <= self.start {
            let end = |log: &Self| format!("epoch {} ending at {}", self.epoch, log.epoch_end);
            compare("epoch-end-offset", end(self), end(now));
        }
        if !has_late_writes && !expires && self.start == 0 {
            let told = |producers: &BTreeMap<i64, String>| format!("{producers:?}");
            compare("producers", told(&self.producers), told(&now.producers));
        }
        // Compare the offsets that both snapshots have read.
        let both = self.start.max(now.start)..self.read_to.min(now.read_to);
        if both.is_empty() {
            return observations;
        }
        let offsets = self.records.range(both.clone()).chain(now.records.range(both));
        let differs = offsets.map(|(offset, _)| *offset).find(|offset| {
            match (self.records.get(offset), now.records.get(offset)) {
                (Some(_), None) => !(self.expires || self.compacts()),
                // Replicas compact independently, so a different leader may still have the record.
                (None, Some(_)) => !self.compacts() || self.by == now.by,
                (before, now) => before != now,
            }
        });
        let common = || self.records.keys().copied().find(|at| now.records.contains_key(at));
        if let Some(offset) = differs.or_else(common) {
            let record = |log: &Self| {
                let record = log.records.get(&offset).map_or("no record", String::as_str);
                format!("{record} at offset {offset}")
            };
            compare("records", record(self), record(now));
        }
        observations
    }
}

/// Takes a snapshot of the partitions that broker `by` leads.
pub(super) async fn ask(
    connection: &mut Connection,
    by: &str,
    led: Vec<Led>,
    before: Option<&BTreeMap<TopicPartition, Log>>,
) -> Result<BTreeMap<TopicPartition, Log>, ProbeError> {
    let mut logs = BTreeMap::new();
    for led in led {
        let before = before.and_then(|before| before.get(&led.place));
        let log = Log {
            by: by.to_owned(),
            expires: has_limits(&led.settings),
            settings: led.settings,
            epoch: before.map_or(led.epoch, |before| before.epoch),
            ..Log::default()
        };
        logs.insert(led.place, log);
    }
    for (time, note) in [
        (EARLIEST, (|log, offset| log.start = offset) as fn(&mut Log, i64)),
        (LATEST, |log, offset| log.end = offset),
        (NEWEST, |log, offset| log.newest = offset),
    ] {
        find(connection, &mut logs, time, note).await?;
    }
    ask_for_epochs(connection, &mut logs).await?;
    ask_for_producers(connection, &mut logs).await?;
    read(connection, &mut logs).await?;
    Ok(logs)
}

/// Returns true if the topic sets a time or size retention limit.
fn has_limits(settings: &BTreeMap<String, String>) -> bool {
    let limited = |name: &str| settings.get(name).is_some_and(|value| value != "-1");
    limited("retention.ms") || limited("retention.bytes")
}

/// Groups the partitions by topic.
fn by_topic(logs: &BTreeMap<TopicPartition, Log>) -> BTreeMap<&str, Vec<(i32, &Log)>> {
    let mut topics: BTreeMap<&str, Vec<(i32, &Log)>> = BTreeMap::new();
    for ((topic, partition), log) in logs {
        topics.entry(topic).or_default().push((*partition, log));
    }
    topics
}

async fn find(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
    time: i64,
    note: fn(&mut Log, i64),
) -> Result<(), ProbeError> {
    let topics = by_topic(logs).into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter().map(|(partition, _)| {
            ListOffsetsPartition::default()
                .with_partition_index(partition)
                .with_current_leader_epoch(fetches::ANY_EPOCH)
                .with_timestamp(time)
        });
        ListOffsetsTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(partitions.collect())
    });
    let request = ListOffsetsRequest::default()
        .with_replica_id(fetches::CONSUMER)
        .with_topics(topics.collect());
    for topic in connection.ask(LIST_OFFSETS, &request).await?.topics {
        for found in topic.partitions {
            refused(&topic.name.0, found.error_code)?;
            let place = (topic.name.0.to_string(), found.partition_index);
            if let Some(log) = logs.get_mut(&place) {
                note(log, found.offset);
            }
        }
    }
    Ok(())
}

async fn ask_for_epochs(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
) -> Result<(), ProbeError> {
    let topics = by_topic(logs).into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter().map(|(partition, log)| {
            OffsetForLeaderPartition::default()
                .with_partition(partition)
                .with_current_leader_epoch(fetches::ANY_EPOCH)
                .with_leader_epoch(log.epoch)
        });
        OffsetForLeaderTopic::default()
            .with_topic(topic_name(topic))
            .with_partitions(partitions.collect())
    });
    let request = OffsetForLeaderEpochRequest::default()
        .with_replica_id(fetches::CONSUMER)
        .with_topics(topics.collect());
    for topic in connection.ask(EPOCH_ENDS, &request).await?.topics {
        for said in topic.partitions {
            refused(&topic.topic.0, said.error_code)?;
            if let Some(log) = logs.get_mut(&(topic.topic.0.to_string(), said.partition)) {
                log.epoch_end = said.end_offset;
            }
        }
    }
    Ok(())
}

async fn ask_for_producers(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
) -> Result<(), ProbeError> {
    let topics = by_topic(logs).into_iter().map(|(topic, partitions)| {
        TopicRequest::default().with_name(topic_name(topic)).with_partition_indexes(
            partitions.into_iter().map(|(partition, _)| partition).collect(),
        )
    });
    let request = DescribeProducersRequest::default().with_topics(topics.collect());
    let oldest_ms = now_ms() - OLD_MS;
    for topic in connection.ask(PRODUCERS, &request).await?.topics {
        for said in topic.partitions {
            refused(&topic.name.0, said.error_code)?;
            let place = (topic.name.0.to_string(), said.partition_index);
            let Some(log) = logs.get_mut(&place) else { continue };
            let known = said.active_producers.iter().filter(|one| one.last_timestamp > oldest_ms);
            log.producers = known
                .map(|one| {
                    let (epoch, last) = (one.producer_epoch, one.last_sequence);
                    (one.producer_id.0, format!("epoch {epoch}, last sequence number {last}"))
                })
                .collect();
        }
    }
    Ok(())
}

/// Reads the beginning of each log.
async fn read(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
) -> Result<(), ProbeError> {
    for (_, log) in logs.iter_mut() {
        log.read_to = log.start;
    }
    let oldest_ms = now_ms() - OLD_MS;
    let mut left: Vec<TopicPartition> = logs
        .iter()
        .filter(|(_, log)| log.start < log.end)
        .map(|(place, _)| place.clone())
        .collect();
    for _ in 0..MOST_FETCHES {
        if left.is_empty() {
            break;
        }
        let asked: Vec<(TopicPartition, i64)> =
            left.iter().map(|place| (place.clone(), logs[place].read_to)).collect();
        let request = fetch(&asked, (0, 0), (BYTES_OF_EACH, BYTES_AT_ONCE));
        for topic in connection.ask(fetches::VERSIONS, &request).await?.responses {
            for data in topic.partitions {
                refused(&topic.topic.0, data.error_code)?;
                let place = (topic.topic.0.to_string(), data.partition_index);
                let Some(log) = logs.get_mut(&place) else { continue };
                let (records, next) = decode_records(data.records.unwrap_or_default(), log.read_to)
                    .map_err(|reason| ProbeError::Garbled { address: subject(&place), reason })?;
                if next > log.read_to {
                    // One non-empty response per partition is enough.
                    left.retain(|other| *other != place);
                }
                log.read_to = next;
                log.expires |= records.iter().any(|record| record.timestamp < oldest_ms)
                    && !log.settings.contains_key("retention.ms");
                let start = log.start;
                let records = records.iter().filter(|record| record.offset >= start);
                log.records.extend(records.map(|record| (record.offset, text(record))));
            }
        }
    }
    Ok(())
}

/// Summarizes a record by its timestamp, sizes and hash.
fn text(record: &Record) -> String {
    let mut hasher = DefaultHasher::new();
    record.key.hash(&mut hasher);
    record.value.hash(&mut hasher);
    for (name, value) in &record.headers {
        name.as_str().hash(&mut hasher);
        value.hash(&mut hasher);
    }
    let bytes = |part: &Option<Bytes>| {
        part.as_ref().map_or_else(|| "none".to_owned(), |part| format!("{} bytes", part.len()))
    };
    format!(
        "a record of {} ms, key: {}, value: {}, hash {:016x}",
        record.timestamp,
        bytes(&record.key),
        bytes(&record.value),
        hasher.finish()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(records: &[(i64, &str)]) -> Log {
        let records = records.iter().map(|(offset, text)| (*offset, (*text).to_owned()));
        let producers = BTreeMap::from([(7, "epoch 0, last sequence number 1".to_owned())]);
        let settings = BTreeMap::from([("retention.ms".to_owned(), "-1".to_owned())]);
        let (records, end) = (records.collect(), 3);
        Log {
            end,
            epoch_end: end,
            read_to: end,
            newest: 2,
            records,
            producers,
            settings,
            ..Log::default()
        }
    }

    fn changed(before: &Log, now: &Log, since: &Since) -> Vec<String> {
        let place = ("t".to_owned(), 0);
        let all = before.compare(now, &place, since).into_iter();
        all.filter(Observation::is_unexpected).map(|one| one.check).collect()
    }

    #[test]
    fn lost_records_and_producer_state_are_reported() {
        let before = log(&[(0, "a"), (1, "b"), (2, "c")]);
        assert_eq!(changed(&before, &before, &Since::Kill), [""; 0]);
        let lost = log(&[(0, "a"), (2, "c")]);
        assert_eq!(changed(&before, &lost, &Since::Kill), ["records"]);
        let short = Log { end: 2, producers: BTreeMap::new(), ..before.clone() };
        assert_eq!(changed(&before, &short, &Since::Kill), ["end-offset", "producers"]);
    }

    #[test]
    fn only_workload_topics_may_grow() {
        let before = log(&[(0, "a")]);
        let grown = Log { end: 4, epoch_end: 4, newest: 3, ..before.clone() };
        assert_eq!(changed(&before, &grown, &Since::Kill), [""; 0]);
        let own_topic = ("highwater-records-1".to_owned(), 0);
        assert!(before.compare(&grown, &own_topic, &Since::Kill)[0].is_unexpected());
    }

    #[test]
    fn permitted_log_changes_are_not_reported() {
        let mut before = log(&[(0, "a"), (1, "b"), (2, "c")]);
        let compacted = log(&[(0, "a"), (2, "c")]);
        before.settings.insert("cleanup.policy".to_owned(), "compact".to_owned());
        assert_eq!(changed(&before, &compacted, &Since::Stop), [""; 0]);
        // A new leader may still have records that the old one had compacted.
        let mut gone = Log { by: "n1:9092".to_owned(), ..compacted };
        gone.settings.clone_from(&before.settings);
        let elsewhere = Log { by: "n2:9092".to_owned(), ..before.clone() };
        assert_eq!(changed(&gone, &elsewhere, &Since::Kill), [""; 0]);
        let back = Log { by: gone.by.clone(), ..before.clone() };
        assert_eq!(changed(&gone, &back, &Since::Kill), ["records"]);
        // DeleteRecords may be undone by a kill, but not by a clean shutdown.
        let cut = Log { start: 1, ..log(&[(1, "b"), (2, "c")]) };
        let back = log(&[(0, "a"), (1, "b"), (2, "c")]);
        assert_eq!(changed(&cut, &back, &Since::Kill), [""; 0]);
        assert_eq!(changed(&cut, &back, &Since::Stop), ["start-offset"]);
        let away = Since::Takeover("n1:9092".to_owned());
        let mut needs_all = log(&[]);
        needs_all.settings.insert("min.insync.replicas".to_owned(), "3".to_owned());
        assert_eq!(changed(&needs_all, &Log::default(), &away), [""; 0]);
    }
}
