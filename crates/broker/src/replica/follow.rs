//! Follower operations: appending fetched records, truncating a divergent tail and adopting the
//! leader's high watermark. Truncations block on disk I/O, and so does an append for which
//! [`FetchFrom::changes_files`] holds.

use bytes::Bytes;
use replication::leader_epoch_cache::EpochEnd;
use replication::partition::follower_must_restart;
use replication::partition::{
    Truncation, follower_high_watermark, on_becoming_follower, on_diverging,
};
use replication::types::{LeaderEpoch, NodeId, Offset};
use tracing::{debug, info, warn};

use crate::replica::edit::Rewrite;
use crate::replica::partition::{Follower, Locked, Partition, Role, State};
use crate::replica::store::{StoreError, starts_below};

/// A follower's fetch position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FetchFrom {
    /// The follower's log end offset.
    pub offset: Offset,
    /// The latest leader epoch, or `None` if the epoch cache is empty.
    pub last_epoch: Option<LeaderEpoch>,
    pub log_start: Offset,
}

impl FetchFrom {
    /// Returns true if a response to this position may replace or delete files.
    pub(super) fn changes_files(&self, records: &[u8], leader_log_start: Offset) -> bool {
        leader_log_start > self.log_start || starts_below(records, self.offset)
    }
}

/// One partition of a Fetch response.
#[derive(Clone, Debug)]
pub(super) struct FromLeader {
    /// Complete batches, starting at the fetch offset.
    pub records: Bytes,
    pub high_watermark: Offset,
    pub log_start: Offset,
    pub all_cleaned_to: Offset,
    pub diverging: Option<EpochEnd>,
}

impl Partition {
    /// Returns the fetch position, or `None` if not following `leader` in `epoch`.
    pub(super) fn fetch_from(&self, leader: NodeId, epoch: LeaderEpoch) -> Option<FetchFrom> {
        let state = self.lock();
        self.following(&state, leader, epoch)?;
        Some(place(&state))
    }

    /// Prepares for the first fetch. Without a known epoch, divergence cannot be detected, so the
    /// log is truncated to the high watermark (R26).
    pub(super) fn begin_following(
        &self,
        leader: NodeId,
        epoch: LeaderEpoch,
    ) -> Result<(), StoreError> {
        let rewrite = self.begin_rewrite();
        let state = self.lock();
        let Some(follower) = self.following(&state, leader, epoch) else { return Ok(()) };
        let truncation = on_becoming_follower(
            state.store.epochs(),
            state.store.log_end(),
            follower.high_watermark,
        );
        self.truncate(
            (rewrite, state),
            truncation,
            "the leader epoch cache is empty; truncating to the high watermark",
        )
    }

    /// Truncates after a diverging epoch response (R23), then clamps the high watermark. The high
    /// watermark in that response is ignored (R33). Discards the whole log if the leader has deleted
    /// the offsets at which it diverges.
    pub(super) fn diverged(
        &self,
        leader: NodeId,
        epoch: LeaderEpoch,
        from: FetchFrom,
        response: EpochEnd,
        leader_log_start: Offset,
    ) -> Result<(), StoreError> {
        let rewrite = self.begin_rewrite();
        let state = self.lock();
        let Some(follower) = self.following(&state, leader, epoch) else { return Ok(()) };
        if place(&state) != from {
            // The log has changed. Acting on a stale response could truncate acknowledged records.
            return Ok(());
        }
        if follower_must_restart(response, leader_log_start) {
            return self.restart_at((rewrite, state), leader_log_start);
        }
        let truncation = on_diverging(
            state.store.epochs(),
            state.store.log_end(),
            follower.high_watermark,
            response,
        );
        let reason = format!(
            "diverging epoch: on the leader, epoch {} ends at offset {}",
            response.epoch, response.end
        );
        self.truncate((rewrite, state), truncation, &reason)
    }

    fn truncate(
        &self,
        (rewrite, state): (Rewrite<'_>, Locked<'_>),
        truncation: Truncation,
        cause: &str,
    ) -> Result<(), StoreError> {
        let Truncation::To { offset, .. } = truncation else { return Ok(()) };
        let from = state.store.log_end();
        if offset >= from {
            // This replica led an epoch without appending. Remove that epoch, or the logs would
            // keep appearing to diverge.
            return rewrite.run(state, |store| store.truncate_to(offset));
        }
        info!(
            partition = self.key(),
            leader_epoch = state.role.leader_epoch().0,
            log_end_offset = %from,
            to_offset = %offset,
            reason = cause,
            "truncating log"
        );
        let high_watermark = state.role.high_watermark();
        if offset < high_watermark {
            let partition = self.key();
            warn!(
                "truncating {partition} to offset {offset} below high watermark {high_watermark}"
            );
        }
        rewrite.run(state, |store| {
            store.truncate_to(offset)?;
            // Without an fsync, a power loss before the next append would restore the records.
            if self.fsync { store.sync_now() } else { Ok(()) }
        })
    }

