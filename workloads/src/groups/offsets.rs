//! Commits and deletes offsets of groups without members. After recovery, each group's offsets must
//! reflect the last change.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::probe::{ProbeError, topic_name};
use history::observation::Check;
use history::{Key, MEMBER, MemberValue};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::{DeleteGroupsRequest, OffsetDeleteRequest};
use rand::RngExt as _;
use serde_json::json;
use tokio::time::sleep;

use crate::context::Context;
use crate::journal::Journal;
use crate::log::topics::{LEDGER, LEDGER_PARTITIONS};
use crate::protocol::brokers::{Brokers, REQUEST_TIMEOUT};
use crate::protocol::coordinator::{COMMIT, COMMITTED, Coordinator};
use crate::protocol::observe::{CheckLog, Wait, omitted};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

/// Enough groups to span several `__consumer_offsets` partitions.
const GROUPS: i32 = 5;
const DELETE_OFFSETS: RangeInclusive<i16> = 0..=0;
const DELETE_GROUPS: RangeInclusive<i16> = 0..=2;
const MOST_PAUSE_MS: u64 = 120;
/// Sentinel for a deleted or missing offset.
const NONE: i64 = -1;
/// Generation of a commit by a standalone consumer.
const NO_GENERATION: i32 = -1;

/// The only writer of these groups' offsets.
pub(crate) struct GroupOffsets {
    journal: Arc<Journal>,
    brokers: Brokers,
    rng: Stream,
    groups: Vec<Coordinator>,
    next_offset: i64,
}

impl GroupOffsets {
    /// Creates the client. The ledger topic must exist.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let rng = stream(seed, "group offsets, brokers");
        Self {
            journal: Arc::clone(&context.journal),
            brokers: Brokers::new(Arc::clone(&context.bootstrap), &[], rng),
            rng: stream(seed, "group offsets"),
            groups: (0..GROUPS)
                .map(|number| Coordinator::of(format!("highwater-offsets-{number}")))
                .collect(),
            next_offset: 1,
        }
    }

    /// Commits and deletes until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        while begun.elapsed() < limit && !stop.is_stopped() {
            let group = self.rng.random_range(0..self.groups.len());
            let partition = self.rng.random_range(0..LEDGER_PARTITIONS);
            let done = match self.rng.random_range(0..100) {
                0..=11 => self.delete_offset(group, partition).await,
                12..=14 => self.delete_group(group).await,
                _ => self.commit(group, partition).await,
            };
            if let Err(error) = done {
                tracing::debug!("group offsets: {error}");
                self.groups[group].forget();
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MOST_PAUSE_MS))).await;
        }
    }

    /// Records each group's committed offsets after recovery.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let mut wait = Wait::new(budget);
        for group in 0..self.groups.len() {
            let log = CheckLog::new(&self.journal, Check::GroupOffsets, self.groups[group].group());
            while let Err(error) = self.read(group).await {
                if !wait.retry(&error, &log).await {
                    break;
                }
                self.groups[group].forget();
            }
        }
    }

    async fn commit(&mut self, group: usize, partition: i32) -> Result<(), ProbeError> {
        let offset = self.next_offset;
        self.next_offset += 1;
        let request = self.groups[group]
            .commit(partition, offset)
            .with_generation_id_or_member_epoch(NO_GENERATION);
        let asked_ns = self.journal.now_ns();
        let coordinator = &mut self.groups[group];
        let answer = coordinator
            .ask(&mut self.brokers, COMMIT, &request, REQUEST_TIMEOUT)
            .await
            .map(|answer| {
                let mut partitions = answer.topics.into_iter().flat_map(|one| one.partitions);
                partitions.next().map(|one| one.error_code)
            });
        self.tell(group, [partition], asked_ns, offset, answer)
    }

    async fn delete_offset(&mut self, group: usize, partition: i32) -> Result<(), ProbeError> {
        let deleted = OffsetDeleteRequestPartition::default().with_partition_index(partition);
        let topic = OffsetDeleteRequestTopic::default()
            .with_name(topic_name(LEDGER))
            .with_partitions(vec![deleted]);
        let request = OffsetDeleteRequest::default()
            .with_group_id(self.groups[group].group_id())
            .with_topics(vec![topic]);
        let asked_ns = self.journal.now_ns();
        let coordinator = &mut self.groups[group];
        let answer = coordinator
            .ask(&mut self.brokers, DELETE_OFFSETS, &request, REQUEST_TIMEOUT)
            .await
            .map(|answer| {
                let mut partitions = answer.topics.iter().flat_map(|one| &one.partitions);
                let of_partition = partitions.next().map(|one| one.error_code);
                if answer.error_code == 0 { of_partition } else { Some(answer.error_code) }
            });
        self.tell(group, [partition], asked_ns, NONE, answer)
    }

    async fn delete_group(&mut self, group: usize) -> Result<(), ProbeError> {
        let name = self.groups[group].group_id();
        let request = DeleteGroupsRequest::default().with_groups_names(vec![name]);
        let asked_ns = self.journal.now_ns();
        let coordinator = &mut self.groups[group];
        let answer = coordinator
            .ask(&mut self.brokers, DELETE_GROUPS, &request, REQUEST_TIMEOUT)
            .await
            .map(|answer| answer.results.first().map(|one| one.error_code));
        self.tell(group, 0..LEDGER_PARTITIONS, asked_ns, NONE, answer)
    }

    /// Records a commit or deletion and its error code.
    fn tell(
        &self,
        group: usize,
        partitions: impl IntoIterator<Item = i32>,
        asked_ns: u64,
        offset: i64,
        answer: Result<Option<i16>, ProbeError>,
    ) -> Result<(), ProbeError> {
        let error = answer.as_ref().ok().copied().flatten();
        for partition in partitions {
            let value = MemberValue::Committed {
                group: self.groups[group].group().to_owned(),
                member: String::new(),
                generation: NO_GENERATION,
                asked_ns,
                key: Key::new(LEDGER, partition).to_string(),
                offset,
                error,
            };
            self.journal.observe(MEMBER, json!(value));
        }
        answer.and_then(|error| self.groups[group].refused(error.unwrap_or_default()))
    }

    async fn read(&mut self, group: usize) -> Result<(), ProbeError> {
        let coordinator = &mut self.groups[group];
        let request = coordinator.committed((0..LEDGER_PARTITIONS).collect());
        let answer =
            coordinator.ask(&mut self.brokers, COMMITTED, &request, REQUEST_TIMEOUT).await?;
        coordinator.refused(answer.error_code)?;
        let found: Vec<_> = answer.topics.iter().flat_map(|topic| &topic.partitions).collect();
        if found.is_empty() {
            return Err(omitted(coordinator.group()));
        }
        for one in &found {
            coordinator.refused(one.error_code)?;
        }
        for one in found {
            let value = MemberValue::Read {
                group: coordinator.group().to_owned(),
                key: Key::new(LEDGER, one.partition_index).to_string(),
                offset: one.committed_offset,
                settled: true,
            };
            self.journal.observe(MEMBER, json!(value));
        }
        Ok(())
    }
}
