//! Deletes, recreates, expands and reconfigures a topic while producing to it and reading from it.
//!
//! A request that timed out may still arrive later. Topics are therefore deleted by ID, and a new
//! incarnation is used only after every broker reports its ID.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use cluster::probe::{METADATA_VERSIONS, ProbeError, metadata_request, topic_name};
use history::Key;
use history::observation::{Check, Metadata, Observed, WriteOutcome};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, MetadataResponse,
};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use uuid::Uuid;

use crate::context::Context;
use crate::log::topics::LogTopics;
use crate::protocol::barrier::Barrier;
use crate::protocol::brokers::{Brokers, REQUEST_TIMEOUT, TopicPartition, ask_at, connect};
use crate::protocol::metadata_query::Query;
use crate::protocol::observe::{CheckLog, Wait, not_ready, request_error, write_outcome};
use crate::protocol::topic_admin::{CREATE, TIMEOUT_MS, alter_config};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

/// The topic that is repeatedly deleted and recreated.
pub const REMADE: &str = "highwater-remade";

/// `DeleteTopics` versions that accept topic IDs.
const DELETE: RangeInclusive<i16> = 6..=6;
const ADD_PARTITIONS: RangeInclusive<i16> = 0..=3;
/// Start of this topic's record values, above those of the log workload.
const FIRST_VALUE: i64 = 1 << 30;
const MOST_PARTITIONS: i32 = 4;
const MOST_PAUSE_MS: u64 = 60;
/// The budget for a barrier while faults are being injected.
const BARRIER_BUDGET: Duration = Duration::from_secs(1);

/// A `retention.ms` that expires all records almost immediately.
const EMPTIES: &str = "1";

/// Topic configs that the workload alters, with their candidate values.
const SETTINGS: &[(&str, &[&str])] = &[
    ("segment.ms", &["500", "60000"]),
    ("index.interval.bytes", &["0", "4096"]),
    ("min.insync.replicas", &["1", "2"]),
    ("max.message.bytes", &["100000", "1000000"]),
    ("retention.ms", &["86400000", "-1", EMPTIES]),
    ("compression.type", &["lz4", "producer"]),
];

/// The topic's stage in the recreation cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// `DeleteTopics` has yet to succeed.
    Deleting,
    /// The topic is deleted, and `CreateTopics` has yet to succeed.
    Making,
    /// The new topic may not have propagated to every broker.
    Spreading,
    /// The topic is ready for use.
    Working,
}

/// Topic metadata as reported by the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Known {
    id: Uuid,
    partitions: i32,
    replicas: i16,
}

/// The client for all incarnations of the topic.
pub(crate) struct RecreatedTopic {
    context: Context,
    seed: u64,
    rng: Stream,
    brokers: Brokers,
    barrier: Barrier,
    phase: Phase,
    /// Number of incarnations so far.
    number: u32,
    /// The most recently used incarnation.
    known: Known,
    records: Option<LogTopics>,
    last_value: i64,
    /// Whether a config change has been sent for this incarnation.
    is_configured: bool,
    /// A request for `retention.ms=1` was indeterminate. It carries no topic id, so it may still
    /// alter a later topic of this name.
    late_emptying: bool,
}

