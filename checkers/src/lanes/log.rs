//! The model of one partition of a lane's topic.
//!
//! A record is committed at an offset once it was acknowledged with acks=all or returned by a read.
//! Every later read that covers the offset must return the same record, unless `DeleteRecords`,
//! retention or compaction may have removed it, and every later log end must be above it. A record
//! with an indeterminate outcome may appear at any time, once for each attempt.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::lane::{
    Batch, LogRead, Outcome, Producer, ReadRecord, Reply, SentRecord, Write,
};

use super::lookups;
use super::metadata::Cleanup;
use super::register::Certainty;
use super::rule::{Now, Rule};
use super::transactions::{Transactions, TxnState};
use crate::verdict::guarantees::VisibilityEvidence;
use crate::verdict::ledger::RecordState;

/// A broker on another host has its own clock, which may even be set to the wrong time zone.
const MAX_CLOCK_OFFSET_MS: i64 = 86_400_000;

#[derive(Debug)]
struct Sent {
    record: SentRecord,
    txn: Option<u32>,
    is_idempotent: bool,
    /// The index and the wall-clock start of the first attempt.
    index: u64,
    wall_ms: i64,
    /// The attempts that were not rejected.
    attempts: usize,
    is_in_flight: bool,
    offsets: BTreeSet<i64>,
}

impl Sent {
    /// Returns the earliest timestamp under either `message.timestamp.type`.
    fn earliest_ms(&self) -> i64 {
        self.record.time_ms.min(self.wall_ms)
    }

    fn allows_timestamp(&self, record: ReadRecord, now: &Now) -> bool {
        if !record.append_time {
            return record.time_ms == self.record.time_ms;
        }
        let earliest = self.wall_ms.saturating_sub(MAX_CLOCK_OFFSET_MS);
        let latest = now.wall_ms.saturating_add(MAX_CLOCK_OFFSET_MS);
        now.has_skew || (earliest..=latest).contains(&record.time_ms)
    }
}

/// A committed record.
#[derive(Clone, Copy, Debug)]
struct Entry {
    id: u32,
    /// The event that showed it to be committed.
    index: u64,
    seen: Option<ReadRecord>,
}

/// An acknowledged record, for the ledger.
#[derive(Clone, Copy, Debug)]
pub(super) struct Acknowledged {
    pub(super) index: u64,
    pub(super) txn: Option<u32>,
    pub(super) state: RecordState,
}

/// What a consumer's model needs to know of a record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) digest: u32,
    /// The index and the wall-clock start of the first attempt.
    pub(super) index: u64,
    pub(super) wall_ms: i64,
    /// `None` if a second copy may belong to another transaction.
    pub(super) txn: Option<TxnState>,
    pub(super) may_be_removed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    sent: BTreeMap<u32, Sent>,
    committed: BTreeMap<i64, Entry>,
    /// By record ID, including the records of deleted topics.
    pub(super) acknowledged: BTreeMap<u32, Acknowledged>,
    /// The highest committed end, and the index of the event that showed it.
    end: (i64, u64),
    /// The highest offset of any `DeleteRecords` request, and of one that may still be in flight.
    deletable: i64,
    deletable_in_flight: i64,
    /// The broker, offset and index of an acknowledged `DeleteRecords` that must still be in effect.
    pub(super) deleted: Option<(i32, i64, u64)>,
    /// The offset from which the deletion of the remote log explains no missing record.
    pub(super) retained_from: Option<i64>,
    /// The epoch, last sequence and index of each producer's newest acknowledged batch.
    producers: BTreeMap<i64, (i16, i32, u64)>,
    pub(super) evidence: VisibilityEvidence,
    /// The claims since the last sample of the high watermark.
    claims: VisibilityEvidence,
}

impl Log {
    /// Starts the log of the topic's successor, which only requests in flight can reach.
    pub(super) fn delete(&mut self) {
        for id in self.sent.keys().copied().collect::<Vec<_>>() {
            self.set_state(id, RecordState::Removed);
        }
        self.sent.retain(|_, sent| sent.is_in_flight);
        self.sent.values_mut().for_each(|sent| sent.offsets.clear());
        self.committed.clear();
        self.producers.clear();
        self.retained_from = None;
        self.evidence.uncompared += std::mem::take(&mut self.claims).compared();
        (self.end, self.deletable, self.deleted) = ((0, 0), self.deletable_in_flight, None);
    }

