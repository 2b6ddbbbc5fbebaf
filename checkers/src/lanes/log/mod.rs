//! The model of one partition of a lane's topic.
//!
//! A record is committed at an offset once it was acknowledged with acks=all or returned by a read.
//! Every later read that covers the offset must return the same record, unless it may have been
//! removed (`cleanup.rs`, `compaction.rs`). One with acks=1 must become committed (`unreplicated.rs`).
//! A record with an indeterminate outcome may appear at any time, once for each attempt, or only once
//! if it is idempotent (`producers.rs`).

mod cleanup;
mod compaction;
mod high_watermark;
pub(crate) mod last_stable;
pub(crate) mod lookups;
mod producers;
pub(crate) mod timestamps;
mod unreplicated;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::lane::{Batch, LogRead, Outcome, ReadRecord, Reply, SentRecord, Write};

use self::cleanup::RecordDeletions;
pub use self::cleanup::Removal;
use self::high_watermark::HighWatermark;
pub(super) use self::producers::NextRead;
use self::producers::ProducerState;
use self::unreplicated::Unreplicated;
use super::rules::broken::{Detail, Fate, Now, Record, Subject};
use super::rules::register::Certainty;
use super::rules::rule::Rule;
use super::topic::cleanup_configs::{Cleanup, CleanupConfigs};
use super::transactions::{Transactions, TxnState};
use crate::verdict::ledger::RecordState;

/// A broker on another host has its own clock, which may even be set to the wrong time zone.
const MAX_CLOCK_OFFSET_MS: i64 = 86_400_000;

/// The state outside of a partition that decides which of its records may be removed.
#[derive(Clone, Copy)]
pub(super) struct Topic<'a> {
    pub(super) configs: &'a CleanupConfigs,
    pub(super) transactions: &'a Transactions,
}

impl Topic<'_> {
    fn cleanup(self, sent: &Sent) -> Cleanup {
        self.configs.since(sent.index)
    }
}

/// Why a read may lack a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Excuse {
    /// A broker was permitted to remove it.
    Permitted,
    /// A copy at an unknown offset may supersede it, which a later read decides.
    Undecided,
}

#[derive(Debug)]
struct Sent {
    record: SentRecord,
    txn: Option<u32>,
    /// The ID of its idempotent producer.
    producer: Option<i64>,
    /// The index and the wall-clock start of the first attempt.
    index: u64,
    wall_ms: i64,
    /// The attempts that were not rejected.
    attempts: usize,
    /// True if a retry can have reached a leader that had forgotten that producer.
    may_repeat: bool,
    offsets: BTreeSet<i64>,
    /// The offsets that were acknowledged with acks=1, and at which a read then lacked it.
    vacated: BTreeSet<i64>,
}

impl Sent {
    /// Returns true if its retries cannot have appended a second copy.
    const fn is_unique(&self) -> bool {
        self.producer.is_some() && !self.may_repeat
    }

    /// Returns true for an idempotent retry that also has another offset.
    fn is_retried_elsewhere(&self, offset: i64) -> bool {
        self.is_unique() && self.attempts > 1 && self.offsets.iter().any(|it| *it != offset)
    }

    const fn max_copies(&self) -> usize {
        if self.is_unique() { 1 } else { self.attempts }
    }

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
        (earliest..=latest).contains(&record.time_ms)
    }
}

/// A committed record.
#[derive(Clone, Copy, Debug)]
struct Entry {
    id: u32,
    /// The event that showed it to be committed.
    index: u64,
    seen: Option<ReadRecord>,
    /// The last event that showed the leader to have it.
    confirmed: u64,
}

impl Entry {
    fn subject(self, offset: i64) -> Subject {
        Subject::record(self.id, offset).since(self.confirmed)
    }
}

/// An acknowledged record, for the ledger.
#[derive(Clone, Copy, Debug)]
pub(super) struct Acknowledged {
    pub(super) index: u64,
    /// The last event that showed the leader to have it.
    pub(super) confirmed: u64,
    pub(super) txn: Option<u32>,
    pub(super) state: RecordState,
    /// False for acks=1.
    is_replicated: bool,
}

impl Acknowledged {
    /// Returns true for a record with acks=1 that was lost, as permitted, before it was read. Kafka
    /// does not guarantee its durability, so only the permission counts it.
    pub(super) fn was_never_durable(self) -> bool {
        self.state == RecordState::Excused && !self.is_replicated && self.confirmed == self.index
    }
}

