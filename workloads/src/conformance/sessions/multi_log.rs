//! Requests about several partitions, which may not all have the same leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::records::Compression;
use wire::records::{NO_SEQUENCE, ProducerId};
use wire::{TopicPartition, requests, versions};

use super::log::payload;
use super::player::{Player, STEP, format_result, format_sorted};
use super::step::{LogsStep, Name, Record};
use crate::clients::protocol::reads::decode_partition;
use crate::conformance::batches::batch;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::conformance::records::FETCH_MAX_BYTES;

impl Player<'_> {
    pub(super) async fn run_logs_step(&mut self, step: &LogsStep) -> Result<String, Abort> {
        match step {
            LogsStep::ProduceAll { partitions } => self.produce_all(partitions).await,
            LogsStep::FetchAll { partitions } => {
                let (tps, broker) = self.tps(partitions).await?;
                let request = requests::fetch_from(&tps, FETCH_MAX_BYTES);
                let response = self.attempt.send(STEP, &broker, versions::FETCH, &request).await?;
                let mut actual = Vec::new();
                for (tp, from) in &tps {
                    let part = decode_partition(&response, tp, *from);
                    let part = part.map_err(|error| Abort::malformed(STEP, &broker, error))?;
                    // The broker chooses how much to return, so the records are not compared.
                    actual.push(part.map(|part| {
                        // A follower may return either error for an offset that it does not have
                        // (KIP-392).
                        let is_beyond = part.error == Error::OffsetNotAvailable.code();
                        let error =
                            if is_beyond { Error::OffsetOutOfRange.code() } else { part.error };
                        format_result(error, (tp, part.log_start, part.high_watermark))
                    }));
                }
                Ok(format!("{actual:?}"))
            }
            LogsStep::ListAllOffsets { partitions } => {
                let (tps, broker) = self.tps(partitions).await?;
                let each =
                    tps.iter().map(|(tp, time_ms)| requests::list_offset(tp, self.time(*time_ms)));
                let all = each.reduce(|mut all, entry| {
                    all.topics.extend(entry.topics);
                    all
                });
                let request = all.unwrap_or_default();
                let response =
                    self.attempt.send(STEP, &broker, versions::LIST_OFFSETS, &request).await?;
                let actual = response.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|entry| {
                        let found = (entry.offset, self.format_time(entry.timestamp));
                        (
                            topic.name.0.to_string(),
                            entry.partition_index,
                            format_result(entry.error_code, found),
                        )
                    })
                });
                Ok(format_sorted(actual))
            }
            LogsStep::DeleteAllRecords { partitions } => {
                let (tps, broker) = self.tps(partitions).await?;
                let each = tps.iter().map(|((topic, partition), before)| {
                    requests::delete_records(topic, *partition, *before, TIMEOUT_MS)
                });
                let all = each.reduce(|mut all, entry| {
                    all.topics.extend(entry.topics);
                    all
                });
                let request = all.unwrap_or_default();
                let response =
                    self.attempt.send(STEP, &broker, versions::DELETE_RECORDS, &request).await?;
                let actual = response.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|entry| {
                        let start = format_result(entry.error_code, entry.low_watermark);
                        (topic.name.0.to_string(), entry.partition_index, start)
                    })
                });
                Ok(format_sorted(actual))
            }
        }
    }

    /// Returns the partitions with their full topic names, and the leader of the first.
    async fn tps(
        &self,
        partitions: &[(Name, i32, i64)],
    ) -> Result<(Vec<(TopicPartition, i64)>, String), Abort> {
        let tps: Vec<_> = partitions
            .iter()
            .map(|(topic, partition, number)| ((self.qualify(topic), *partition), *number))
            .collect();
        let broker = self.leader_of_first(partitions).await?;
        Ok((tps, broker))
    }

    async fn leader_of_first<T>(&self, partitions: &[(Name, i32, T)]) -> Result<String, Abort> {
        match partitions.first() {
            Some((topic, partition, _)) => {
                self.leader(&(self.qualify(topic), *partition), false).await
            }
            None => Ok(self.attempt.any_broker()),
        }
    }

    async fn produce_all(
        &mut self,
        partitions: &[(Name, i32, Vec<Record>)],
    ) -> Result<String, Abort> {
        let mut topics: BTreeMap<String, Vec<(i32, Bytes)>> = BTreeMap::new();
        for (topic, partition, records) in partitions {
            let records: Vec<_> =
                records.iter().map(|entry| payload(entry, self.time(entry.time_ms))).collect();
            let batch = batch(ProducerId::NONE, NO_SEQUENCE, &records, Compression::None)?;
            topics.entry(self.qualify(topic)).or_default().push((*partition, batch));
        }
        let broker = self.leader_of_first(partitions).await?;
        let topics = topics.iter().map(|(topic, batches)| (topic.as_str(), batches.clone()));
        let request = requests::produce(topics, TIMEOUT_MS);
        let response = self.attempt.send(STEP, &broker, versions::PRODUCE, &request).await?;
        let actual = response.responses.iter().flat_map(|topic| {
            topic.partition_responses.iter().map(|entry| {
                let offset = format_result(entry.error_code, entry.base_offset);
                (topic.name.0.to_string(), entry.index, offset)
            })
        });
        Ok(format_sorted(actual))
    }
}