    /// Returns the offset and ID of each committed record.
    pub(super) fn committed_ids(&self) -> impl Iterator<Item = (i64, u32)> {
        self.committed.iter().map(|(offset, entry)| (*offset, entry.id))
    }

    pub(super) fn origin(
        &self,
        (offset, id): (i64, u32),
        cleanup: Cleanup,
        transactions: &Transactions,
        now: &Now,
    ) -> Option<Origin> {
        let sent = self.sent.get(&id)?;
        let is_ambiguous =
            sent.txn.is_some() && sent.attempts > 1 && self.may_forget_producers(cleanup, now);
        Some(Origin {
            digest: sent.record.digest,
            index: sent.index,
            wall_ms: sent.wall_ms,
            txn: (!is_ambiguous).then(|| transactions.state(sent.txn)),
            may_be_removed: self.may_remove(offset, sent, cleanup, transactions, now),
        })
    }

    fn set_state(&mut self, id: u32, state: RecordState) {
        if let Some(it) = self.acknowledged.get_mut(&id).filter(|it| it.state != RecordState::Lost)
        {
            it.state = state;
        }
    }

    pub(super) fn produce(
        &mut self,
        batch: &Batch,
        write: &Write,
        cleanup: Cleanup,
        now: &mut Now,
    ) {
        let latency_ms = now.time_ns.saturating_sub(write.sent_ns) / 1_000_000;
        let (index, txn) = (now.index, batch.txn.map(|txn| txn.number));
        for &record in &batch.records {
            let sent = self.sent.entry(record.id).or_insert(Sent {
                record,
                txn,
                is_idempotent: batch.sequence.is_some(),
                index,
                wall_ms: now.wall_ms.saturating_sub_unsigned(latency_ms),
                attempts: 0,
                is_in_flight: false,
                offsets: BTreeSet::new(),
            });
            sent.attempts += usize::from(Certainty::of(write) != Certainty::Rejected);
            sent.is_in_flight |= write.outcome == Outcome::NoResponse;
        }
        let may_forget = self.may_forget_producers(cleanup, now);
        if write.outcome.is_error(&["OUT_OF_ORDER_SEQUENCE_NUMBER"]) && !write.late && !may_forget {
            let text =
                format!("partition {} rejected a producer's next sequence number", batch.partition);
            now.report(Rule::RejectedSequence, None, text);
        }
        let (&Outcome::Ok(Reply::Offset(base)), -1) = (&write.outcome, batch.acks) else { return };
        self.claims.acknowledgements += 1;
        if let Some((Producer { id, epoch }, _)) = batch.sequence.filter(|_| !may_forget)
            && let Some(&(newer, _, since)) = self.producers.get(&id).filter(|it| it.0 > epoch)
        {
            let text = format!(
                "partition {} accepted epoch {epoch} of producer {id} after {newer}",
                batch.partition
            );
            now.report(Rule::FencedBatch, Some(since), text);
        }
        for (delta, record) in (0_i32..).zip(&batch.records) {
            let state = RecordState::Unverified;
            self.acknowledged.entry(record.id).or_insert(Acknowledged { index, txn, state });
            self.commit(
                (batch.partition, base.saturating_add(delta.into())),
                record.id,
                may_forget,
                now,
            );
            if let Some((Producer { id, epoch }, sequence)) = batch.sequence {
                let newest = self.producers.entry(id).or_default();
                *newest = (epoch, sequence.saturating_add(delta), index).max(*newest);
            }
        }
    }

    pub(super) fn delete_records(&mut self, before: i64, write: &Write, now: &Now) {
        let before = match write.outcome {
            _ if Certainty::of(write) == Certainty::Rejected => return,
            _ if before >= 0 => before,
            Outcome::Ok(Reply::Offset(low_watermark)) => low_watermark,
            _ => i64::MAX,
        };
        self.deletable = self.deletable.max(before);
        match write.outcome {
            Outcome::Ok(_) => self.deleted = Some((write.broker, before, now.index)),
            Outcome::NoResponse => self.deletable_in_flight = self.deletable_in_flight.max(before),
            Outcome::Error(_) => {}
        }
    }

    /// A replica knows only the producers whose batches it has seen, until they expire.
    fn may_forget_producers(&self, cleanup: Cleanup, now: &Now) -> bool {
        let mut times = self.sent.values().map(Sent::earliest_ms);
        self.deletable > 0
            || times.any(|ms| {
                cleanup.may_expire(ms, now)
                    || now.may_have_elapsed(ms, cleanup.producer_expiration_ms)
            })
    }

