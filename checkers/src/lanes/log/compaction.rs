//! Decides which records the cleaner may have removed from a lane's partition.
//!
//! It may remove a record that has no key, was aborted, is an expired tombstone, or has a later
//! committed record of its key. A key's last tombstone goes only after its older values
//! (`model/compaction/table.rs`).
//!
//! An indeterminate attempt may have appended such a later record at an unknown offset. The log keeps
//! the range in which that copy can be. A later acknowledged batch bounds it from above, unless the
//! attempt may still be in flight, and each read of a leader from below. The cleaner stays below the
//! high watermark, so a read of a leader up to there would return the copy. Until then, the copy
//! excuses only other reads. An indeterminate tombstone that may have expired excuses all of them.

use history::lane::LogRead;

use super::{Excuse, Log, Sent, Topic};
use crate::lanes::rules::broken::{Now, Subject};
use crate::lanes::rules::exemptions::{Cause, Exemption, UNCHECKED_KEYS};
use crate::lanes::rules::rule::Rule;
use crate::lanes::transactions::{Transactions, TxnState};
use crate::model::compaction::table::{KeyTable, Seen, Version};
use crate::model::permissions::Act;

fn is_whole(read: &LogRead) -> bool {
    read.bounds.is_some() && read.next >= read.high_watermark
}

impl Sent {
    fn is_expired_tombstone(&self, topic: Topic<'_>, now: &Now) -> bool {
        self.record.bytes.is_none()
            && topic
                .cleanup(self)
                .tombstone_ms
                .is_some_and(|ms| now.may_have_elapsed(self.earliest_ms(), ms))
    }

    fn may_be_committed(&self, transactions: &Transactions) -> bool {
        matches!(transactions.state(self.txn), TxnState::Committed | TxnState::CommitRequested)
    }

    fn may_supersede(&self, other: &Self, transactions: &Transactions) -> bool {
        self.record.key == other.record.key && self.may_be_committed(transactions)
    }

    /// Returns `None` if it is unknown whether a copy of the record has committed.
    fn is_committed(&self, transactions: &Transactions) -> Option<bool> {
        match transactions.state(self.txn) {
            // A second copy may belong to another transaction.
            _ if self.txn.is_some() && self.may_repeat => None,
            TxnState::CommitRequested => None,
            state => Some(state == TxnState::Committed),
        }
    }
}

impl Log {
    /// Narrows the ranges of the copies at unknown offsets by what `read` has covered.
    pub(super) fn locate_copies(&mut self, read: &LogRead, topic: Topic<'_>, now: &Now) {
        self.unplaced.retain(|id, range| {
            let Some(sent) = self.sent.get(id) else { return false };
            if read.bounds.is_none()
                || read.from > range.start.max(read.log_start)
                || (read.committed && sent.txn.is_some())
                || sent.is_expired_tombstone(topic, now)
            {
                return true;
            }
            range.start = range.start.max(read.next);
            !(range.is_empty() || (now.is_closing && is_whole(read)))
        });
    }

    /// Returns true if the cleaner may have removed a record from any replica.
    pub(super) fn may_compact(
        &self,
        offset: i64,
        sent: &Sent,
        topic: Topic<'_>,
        now: &Now,
    ) -> bool {
        self.is_compactable(offset, sent, topic, now)
            || (topic.cleanup(sent).tombstone_ms.is_some()
                && self.unplaced_successors(offset, sent, topic.transactions).next().is_some())
    }

    /// Returns why `read` may lack a record. Counts an excuse by a copy at an unknown offset.
    pub(super) fn excuse_by_compaction(
        &self,
        read: &LogRead,
        (offset, sent): (i64, &Sent),
        topic: Topic<'_>,
        now: &mut Now,
    ) -> Option<Excuse> {
        topic.cleanup(sent).tombstone_ms?;
        if self.is_compactable(offset, sent, topic, now) {
            return Some(Excuse::Permitted);
        }
        let copies = || self.unplaced_successors(offset, sent, topic.transactions);
        let (excuse, copy) = match copies().find(|it| it.is_expired_tombstone(topic, now)) {
            Some(tombstone) => (Excuse::Permitted, tombstone),
            None => (Excuse::Undecided, copies().next().filter(|_| !is_whole(read))?),
        };
        let cause = Cause { name: "an indeterminate write to a compacted key", index: copy.index };
        let (act, what, record) = (Act::Compact, UNCHECKED_KEYS, Some(sent.record.id));
        now.exempt(Exemption { act, cause, what, record });
        Some(excuse)
    }

