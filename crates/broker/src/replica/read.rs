//! Reads a replica: for followers, consumers and the observer.

use bytes::Bytes;
use kafka_protocol::ResponseError;
use replication::leader_epoch_cache::EpochEnd;
use replication::partition::unverifiable;
use replication::partition::{
    EpochMismatch, FetchRefused, FollowerFetch, check_leader_epoch, diverging, latest_offset,
    visible_end,
};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use tracing::info;

use crate::clock;
use crate::log::{AbortedTransaction, Log, LogError, LogSlice};
use crate::replica::partition::{Locked, Partition, Role, State};

/// The origin of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requester {
    /// A consumer, which reads below the high watermark (R34).
    Consumer {
        /// True for clients that cannot fetch from followers (Fetch below v11).
        leader_only: bool,
    },
    /// A follower, which reads up to the log end. Its fetch offset reports its progress (R7).
    Follower(FetchedByFollower),
    /// A debugging client (`replica_id` -2), which reads any replica up to its log end.
    Observer,
}

/// A consumer's `isolation.level`. It does not apply to other requesters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted,
    /// Reads end at the last stable offset (T12) and list the aborted transactions (T13).
    ReadCommitted,
}

impl Isolation {
    /// Converts the `isolation_level` of a Fetch or ListOffsets request.
    pub(crate) const fn from_level(level: i8) -> Self {
        if level == 1 { Self::ReadCommitted } else { Self::ReadUncommitted }
    }
}

/// The follower state in a Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchedByFollower {
    pub from: NodeId,
    /// -1 if the request has none (R3).
    pub broker_epoch: BrokerEpoch,
    pub log_start: Offset,
    /// The offset below which it has compacted its log.
    pub cleaned_to: Offset,
}

/// A read of one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadRequest {
    pub requester: Requester,
    pub from: Offset,
    pub max_bytes: usize,
    /// Return the first batch even if it exceeds `max_bytes`, which may be 0.
    pub at_least_one: bool,
    /// The client's current leader epoch (R31).
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// Epoch of the client's last fetched record (R23).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// Whether to update the follower's progress. Set only once per Fetch request, which may read
    /// repeatedly.
    pub records_progress: bool,
}

impl ReadRequest {
    /// Returns the request that only checks the partition and records a follower's position.
    pub(crate) const fn without_records(self) -> Self {
        Self { max_bytes: 0, at_least_one: false, ..self }
    }
}

/// The result of a read.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Whole batches.
    pub records: Bytes,
    /// Replaces `records` for large reads. Committed records do not change, so they need not be copied
    /// for a consumer. A follower's can change, and are all of the leader's own epoch.
    pub slice: Option<LogSlice>,
    pub high_watermark: Offset,
    pub log_start: Offset,
    /// For a follower, the offset below which every replica has compacted its log.
    pub all_cleaned_to: Offset,
    /// The diverging epoch. If set, no records were read (R23).
    pub diverging: Option<EpochEnd>,
}

impl Found {
    /// Reads the slice into `records`. Fails if a truncation may have replaced a follower's records.
    pub(crate) fn copy_slice(&mut self, requester: &Requester) -> Result<(), ResponseError> {
        let Some(slice) = self.slice.take() else { return Ok(()) };
        let records = slice.read();
        if matches!(requester, Requester::Follower(_)) && slice.may_have_changed() {
            return Err(ResponseError::NotLeaderOrFollower);
        }
        self.records = records.map_err(|error| error.response())?;
        Ok(())
    }
}

/// The transactional part of the result of a read.
#[derive(Clone, Debug, Default)]
pub(crate) struct FoundTransactions {
    pub last_stable_offset: Offset,
    /// The aborted transactions among the records of a `read_committed` read.
    pub aborted: Vec<AbortedTransaction>,
}

impl Partition {
    /// Reads records, including those of open and aborted transactions.
    pub(crate) fn read(&self, request: &ReadRequest) -> Result<Found, ResponseError> {
        let (mut found, _) = self.read_isolated(request, Isolation::ReadUncommitted)?;
        if matches!(request.requester, Requester::Follower(_)) {
            found.copy_slice(&request.requester)?;
        }
        Ok(found)
    }