/// A committed record that a transaction wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TxnRecord {
    pub(super) txn: u32,
    /// The index of its first attempt.
    pub(super) written: u64,
    pub(super) record: Record,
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
    pub(super) subject: Subject,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    sent: BTreeMap<u32, Sent>,
    /// The IDs in `sent` by key, and those of which an attempt may still be in flight.
    keys: BTreeMap<Option<u8>, Vec<u32>>,
    in_flight: BTreeSet<u32>,
    committed: BTreeMap<i64, Entry>,
    /// The offsets in `committed` that may belong to an open transaction, so that a read need not
    /// visit the others.
    may_be_open: BTreeSet<i64>,
    /// By record ID, the offsets at which an attempt may have left a copy that no read has shown.
    unplaced: BTreeMap<u32, Range<i64>>,
    unreplicated: Vec<Unreplicated>,
    pub(super) high_watermark: HighWatermark,
    /// The read of a leader that can refute a deletion before the current event.
    pub(super) next_read: Option<NextRead>,
    /// The epoch of the last read of a leader.
    leader_epoch: i32,
    /// By record ID, including the records of deleted topics.
    pub(super) acknowledged: BTreeMap<u32, Acknowledged>,
    pub(super) deletions: RecordDeletions,
    /// The offset from which the deletion of the remote log explains no missing record.
    pub(super) retained_from: Option<i64>,
    producers: BTreeMap<i64, ProducerState>,
    /// The broker and ID of each record that a read returned without the tombstone of its key.
    undeleted: BTreeSet<(i32, u32)>,
    /// The offsets at which a replica kept an uncommitted record, where the others may have
    /// removed its replacement.
    pub(super) divergences: BTreeMap<i64, Removal>,
}

impl Log {
    /// Starts the log of the topic's successor, which only requests in flight can reach.
    pub(super) fn delete(&mut self) {
        for id in self.sent.keys().copied().collect::<Vec<_>>() {
            self.set_state(id, RecordState::Removed);
        }
        self.sent.retain(|id, _| self.in_flight.contains(id));
        self.keys.values_mut().for_each(|ids| ids.retain(|id| self.in_flight.contains(id)));
        self.unplaced = self.in_flight.iter().map(|id| (*id, 0..i64::MAX)).collect();
        // The successor may have received such a retry before any other batch of its producer.
        self.sent.values_mut().for_each(|sent| sent.may_repeat |= sent.attempts > 1);
        (self.unreplicated, self.leader_epoch) = (Vec::new(), 0);
        for sent in self.sent.values_mut() {
            sent.offsets.clear();
            sent.vacated.clear();
        }
        self.committed.clear();
        self.high_watermark = HighWatermark::default();
        self.producers.clear();
        self.divergences.clear();
        self.retained_from = None;
        self.deletions.delete_topic();
    }

    /// Returns the offset and ID of each committed record.
    pub(super) fn committed_ids(&self) -> impl Iterator<Item = (i64, u32)> {
        self.committed.iter().map(|(offset, entry)| (*offset, entry.id))
    }

    pub(super) fn origin(
        &self,
        (offset, id): (i64, u32),
        topic: Topic<'_>,
        now: &Now,
    ) -> Option<Origin> {
        let sent = self.sent.get(&id)?;
        let is_ambiguous = sent.txn.is_some() && sent.may_repeat;
        Some(Origin {
            digest: sent.record.digest,
            index: sent.index,
            wall_ms: sent.wall_ms,
            txn: (!is_ambiguous).then(|| topic.transactions.state(sent.txn)),
            may_be_removed: self.may_delete(offset, sent, topic, now)
                || self.may_compact(offset, sent, topic, now),
            subject: Subject { txn: sent.txn, ..Subject::record(id, offset) },
        })
    }

    /// Returns the index of a record's first attempt.
    pub(super) fn sent_index(&self, id: u32) -> Option<u64> {
        self.sent.get(&id).map(|it| it.index)
    }

    /// A loss is final, and an excuse can only become a loss.
    pub(super) fn set_state(&mut self, id: u32, state: RecordState) {
        let may_change = |it: &&mut Acknowledged| {
            state == RecordState::Lost
                || !matches!(it.state, RecordState::Lost | RecordState::Excused)
        };
        if let Some(it) = self.acknowledged.get_mut(&id).filter(may_change) {
            it.state = state;
        }
    }

