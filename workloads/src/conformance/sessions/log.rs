//! Session steps for the log of a single partition.

use std::collections::BTreeSet;

use cluster::probe::fetches;
use cluster::{DELETE_RECORDS_VERSIONS, delete_records};
use kafka_protocol::indexmap::IndexMap;

use super::player::{Player, STEP, all_said, said, with};
use super::question::{LogQuestion, Record};
use crate::conformance::batches::batch;
use crate::conformance::descriptions::{PRODUCERS, producers_of};
use crate::conformance::exchange::{TIMEOUT_MS, poll};
use crate::conformance::observation::Abort;
use crate::conformance::records::{AT_ONCE, EPOCH_ENDS, MANY_BYTES, OF_PRODUCER, end_of_epoch};
use crate::protocol::brokers::TopicPartition;
use crate::protocol::messages::{
    INIT_PRODUCER_ID, NO_SEQUENCE, PRODUCE, Payload, ProducerId, init_producer_id, produce_batches,
};
use crate::protocol::reads::{LATEST, LIST_OFFSETS, by_time, fetch, found, served};

/// `ListOffsets` sentinel for the local log start offset.
const EARLIEST_LOCAL: i64 = -4;
/// acks=1.
const OF_LEADER: i16 = 1;
/// Maximum number of fetches per read. Exceeds the number of batches in any session.
const MOST_FETCHES: usize = 100;