impl RecreatedTopic {
    /// Creates the client. The topic must exist.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "remade topic, admin");
        Self {
            context: context.clone(),
            seed,
            rng: stream(seed, "remade topic"),
            brokers: Brokers::new(context.bootstrap.clone(), &[], rng),
            barrier: Barrier::new(context, seed, "remade topic"),
            phase: Phase::Spreading,
            number: 0,
            known: Known { id: Uuid::nil(), partitions: 0, replicas: 1 },
            records: None,
            last_value: FIRST_VALUE,
            is_configured: false,
            late_emptying: false,
        }
    }

    /// Runs the workload until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        while begun.elapsed() < limit && !stop.is_stopped() {
            let done = match (self.phase, self.rng.random_range(0..100)) {
                (Phase::Working, 0..=1) => {
                    self.all_may_go();
                    self.last_value = self.records.take().map_or(0, |old| old.last_value());
                    self.phase = Phase::Deleting;
                    Ok(())
                }
                (Phase::Working, 2..=3) => self.add_partition().await,
                (Phase::Working, 4..=7) => self.configure().await,
                (Phase::Working, _) => {
                    if let Some(records) = &mut self.records {
                        records.step().await;
                    }
                    Ok(())
                }
                _ => self.go_on().await,
            };
            if let Err(error) = done {
                tracing::debug!("remade topic: {error}");
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MOST_PAUSE_MS))).await;
        }
    }

    /// Completes a pending recreation, then reads the topic's metadata and records back.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let log = self.log(Check::TopicExists);
        let mut wait = Wait::new(budget);
        while self.phase != Phase::Working {
            match self.go_on().await {
                Ok(()) => wait.progress(),
                Err(error) if wait.retry(&error, &log).await => {}
                Err(_) => return,
            }
        }
        log.record(self.ready());
        let mut wait = self.barrier.raise(budget);
        self.barrier.read_back(&log, Query::Topic, &mut wait).await;
        if let Some(records) = &mut self.records {
            records.finish(budget, None).await;
        }
    }

    /// Repeats the final read of the current topic.
    pub(crate) async fn read_back(&mut self, budget: Duration) {
        if let Some(records) = &mut self.records {
            records.read_back(budget).await;
        }
    }

    /// Advances the recreation by one phase.
    async fn go_on(&mut self) -> Result<(), ProbeError> {
        match self.phase {
            Phase::Deleting => {
                let topic =
                    DeleteTopicState::default().with_name(None).with_topic_id(self.known.id);
                let request = DeleteTopicsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(TIMEOUT_MS);
                let answer = self.brokers.ask_any(DELETE, &request).await?;
                let codes = answer.responses.iter().map(|topic| topic.error_code);
                refused(codes, &[ResponseError::UnknownTopicId])?;
                self.phase = Phase::Making;
            }
            Phase::Making => {
                let topic = CreatableTopic::default()
                    .with_name(topic_name(REMADE))
                    .with_num_partitions(*[1, 2, 6].choose(&mut self.rng).unwrap_or(&1))
                    .with_replication_factor(self.known.replicas);
                let request = CreateTopicsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(TIMEOUT_MS);
                let answer = self.brokers.ask_any(CREATE, &request).await?;
                let codes = answer.topics.iter().map(|topic| topic.error_code);
                refused(codes, &[ResponseError::TopicAlreadyExists])?;
                self.phase = Phase::Spreading;
            }
            Phase::Spreading => {
                let known = self.known_to_all().await?;
                if known.id == self.known.id {
                    return Err(not_ready(
                        REMADE,
                        "some brokers only know the topic that was deleted",
                    ));
                }
                if self.number > 0 {
                    // Kafka serves new metadata before its replicas apply it, so a request by name
                    // could still reach the deleted topic's log.
                    self.barrier.sync(&self.brokers.addresses(), BARRIER_BUDGET).await?;
                }
                self.number += 1;
                // The first incarnation determines the replication factor of later ones.
                let replicas = if self.number == 1 { known.replicas } else { self.known.replicas };
                self.known = Known { replicas, ..known };
                self.is_configured = false;
                let places = (0..known.partitions).map(place).collect();
                let (context, number) = (&self.context, self.number);
                let records =
                    LogTopics::remade(context, places, self.seed, number, self.last_value);
                self.records = Some(records);
                if self.late_emptying {
                    self.all_may_go();
                }
                self.phase = Phase::Working;
                self.record_initial_state().await;
            }
            Phase::Working => {}
        }
        Ok(())
    }

    fn log(&self, check: Check) -> CheckLog {
        CheckLog::new(&self.context.journal, check, REMADE)
    }

    fn ready(&self) -> Observed {
        Observed::TopicReady {
            id: self.known.id.to_string(),
            partitions: usize::try_from(self.known.partitions).unwrap_or(0),
            replication_factor: usize::try_from(self.known.replicas).unwrap_or(0),
            recreated: self.number > 1,
        }
    }

    /// Reads the topic from every broker before its configs are altered.
    async fn record_initial_state(&mut self) {
        let log = self.log(Check::NewTopic);
        log.record(self.ready());
        for broker in self.brokers.addresses() {
            if let Err(error) = self.describe(&broker, &log).await {
                log.record(Observed::ReadFailed(request_error(&error)));
            }
        }
    }

    async fn describe(&mut self, broker: &str, log: &CheckLog) -> Result<(), ProbeError> {
        let value = Query::Topic.read(&mut connect(broker).await?, REMADE).await?;
        let has_offline = matches!(&value, Metadata::Topic(topic)
            if topic.partitions.iter().any(|partition| !partition.offline.is_empty()));
        log.record(Observed::Read { broker: broker.to_owned(), as_of_ns: 0, value });
        if has_offline {
            // The first read may have seen only some of the records that fence a broker.
            self.barrier.sync(&[broker.to_owned()], BARRIER_BUDGET).await?;
            self.barrier.read(broker, log, Query::Topic).await?;
        }
        Ok(())
    }

    async fn add_partition(&mut self) -> Result<(), ProbeError> {
        if self.known.partitions < MOST_PARTITIONS {
            let topic = CreatePartitionsTopic::default()
                .with_name(topic_name(REMADE))
                .with_count(self.known.partitions + 1)
                .with_assignments(None);
            let request = CreatePartitionsRequest::default()
                .with_topics(vec![topic])
                .with_timeout_ms(TIMEOUT_MS);
            let answer = self.brokers.ask_any(ADD_PARTITIONS, &request).await?;
            // An earlier request whose response was lost may already have added the partition.
            refused(
                answer.results.iter().map(|topic| topic.error_code),
                &[ResponseError::InvalidPartitions],
            )?;
        }
        let now = self.known_to_all().await?;
        if let Some(records) = &mut self.records
            && now.id == self.known.id
        {
            (self.known.partitions..now.partitions).map(place).for_each(|new| records.grow(new));
            let replicas = self.known.replicas;
            let grew = now.partitions > self.known.partitions;
            self.known = Known { replicas, ..now };
            if grew && !self.is_configured {
                self.record_initial_state().await;
            }
        }
        Ok(())
    }

    async fn configure(&mut self) -> Result<(), ProbeError> {
        let Some((name, values)) = SETTINGS.choose(&mut self.rng) else { return Ok(()) };
        let Some(value) = values.choose(&mut self.rng) else { return Ok(()) };
        self.is_configured = true;
        if *value == EMPTIES {
            // The change may take effect even if no response arrives.
            self.all_may_go();
        }
        let code = alter_config(&mut self.brokers, REMADE, name, Some(value)).await;
        let outcome = write_outcome(&code);
        self.late_emptying |= outcome == WriteOutcome::Info && *value == EMPTIES;
        let value = Metadata::Configs([((*name).to_owned(), (*value).to_owned())].into());
        self.log(Check::NewTopic).record(Observed::Write { value, outcome });
        refused([code?], &[])
    }

    fn all_may_go(&mut self) {
        if let Some(records) = &mut self.records {
            records.all_may_go();
        }
    }

    /// Returns the topic's metadata, or an error unless all brokers agree on its ID and partition
    /// count.
    async fn known_to_all(&self) -> Result<Known, ProbeError> {
        let request = metadata_request(&[Key::new(REMADE, 0)]);
        let mut known = Vec::new();
        for address in self.brokers.addresses() {
            let seen = ask_at(address, METADATA_VERSIONS, &request, REQUEST_TIMEOUT).await?;
            known.push(read(&seen));
        }
        agreed(&known).ok_or_else(|| not_ready(REMADE, "brokers do not agree on the topic"))
    }
}