    /// Returns true if a record was acknowledged with acks=all.
    fn is_replicated(&self, id: u32) -> bool {
        self.acknowledged.get(&id).is_some_and(|it| it.is_replicated)
    }

    pub(super) fn produce(
        &mut self,
        batch: &Batch,
        write: &Write,
        topic: Topic<'_>,
        now: &mut Now,
    ) {
        let is_new = batch.records.iter().all(|it| !self.sent.contains_key(&it.id));
        let base =
            if let Outcome::Ok(Reply::Offset(base)) = write.outcome { Some(base) } else { None };
        let is_attempt = Certainty::of(write) != Certainty::Rejected;
        self.note_attempt(batch, write, is_attempt, now);
        self.permit_repeats(is_attempt.then_some(batch), topic, now);
        self.check_sequence((batch, write), topic, now);
        if is_attempt {
            self.advance_producer(batch, base, now);
        }
        let Some(base) = base else { return };
        let (index, txn) = (now.index, batch.txn.map(|txn| txn.number));
        let is_replicated = batch.acks == -1;
        if is_replicated {
            self.high_watermark
                .acknowledge(base.saturating_add_unsigned(batch.records.len() as u64), now);
        }
        if is_replicated && is_new {
            // What a leader appended before this batch precedes it in every log that has both.
            let settled = self.unplaced.iter_mut().filter(|(id, _)| !self.in_flight.contains(id));
            settled.for_each(|(_, range)| range.end = range.end.min(base));
            self.unreplicated.iter_mut().for_each(|it| it.is_overtaken |= it.record.offset >= base);
        }
        for (delta, &SentRecord { id, .. }) in (0..).zip(&batch.records) {
            let record = Record { id, offset: base.saturating_add(delta) };
            let state = RecordState::Unverified;
            let new = Acknowledged { index, confirmed: index, txn, state, is_replicated };
            self.acknowledged.entry(id).or_insert(new);
            if is_replicated {
                self.commit((batch.partition, record.offset), id, now);
            } else {
                let (broker, min_epoch) = (write.broker, self.leader_epoch);
                let it = Unreplicated { record, index, broker, min_epoch, is_overtaken: false };
                self.unreplicated.push(it);
            }
        }
    }

    /// `is_attempt` is false if the broker rejected the batch.
    fn note_attempt(&mut self, batch: &Batch, write: &Write, is_attempt: bool, now: &Now) {
        let end = self.committed.last_key_value().map_or(0, |(it, _)| it.saturating_add(1));
        for &record in &batch.records {
            let sent = self.sent.entry(record.id).or_insert_with(|| {
                self.keys.entry(record.key).or_default().push(record.id);
                Sent {
                    record,
                    txn: batch.txn.map(|txn| txn.number),
                    producer: batch.sequence.map(|(producer, _)| producer.id),
                    index: now.index,
                    wall_ms: now.sent_ms(write),
                    attempts: 0,
                    may_repeat: false,
                    offsets: BTreeSet::new(),
                    vacated: BTreeSet::new(),
                }
            });
            sent.attempts += usize::from(is_attempt);
            self.in_flight.extend((write.outcome == Outcome::NoResponse).then_some(record.id));
            if is_attempt && !(write.outcome.is_ok() && batch.acks == -1) {
                self.unplaced.entry(record.id).or_insert(end..end).end = i64::MAX;
            }
        }
    }

    fn commit(&mut self, (partition, offset): (i32, i64), id: u32, now: &mut Now) {
        let known = self.committed.get(&offset).copied();
        if known.is_some_and(|it| it.id == id) {
            return;
        }
        if let Some(old) = known {
            let text = format!(
                "record {id} replaced record {} at offset {offset} of partition {partition}",
                old.id
            );
            let is_retry =
                |id| self.sent.get(&id).is_some_and(|it| it.is_retried_elsewhere(offset));
            let fate = if is_retry(id) || is_retry(old.id) { Fate::Retried } else { Fate::Missing };
            self.lose(Subject { fate, ..old.subject(offset) }, old, Rule::LostRecord, text, now);
        }
        self.committed
            .insert(offset, Entry { id, index: now.index, seen: None, confirmed: now.index });
        self.may_be_open.insert(offset);
        let Some(sent) = self.sent.get_mut(&id) else { return };
        sent.offsets.insert(offset);
        let subject = Subject::record(id, offset);
        if sent.attempts == 0 {
            let text =
                format!("the rejected record {id} is at offset {offset} of partition {partition}");
            now.report_on(subject, Rule::RejectedRecord, Some(sent.index), text);
        } else if sent.offsets.len() > sent.max_copies() {
            let text = format!(
                "record {id} is at the offsets {:?} of partition {partition}",
                sent.offsets
            );
            // A retry may have replaced a copy that was lost.
            let subject = subject.inexcusable_if(sent.offsets.len() > sent.attempts);
            now.report_on(subject, Rule::DuplicateRecord, Some(sent.index), text);
        } else if sent.offsets.union(&sent.vacated).count() > sent.attempts {
            let text = format!(
                "record {id} was acknowledged at {:?} of partition {partition}, but is at offset \
                 {offset}",
                sent.vacated
            );
            now.report_on(subject, Rule::MisplacedRecord, Some(sent.index), text);
        }
    }