    /// Reads records. A follower's read also updates its progress on the leader (R7).
    pub(crate) fn read_isolated(
        &self,
        request: &ReadRequest,
        isolation: Isolation,
    ) -> Result<(Found, FoundTransactions), ResponseError> {
        let mut guard = self.lock();
        self.may_read(&guard, request)?;
        let state = &mut *guard;
        let (log_start, log_end) = (state.store.log_start(), state.store.log_end());
        let high_watermark = state.role.high_watermark();
        let last_stable_offset = state.store.last_stable_offset(high_watermark);
        let mut transactions = FoundTransactions { last_stable_offset, aborted: Vec::new() };
        let mut found = Found { high_watermark, log_start, ..Found::default() };
        if let Some(epoch) = request.last_fetched_epoch {
            found.diverging = diverging_epoch(state, request, epoch);
            if found.diverging.is_some() {
                return Ok((found, transactions));
            }
        }
        let end = readable_end(state, &request.requester, isolation);
        if request.from < log_start || request.from > log_end {
            if matches!(request.requester, Requester::Consumer { .. }) {
                info!(
                    partition = self.key(),
                    fetch_offset = %request.from,
                    log_start_offset = %log_start,
                    log_end_offset = %log_end,
                    "consumer's fetch offset is out of range"
                );
            }
            let is_behind = matches!(state.role, Role::Follower(_)) && request.from > log_end;
            return Err(match request.requester {
                // The consumer may be fetching from a deposed leader. `OFFSET_OUT_OF_RANGE` would
                // trigger `auto.offset.reset` although the new leader has the offset (KIP-392).
                Requester::Consumer { .. } if is_behind => ResponseError::OffsetNotAvailable,
                _ => ResponseError::OffsetOutOfRange,
            });
        }
        if request.from < end && (request.max_bytes > 0 || request.at_least_one) {
            transactions.aborted = read_or_slice(state, request, (end, isolation), &mut found)?;
        }
        let Requester::Follower(follower) = request.requester else {
            return Ok((found, transactions));
        };
        found.all_cleaned_to = state.all_cleaned_to();
        if !request.records_progress {
            return Ok((found, transactions));
        }
        // The follower may have parked another position on an earlier connection.
        state.unpark_followers(self.id, |parked, _| parked == follower.from);
        let Role::Leader(leader) = &mut state.role else {
            return Err(ResponseError::NotLeaderOrFollower);
        };
        let fetch = fetch_of(&follower, request.from);
        let effects =
            leader.fetched(fetch, &*state.brokers).map_err(|rejected| match rejected {
                FetchRefused::UnknownReplica => ResponseError::UnknownLeaderEpoch,
                FetchRefused::StaleBrokerEpoch { .. } => ResponseError::NotLeaderOrFollower,
            })?;
        found.high_watermark = leader.high_watermark();
        state.others_cleaned_to.report(follower.from, leader.leader_epoch(), follower.cleaned_to);
        self.settle(guard, effects);
        Ok((found, transactions))
    }

    fn may_read(&self, state: &State, request: &ReadRequest) -> Result<(), ResponseError> {
        if self.progress().closed {
            return Err(ResponseError::UnknownTopicOrPartition);
        }
        check_epoch(state, request.current_leader_epoch)?;
        let leads = matches!(state.role, Role::Leader(_));
        let leader_only = match request.requester {
            Requester::Consumer { leader_only } => leader_only,
            Requester::Follower(_) => true,
            Requester::Observer => false,
        };
        if leader_only && !leads {
            return Err(ResponseError::NotLeaderOrFollower);
        }
        // A consumer would skip the records that this follower lacks.
        let is_consumer = matches!(request.requester, Requester::Consumer { .. });
        if is_consumer && !leads && state.store.is_damaged() {
            return Err(ResponseError::NotLeaderOrFollower);
        }
        if let (Requester::Follower(follower), Role::Leader(leader)) =
            (request.requester, &state.role)
            && !leader.followers().any(|known| known.id == follower.from)
        {
            // With the current epoch, this may be a new replica that got the metadata first.
            return Err(match request.current_leader_epoch {
                Some(_) => ResponseError::UnknownLeaderEpoch,
                None => ResponseError::NotLeaderOrFollower,
            });
        }
        Ok(())
    }

    /// Estimates the bytes available to `requester` from offset `from`, up to `limit`.
    pub(crate) fn readable_bytes(
        &self,
        requester: &Requester,
        from: Offset,
        isolation: Isolation,
        limit: u64,
    ) -> u64 {
        let state = self.lock();
        let end = readable_end(&state, requester, isolation);
        if from < end { state.store.bytes_between(from, end, limit) } else { 0 }
    }

