//! Deletes, recreates, expands and reconfigures a topic while producing to it and reading from it.
//!
//! A request that timed out may still arrive later. Topics are therefore deleted by ID, and a new
//! incarnation is used only after every broker reports its ID.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use history::observation::{Check, Metadata, Observed, WriteOutcome};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::MetadataResponse;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use uuid::Uuid;
use wire::{Router, TopicPartition, WireError, requests, versions};

use crate::context::Context;
use crate::log::topics::LogTopics;
use crate::protocol::barrier::Barrier;
use crate::protocol::client::{connect, new_router, send_to};
use crate::protocol::metadata_query::Query;
use crate::protocol::observe::{CheckLog, Wait, not_ready, request_error, write_outcome};
use crate::protocol::topic_admin::{TIMEOUT_MS, alter_config};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

/// The topic that is repeatedly deleted and recreated.
pub const REMADE: &str = "highwater-remade";

/// Start of this topic's record values, above those of the log workload.
const FIRST_VALUE: i64 = 1 << 30;
const MAX_PARTITIONS: i32 = 4;
const MAX_PAUSE_MS: u64 = 60;
/// Timeout for a metadata barrier while faults are being injected.
const BARRIER_BUDGET: Duration = Duration::from_secs(1);

/// A `retention.ms` that expires all records almost immediately.
const MIN_RETENTION_MS: &str = "1";

/// Topic configs that the workload alters, with their candidate values.
const TOPIC_CONFIGS: &[(&str, &[&str])] = &[
    ("segment.ms", &["500", "60000"]),
    ("index.interval.bytes", &["0", "4096"]),
    ("min.insync.replicas", &["1", "2"]),
    ("max.message.bytes", &["100000", "1000000"]),
    ("retention.ms", &["86400000", "-1", MIN_RETENTION_MS]),
    ("compression.type", &["lz4", "producer"]),
];

/// The topic's stage in the recreation cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// `DeleteTopics` has yet to succeed.
    Deleting,
    /// The topic is deleted, and `CreateTopics` has yet to succeed.
    Creating,
    /// The new topic may not have propagated to every broker.
    Propagating,
    /// The topic is ready for use.
    Ready,
}

/// Topic metadata as reported by the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TopicInfo {
    id: Uuid,
    partitions: i32,
    replicas: i16,
}

/// The client for all incarnations of the topic.
pub(crate) struct RecreatedTopic {
    context: Context,
    seed: u64,
    rng: Stream,
    router: Router,
    barrier: Barrier,
    phase: Phase,
    /// Number of incarnations so far.
    incarnation: u32,
    /// The most recently used incarnation.
    known: TopicInfo,
    records: Option<LogTopics>,
    last_value: i64,
    /// Whether a config change has been sent for this incarnation.
    is_configured: bool,
    /// A request for `retention.ms=1` was indeterminate. It carries no topic id, so it may still
    /// alter a later topic of this name.
    retention_may_change: bool,
}

