//! Records the offset commits of a consumer in another process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use history::{CommitPhase, CommitValue, ObserverEvent};
use wire::TopicPartition;

use super::api::ConsumerSpec;
use crate::shared::journal::Journal;
use crate::shared::partitions::PartitionTable;

pub(super) struct Commits {
    group: String,
    journal: Arc<Journal>,
    partitions: Arc<PartitionTable>,
    is_open: Arc<AtomicBool>,
}

impl Commits {
    pub(super) fn new(spec: &ConsumerSpec<'_>) -> Self {
        Self {
            group: spec.group.to_owned(),
            journal: Arc::clone(spec.journal),
            partitions: Arc::clone(spec.partitions),
            is_open: Arc::default(),
        }
    }

    /// Records the request of a commit. The result records its end, given its error if it failed.
    pub(super) fn begin(
        &self,
        offsets: &[(TopicPartition, i64)],
    ) -> impl FnOnce(Option<String>) + Send + use<> {
        let by_key = offsets.iter().map(|((topic, partition), offset)| {
            (self.partitions.key(topic, *partition).to_string(), *offset)
        });
        let mut commit = CommitValue {
            id: self.journal.fresh_commit(),
            group: self.group.clone(),
            phase: CommitPhase::Asked,
            offsets: by_key.collect(),
        };
        self.journal.observe(ObserverEvent::Commit(commit.clone()));
        self.is_open.store(true, Ordering::Relaxed);
        let (journal, is_open) = (Arc::clone(&self.journal), Arc::clone(&self.is_open));
        move |error| {
            commit.phase = if let Some(error) = error {
                tracing::debug!(%error, "offset commit failed");
                journal.live().failed_commits.fetch_add(1, Ordering::Relaxed);
                CommitPhase::Unknown
            } else {
                CommitPhase::Acknowledged
            };
            journal.observe(ObserverEvent::Commit(commit));
            is_open.store(false, Ordering::Relaxed);
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }
}
