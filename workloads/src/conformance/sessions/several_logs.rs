//! Requests about several partitions, which may not all have the same leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use cluster::probe::fetches;
use cluster::{DELETE_RECORDS_VERSIONS, delete_records};
use kafka_protocol::ResponseError as Error;
use kafka_protocol::records::Compression;

use super::log::payload;
use super::player::{Player, STEP, listed, with};
use super::question::{LogsQuestion, Name, Record};
use crate::conformance::batches::batch;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::conformance::records::{AT_ONCE, MANY_BYTES};
use crate::protocol::brokers::TopicPartition;
use crate::protocol::messages::{NO_SEQUENCE, PRODUCE, ProducerId, produce_batches};
use crate::protocol::reads::{LIST_OFFSETS, by_time, fetch, served};

impl Player<'_> {
    pub(super) async fn ask_logs(&mut self, question: &LogsQuestion) -> Result<String, Abort> {
        match question {
            LogsQuestion::ProduceAll { partitions } => self.produce_all(partitions).await,
            LogsQuestion::FetchAll { partitions } => {
                let (places, by) = self.places(partitions).await?;
                let request = fetch(&places, AT_ONCE, (MANY_BYTES, MANY_BYTES));
                let response = self.attempt.send(STEP, &by, fetches::VERSIONS, &request).await?;
                let mut actual = Vec::new();
                for (place, from) in &places {
                    let part = served(&response, place, *from);
                    let part = part.map_err(|why| Abort::malformed(STEP, &by, why))?;
                    // The broker chooses how much to return, so the records are not compared.
                    actual.push(part.map(|part| {
                        // A follower may return either error for an offset that it does not have
                        // (KIP-392).
                        let is_beyond = part.error == Error::OffsetNotAvailable.code();
                        let error =
                            if is_beyond { Error::OffsetOutOfRange.code() } else { part.error };
                        with(error, (place, part.log_start, part.high_watermark))
                    }));
                }
                Ok(format!("{actual:?}"))
            }
            LogsQuestion::ListAllOffsets { partitions } => {
                let (places, by) = self.places(partitions).await?;
                let each =
                    places.iter().map(|(place, time_ms)| by_time(place, self.time(*time_ms)));
                let all = each.reduce(|mut all, one| {
                    all.topics.extend(one.topics);
                    all
                });
                let request = all.unwrap_or_default();
                let response = self.attempt.send(STEP, &by, LIST_OFFSETS, &request).await?;
                let actual = response.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|one| {
                        let found = (one.offset, self.told_time(one.timestamp));
                        (topic.name.0.to_string(), one.partition_index, with(one.error_code, found))
                    })
                });
                Ok(listed(actual))
            }
            LogsQuestion::DeleteAllRecords { partitions } => {
                let (places, by) = self.places(partitions).await?;
                let each = places.iter().map(|((topic, partition), before)| {
                    delete_records(topic, *partition, *before, TIMEOUT_MS)
                });
                let all = each.reduce(|mut all, one| {
                    all.topics.extend(one.topics);
                    all
                });
                let request = all.unwrap_or_default();
                let response =
                    self.attempt.send(STEP, &by, DELETE_RECORDS_VERSIONS, &request).await?;
                let actual = response.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|one| {
                        let start = with(one.error_code, one.low_watermark);
                        (topic.name.0.to_string(), one.partition_index, start)
                    })
                });
                Ok(listed(actual))
            }
        }
    }

    /// Returns the partitions with their full topic names, and the leader of the first.
    async fn places(
        &self,
        partitions: &[(Name, i32, i64)],
    ) -> Result<(Vec<(TopicPartition, i64)>, String), Abort> {
        let places: Vec<_> = partitions
            .iter()
            .map(|(topic, partition, number)| ((self.full(topic), *partition), *number))
            .collect();
        let by = self.leader_of_first(partitions).await?;
        Ok((places, by))
    }

    async fn leader_of_first<T>(&self, partitions: &[(Name, i32, T)]) -> Result<String, Abort> {
        match partitions.first() {
            Some((topic, partition, _)) => {
                self.leader(&(self.full(topic), *partition), false).await
            }
            None => Ok(self.attempt.anybody()),
        }
    }

    async fn produce_all(
        &mut self,
        partitions: &[(Name, i32, Vec<Record>)],
    ) -> Result<String, Abort> {
        let mut topics: BTreeMap<String, Vec<(i32, Bytes)>> = BTreeMap::new();
        for (topic, partition, records) in partitions {
            let records: Vec<_> =
                records.iter().map(|one| payload(one, self.time(one.time_ms))).collect();
            let batch = batch(ProducerId::NONE, NO_SEQUENCE, &records, Compression::None)?;
            topics.entry(self.full(topic)).or_default().push((*partition, batch));
        }
        let by = self.leader_of_first(partitions).await?;
        let topics = topics.iter().map(|(topic, batches)| (topic.as_str(), batches.clone()));
        let request = produce_batches(topics, TIMEOUT_MS);
        let response = self.attempt.send(STEP, &by, PRODUCE, &request).await?;
        let actual = response.responses.iter().flat_map(|topic| {
            topic.partition_responses.iter().map(|one| {
                let offset = with(one.error_code, one.base_offset);
                (topic.name.0.to_string(), one.index, offset)
            })
        });
        Ok(listed(actual))
    }
}
