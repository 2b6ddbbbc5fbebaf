//! Commits and deletes offsets of groups without members. After recovery, each group's offsets must
//! reflect the last change.

use std::sync::Arc;
use std::time::{Duration, Instant};

use history::internal::ObserverEvent;
use history::observation::Check;
use history::{Key, MemberValue};
use rand::RngExt as _;
use tokio::time::sleep;
use wire::requests::{Commit, Member, NO_EPOCH};
use wire::{Coordinator, Router, WireError, requests, versions};

use crate::context::Context;
use crate::journal::Journal;
use crate::log::topics::{LEDGER, LEDGER_PARTITIONS};
use crate::protocol::client::{REQUEST_TIMEOUT, new_router};
use crate::protocol::observe::{CheckLog, Wait, omitted};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

/// Enough groups to span several `__consumer_offsets` partitions.
const GROUPS: i32 = 5;
const MAX_PAUSE_MS: u64 = 120;
/// Sentinel for a deleted or missing offset.
const NO_OFFSET: i64 = -1;
/// Generation of a commit by a standalone consumer.
const NO_GENERATION: i32 = -1;

/// The client that commits and deletes offsets. No other client writes to its groups.
pub(crate) struct GroupOffsets {
    journal: Arc<Journal>,
    router: Router,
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
            router: new_router(&context.bootstrap, &[], rng),
            rng: stream(seed, "group offsets"),
            groups: (0..GROUPS)
                .map(|number| Coordinator::new(format!("highwater-offsets-{number}")))
                .collect(),
            next_offset: 1,
        }
    }

    /// Commits and deletes until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        while started.elapsed() < duration && !stop.is_stopped() {
            let group = self.rng.random_range(0..self.groups.len());
            let partition = self.rng.random_range(0..LEDGER_PARTITIONS);
            let result = match self.rng.random_range(0..100) {
                0..=11 => self.delete_offset(group, partition).await,
                12..=14 => self.delete_group(group).await,
                _ => self.commit(group, partition).await,
            };
            if let Err(error) = result {
                tracing::debug!("group offsets: {error}");
                self.groups[group].invalidate();
            }
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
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
                self.groups[group].invalidate();
            }
        }
    }

    async fn commit(&mut self, group: usize, partition: i32) -> Result<(), WireError> {
        let offset = self.next_offset;
        self.next_offset += 1;
        let request = requests::offset_commit(
            self.groups[group].group(),
            &Member::unjoined(),
            &[ledger_commit(partition, offset)],
        );
        let asked_ns = self.journal.now_ns();
        let coordinator = &mut self.groups[group];
        let response = coordinator
            .send(&mut self.router, versions::OFFSET_COMMIT, &request, REQUEST_TIMEOUT)
            .await
            .map(|response| {
                let mut partitions = response.topics.into_iter().flat_map(|entry| entry.partitions);
                partitions.next().map(|entry| entry.error_code)
            });
        self.record(group, [partition], asked_ns, offset, response)
    }

    async fn delete_offset(&mut self, group: usize, partition: i32) -> Result<(), WireError> {
        let request = requests::offset_delete(self.groups[group].group(), LEDGER, partition);
        let asked_ns = self.journal.now_ns();
        let coordinator = &mut self.groups[group];
        let response = coordinator
            .send(&mut self.router, versions::OFFSET_DELETE, &request, REQUEST_TIMEOUT)
            .await
            .map(|response| {
                let mut partitions = response.topics.iter().flat_map(|entry| &entry.partitions);
                let of_partition = partitions.next().map(|entry| entry.error_code);
                if response.error_code == 0 { of_partition } else { Some(response.error_code) }
            });
        self.record(group, [partition], asked_ns, NO_OFFSET, response)
    }

    async fn delete_group(&mut self, group: usize) -> Result<(), WireError> {
        let request = requests::delete_group(self.groups[group].group());
        let asked_ns = self.journal.now_ns();
        let coordinator = &mut self.groups[group];
        let response = coordinator
            .send(&mut self.router, versions::DELETE_GROUPS, &request, REQUEST_TIMEOUT)
            .await
            .map(|response| response.results.first().map(|entry| entry.error_code));
        self.record(group, 0..LEDGER_PARTITIONS, asked_ns, NO_OFFSET, response)
    }

    /// Records a commit or deletion and its error code.
    fn record(
        &self,
        group: usize,
        partitions: impl IntoIterator<Item = i32>,
        asked_ns: u64,
        offset: i64,
        response: Result<Option<i16>, WireError>,
    ) -> Result<(), WireError> {
        let error = response.as_ref().ok().copied().flatten();
        for partition in partitions {
            let value = MemberValue::Committed {
                group: self.groups[group].group().to_string(),
                member: String::new(),
                generation: NO_GENERATION,
                asked_ns,
                key: Key::new(LEDGER, partition).to_string(),
                offset,
                error,
            };
            self.journal.observe(ObserverEvent::Member(value));
        }
        response.and_then(|error| self.groups[group].check_code(error.unwrap_or_default()))
    }

    async fn read(&mut self, group: usize) -> Result<(), WireError> {
        let coordinator = &mut self.groups[group];
        let partitions: Vec<_> = (0..LEDGER_PARTITIONS).collect();
        let request = requests::offset_fetch(coordinator.group(), Some((LEDGER, &partitions)));
        let response = coordinator
            .send(&mut self.router, versions::OFFSET_FETCH, &request, REQUEST_TIMEOUT)
            .await?;
        coordinator.check_code(response.error_code)?;
        let found: Vec<_> = response.topics.iter().flat_map(|topic| &topic.partitions).collect();
        if found.is_empty() {
            return Err(omitted(coordinator.group()));
        }
        for entry in &found {
            coordinator.check_code(entry.error_code)?;
        }
        for entry in found {
            let value = MemberValue::Read {
                group: coordinator.group().to_string(),
                key: Key::new(LEDGER, entry.partition_index).to_string(),
                offset: entry.committed_offset,
                settled: true,
            };
            self.journal.observe(ObserverEvent::Member(value));
        }
        Ok(())
    }
}

/// Describes a commit for a ledger partition. Its metadata is non-ASCII, so that the byte and
/// character lengths differ.
pub(super) const fn ledger_commit(partition: i32, offset: i64) -> Commit<'static> {
    Commit { topic: LEDGER, partition, offset, leader_epoch: NO_EPOCH, metadata: "größer" }
}