    /// Returns the leader's last stable offset.
    pub(crate) fn last_stable_offset(&self) -> Result<Offset, ResponseError> {
        let state = self.leading_for(&Requester::Consumer { leader_only: true }, None)?;
        Ok(state.store.last_stable_offset(state.role.high_watermark()))
    }

    /// Returns the latest offset visible to `requester` (`ListOffsets` timestamp -1, R34). After an
    /// election, consumers get `OFFSET_NOT_AVAILABLE` until the high watermark catches up.
    pub(crate) fn latest(
        &self,
        requester: &Requester,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<(Offset, LeaderEpoch), ResponseError> {
        let state = self.lock();
        check_epoch(&state, current_leader_epoch)?;
        let log_end = state.store.log_end();
        let epoch = state.role.leader_epoch();
        let leader = match (&state.role, requester) {
            (_, Requester::Observer) => return Ok((log_end, epoch)),
            (Role::Leader(leader), _) => leader,
            (Role::Follower(_), _) => return Err(ResponseError::NotLeaderOrFollower),
        };
        if matches!(requester, Requester::Follower(_)) {
            return Ok((log_end, epoch));
        }
        latest_offset(leader.high_watermark(), leader.epoch_start(), log_end)
            .map(|offset| (offset, epoch))
            .map_err(|_| ResponseError::OffsetNotAvailable)
    }

    /// Returns the log start offset (`ListOffsets` timestamp -2).
    pub(crate) fn earliest(
        &self,
        requester: &Requester,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<(Offset, Option<LeaderEpoch>), ResponseError> {
        let state = self.leading_for(requester, current_leader_epoch)?;
        let start = state.store.log_start();
        Ok((start, state.store.epochs().epoch_of(start)))
    }

    /// Finds the first record visible to `requester` at or after the timestamp. Returns
    /// `OFFSET_NOT_AVAILABLE` after an election if a match could be above the high watermark. Blocks
    /// on disk I/O and decompression.
    pub(crate) fn offset_for_timestamp(
        &self,
        requester: &Requester,
        timestamp_ms: i64,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<TimestampOffset>, ResponseError> {
        self.search(requester, current_leader_epoch, |log| log.offset_for_timestamp(timestamp_ms))
    }

    /// Finds the record with the largest timestamp (`ListOffsets` timestamp -3), if visible to
    /// `requester`. Blocks on disk I/O and decompression.
    pub(crate) fn offset_of_max_timestamp(
        &self,
        requester: &Requester,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<TimestampOffset>, ResponseError> {
        self.search(requester, current_leader_epoch, Log::offset_of_max_timestamp)
    }

    /// Runs `find` without the lock, because it may decompress batches.
    pub(super) fn search(
        &self,
        requester: &Requester,
        current_leader_epoch: Option<LeaderEpoch>,
        find: impl FnOnce(&Log) -> Result<Option<(i64, Offset)>, LogError>,
    ) -> Result<Option<TimestampOffset>, ResponseError> {
        let state = self.leading_for(requester, current_leader_epoch)?;
        let (log, epoch) = (state.store.log_for_reading(), state.role.leader_epoch());
        drop(state);
        let found = find(&log);
        // This may close deleted segments, which is slow too.
        drop(log);
        let state = self.leading_for(requester, current_leader_epoch)?;
        if state.role.leader_epoch() != epoch {
            // The log may have been truncated and rewritten during the search.
            return Err(ResponseError::NotLeaderOrFollower);
        }
        seen(&state, requester, found.map_err(|error| error.response())?)
    }

    /// Returns the end offset of `epoch`, for `OffsetsForLeaderEpoch` (R22).
    pub(crate) fn end_of_epoch(
        &self,
        epoch: LeaderEpoch,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<EpochEnd>, ResponseError> {
        let requester = Requester::Consumer { leader_only: true };
        let state = self.leading_for(&requester, current_leader_epoch)?;
        Ok(state.store.epochs().end_of(epoch, state.store.log_end()))
    }

    fn leading_for(
        &self,
        requester: &Requester,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Locked<'_>, ResponseError> {
        let state = self.lock();
        check_epoch(&state, current_leader_epoch)?;
        match (&state.role, requester) {
            (Role::Leader(_), _) | (_, Requester::Observer) => Ok(state),
            (Role::Follower(_), _) => Err(ResponseError::NotLeaderOrFollower),
        }
    }
}

/// Compares the requester's log, whose last record has `epoch`, with this one (R23).
fn diverging_epoch(state: &State, request: &ReadRequest, epoch: LeaderEpoch) -> Option<EpochEnd> {
    let (store, epochs) = (&state.store, state.store.epochs());
    let deleted = match request.requester {
        Requester::Follower(follower) => {
            unverifiable(epochs, store.log_start(), epoch, (follower.log_start, request.from))
        }
        Requester::Consumer { .. } | Requester::Observer => None,
    };
    deleted.or_else(|| diverging(epochs, store.log_end(), epoch, request.from))
}

/// Returns the offset after the last record that `requester` may read (R34, T12).
pub(super) fn readable_end(state: &State, requester: &Requester, isolation: Isolation) -> Offset {
    if state.is_rewriting {
        // The segment files may no longer match this store.
        return state.store.log_start();
    }
    let log_end = state.store.log_end();
    let Requester::Consumer { .. } = requester else { return log_end };
    let visible = visible_end(state.role.high_watermark(), log_end);
    match isolation {
        Isolation::ReadUncommitted => visible,
        Isolation::ReadCommitted => state.store.last_stable_offset(visible),
    }
}

/// The timestamp, offset and epoch of a record.
type TimestampOffset = (i64, Offset, Option<LeaderEpoch>);

/// Restricts the result of a timestamp lookup to records visible to `requester`.
fn seen(
    state: &State,
    requester: &Requester,
    found: Option<(i64, Offset)>,
) -> Result<Option<TimestampOffset>, ResponseError> {
    let high_watermark = state.role.high_watermark();
    let end = match requester {
        Requester::Consumer { .. } => high_watermark,
        Requester::Follower(_) | Requester::Observer => state.store.log_end(),
    };
    if let Some((timestamp, offset)) = found.filter(|(_, offset)| *offset < end) {
        return Ok(Some((timestamp, offset, state.store.epochs().epoch_of(offset))));
    }
    match (&state.role, requester) {
        (Role::Leader(leader), Requester::Consumer { .. }) => {
            latest_offset(high_watermark, leader.epoch_start(), state.store.log_end())
                .map(|_| None)
                .map_err(|_| ResponseError::OffsetNotAvailable)
        }
        _ => Ok(None),
    }
}

fn fetch_of(follower: &FetchedByFollower, offset: Offset) -> FollowerFetch {
    FollowerFetch {
        from: follower.from,
        broker_epoch: follower.broker_epoch,
        offset,
        now: clock::now(),
        log_start: follower.log_start,
    }
}

/// Smaller reads are copied and written together with the rest of the response.
const MIN_SLICE_BYTES: usize = 32 * 1024;

/// Adds the requested records to `found`, in memory or, for a large read, as a file slice.
/// Returns the aborted transactions among them, if the requester filters those.
fn read_or_slice(
    state: &State,
    request: &ReadRequest,
    (end, isolation): (Offset, Isolation),
    found: &mut Found,
) -> Result<Vec<AbortedTransaction>, ResponseError> {
    let slice = state
        .store
        .slice(request.from, end, request.max_bytes, request.at_least_one)
        .map_err(|error| error.response())?;
    let Some(slice) = slice else { return Ok(Vec::new()) };
    let is_committed = matches!(request.requester, Requester::Consumer { .. });
    let aborted = if is_committed && isolation == Isolation::ReadCommitted {
        state.store.aborted_between(request.from, slice.end_offset())
    } else {
        Vec::new()
    };
    // A leader truncates only after its epoch, so that any other content of the range has another one.
    let shows_changes = matches!(request.requester, Requester::Follower(_))
        && request.last_fetched_epoch == Some(state.role.leader_epoch());
    if (is_committed || shows_changes) && slice.bytes() >= MIN_SLICE_BYTES {
        found.slice = Some(slice);
    } else {
        found.records = slice.read().map_err(|error| error.response())?;
    }
    Ok(aborted)
}

/// Validates the request's current leader epoch (R31).
fn check_epoch(state: &State, requested: Option<LeaderEpoch>) -> Result<(), ResponseError> {
    check_leader_epoch(state.role.leader_epoch(), requested).map_err(|mismatch| match mismatch {
        EpochMismatch::Fenced => ResponseError::FencedLeaderEpoch,
        EpochMismatch::Unknown => ResponseError::UnknownLeaderEpoch,
    })
}
