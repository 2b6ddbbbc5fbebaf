//! Tracks each producer's epoch, sequence numbers, last five batches and last marker (T11).
//! Followers track the same state, so a new leader deduplicates identically.

use std::collections::VecDeque;

use kafka_protocol::ResponseError;
use replication::types::{LeaderEpoch, Offset};
use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::log::{Batch, Marker, ProducerEpoch};
use crate::producers::transactions::PartitionTransactions;

/// Batches cached per producer, equal to the maximum number in flight.
const RETAINED_BATCHES: usize = 5;

/// The batch metadata needed for deduplication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchFacts {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub first_sequence: i32,
    pub last_sequence: i32,
    pub base_offset: Offset,
    pub last_offset: Offset,
    /// The batch's largest timestamp.
    pub timestamp_ms: i64,
}

impl BatchFacts {
    /// Returns `None` if the batch has no producer ID.
    pub(crate) fn of(batch: &Batch) -> Option<Self> {
        batch.has_producer().then(|| Self {
            producer_id: batch.producer_id,
            producer_epoch: batch.producer_epoch,
            first_sequence: batch.base_sequence,
            last_sequence: advance(batch.base_sequence, batch.last_offset_delta),
            base_offset: batch.base_offset,
            last_offset: batch.last_offset(),
            timestamp_ms: batch.max_timestamp,
        })
    }
}

/// Adds `by` to `sequence`, wrapping to 0 after `i32::MAX`.
fn advance(sequence: i32, by: i32) -> i32 {
    sequence.checked_add(by).unwrap_or_else(|| by - (i32::MAX - sequence) - 1)
}

fn follows(last: i32, next: i32) -> bool {
    next == advance(last, 1)
}

/// The result of a successful sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Append,
    /// The batch is already in the log at these offsets.
    Duplicate {
        base_offset: Offset,
        last_offset: Offset,
        /// The original batch's largest timestamp.
        timestamp_ms: i64,
    },
}

/// A producer epoch or sequence number violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SequenceError {
    /// The producer has a newer epoch.
    #[error("producer {producer_id} is fenced: its epoch is {current}, not {found}")]
    StaleEpoch { producer_id: i64, current: i16, found: i16 },
    /// The sequence has a gap, or the batch is older than all cached batches.
    #[error("producer {producer_id}: sequence number {found} is out of order after {last}")]
    OutOfOrder {
        producer_id: i64,
        /// Last accepted sequence number, or -1 if there is none in this epoch.
        last: i32,
        /// First sequence number of the rejected batch.
        found: i32,
    },
}

impl SequenceError {
    /// Returns the Kafka error code.
    pub(crate) fn response(&self) -> ResponseError {
        match self {
            Self::StaleEpoch { .. } => ResponseError::InvalidProducerEpoch,
            Self::OutOfOrder { .. } => ResponseError::OutOfOrderSequenceNumber,
        }
    }
}

/// A write that conflicts with a producer's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TransactionError {
    #[error("producer {0} has an open transaction, but the batch is not transactional")]
    NotTransactional(i64),
    #[error("the transaction of producer {0} has ended or does not include this partition")]
    Unverified(i64),
    #[error("the coordinator is fenced: the current coordinator epoch is {current}, not {found}")]
    StaleCoordinator { current: i32, found: i32 },
}

impl TransactionError {
    /// Returns the Kafka error code.
    pub(crate) const fn response(&self) -> ResponseError {
        match self {
            Self::NotTransactional(_) | Self::Unverified(_) => ResponseError::InvalidTxnState,
            Self::StaleCoordinator { .. } => ResponseError::TransactionCoordinatorFenced,
        }
    }
}

/// The origin of a producer's last marker. See [`Marker`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LastMarker {
    coordinator_epoch: i32,
    decided_at: Option<Offset>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Producer {
    epoch: i16,
    batches: VecDeque<BatchFacts>,
    last_timestamp_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_marker: Option<LastMarker>,
    /// When this replica appended its last batch, or a later time. Its records can be much older.
    #[serde(skip)]
    written_ms: Option<i64>,
}

impl Producer {
    fn new(epoch: i16) -> Self {
        let batches = VecDeque::with_capacity(RETAINED_BATCHES);
        Self { epoch, batches, last_timestamp_ms: -1, last_marker: None, written_ms: None }
    }

    fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(-1, |batch| batch.last_sequence)
    }
}

/// A read-only view of a producer's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerSummary {
    pub id: i64,
    pub epoch: i16,
    pub last_sequence: i32,
    /// Timestamp of its last batch.
    pub last_timestamp_ms: i64,
}

/// A read-only view of a producer's state and transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerDescription {
    pub summary: ProducerSummary,
    /// Coordinator epoch of its last marker.
    pub coordinator_epoch: Option<i32>,
    /// First offset of its open transaction.
    pub transaction_start: Option<Offset>,
}