    fn commit(
        &mut self,
        (partition, offset): (i32, i64),
        id: u32,
        may_forget: bool,
        now: &mut Now,
    ) {
        self.end = self.end.max((offset.saturating_add(1), now.index));
        let known = self.committed.get(&offset).copied();
        if known.is_some_and(|it| it.id == id) {
            return;
        }
        if let Some(old) = known {
            let text = format!(
                "record {id} replaced record {} at offset {offset} of partition {partition}",
                old.id
            );
            self.lose(old, Rule::LostRecord, text, now);
        }
        self.committed.insert(offset, Entry { id, index: now.index, seen: None });
        let Some(sent) = self.sent.get_mut(&id) else { return };
        sent.offsets.insert(offset);
        if sent.attempts == 0 {
            let text =
                format!("the rejected record {id} is at offset {offset} of partition {partition}");
            now.report(Rule::RejectedRecord, Some(sent.index), text);
        } else if sent.offsets.len()
            > if sent.is_idempotent && !may_forget { 1 } else { sent.attempts }
        {
            let text = format!(
                "record {id} is at the offsets {:?} of partition {partition}",
                sent.offsets
            );
            now.report(Rule::DuplicateRecord, Some(sent.index), text);
        }
    }

    fn lose(&mut self, entry: Entry, rule: Rule, text: String, now: &mut Now) {
        self.set_state(entry.id, RecordState::Lost);
        let is_acknowledged = self.acknowledged.contains_key(&entry.id);
        now.report(
            if is_acknowledged { rule } else { Rule::VanishedRecord },
            Some(entry.index),
            text,
        );
    }

    pub(super) fn check(
        &mut self,
        read: &LogRead,
        cleanup: Cleanup,
        transactions: &mut Transactions,
        now: &mut Now,
    ) {
        let may_forget = self.may_forget_producers(cleanup, now);
        let end = self.end;
        if !read.records.is_sorted_by(|a, b| a.offset < b.offset) {
            now.report(
                Rule::UnorderedRead,
                None,
                format!("the offsets of partition {} do not increase", read.partition),
            );
        }
        for record in &read.records {
            self.check_record(read, *record, may_forget, transactions, now);
        }
        let has_removals = self.check_absences(read, cleanup, transactions, now);
        self.check_bounds(read, end, now);
        if let Some(found) = read.producers.as_ref().filter(|_| !may_forget) {
            for (&id, &(epoch, sequence, index)) in &self.producers {
                if !found
                    .iter()
                    .any(|(it, last)| it.id == id && (it.epoch, *last) >= (epoch, sequence))
                {
                    let text = format!(
                        "the leader of partition {} has forgotten sequence {sequence} of producer {id}",
                        read.partition
                    );
                    now.report(Rule::ForgottenProducer, Some(index), text);
                }
            }
        }
        lookups::check(read, has_removals || read.log_start > 0, now);
    }

    fn check_bounds(&mut self, read: &LogRead, (known, index): (i64, u64), now: &mut Now) {
        let &LogRead { partition, broker, bounds: Some((start, end)), .. } = read else { return };
        if end < known {
            let text = format!(
                "partition {partition} ends at {end} on its leader {broker}, but had reached {known}"
            );
            now.report(Rule::EndRegressed, Some(index), text);
        }
        self.end = self.end.max((end, now.index));
        let polls = u64::from(!read.records.is_empty());
        let claims =
            VisibilityEvidence { polls, high_watermarks: 1, ..VisibilityEvidence::default() };
        self.evidence.append(std::mem::replace(&mut self.claims, claims));
        if let Some((_, before, index)) = self.deleted.filter(|it| it.0 == broker && start < it.1) {
            let text = format!(
                "partition {partition} starts at {start} after DeleteRecords up to {before}"
            );
            now.report(Rule::UndeletedRecords, Some(index), text);
        }
    }