    fn lose(&self, subject: Subject, entry: Entry, rule: Rule, text: String, now: &mut Now) {
        let detail = Detail::Lost { is_deleted: rule == Rule::DeletedEarly };
        let rule = if self.is_replicated(entry.id) { rule } else { Rule::VanishedRecord };
        now.report_on(subject.with(detail, true), rule, Some(entry.index), text);
    }

    pub(super) fn check(
        &mut self,
        read: &LogRead,
        configs: &CleanupConfigs,
        transactions: &mut Transactions,
        now: &mut Now,
    ) {
        self.permit_repeats(None, Topic { configs, transactions }, now);
        if !read.records.is_sorted_by(|a, b| a.offset < b.offset) {
            now.report(
                Rule::UnorderedRead,
                None,
                format!("the offsets of partition {} do not increase", read.partition),
            );
        }
        for record in &read.records {
            let removal = self.removal_of_replacement(record, Topic { configs, transactions }, now);
            self.divergences.extend(removal.map(|it| (record.offset, it)));
            self.check_record(read, *record, transactions, now);
        }
        let has_removals = self.check_absences(read, configs, transactions, now);
        let topic = Topic { configs, transactions };
        self.check_unreplicated(read, topic, now);
        self.check_producers(read, topic, now);
        self.deletions.check(read, now);
        if configs.ever.tombstone_ms.is_some() {
            self.check_revivals(read, transactions, now);
        }
        self.locate_copies(read, topic, now);
        if !read.lookups.is_empty() {
            let deleted = self.committed.range(..read.log_start).filter_map(|(_, it)| it.seen);
            let deleted_ms = deleted.map(|it| it.time_ms).max();
            lookups::check(read, has_removals || read.log_start > 0, deleted_ms, now);
        }
    }

    fn check_record(
        &mut self,
        read: &LogRead,
        record: ReadRecord,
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
        let (subject, written, attempts) = (Subject::record(id, offset), sent.index, sent.attempts);
        let is_intact = record.digest == sent.record.digest;
        if !is_intact || !sent.allows_timestamp(record, now) {
            let text = text("differs from what was sent");
            let is_clock = is_intact && record.append_time;
            let detail = if is_clock { Detail::AppendTime } else { Detail::Inexcusable };
            now.report_on(subject.with(detail, true), Rule::AlteredRecord, Some(written), text);
        }
        // A second copy may belong to a later transaction.
        if read.committed
            && !sent.may_repeat
            && transactions.observe(sent.txn, TxnState::Committed) != TxnState::Committed
        {
            let subject = Subject { txn: sent.txn, ..subject };
            let text = text("is visible, but its transaction did not commit");
            now.report_on(subject, Rule::UncommittedRecord, Some(written), text);
        }
        let known = self.committed.get(&offset);
        if let Some(known) = known.filter(|it| it.id != id && read.bounds.is_none()) {
            // Either record may be the one that a loss has left behind.
            let subject = subject.since(written.min(known.confirmed));
            let text = text("is not the leader's");
            return now.report_on(subject, Rule::DivergentFollower, Some(known.index), text);
        }
        self.commit((read.partition, offset), id, now);
        let Some(entry) = self.committed.get_mut(&offset) else { return };
        let seen = *entry.seen.get_or_insert(record);
        if seen.epoch != record.epoch && attempts > 1 {
            // Two leaders have each appended an attempt, so the logs differ although the content does not.
            let (actual, expected) = (record.epoch, seen.epoch);
            let text = text(&format!("is from leader epoch {actual}, but was from {expected}"));
            now.report_on(subject, Rule::DivergentFollower, Some(entry.index), text);
        } else if seen != record {
            // A retry may have replaced a copy that was lost.
            let subject = subject.inexcusable_if(attempts <= 1);
            let text = text("has changed its timestamp or leader epoch");
            now.report_on(subject, Rule::AlteredRecord, Some(entry.index), text);
        }
        if read.bounds.is_some() {
            entry.confirmed = now.index;
            self.acknowledged.entry(id).and_modify(|it| it.confirmed = now.index);
            if now.is_closing {
                self.set_state(id, RecordState::ReadBack);
            }
        }
    }