/// The state of a partition's idempotent producers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerStates {
    /// Persistent, because truncations and snapshots copy it under the partition's lock.
    producers: RedBlackTreeMapSync<i64, Producer>,
    #[serde(default, skip_serializing_if = "PartitionTransactions::is_empty")]
    pub(crate) transactions: PartitionTransactions,
}

impl ProducerStates {
    /// Checks a batch's epoch and sequence numbers. As in Kafka's `ProducerAppendInfo`, an unknown
    /// producer may start at any sequence, because its records may have been deleted. A new epoch
    /// must start at 0.
    pub(crate) fn check(&self, facts: &BatchFacts) -> Result<Verdict, SequenceError> {
        let out_of_order = |last| SequenceError::OutOfOrder {
            producer_id: facts.producer_id,
            last,
            found: facts.first_sequence,
        };
        let Some(producer) = self.producers.get(&facts.producer_id) else {
            return Ok(Verdict::Append);
        };
        if facts.producer_epoch < producer.epoch {
            return Err(SequenceError::StaleEpoch {
                producer_id: facts.producer_id,
                current: producer.epoch,
                found: facts.producer_epoch,
            });
        }
        if facts.producer_epoch != producer.epoch {
            return if facts.first_sequence == 0 {
                Ok(Verdict::Append)
            } else {
                Err(out_of_order(-1))
            };
        }
        let same = |known: &&BatchFacts| {
            known.first_sequence == facts.first_sequence
                && known.last_sequence == facts.last_sequence
        };
        if let Some(known) = producer.batches.iter().find(same) {
            return Ok(Verdict::Duplicate {
                base_offset: known.base_offset,
                last_offset: known.last_offset,
                timestamp_ms: known.timestamp_ms,
            });
        }
        let last = producer.last_sequence();
        if follows(last, facts.first_sequence) {
            return Ok(Verdict::Append);
        }
        Err(out_of_order(last))
    }

    /// Returns a producer's state, which it creates if necessary.
    fn entry(&mut self, id: i64, epoch: i16) -> Option<&mut Producer> {
        if !self.producers.contains_key(&id) {
            self.producers.insert_mut(id, Producer::new(epoch));
        }
        self.producers.get_mut(&id)
    }

    /// Records a batch appended as leader or follower.
    pub(crate) fn appended(&mut self, facts: &BatchFacts) {
        let Some(producer) = self.entry(facts.producer_id, facts.producer_epoch) else { return };
        if producer.epoch != facts.producer_epoch {
            producer.epoch = facts.producer_epoch;
            producer.batches.clear();
        }
        if producer.batches.len() == RETAINED_BATCHES {
            producer.batches.pop_front();
        }
        producer.batches.push_back(*facts);
        producer.last_timestamp_ms = facts.timestamp_ms;
    }

    /// Updates producer and transaction state for any batch in the log. `marker` is the content of
    /// a control batch.
    pub(crate) fn apply(&mut self, batch: &Batch, marker: Option<Marker>) {
        if let Some(marker) = marker {
            return self.marker_appended(batch, marker);
        }
        let Some(facts) = BatchFacts::of(batch).filter(|_| !batch.is_control()) else { return };
        self.appended(&facts);
        if batch.is_transactional() {
            self.transactions.batch_appended(batch.producer_id, batch.base_offset);
        }
    }

    fn marker_appended(&mut self, batch: &Batch, marker: Marker) {
        let Marker { producer: ProducerEpoch { id, epoch }, outcome, .. } = marker;
        let Some(producer) = self.entry(id, epoch) else { return };
        if producer.epoch != epoch {
            producer.epoch = epoch;
            producer.batches.clear();
        }
        producer.last_timestamp_ms = batch.max_timestamp;
        let Marker { coordinator_epoch, decided_at, .. } = marker;
        producer.last_marker = Some(LastMarker { coordinator_epoch, decided_at });
        self.transactions.marker_appended(id, outcome, batch.base_offset);
    }

    /// Records the local time at which a batch of the producer was appended.
    pub(crate) fn written_at(&mut self, producer_id: i64, now_ms: i64) {
        if let Some(producer) = self.producers.get_mut(&producer_id) {
            producer.written_ms = Some(now_ms);
        }
    }

    /// Restores the times of [`Self::written_at`] after a load, from the offsets of the last batches.
    pub(crate) fn restore_write_times(
        &mut self,
        mut written_ms: impl FnMut(Offset) -> Option<i64>,
    ) {
        for id in self.producers.keys().copied().collect::<Vec<_>>() {
            let Some(producer) = self.producers.get_mut(&id) else { continue };
            producer.written_ms = producer.batches.back().and_then(|it| written_ms(it.last_offset));
        }
    }

