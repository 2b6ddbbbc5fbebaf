//! Guards the first write of a transaction to a partition (T10, KIP-890).
//!
//! The leader asks the coordinator whether the transaction includes the partition. If the marker
//! arrived before the response, the write would open a transaction that no marker ever ends. A
//! marker therefore invalidates the guard that the leader took before it asked.

use std::collections::BTreeMap;

use crate::log::ProducerEpoch;

/// Proof that no marker of a producer was appended since its verification started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guard(u64);

#[derive(Clone, Copy, Debug)]
struct Pending {
    guard: Guard,
    epoch: i16,
    lowest_sequence: i32,
    started_ms: i64,
}

/// The verifications in progress on a partition, by producer ID.
#[derive(Debug, Default)]
pub(crate) struct Verifications {
    pending: BTreeMap<i64, Pending>,
    issued: u64,
}

impl Verifications {
    /// Returns the producer's guard. Its first batch must not start after `sequence`.
    pub(crate) fn start(&mut self, producer: ProducerEpoch, sequence: i32, now_ms: i64) -> Guard {
        self.issued += 1;
        let new = Pending {
            guard: Guard(self.issued),
            epoch: producer.epoch,
            lowest_sequence: sequence,
            started_ms: now_ms,
        };
        let pending = self.pending.entry(producer.id).or_insert(new);
        if pending.epoch < producer.epoch {
            *pending = new;
        } else if pending.epoch == producer.epoch {
            pending.lowest_sequence = pending.lowest_sequence.min(sequence);
        }
        pending.guard
    }

    /// Returns the lowest sequence number that the producer tried to write, or `None` if `guard`
    /// is no longer valid.
    pub(crate) fn lowest_sequence(&self, producer_id: i64, guard: Guard) -> Option<i32> {
        let pending = self.pending.get(&producer_id).filter(|pending| pending.guard == guard)?;
        Some(pending.lowest_sequence)
    }

    /// Invalidates the producer's guard.
    pub(crate) fn invalidate(&mut self, producer_id: i64) {
        self.pending.remove(&producer_id);
    }

    /// Invalidates the guards issued before `since_ms`.
    pub(crate) fn expire(&mut self, since_ms: i64) {
        self.pending.retain(|_, pending| pending.started_ms >= since_ms);
    }

    /// Invalidates all guards.
    pub(crate) fn clear(&mut self) {
        self.pending.clear();
    }
}