    /// Accounts for the committed records that `read` lacks. Returns true if any was removed.
    fn check_absences(
        &mut self,
        read: &LogRead,
        configs: &CleanupConfigs,
        transactions: &mut Transactions,
        now: &mut Now,
    ) -> bool {
        let earliest = read.bounds.map_or(0, |(start, _)| start);
        let start = read.log_start.max(earliest);
        let end = read.bounds.filter(|_| now.is_closing).map_or(i64::MAX, |(_, end)| end);
        let returned: BTreeSet<i64> = read.records.iter().map(|it| it.offset).collect();
        // A read of the tail says nothing of the retained records before it. Visiting those would make
        // a long run's check quadratic.
        let first_covered = read.from.min(end).max(start);
        let covered = self.committed.range(..start).chain(self.committed.range(first_covered..));
        // A consumer starts at the earliest offset, whatever a Fetch would return below it.
        let absent =
            covered.filter(|&(&offset, _)| offset < earliest || !returned.contains(&offset));
        let mut has_removals = false;
        for (offset, entry) in absent.map(|(offset, it)| (*offset, *it)).collect::<Vec<_>>() {
            let Some(sent) = self.sent.get(&entry.id) else { continue };
            let (is_deleted, is_truncated) = (offset < start, offset >= end);
            let topic = Topic { configs, transactions };
            let excuse = if is_truncated || returned.contains(&offset) {
                None
            } else if is_deleted && self.may_delete(offset, sent, topic, now) {
                Some(Excuse::Permitted)
            } else if is_deleted || (read.from..read.next).contains(&offset) {
                self.excuse_by_compaction(read, (offset, sent), topic, now)
            } else if is_in_tail(read, offset) && self.is_compactable(offset, sent, topic, now) {
                Some(Excuse::Permitted)
            } else {
                continue;
            };
            if let Some(excuse) = excuse {
                if read.bounds.is_some() && (is_deleted || !read.committed) {
                    has_removals = true;
                    if excuse == Excuse::Permitted {
                        self.set_state(entry.id, RecordState::Removed);
                    }
                }
                continue;
            }
            let mut subject = entry.subject(offset);
            let (rule, problem) = if is_deleted {
                subject.fate = Fate::Deleted;
                (Rule::DeletedEarly, "is below the log start offset")
            } else if is_truncated {
                (Rule::LostRecord, "is beyond the log end")
            } else if !read.committed || sent.txn.is_none() {
                let is_compacted = topic.cleanup(sent).tombstone_ms.is_some();
                let is_retry = sent.is_retried_elsewhere(offset);
                subject.fate =
                    if is_retry { Fate::Retried } else { Fate::Skipped { is_compacted } };
                (Rule::LostRecord, "is missing")
            } else if sent.may_repeat
                || transactions.observe(sent.txn, TxnState::Aborted) != TxnState::Committed
            {
                continue;
            } else {
                // Its marker may be lost, which no read of the record rules out.
                subject = Subject { txn: sent.txn, ..subject.since(sent.index) };
                (Rule::HiddenRecord, "is hidden although its transaction committed")
            };
            let text = format!(
                "on broker {}, record {} at offset {offset} of partition {} {problem}",
                read.broker, entry.id, read.partition
            );
            if read.bounds.is_some() {
                self.lose(subject, entry, rule, text, now);
            } else {
                let rule = if rule == Rule::HiddenRecord { rule } else { Rule::DivergentFollower };
                now.report_on(subject.since(sent.index), rule, Some(entry.index), text);
            }
        }
        has_removals
    }
}

/// Returns true if `offset` follows the last batch of `read`, but precedes the leader's end offset. A
/// Fetch returns no batch for a tail that compaction has emptied.
fn is_in_tail(read: &LogRead, offset: i64) -> bool {
    let tail = |(_, latest)| read.next.max(read.from)..latest;
    !read.committed && read.bounds.is_some_and(|it| tail(it).contains(&offset))
}