    /// Discards the log and restarts at the leader's log start `offset`, if the log ends below it
    /// or is damaged.
    pub(super) fn truncate_fully_and_start_at(
        &self,
        leader: NodeId,
        epoch: LeaderEpoch,
        offset: Offset,
    ) -> Result<(), StoreError> {
        let rewrite = self.begin_rewrite();
        let state = self.lock();
        if self.following(&state, leader, epoch).is_none() || place(&state).offset >= offset {
            return Ok(());
        }
        self.restart_at((rewrite, state), offset)
    }

    fn restart_at(
        &self,
        (rewrite, state): (Rewrite<'_>, Locked<'_>),
        offset: Offset,
    ) -> Result<(), StoreError> {
        info!(
            partition = self.key(),
            leader_epoch = state.role.leader_epoch().0,
            log_end_offset = %state.store.log_end(),
            to_offset = %offset,
            "truncating log fully and starting again at the leader's offset"
        );
        rewrite.run(state, |store| store.truncate_fully_and_start_at(offset))
    }

    /// Appends fetched records and adopts the leader's high watermark (R20, R33). Returns true if
    /// anything was appended. Fails on an I/O error or on invalid or overlapping batches.
    pub(super) fn fetched(
        &self,
        leader: NodeId,
        epoch: LeaderEpoch,
        from: FetchFrom,
        response: &FromLeader,
    ) -> Result<bool, StoreError> {
        let restart = starts_below(&response.records, from.offset).then(|| self.begin_rewrite());
        let mut state = self.lock();
        if self.following(&state, leader, epoch).is_none()
            || state.is_rewriting
            || place(&state) != (FetchFrom { log_start: state.store.log_start(), ..from })
        {
            // The response is stale: the leader changed or the log was truncated. Retention must not
            // count, because a fetch session does not repeat the high watermark.
            return Ok(false);
        }
        let grown = !response.records.is_empty();
        if let Some(rewrite) = restart {
            rewrite.run(state, |store| store.append_fetched(&response.records))?;
            state = self.lock();
            if self.following(&state, leader, epoch).is_none() {
                return Ok(true);
            }
        } else if grown {
            state
                .store
                .append_fetched(&response.records)
                .inspect_err(|it| self.wrote_nothing(it))?;
        }
        let (log_start, log_end) = (state.store.log_start(), state.store.log_end());
        let lowest = log_start.max(state.next_log_start);
        state.others_cleaned_to.announced = response.all_cleaned_to;
        if let Role::Follower(follower) = &mut state.role {
            let taken = follower_high_watermark(
                follower.high_watermark,
                response.high_watermark,
                lowest,
                log_end,
            );
            if taken.regressed {
                debug!(
                    partition = self.key(),
                    leader_epoch = epoch.0,
                    was = %follower.high_watermark,
                    now = %taken.value,
                    "high watermark went back to the leader's"
                );
            }
            follower.high_watermark = taken.value;
            state.store.prune_transactions(taken.value);
        }
        self.publish(&mut state);
        drop(state);
        if response.log_start > log_start {
            self.follow_log_start(leader, epoch, response.log_start)?;
        }
        Ok(grown)
    }

    /// Advances the log start offset to the leader's, but not beyond the high watermark.
    fn follow_log_start(
        &self,
        leader: NodeId,
        epoch: LeaderEpoch,
        leader_log_start: Offset,
    ) -> Result<(), StoreError> {
        let edit = self.begin_head_edit();
        let state = self.lock();
        let Some(follower) = self.following(&state, leader, epoch) else { return Ok(()) };
        let start = leader_log_start.min(follower.high_watermark);
        edit.trim(state, start, |store| store.advance_log_start(start))
    }

    /// Returns true if the log needs an fsync before the next fetch, because the leader counts
    /// everything below the fetch offset as stored.
    pub(super) fn must_sync_before_fetch(&self) -> bool {
        let state = self.lock();
        self.stored_end(&state.store) < state.store.log_end()
    }
}

fn place(state: &State) -> FetchFrom {
    if state.store.is_damaged() {
        // The leader rejects this offset, and the log then starts again at the leader's start.
        return FetchFrom { offset: Offset::UNDEFINED, last_epoch: None, log_start: Offset::ZERO };
    }
    FetchFrom {
        offset: state.store.log_end(),
        last_epoch: state.store.epochs().latest().map(|latest| latest.epoch),
        log_start: state.store.log_start(),
    }
}

impl Partition {
    /// Returns the follower state if the replica is open and follows `leader` in `epoch`.
    fn following<'a>(
        &self,
        state: &'a State,
        leader: NodeId,
        epoch: LeaderEpoch,
    ) -> Option<&'a Follower> {
        match &state.role {
            Role::Follower(follower)
                if follower.leader == Some(leader)
                    && follower.leader_epoch == epoch
                    && !self.progress().closed =>
            {
                Some(follower)
            }
            _ => None,
        }
    }
}