    /// Returns true if the known records alone let the cleaner remove this one.
    pub(super) fn is_compactable(
        &self,
        offset: i64,
        sent: &Sent,
        topic: Topic<'_>,
        now: &Now,
    ) -> bool {
        // The cleaner discards records without a key, which predate a change of the policy.
        topic.cleanup(sent).tombstone_ms.is_some()
            && (sent.record.key.is_none()
                || sent.is_expired_tombstone(topic, now)
                || topic.transactions.state(sent.txn) != TxnState::Committed
                || self.is_superseded(offset, sent, topic.transactions))
    }

    /// Returns true if a record with the key of `sent` was committed after `offset`.
    fn is_superseded(&self, offset: i64, sent: &Sent, transactions: &Transactions) -> bool {
        let ids = self.keys.get(&sent.record.key).into_iter().flatten().rev();
        ids.filter_map(|id| self.sent.get(id))
            .any(|it| it.offsets.last() > Some(&offset) && it.may_supersede(sent, transactions))
    }

    /// Iterates over the records with the key of `sent` that may have a copy at an unknown offset
    /// after `offset`.
    fn unplaced_successors<'a>(
        &'a self,
        offset: i64,
        sent: &'a Sent,
        transactions: &'a Transactions,
    ) -> impl Iterator<Item = &'a Sent> {
        let later = self.unplaced.iter().filter(move |(_, it)| it.end > offset.saturating_add(1));
        later.filter_map(|(id, _)| self.sent.get(id)).filter(move |it| {
            it.offsets.len() < it.max_copies() && it.may_supersede(sent, transactions)
        })
    }

    /// Returns the table for `read`. A version's source is the event that showed it as committed.
    fn key_table(&self, read: &LogRead, transactions: &Transactions) -> KeyTable<u8, Option<u64>> {
        let mut versions = Vec::new();
        for (id, sent) in &self.sent {
            let is_committed = sent.is_committed(transactions);
            let Some(key) = sent.record.key.filter(|_| is_committed != Some(false)) else {
                continue;
            };
            let deletes = is_committed.is_some() && sent.record.bytes.is_none();
            for offset in &sent.offsets {
                let index = self.committed.get(offset).filter(|it| it.id == *id).map(|it| it.index);
                versions.push((key, Version::new(*offset, deletes && index.is_some(), index)));
            }
            let may_be_unplaced = !is_whole(read) && sent.offsets.len() < sent.max_copies();
            if let Some(range) = self.unplaced.get(id).filter(|_| may_be_unplaced) {
                versions.push((key, Version::new(range.end.saturating_sub(1), false, None)));
            }
        }
        versions.into_iter().collect()
    }

    /// Reports a key's last value in `read` if a later tombstone is gone. One read is not enough,
    /// because the cleaner may have removed both between two of its fetches.
    pub(super) fn check_revivals(
        &mut self,
        read: &LogRead,
        transactions: &Transactions,
        now: &mut Now,
    ) {
        let record = |id| {
            let sent = self.sent.get(&id)?;
            let is_tombstone = sent.record.bytes.is_none();
            // In doubt, the read does not end with a value.
            let counts = sent.is_committed(transactions).unwrap_or(is_tombstone);
            counts.then_some((sent.record.key?, is_tombstone))
        };
        let seen = read.records.iter().map(|it| Seen::new(it.offset, record(it.id), it.id));
        let seen = seen.chain([Seen::new(read.next, None, 0)]);
        for revival in self.key_table(read, transactions).revivals(seen) {
            let (Seen { offset, source: id, .. }, tombstone) = (revival.value, revival.tombstone);
            if self.undeleted.insert((read.broker, id)) {
                continue;
            }
            let text = format!(
                "on broker {}, partition {} keeps record {id} at offset {offset}, but not the \
                 tombstone of its key at offset {}",
                read.broker, read.partition, tombstone.offset
            );
            let subject = Subject::record(id, offset).since(self.sent_index(id).unwrap_or(0));
            now.report_on(subject, Rule::RevivedKey, tombstone.source, text);
        }
    }
}