    /// Returns the leader epoch in which a coordinator decided the producer's last marker. An admin
    /// client's marker can have any epoch, and does not count.
    pub(crate) fn marker_epoch(&self, producer_id: i64) -> Option<LeaderEpoch> {
        let last = self.producers.get(&producer_id)?.last_marker?;
        last.decided_at.map(|_| LeaderEpoch(last.coordinator_epoch))
    }

    /// Returns the producer's current epoch, or `None` if the producer is unknown.
    pub(crate) fn epoch_of(&self, producer_id: i64) -> Option<i16> {
        self.producers.get(&producer_id).map(|producer| producer.epoch)
    }

    /// Returns true if the producer has an open transaction in that epoch.
    pub(crate) fn is_in_transaction(&self, producer: ProducerEpoch) -> bool {
        self.transactions.first_offset(producer.id).is_some()
            && self.epoch_of(producer.id) == Some(producer.epoch)
    }

    /// Checks the epoch of a write without sequence numbers: a marker or transactional offsets.
    pub(crate) fn check_epoch(&self, producer: ProducerEpoch) -> Result<(), SequenceError> {
        match self.epoch_of(producer.id) {
            Some(current) if producer.epoch < current => Err(SequenceError::StaleEpoch {
                producer_id: producer.id,
                current,
                found: producer.epoch,
            }),
            _ => Ok(()),
        }
    }

    /// T11: returns true if the log already has this decision or a later one. Appending a delayed
    /// copy would end the producer's next transaction.
    ///
    /// Decisions are ordered by leader epoch first, because `__transaction_state` reuses offsets
    /// after it loses a tail. If either marker does not name its decision, this only fails for a
    /// stale coordinator epoch.
    pub(crate) fn has_marker(&self, marker: &Marker) -> Result<bool, TransactionError> {
        let producer = self.producers.get(&marker.producer.id);
        let Some(last) = producer.and_then(|it| it.last_marker) else { return Ok(false) };
        let (current, found) = (last.coordinator_epoch, marker.coordinator_epoch);
        match marker.decided_at.zip(last.decided_at) {
            Some((offset, last_offset)) => Ok((found, offset) <= (current, last_offset)),
            None if found < current => Err(TransactionError::StaleCoordinator { current, found }),
            None => Ok(false),
        }
    }