fn place(partition: i32) -> TopicPartition {
    (REMADE.to_owned(), partition)
}

/// Extracts the topic's metadata. Returns `None` if the topic is unknown or a partition has no
/// leader.
fn read(seen: &MetadataResponse) -> Option<Known> {
    let topic = seen.topics.iter().find(|topic| topic.error_code == 0)?;
    let first = topic.partitions.first()?;
    let is_led = topic.partitions.iter().all(|partition| partition.leader_id.0 >= 0);
    is_led.then_some(Known {
        id: topic.topic_id,
        partitions: i32::try_from(topic.partitions.len()).ok()?,
        replicas: i16::try_from(first.replica_nodes.len()).ok()?,
    })
}

fn agreed(known: &[Option<Known>]) -> Option<Known> {
    let different: BTreeSet<_> =
        known.iter().map(|known| known.map(|known| (known.id, known.partitions))).collect();
    if different.len() == 1 { known.first().copied().flatten() } else { None }
}

fn refused(codes: impl IntoIterator<Item = i16>, fine: &[ResponseError]) -> Result<(), ProbeError> {
    let mut errors = codes.into_iter().filter_map(ResponseError::try_from_code);
    match errors.find(|error| !fine.contains(error)) {
        Some(error) => Err(not_ready(REMADE, &error.to_string())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_must_agree_on_topic_id_and_partition_count() {
        let known =
            |id, partitions| Some(Known { id: Uuid::from_u128(id), partitions, replicas: 3 });
        assert_eq!(agreed(&[known(1, 2), known(1, 2)]), known(1, 2));
        assert_eq!(agreed(&[known(1, 2), known(2, 2)]), None);
        assert_eq!(agreed(&[known(1, 2), known(1, 3)]), None);
        assert_eq!(agreed(&[known(1, 2), None]), None);
        assert_eq!(agreed(&[None, None]), None);
    }
}