impl RecreatedTopic {
    /// Creates the client. The topic must exist.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "remade topic, admin");
        Self {
            context: context.clone(),
            seed,
            rng: stream(seed, "remade topic"),
            router: new_router(&context.bootstrap, &[], rng),
            barrier: Barrier::new(context, seed, "remade topic"),
            phase: Phase::Propagating,
            incarnation: 0,
            known: TopicInfo { id: Uuid::nil(), partitions: 0, replicas: 1 },
            records: None,
            last_value: FIRST_VALUE,
            is_configured: false,
            retention_may_change: false,
        }
    }

    /// Runs the workload until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        while started.elapsed() < duration && !stop.is_stopped() {
            let result = match (self.phase, self.rng.random_range(0..100)) {
                (Phase::Ready, 0..=1) => {
                    self.allow_deleting_all();
                    self.last_value = self.records.take().map_or(0, |old| old.last_value());
                    self.phase = Phase::Deleting;
                    Ok(())
                }
                (Phase::Ready, 2..=3) => self.add_partition().await,
                (Phase::Ready, 4..=7) => self.configure().await,
                (Phase::Ready, _) => {
                    if let Some(records) = &mut self.records {
                        records.step().await;
                    }
                    Ok(())
                }
                _ => self.advance().await,
            };
            if let Err(error) = result {
                tracing::debug!("recreated topic: {error}");
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
        }
    }

    /// Completes a pending recreation, then reads the topic's metadata and records back.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let log = self.log(Check::TopicExists);
        let mut wait = Wait::new(budget);
        while self.phase != Phase::Ready {
            match self.advance().await {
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
    async fn advance(&mut self) -> Result<(), WireError> {
        match self.phase {
            Phase::Deleting => {
                let request = requests::delete_topics_by_id(&[self.known.id], TIMEOUT_MS);
                let response =
                    self.router.send_to_any(versions::DELETE_TOPICS_BY_ID, &request).await?;
                let codes = response.responses.iter().map(|topic| topic.error_code);
                check_codes(codes, &[ResponseError::UnknownTopicId])?;
                self.phase = Phase::Creating;
            }
            Phase::Creating => {
                let partitions = *[1, 2, 6].choose(&mut self.rng).unwrap_or(&1);
                let topic = requests::new_topic(REMADE, partitions, self.known.replicas);
                let request = requests::create_topics(vec![topic], TIMEOUT_MS);
                let response = self.router.send_to_any(versions::CREATE_TOPICS, &request).await?;
                let codes = response.topics.iter().map(|topic| topic.error_code);
                check_codes(codes, &[ResponseError::TopicAlreadyExists])?;
                self.phase = Phase::Propagating;
            }
            Phase::Propagating => {
                let known = self.agreed_metadata().await?;
                if known.id == self.known.id {
                    return Err(not_ready(REMADE, "the brokers still report the deleted topic"));
                }
                if self.incarnation > 0 {
                    // Kafka serves new metadata before its replicas apply it, so a request by name
                    // could still reach the deleted topic's log.
                    self.barrier.sync(&self.router.addresses(), BARRIER_BUDGET).await?;
                }
                self.incarnation += 1;
                // The first incarnation determines the replication factor of later ones.
                let replicas =
                    if self.incarnation == 1 { known.replicas } else { self.known.replicas };
                self.known = TopicInfo { replicas, ..known };
                self.is_configured = false;
                let tps = (0..known.partitions).map(topic_partition).collect();
                let (context, incarnation) = (&self.context, self.incarnation);
                let records =
                    LogTopics::remade(context, tps, self.seed, incarnation, self.last_value);
                self.records = Some(records);
                if self.retention_may_change {
                    self.allow_deleting_all();
                }
                self.phase = Phase::Ready;
                self.record_initial_state().await;
            }
            Phase::Ready => {}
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
            recreated: self.incarnation > 1,
        }
    }

    /// Reads the topic from every broker before its configs are altered.
    async fn record_initial_state(&mut self) {
        let log = self.log(Check::NewTopic);
        log.record(self.ready());
        for broker in self.router.addresses() {
            if let Err(error) = self.describe(&broker, &log).await {
                log.record(Observed::ReadFailed(request_error(&error)));
            }
        }
    }

    async fn describe(&mut self, broker: &str, log: &CheckLog) -> Result<(), WireError> {
        let value = Query::Topic.read(&mut *connect(broker).await?, REMADE).await?;
        let has_offline = matches!(&value, Metadata::Topic(topic)
            if topic.partitions.iter().any(|partition| !partition.offline.is_empty()));
        log.record(Observed::Read { broker: broker.to_owned(), as_of_ns: 0, value });
        if has_offline {
            // Read again after a barrier: the first read may have seen only some of the metadata
            // records that fence a broker.
            self.barrier.sync(&[broker.to_owned()], BARRIER_BUDGET).await?;
            self.barrier.read(broker, log, Query::Topic).await?;
        }
        Ok(())
    }

    async fn add_partition(&mut self) -> Result<(), WireError> {
        if self.known.partitions < MAX_PARTITIONS {
            let topic = requests::new_partitions(REMADE, self.known.partitions + 1, None);
            let request = requests::create_partitions(vec![topic], TIMEOUT_MS);
            let response = self.router.send_to_any(versions::CREATE_PARTITIONS, &request).await?;
            // An earlier request whose response was lost may already have added the partition.
            check_codes(
                response.results.iter().map(|topic| topic.error_code),
                &[ResponseError::InvalidPartitions],
            )?;
        }
        let now = self.agreed_metadata().await?;
        if let Some(records) = &mut self.records
            && now.id == self.known.id
        {
            (self.known.partitions..now.partitions)
                .map(topic_partition)
                .for_each(|new| records.grow(new));
            let replicas = self.known.replicas;
            let grew = now.partitions > self.known.partitions;
            self.known = TopicInfo { replicas, ..now };
            if grew && !self.is_configured {
                self.record_initial_state().await;
            }
        }
        Ok(())
    }

    async fn configure(&mut self) -> Result<(), WireError> {
        let Some((name, values)) = TOPIC_CONFIGS.choose(&mut self.rng) else { return Ok(()) };
        let Some(value) = values.choose(&mut self.rng) else { return Ok(()) };
        self.is_configured = true;
        if *value == MIN_RETENTION_MS {
            // Record that deletion is allowed before sending the change, which may take effect even
            // if no response arrives.
            self.allow_deleting_all();
        }
        let code = alter_config(&mut self.router, REMADE, name, Some(value)).await;
        let outcome = write_outcome(&code);
        self.retention_may_change |= outcome == WriteOutcome::Info && *value == MIN_RETENTION_MS;
        let value = Metadata::Configs([((*name).to_owned(), (*value).to_owned())].into());
        self.log(Check::NewTopic).record(Observed::Write { value, outcome });
        check_codes([code?], &[])
    }

    fn allow_deleting_all(&mut self) {
        if let Some(records) = &mut self.records {
            records.allow_deleting_all();
        }
    }

    /// Returns the topic's metadata, or an error unless all brokers agree on its ID and partition
    /// count.
    async fn agreed_metadata(&self) -> Result<TopicInfo, WireError> {
        let request = requests::metadata(&[REMADE]);
        let mut known = Vec::new();
        for address in self.router.addresses() {
            let metadata = send_to(&address, versions::METADATA, &request).await?;
            known.push(read(&metadata));
        }
        agreed(&known).ok_or_else(|| not_ready(REMADE, "brokers do not agree on the topic"))
    }
}

fn topic_partition(partition: i32) -> TopicPartition {
    (REMADE.to_owned(), partition)
}

/// Extracts the topic's metadata. Returns `None` if the topic is unknown or a partition has no
/// leader.
fn read(metadata: &MetadataResponse) -> Option<TopicInfo> {
    let topic = metadata.topics.iter().find(|topic| topic.error_code == 0)?;
    let first = topic.partitions.first()?;
    let is_led = topic.partitions.iter().all(|partition| partition.leader_id.0 >= 0);
    is_led.then_some(TopicInfo {
        id: topic.topic_id,
        partitions: i32::try_from(topic.partitions.len()).ok()?,
        replicas: i16::try_from(first.replica_nodes.len()).ok()?,
    })
}

fn agreed(known: &[Option<TopicInfo>]) -> Option<TopicInfo> {
    let different: BTreeSet<_> =
        known.iter().map(|known| known.map(|known| (known.id, known.partitions))).collect();
    if different.len() == 1 { known.first().copied().flatten() } else { None }
}

fn check_codes(
    codes: impl IntoIterator<Item = i16>,
    allowed: &[ResponseError],
) -> Result<(), WireError> {
    let mut errors = codes.into_iter().filter_map(ResponseError::try_from_code);
    match errors.find(|error| !allowed.contains(error)) {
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
            |id, partitions| Some(TopicInfo { id: Uuid::from_u128(id), partitions, replicas: 3 });
        assert_eq!(agreed(&[known(1, 2), known(1, 2)]), known(1, 2));
        assert_eq!(agreed(&[known(1, 2), known(2, 2)]), None);
        assert_eq!(agreed(&[known(1, 2), known(1, 3)]), None);
        assert_eq!(agreed(&[known(1, 2), None]), None);
        assert_eq!(agreed(&[None, None]), None);
    }
}
