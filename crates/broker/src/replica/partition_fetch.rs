//! A follower's fetch of one partition, and what it does with the response. The fetcher adds the
//! network, the timing and the other partitions.

use std::sync::Arc;

use replication::leader_epoch_cache::EpochEnd;
use replication::types::{LeaderEpoch, NodeId, Offset};
use tracing::warn;

use crate::log::batches;
use crate::replica::follow::{FetchFrom, FromLeader};
use crate::replica::partition::Partition;

/// The tag of a Fetch request whose sender rejects a [rewritten](PartitionFetch::is_rewritten)
/// response, so that the leader may use `sendfile`. The followers of earlier releases do not.
pub(crate) const CHECKS_EPOCHS_TAG: i32 = 100;

/// A partition in an in-flight Fetch request.
#[derive(Clone, Debug)]
pub(super) struct PartitionFetch {
    pub(super) partition: Arc<Partition>,
    pub(super) leader: NodeId,
    pub(super) epoch: LeaderEpoch,
    pub(super) from: FetchFrom,
}

/// The result of processing a partition response without an error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchOutcome {
    Grown,
    Nothing,
    /// The records are invalid.
    Bad,
}

impl PartitionFetch {
    /// Returns true if applying the response may do more than append to the page cache.
    pub(super) fn changes_files(&self, response: &FromLeader) -> bool {
        response.diverging.is_some()
            || self.from.changes_files(&response.records, response.log_start)
    }

    /// Returns true if `records` show that the leader was deposed, and overwrote its log, while it
    /// sent them from the file. Until then, only batches of its own epoch follow one of that epoch.
    fn is_rewritten(&self, records: &[u8]) -> bool {
        self.from.last_epoch == Some(self.epoch)
            && batches(records).flatten().any(|(_, batch)| batch.leader_epoch != self.epoch)
    }

    /// Applies a response without an error code. Fails only on a disk error.
    pub(super) fn apply_fetched(&self, response: &FromLeader) -> Result<FetchOutcome, String> {
        let Self { partition, leader, epoch, from } = self;
        let disk = |error| format!("{}: {error}", partition.key());
        if let Some(end) = response.diverging {
            partition.diverged(*leader, *epoch, *from, end, response.log_start).map_err(disk)?;
            return Ok(FetchOutcome::Nothing);
        }
        if self.is_rewritten(&response.records) {
            warn!(partition = partition.key(), "fetched records are not of the leader's epoch");
            return Ok(FetchOutcome::Bad);
        }
        match partition.fetched(*leader, *epoch, *from, response) {
            Ok(true) => Ok(FetchOutcome::Grown),
            Ok(false) => Ok(FetchOutcome::Nothing),
            Err(error) if error.is_bad_data() => {
                // Corrupted in transit or on the leader's disk. Retry after a backoff.
                warn!(partition = partition.key(), %error, "cannot append fetched records");
                Ok(FetchOutcome::Bad)
            }
            Err(error) => Err(disk(error)),
        }
    }

    /// Handles a fetch offset past the leader's log end (after an unclean election) or below its
    /// log start (after retention). Fails only on a disk error.
    pub(super) fn out_of_range(
        &self,
        (earliest, latest): (Offset, Offset),
    ) -> Result<FetchOutcome, String> {
        let Self { partition, leader, epoch, from } = self;
        let disk = |error| format!("{}: {error}", partition.key());
        if latest < from.offset {
            let end = EpochEnd { epoch: from.last_epoch.unwrap_or(*epoch), end: latest };
            partition.diverged(*leader, *epoch, *from, end, earliest).map_err(disk)?;
        } else if earliest > from.offset {
            partition.truncate_fully_and_start_at(*leader, *epoch, earliest).map_err(disk)?;
        }
        Ok(FetchOutcome::Nothing)
    }
}