    /// Removes all producer state.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Removes producers whose last batch was written before `since_ms` and has no later timestamp,
    /// unless they have an open transaction.
    pub(crate) fn expire(&mut self, since_ms: i64) {
        let is_live = |id: &i64, producer: &Producer| {
            producer.last_timestamp_ms >= since_ms
                || producer.written_ms >= Some(since_ms)
                || self.transactions.first_offset(*id).is_some()
        };
        let expired = self.producers.iter().filter(|(id, producer)| !is_live(id, producer));
        for id in expired.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.producers.remove_mut(&id);
        }
    }

    pub(crate) fn summaries(&self) -> impl Iterator<Item = ProducerSummary> {
        self.descriptions().map(|description| description.summary)
    }

    pub(crate) fn descriptions(&self) -> impl Iterator<Item = ProducerDescription> {
        self.producers.iter().map(|(id, producer)| ProducerDescription {
            summary: ProducerSummary {
                id: *id,
                epoch: producer.epoch,
                last_sequence: producer.last_sequence(),
                last_timestamp_ms: producer.last_timestamp_ms,
            },
            coordinator_epoch: producer.last_marker.map(|marker| marker.coordinator_epoch),
            transaction_start: self.transactions.first_offset(*id),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn facts(epoch: i16, first: i32, count: i32, offset: i64) -> BatchFacts {
        BatchFacts {
            producer_id: 9,
            producer_epoch: epoch,
            first_sequence: first,
            last_sequence: advance(first, count - 1),
            base_offset: Offset(offset),
            last_offset: Offset(offset + i64::from(count) - 1),
            timestamp_ms: offset,
        }
    }

    fn append(states: &mut ProducerStates, batch: BatchFacts) {
        assert_eq!(states.check(&batch), Ok(Verdict::Append));
        states.appended(&batch);
    }

    #[test]
    fn only_last_five_batches_are_deduplicated() {
        let mut states = ProducerStates::default();
        for number in 0..6 {
            append(&mut states, facts(0, number * 10, 10, i64::from(number) * 100));
        }
        for number in 1..6 {
            let verdict = states.check(&facts(0, number * 10, 10, 999)).unwrap();
            let Verdict::Duplicate { base_offset, .. } = verdict else { panic!("{verdict:?}") };
            assert_eq!(base_offset, Offset(i64::from(number) * 100));
        }
        assert!(matches!(
            states.check(&facts(0, 0, 10, 999)),
            Err(SequenceError::OutOfOrder { last: 59, found: 0, .. })
        ));
    }

    #[test]
    fn sequence_gap_is_rejected_as_out_of_order() {
        let mut states = ProducerStates::default();
        append(&mut states, facts(0, 0, 10, 0));
        assert!(matches!(
            states.check(&facts(0, 11, 1, 10)),
            Err(SequenceError::OutOfOrder { .. })
        ));
    }

    #[test]
    fn new_epoch_starts_at_sequence_zero_and_fences_old_epoch() {
        let mut states = ProducerStates::default();
        append(&mut states, facts(3, 0, 10, 0));
        assert!(states.check(&facts(4, 10, 1, 10)).is_err());
        append(&mut states, facts(4, 0, 2, 10));
        assert!(matches!(
            states.check(&facts(3, 10, 1, 12)),
            Err(SequenceError::StaleEpoch { current: 4, found: 3, .. })
        ));
        append(&mut states, facts(4, 2, 1, 12));
    }

    #[test]
    fn sequence_wraps_within_and_between_batches() {
        let mut states = ProducerStates::default();
        append(&mut states, facts(0, i32::MAX - 1, 4, 0));
        assert_eq!(states.summaries().next().unwrap().last_sequence, 1);
        append(&mut states, facts(0, 2, 1, 4));
        let mut exact = ProducerStates::default();
        append(&mut exact, facts(0, i32::MAX, 1, 0));
        append(&mut exact, facts(0, 0, 1, 1));
    }

    #[test]
    fn unknown_or_expired_producer_may_start_at_any_sequence() {
        let mut states = ProducerStates::default();
        append(&mut states, facts(0, 500, 1, 40));
        states.expire(41);
        append(&mut states, facts(0, 777, 1, 50));
    }

    proptest! {
        /// Five batches are in flight and may arrive repeatedly, in any order.
        #[test]
        fn nothing_is_appended_twice_or_with_a_gap(arrivals in prop::collection::vec(0..8_i32, 1..200)) {
            let mut states = ProducerStates::default();
            // Append batch 0 first, because an unknown producer may start at any sequence.
            append(&mut states, facts(0, 0, 3, 0));
            let mut log: Vec<i32> = vec![0];
            for arrival in arrivals {
                let acked = i32::try_from(log.len()).unwrap();
                let batch = (acked - 4).max(0) + arrival;
                let at = facts(0, batch * 3, 3, i64::from(acked) * 3);
                match states.check(&at) {
                    Ok(Verdict::Append) => {
                        states.appended(&at);
                        log.push(batch);
                    }
                    Ok(Verdict::Duplicate { base_offset, .. }) => {
                        prop_assert_eq!(base_offset, Offset(i64::from(batch) * 3));
                    }
                    Err(_) => prop_assert_ne!(batch, acked),
                }
            }
            let count = i32::try_from(log.len()).unwrap();
            prop_assert_eq!(log, (0..count).collect::<Vec<_>>());
        }
    }

    #[test]
    fn batch_is_not_deduplicated_against_earlier_epoch() {
        let mut states = ProducerStates::default();
        for (epoch, first, offset) in [(0, 0, 0), (0, 10, 10), (1, 0, 20)] {
            append(&mut states, facts(epoch, first, 10, offset));
        }
        assert_eq!(states.check(&facts(1, 10, 10, 30)), Ok(Verdict::Append));
    }

    #[test]
    fn producer_timestamp_comes_from_last_batch() {
        let mut states = ProducerStates::default();
        append(&mut states, BatchFacts { timestamp_ms: 5_000, ..facts(0, 0, 1, 0) });
        append(&mut states, BatchFacts { timestamp_ms: 1_000, ..facts(0, 1, 1, 1) });
        let times: Vec<i64> = states.summaries().map(|one| one.last_timestamp_ms).collect();
        assert_eq!(times, [1_000]);
    }

    /// Another process has taken over the producer ID with a newer epoch.
    #[test]
    fn stale_producer_epoch_is_rejected_at_sequence_zero() {
        let mut states = ProducerStates::default();
        append(&mut states, facts(4, 0, 2, 0));
        assert_ne!(states.check(&facts(3, 0, 1, 2)), Ok(Verdict::Append));
    }

    #[test]
    fn sequence_wraps_to_zero() {
        let mut states = ProducerStates::default();
        append(&mut states, facts(0, i32::MAX, 1, 0));
        assert_eq!(states.check(&facts(0, 0, 1, 1)), Ok(Verdict::Append));
    }

    #[test]
    fn active_producer_does_not_expire() {
        let mut states = ProducerStates::default();
        append(&mut states, BatchFacts { timestamp_ms: 1_000, ..facts(0, 0, 1, 0) });
        append(&mut states, BatchFacts { timestamp_ms: 5_000, ..facts(0, 1, 1, 1) });
        states.expire(2_000);
        assert_eq!(states.summaries().count(), 1);
    }
}