    fn check_record(
        &mut self,
        read: &LogRead,
        record: ReadRecord,
        may_forget: bool,
        transactions: &mut Transactions,
        now: &mut Now,
    ) {
        let ReadRecord { offset, id, .. } = record;
        let text = |problem: &str| {
            format!(
                "record {id} at offset {offset} of partition {} on broker {} {problem}",
                read.partition, read.broker
            )
        };
        let Some(sent) = self.sent.get(&id) else {
            return now.report(Rule::ForeignRecord, None, text("was never sent to that log"));
        };
        if offset >= read.high_watermark {
            now.report(Rule::AboveHighWatermark, None, text("is not below the high watermark"));
        }
        if record.digest != sent.record.digest || !sent.allows_timestamp(record, now) {
            now.report(Rule::AlteredRecord, Some(sent.index), text("differs from what was sent"));
        }
        // A second copy may belong to a later transaction.
        if read.committed
            && !(may_forget && sent.attempts > 1)
            && transactions.observe(sent.txn, TxnState::Committed) != TxnState::Committed
        {
            now.report(
                Rule::UncommittedRecord,
                Some(sent.index),
                text("is visible, but its transaction did not commit"),
            );
        }
        let known = self.committed.get(&offset);
        if let Some(known) = known.filter(|it| it.id != id && read.bounds.is_none()) {
            return now.report(
                Rule::DivergentFollower,
                Some(known.index),
                text("is not the leader's"),
            );
        }
        self.commit((read.partition, offset), id, may_forget, now);
        if let Some(entry) = self.committed.get_mut(&offset)
            && *entry.seen.get_or_insert(record) != record
        {
            now.report(
                Rule::AlteredRecord,
                Some(entry.index),
                text("has changed its timestamp or leader epoch"),
            );
        }
        if now.is_closing && read.bounds.is_some() {
            self.set_state(id, RecordState::ReadBack);
        }
    }

    /// Accounts for the committed records that `read` lacks. Returns true if any was removed.
    fn check_absences(
        &mut self,
        read: &LogRead,
        cleanup: Cleanup,
        transactions: &mut Transactions,
        now: &mut Now,
    ) -> bool {
        let mut absent = self.committed.clone();
        for record in &read.records {
            absent.remove(&record.offset);
        }
        let (may_forget, mut has_removals) = (self.may_forget_producers(cleanup, now), false);
        for (offset, entry) in absent {
            let Some(sent) = self.sent.get(&entry.id) else { continue };
            let (is_deleted, is_skipped) =
                (offset < read.log_start, (read.from..read.next).contains(&offset));
            let is_truncated = now.is_closing && read.bounds.is_some_and(|(_, end)| end <= offset);
            if !is_truncated && self.may_remove(offset, sent, cleanup, transactions, now) {
                // A Fetch returns no batch for a tail that compaction has emptied.
                if read.bounds.is_some() && (is_deleted || (offset >= read.from && !read.committed))
                {
                    has_removals = true;
                    self.set_state(entry.id, RecordState::Removed);
                }
                continue;
            }
            let (rule, problem) = if is_deleted {
                (Rule::DeletedEarly, "is below the log start offset")
            } else if is_truncated {
                (Rule::LostRecord, "is beyond the log end")
            } else if !is_skipped {
                continue;
            } else if !read.committed || sent.txn.is_none() {
                (Rule::LostRecord, "is missing")
            } else if (may_forget && sent.attempts > 1)
                || transactions.observe(sent.txn, TxnState::Aborted) != TxnState::Committed
            {
                continue;
            } else {
                (Rule::HiddenRecord, "is hidden although its transaction committed")
            };
            let text = format!(
                "on broker {}, record {} at offset {offset} of partition {} {problem}",
                read.broker, entry.id, read.partition
            );
            if read.bounds.is_some() {
                self.lose(entry, rule, text, now);
            } else {
                let rule = if rule == Rule::HiddenRecord { rule } else { Rule::DivergentFollower };
                now.report(rule, Some(entry.index), text);
            }
        }
        has_removals
    }

    fn may_remove(
        &self,
        offset: i64,
        sent: &Sent,
        cleanup: Cleanup,
        transactions: &Transactions,
        now: &Now,
    ) -> bool {
        let drops_remote_log =
            cleanup.drops_remote_log && self.retained_from.is_none_or(|from| offset < from);
        let cleanup = Cleanup { drops_remote_log, ..cleanup };
        if offset < self.deletable || cleanup.may_expire(sent.earliest_ms(), now) {
            return true;
        }
        let Some(tombstone_ms) = cleanup.tombstone_ms else { return false };
        let supersedes = |other: &Sent| {
            other.record.key == sent.record.key
                && matches!(
                    transactions.state(other.txn),
                    TxnState::Committed | TxnState::CommitRequested
                )
                && (other.offsets.last() > Some(&offset) || other.attempts > other.offsets.len())
        };
        // The cleaner discards records without a key, which predate a change of the policy.
        sent.record.key.is_none()
            || (sent.record.bytes.is_none()
                && now.may_have_elapsed(sent.earliest_ms(), tombstone_ms))
            || transactions.state(sent.txn) != TxnState::Committed
            || self.sent.values().any(supersedes)
    }
}
