//! Session steps for the log of a single partition.

use std::collections::BTreeSet;

use kafka_protocol::indexmap::IndexMap;
use wire::records::{NO_SEQUENCE, Payload, ProducerId};
use wire::requests::{LATEST, Target};
use wire::{TopicPartition, requests, versions};

use super::player::{Player, STEP, format_code, format_codes, format_result};
use super::step::{LogStep, Record};
use crate::clients::protocol::reads::{decode_partition, listed_offset};
use crate::conformance::batches::batch;
use crate::conformance::exchange::{TIMEOUT_MS, poll};
use crate::conformance::observation::Abort;
use crate::conformance::records::{CODECS, FETCH_MAX_BYTES};

/// `ListOffsets` sentinel for the local log start offset.
const EARLIEST_LOCAL: i64 = -4;
/// The `acks` value that waits only for the leader's append.
const ACKS_LEADER: i16 = 1;
/// Maximum number of fetches per read. Exceeds the number of batches in any session.
const MAX_FETCHES: usize = 100;

impl Player<'_> {
    pub(super) async fn run_log_step(&mut self, step: &LogStep) -> Result<String, Abort> {
        match step {
            LogStep::InitProducer { producer } => {
                let broker = self.attempt.any_broker();
                let request = requests::init_producer_id();
                let given =
                    self.attempt.send(STEP, &broker, versions::INIT_PRODUCER_ID, &request).await?;
                let id = ProducerId { id: given.producer_id.0, epoch: given.producer_epoch };
                self.known.producers.insert(*producer, id);
                Ok(format_result(given.error_code, given.producer_epoch))
            }
            LogStep::Produce { .. } => self.produce(step).await,
            LogStep::Fetch { topic, partition, from } => {
                self.read_all((self.qualify(topic), *partition), *from).await
            }
            LogStep::ListOffsets { topic, partition, time_ms, elsewhere } => {
                let tp = (self.qualify(topic), *partition);
                let broker = self.leader(&tp, *elsewhere).await?;
                // The earliest-local lookup requires version 8.
                let versions =
                    if *time_ms == EARLIEST_LOCAL { 8..=9 } else { versions::LIST_OFFSETS };
                let request = requests::list_offset(&tp, self.time(*time_ms));
                let response = self.attempt.send(STEP, &broker, versions, &request).await?;
                let found = response.topics.iter().flat_map(|topic| &topic.partitions);
                let actual = found.map(|entry| {
                    format_result(
                        entry.error_code,
                        (entry.offset, self.format_time(entry.timestamp)),
                    )
                });
                Ok(actual.collect())
            }
            LogStep::DeleteRecords { topic, partition, before } => {
                let tp = (self.qualify(topic), *partition);
                let broker = self.leader(&tp, false).await?;
                let request = requests::delete_records(&tp.0, tp.1, *before, TIMEOUT_MS);
                let response =
                    self.attempt.send(STEP, &broker, versions::DELETE_RECORDS, &request).await?;
                let results = response.topics.iter().flat_map(|topic| &topic.partitions);
                Ok(results
                    .map(|entry| format_result(entry.error_code, entry.low_watermark))
                    .collect())
            }
            LogStep::EndOfEpoch { topic, partition, epoch } => {
                let tp = (self.qualify(topic), *partition);
                let broker = self.leader(&tp, false).await?;
                let request = requests::offset_for_leader_epoch(&[(Target::unfenced(&tp), *epoch)]);
                let response = self
                    .attempt
                    .send(STEP, &broker, versions::OFFSET_FOR_LEADER_EPOCH, &request)
                    .await?;
                let results = response.topics.iter().flat_map(|topic| &topic.partitions);
                let actual = results.map(|entry| {
                    format_result(entry.error_code, (entry.leader_epoch, entry.end_offset))
                });
                Ok(actual.collect())
            }
            LogStep::DescribeProducers { topic, partition } => {
                self.describe_producers(&(self.qualify(topic), *partition)).await
            }
            LogStep::ProduceDamaged { topic, partition, damage } => {
                self.produce_damaged((self.qualify(topic), *partition), *damage).await
            }
        }
    }

    /// Returns the address of the partition's leader, or of another broker if `elsewhere` is set.
    /// Returns any broker if the partition does not exist.
    pub(super) async fn leader(
        &self,
        tp: &TopicPartition,
        elsewhere: bool,
    ) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        let brokers = self.attempt.brokers(STEP).await?;
        let partition = self.attempt.partition(STEP, &broker, &tp.0, tp.1).await?;
        let Some(partition) = partition else { return Ok(broker) };
        let leader =
            brokers.get(&partition.leader_id.0).ok_or_else(|| Abort::no_leader(STEP, &broker))?;
        let mut others = brokers.values().filter(|other| *other != leader);
        Ok(if elsewhere { others.next().unwrap_or(leader) } else { leader }.clone())
    }

    async fn produce(&mut self, step: &LogStep) -> Result<String, Abort> {
        let LogStep::Produce { topic, partition, acks, producer, codec, records, elsewhere } = step
        else {
            return Ok(String::new());
        };
        let tp = (self.qualify(topic), *partition);
        let broker = self.leader(&tp, *elsewhere).await?;
        let known =
            producer.and_then(|batch| Some((self.known.producers.get(&batch.producer)?, batch)));
        let (id, sequence) = known.map_or((ProducerId::NONE, NO_SEQUENCE), |(id, batch)| {
            (ProducerId { epoch: id.epoch + batch.epochs_later, ..*id }, batch.sequence)
        });
        let records: Vec<Payload> =
            records.iter().map(|entry| payload(entry, self.time(entry.time_ms))).collect();
        let codec = CODECS[usize::from(*codec) % CODECS.len()];
        let batch = batch(id, sequence, &records, codec)?;
        let request = requests::produce([(tp.0.as_str(), vec![(tp.1, batch)])], TIMEOUT_MS);
        let request = request.with_acks(*acks);
        let response = self.attempt.send(STEP, &broker, versions::PRODUCE, &request).await?;
        let results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        if let Some(written) =
            results.clone().find(|entry| *acks == ACKS_LEADER && entry.error_code == 0)
        {
            let end = written.base_offset + i64::try_from(records.len()).unwrap_or(0);
            self.await_replicas(&tp, &broker, end).await?;
        }
        let actual = results.map(|entry| {
            // For a duplicate batch, Kafka returns the original timestamp even under CreateTime.
            let has_append_time = self.format_time(entry.log_append_time_ms) == "now";
            format_result(entry.error_code, (entry.base_offset, has_append_time))
        });
        Ok(actual.collect())
    }

    /// Waits until the high watermark reaches `end`, which an acks=1 response does not guarantee.
    async fn await_replicas(
        &self,
        tp: &TopicPartition,
        broker: &str,
        end: i64,
    ) -> Result<(), Abort> {
        let is_replicated = async || {
            let response = self
                .attempt
                .send(STEP, broker, versions::LIST_OFFSETS, &requests::list_offset(tp, LATEST))
                .await?;
            Ok(listed_offset(&response).is_some_and(|latest| latest >= end))
        };
        poll(STEP, broker, &true, is_replicated).await.map(drop)
    }

    /// Fetches from offset `from` to the end of the log. A broker may be configured to return one
    /// batch per Fetch.
    async fn read_all(&self, tp: TopicPartition, from: i64) -> Result<String, Abort> {
        let broker = self.leader(&tp, false).await?;
        let (mut next, mut records) = (from, Vec::new());
        for _ in 0..MAX_FETCHES {
            let request = requests::fetch_from(&[(tp.clone(), next)], FETCH_MAX_BYTES);
            let response = self.attempt.send(STEP, &broker, versions::FETCH, &request).await?;
            let part = decode_partition(&response, &tp, next)
                .map_err(|error| Abort::malformed(STEP, &broker, error))?;
            let Some(part) = part else { break };
            if part.error != 0 {
                return Ok(format_code(part.error));
            }
            if part.next == next {
                let (start, end) = (part.log_start, part.high_watermark);
                return Ok(format!("ok {start} to {end}: {}", records.join(", ")));
            }
            next = part.next;
            records.extend(part.records.into_iter().map(|entry| {
                let (key, value) = (entry.key, entry.value);
                format!(
                    "{} at {}: {key:?}={value:?}",
                    entry.offset,
                    self.format_time(entry.time_ms)
                )
            }));
        }
        Err(Abort::malformed(STEP, &broker, "Fetch responses never reach the end of the log"))
    }

    async fn describe_producers(&self, tp: &TopicPartition) -> Result<String, Abort> {
        let broker = self.leader(tp, false).await?;
        let request = requests::describe_producers(&[tp]);
        let response =
            self.attempt.send(STEP, &broker, versions::DESCRIBE_PRODUCERS, &request).await?;
        let results: Vec<_> = response.topics.iter().flat_map(|topic| &topic.partitions).collect();
        let known = results.iter().flat_map(|entry| &entry.active_producers);
        let known: BTreeSet<_> = known
            .map(|entry| {
                let number =
                    self.known.producers.iter().find(|(_, id)| id.id == entry.producer_id.0);
                let number = number.map(|(number, _)| *number);
                (
                    number,
                    entry.producer_epoch,
                    entry.last_sequence,
                    self.format_time(entry.last_timestamp),
                )
            })
            .collect();
        Ok(format!("{} {known:?}", format_codes(results.iter().map(|entry| entry.error_code))))
    }
}

pub(super) fn payload(record: &Record, time_ms: i64) -> Payload {
    let text = |number: i64| number.to_string().into();
    Payload {
        key: record.key.map(text),
        value: record.value.map(text),
        time_ms,
        headers: IndexMap::default(),
    }
}