impl Player<'_> {
    pub(super) async fn ask_log(&mut self, question: &LogQuestion) -> Result<String, Abort> {
        match question {
            LogQuestion::InitProducer { producer } => {
                let by = self.attempt.anybody();
                let request = init_producer_id();
                let given = self.attempt.send(STEP, &by, INIT_PRODUCER_ID, &request).await?;
                let id = ProducerId { id: given.producer_id.0, epoch: given.producer_epoch };
                self.known.producers.insert(*producer, id);
                Ok(with(given.error_code, given.producer_epoch))
            }
            LogQuestion::Produce { .. } => self.produce(question).await,
            LogQuestion::Fetch { topic, partition, from } => {
                self.read_all((self.full(topic), *partition), *from).await
            }
            LogQuestion::ListOffsets { topic, partition, time_ms, elsewhere } => {
                let place = (self.full(topic), *partition);
                let by = self.leader(&place, *elsewhere).await?;
                // The earliest-local lookup requires version 8.
                let versions = if *time_ms == EARLIEST_LOCAL { 8..=9 } else { LIST_OFFSETS };
                let request = by_time(&place, self.time(*time_ms));
                let response = self.attempt.send(STEP, &by, versions, &request).await?;
                let found = response.topics.iter().flat_map(|topic| &topic.partitions);
                let actual = found
                    .map(|one| with(one.error_code, (one.offset, self.told_time(one.timestamp))));
                Ok(actual.collect())
            }
            LogQuestion::DeleteRecords { topic, partition, before } => {
                let place = (self.full(topic), *partition);
                let by = self.leader(&place, false).await?;
                let request = delete_records(&place.0, place.1, *before, TIMEOUT_MS);
                let response =
                    self.attempt.send(STEP, &by, DELETE_RECORDS_VERSIONS, &request).await?;
                let said = response.topics.iter().flat_map(|topic| &topic.partitions);
                Ok(said.map(|one| with(one.error_code, one.low_watermark)).collect())
            }
            LogQuestion::EndOfEpoch { topic, partition, epoch } => {
                let place = (self.full(topic), *partition);
                let by = self.leader(&place, false).await?;
                let request = end_of_epoch(&place, fetches::ANY_EPOCH, *epoch);
                let response = self.attempt.send(STEP, &by, EPOCH_ENDS, &request).await?;
                let said = response.topics.iter().flat_map(|topic| &topic.partitions);
                let actual =
                    said.map(|one| with(one.error_code, (one.leader_epoch, one.end_offset)));
                Ok(actual.collect())
            }
            LogQuestion::DescribeProducers { topic, partition } => {
                self.describe_producers(&(self.full(topic), *partition)).await
            }
            LogQuestion::ProduceDamaged { topic, partition, damage } => {
                self.produce_damaged((self.full(topic), *partition), *damage).await
            }
        }
    }

    /// Returns the address of the partition's leader, or of another broker if `elsewhere` is set.
    /// Returns any broker if the partition does not exist.
    pub(super) async fn leader(
        &self,
        place: &TopicPartition,
        elsewhere: bool,
    ) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        let brokers = self.attempt.brokers(STEP).await?;
        let partition = self.attempt.partition(STEP, &by, (&place.0, place.1)).await?;
        let Some(partition) = partition else { return Ok(by) };
        let leader =
            brokers.get(&partition.leader_id.0).ok_or_else(|| Abort::no_leader(STEP, &by))?;
        let mut others = brokers.values().filter(|other| *other != leader);
        Ok(if elsewhere { others.next().unwrap_or(leader) } else { leader }.clone())
    }

    async fn produce(&mut self, question: &LogQuestion) -> Result<String, Abort> {
        let LogQuestion::Produce { topic, partition, acks, producer, codec, records, elsewhere } =
            question
        else {
            return Ok(String::new());
        };
        let place = (self.full(topic), *partition);
        let by = self.leader(&place, *elsewhere).await?;
        let known =
            producer.and_then(|batch| Some((self.known.producers.get(&batch.producer)?, batch)));
        let (id, sequence) = known.map_or((ProducerId::NONE, NO_SEQUENCE), |(id, batch)| {
            (ProducerId { epoch: id.epoch + batch.epochs_later, ..*id }, batch.sequence)
        });
        let records: Vec<Payload> =
            records.iter().map(|one| payload(one, self.time(one.time_ms))).collect();
        let codec = OF_PRODUCER[usize::from(*codec) % OF_PRODUCER.len()];
        let batch = batch(id, sequence, &records, codec)?;
        let request = produce_batches([(place.0.as_str(), vec![(place.1, batch)])], TIMEOUT_MS);
        let request = request.with_acks(*acks);
        let response = self.attempt.send(STEP, &by, PRODUCE, &request).await?;
        let said = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        if let Some(written) = said.clone().find(|one| *acks == OF_LEADER && one.error_code == 0) {
            let end = written.base_offset + i64::try_from(records.len()).unwrap_or(0);
            self.await_replicas(&place, &by, end).await?;
        }
        let actual = said.map(|one| {
            // For a duplicate batch, Kafka returns the original timestamp even under CreateTime.
            let is_logs = self.told_time(one.log_append_time_ms) == "now";
            with(one.error_code, (one.base_offset, is_logs))
        });
        Ok(actual.collect())
    }

    /// Waits until the high watermark reaches `end`, which an acks=1 response does not guarantee.
    async fn await_replicas(
        &self,
        place: &TopicPartition,
        by: &str,
        end: i64,
    ) -> Result<(), Abort> {
        let is_replicated = async || {
            let response =
                self.attempt.send(STEP, by, LIST_OFFSETS, &by_time(place, LATEST)).await?;
            Ok(found(&response).is_some_and(|latest| latest >= end))
        };
        poll(STEP, by, &true, is_replicated).await.map(drop)
    }

    /// Fetches from offset `from` to the end of the log. A broker may be configured to return one
    /// batch per Fetch.
    async fn read_all(&self, place: TopicPartition, from: i64) -> Result<String, Abort> {
        let by = self.leader(&place, false).await?;
        let (mut next, mut records) = (from, Vec::new());
        for _ in 0..MOST_FETCHES {
            let request = fetch(&[(place.clone(), next)], AT_ONCE, (MANY_BYTES, MANY_BYTES));
            let response = self.attempt.send(STEP, &by, fetches::VERSIONS, &request).await?;
            let part =
                served(&response, &place, next).map_err(|why| Abort::malformed(STEP, &by, why))?;
            let Some(part) = part else { break };
            if part.error != 0 {
                return Ok(said(part.error));
            }
            if part.next == next {
                let (start, end) = (part.log_start, part.high_watermark);
                return Ok(format!("ok {start} to {end}: {}", records.join(", ")));
            }
            next = part.next;
            records.extend(part.records.into_iter().map(|one| {
                let (key, value) = (one.key, one.value);
                format!("{} at {}: {key:?}={value:?}", one.offset, self.told_time(one.time_ms))
            }));
        }
        Err(Abort::malformed(STEP, &by, "Fetch responses never reach the end of the log"))
    }

    async fn describe_producers(&self, place: &TopicPartition) -> Result<String, Abort> {
        let by = self.leader(place, false).await?;
        let request = producers_of(&place.0, place.1);
        let response = self.attempt.send(STEP, &by, PRODUCERS, &request).await?;
        let said: Vec<_> = response.topics.iter().flat_map(|topic| &topic.partitions).collect();
        let known = said.iter().flat_map(|one| &one.active_producers);
        let known: BTreeSet<_> = known
            .map(|one| {
                let number = self.known.producers.iter().find(|(_, id)| id.id == one.producer_id.0);
                let number = number.map(|(number, _)| *number);
                (number, one.producer_epoch, one.last_sequence, self.told_time(one.last_timestamp))
            })
            .collect();
        Ok(format!("{} {known:?}", all_said(said.iter().map(|one| one.error_code))))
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
