//! Snapshots of partition logs, and the rules for comparing them.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;
use history::conformance::Observation;
use kafka_protocol::records::Record;
use wire::requests::{EARLIEST, LATEST, MAX_TIMESTAMP, Target};
use wire::versions::Versions;
use wire::{Connection, TopicPartition, WireError, check_code, requests, versions};

use super::Since;
use super::metadata::LeaderPartition;
use crate::conformance::batches::decode_records;
use crate::conformance::observation::values;
use crate::shared::clock::now_ms;

/// `ListOffsets` versions that support the max-timestamp lookup.
const LIST_OFFSETS_VERSIONS: Versions = 7..=9;
/// Fetch size limit per partition.
const PARTITION_MAX_BYTES: i32 = 32 * 1024;
const FETCH_MAX_BYTES: i32 = 4 << 20;
/// Maximum number of fetches per broker, which may be configured to return one batch at a time.
const MAX_FETCHES: usize = 400;
/// Age beyond which records and idle producer state may expire.
const OLD_MS: i64 = 12 * 3_600_000;

/// A partition's state as reported by its leader.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    broker: String,
    /// Topic config overrides.
    configs: BTreeMap<String, String>,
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
        self.configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    /// Returns true if `min.insync.replicas` requires all three replicas.
    fn needs_all(&self) -> bool {
        self.configs.get("min.insync.replicas").is_some_and(|minimum| minimum == "3")
    }

    /// Returns true if the high watermark has reached the end of the leader's log.
    pub(super) const fn is_committed(&self) -> bool {
        self.end >= self.epoch_end
    }

    /// Pairs each value that must be preserved with its value in a later snapshot.
    pub(super) fn compare(
        &self,
        now: &Self,
        tp: &TopicPartition,
        since: &Since,
    ) -> Vec<Observation> {
        let mut observations = Vec::new();
        // With a replica down, the high watermark of such a partition cannot advance.
        if matches!(since, Since::Takeover(_)) && self.needs_all() {
            return observations;
        }
        let mut compare = |check: &str, expected: String, actual: String| {
            let seen = values(check, &now.broker, &expected, &actual);
            observations.push(Observation { subject: subject(tp), ..seen });
        };
        // The workload's producers may still be retrying sends.
        let has_late_writes = now.end > self.end && !tp.0.starts_with("highwater-");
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
            let format_producers = |producers: &BTreeMap<i64, String>| format!("{producers:?}");
            compare(
                "producers",
                format_producers(&self.producers),
                format_producers(&now.producers),
            );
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
                (None, Some(_)) => !self.compacts() || self.broker == now.broker,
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

/// Takes a snapshot of the partitions that `broker` leads.
pub(super) async fn collect(
    connection: &mut Connection,
    broker: &str,
    led: Vec<LeaderPartition>,
    before: Option<&BTreeMap<TopicPartition, Log>>,
) -> Result<BTreeMap<TopicPartition, Log>, WireError> {
    let mut logs = BTreeMap::new();
    for led in led {
        let before = before.and_then(|before| before.get(&led.tp));
        let log = Log {
            broker: broker.to_owned(),
            expires: has_limits(&led.configs),
            configs: led.configs,
            epoch: before.map_or(led.epoch, |before| before.epoch),
            ..Log::default()
        };
        logs.insert(led.tp, log);
    }
    for (time, store) in [
        (EARLIEST, (|log, offset| log.start = offset) as fn(&mut Log, i64)),
        (LATEST, |log, offset| log.end = offset),
        (MAX_TIMESTAMP, |log, offset| log.newest = offset),
    ] {
        find(connection, &mut logs, time, store).await?;
    }
    read_epoch_ends(connection, &mut logs).await?;
    read_producers(connection, &mut logs).await?;
    read(connection, &mut logs).await?;
    Ok(logs)
}

/// Returns true if the topic sets a time or size retention limit.
fn has_limits(configs: &BTreeMap<String, String>) -> bool {
    let limited = |name: &str| configs.get(name).is_some_and(|value| value != "-1");
    limited("retention.ms") || limited("retention.bytes")
}

async fn find(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
    time: i64,
    store: fn(&mut Log, i64),
) -> Result<(), WireError> {
    let targets: Vec<_> = logs.keys().map(Target::unfenced).collect();
    let request = requests::list_offsets(&targets, time);
    for topic in connection.send(LIST_OFFSETS_VERSIONS, &request).await?.topics {
        for found in topic.partitions {
            check_code(&topic.name.0, found.error_code)?;
            let tp = (topic.name.0.to_string(), found.partition_index);
            if let Some(log) = logs.get_mut(&tp) {
                store(log, found.offset);
            }
        }
    }
    Ok(())
}

async fn read_epoch_ends(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
) -> Result<(), WireError> {
    let epochs: Vec<_> = logs.iter().map(|(tp, log)| (Target::unfenced(tp), log.epoch)).collect();
    let request = requests::offset_for_leader_epoch(&epochs);
    for topic in connection.send(versions::OFFSET_FOR_LEADER_EPOCH, &request).await?.topics {
        for result in topic.partitions {
            check_code(&topic.topic.0, result.error_code)?;
            if let Some(log) = logs.get_mut(&(topic.topic.0.to_string(), result.partition)) {
                log.epoch_end = result.end_offset;
            }
        }
    }
    Ok(())
}

async fn read_producers(
    connection: &mut Connection,
    logs: &mut BTreeMap<TopicPartition, Log>,
) -> Result<(), WireError> {
    let request = requests::describe_producers(&logs.keys().collect::<Vec<_>>());
    let oldest_ms = now_ms() - OLD_MS;
    for topic in connection.send(versions::DESCRIBE_PRODUCERS, &request).await?.topics {
        for result in topic.partitions {
            check_code(&topic.name.0, result.error_code)?;
            let tp = (topic.name.0.to_string(), result.partition_index);
            let Some(log) = logs.get_mut(&tp) else { continue };
            let known =
                result.active_producers.iter().filter(|entry| entry.last_timestamp > oldest_ms);
            log.producers = known
                .map(|entry| {
                    let (epoch, last) = (entry.producer_epoch, entry.last_sequence);
                    (entry.producer_id.0, format!("epoch {epoch}, last sequence number {last}"))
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
) -> Result<(), WireError> {
    for log in logs.values_mut() {
        log.read_to = log.start;
    }
    let oldest_ms = now_ms() - OLD_MS;
    let mut left: Vec<TopicPartition> =
        logs.iter().filter(|(_, log)| log.start < log.end).map(|(tp, _)| tp.clone()).collect();
    for _ in 0..MAX_FETCHES {
        if left.is_empty() {
            break;
        }
        let positions: Vec<(TopicPartition, i64)> =
            left.iter().map(|tp| (tp.clone(), logs[tp].read_to)).collect();
        let request =
            requests::fetch_from(&positions, PARTITION_MAX_BYTES).with_max_bytes(FETCH_MAX_BYTES);
        for topic in connection.send(versions::FETCH, &request).await?.responses {
            for data in topic.partitions {
                check_code(&topic.topic.0, data.error_code)?;
                let tp = (topic.topic.0.to_string(), data.partition_index);
                let Some(log) = logs.get_mut(&tp) else { continue };
                let (records, next) = decode_records(data.records.unwrap_or_default(), log.read_to)
                    .map_err(|reason| WireError::malformed(&subject(&tp), &reason))?;
                if next > log.read_to {
                    // One non-empty response per partition is enough.
                    left.retain(|other| *other != tp);
                }
                log.read_to = next;
                log.expires |= records.iter().any(|record| record.timestamp < oldest_ms)
                    && !log.configs.contains_key("retention.ms");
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
        "record with timestamp {}, key: {}, value: {}, hash {:016x}",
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
        let configs = BTreeMap::from([("retention.ms".to_owned(), "-1".to_owned())]);
        let (records, end) = (records.collect(), 3);
        Log {
            end,
            epoch_end: end,
            read_to: end,
            newest: 2,
            records,
            producers,
            configs,
            ..Log::default()
        }
    }

    fn changed(before: &Log, now: &Log, since: &Since) -> Vec<String> {
        let tp = ("t".to_owned(), 0);
        let all = before.compare(now, &tp, since).into_iter();
        all.filter(Observation::is_unexpected).map(|entry| entry.check).collect()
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
        before.configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
        assert_eq!(changed(&before, &compacted, &Since::Stop), [""; 0]);
        // A new leader may still have records that the old one had compacted.
        let mut cleaned = Log { broker: "n1:9092".to_owned(), ..compacted };
        cleaned.configs.clone_from(&before.configs);
        let elsewhere = Log { broker: "n2:9092".to_owned(), ..before.clone() };
        assert_eq!(changed(&cleaned, &elsewhere, &Since::Kill), [""; 0]);
        let back = Log { broker: cleaned.broker.clone(), ..before.clone() };
        assert_eq!(changed(&cleaned, &back, &Since::Kill), ["records"]);
        // DeleteRecords may be undone by a kill, but not by a clean shutdown.
        let trimmed = Log { start: 1, ..log(&[(1, "b"), (2, "c")]) };
        let back = log(&[(0, "a"), (1, "b"), (2, "c")]);
        assert_eq!(changed(&trimmed, &back, &Since::Kill), [""; 0]);
        assert_eq!(changed(&trimmed, &back, &Since::Stop), ["start-offset"]);
        let down = Since::Takeover("n1:9092".to_owned());
        let mut needs_all = log(&[]);
        needs_all.configs.insert("min.insync.replicas".to_owned(), "3".to_owned());
        assert_eq!(changed(&needs_all, &Log::default(), &down), [""; 0]);
    }
}
