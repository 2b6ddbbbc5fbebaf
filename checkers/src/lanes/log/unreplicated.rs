//! The records that were acknowledged with acks=1, until a read returns them.
//!
//! Such a record is in its leader's log at the acknowledged offset. Only a change or a restart of that
//! leader may remove it before it is committed. The first read of a leader that can tell decides, and
//! `excuses.rs` grants the permission.
//!
//! A Produce request has no leader epoch. The epoch of the write is at least that of the previous
//! read, and of each record that was acknowledged earlier. The leader has not changed if that is
//! still its epoch, or if it later appended another record at the offset in that epoch.

use history::lane::LogRead;

use super::{Log, Topic};
use crate::lanes::rules::broken::{Detail, Leadership, Now, Record, Subject};
use crate::lanes::rules::rule::Rule;
use crate::verdict::ledger::RecordState;

#[derive(Clone, Copy, Debug)]
pub(super) struct Unreplicated {
    pub(super) record: Record,
    pub(super) index: u64,
    pub(super) broker: i32,
    /// The epoch of the previous read of a leader.
    pub(super) min_epoch: i32,
    /// True once a later batch was committed at or below its offset.
    pub(super) is_overtaken: bool,
}

impl Log {
    pub(super) fn check_unreplicated(&mut self, read: &LogRead, topic: Topic<'_>, now: &mut Now) {
        let Some((earliest, _)) = read.bounds else { return };
        for it in std::mem::take(&mut self.unreplicated) {
            let Record { id, offset } = it.record;
            // A record that was last seen there before this write may be the lost one.
            let holder = self.committed.get(&offset);
            let holder = holder.filter(|at| at.id == id || at.confirmed > it.index).map(|at| at.id);
            let Some(sent) = self.sent.get(&id).filter(|_| holder != Some(id)) else { continue };
            let is_replaced = holder.is_some() || it.is_overtaken;
            let is_deleted = offset < read.log_start.max(earliest);
            let is_misplaced = sent.offsets.len() >= sent.attempts;
            if !(is_replaced
                || is_misplaced
                || is_deleted
                || (read.from..read.next).contains(&offset))
            {
                self.unreplicated.push(it);
                continue;
            }
            let (partition, is_elsewhere) = (read.partition, !sent.offsets.is_empty());
            if is_misplaced {
                let text = format!(
                    "record {id} was acknowledged at offset {offset} of partition {partition}, but is \
                     at {:?}",
                    sent.offsets
                );
                now.report_on(
                    Subject::record(id, offset),
                    Rule::MisplacedRecord,
                    Some(it.index),
                    text,
                );
            } else if !is_replaced
                && ((is_deleted && self.may_delete(offset, sent, topic, now))
                    || self.excuse_by_compaction(read, (offset, sent), topic, now).is_some())
            {
                self.set_state(id, RecordState::Removed);
            } else {
                let is_deleted = is_deleted && !is_replaced;
                let (rule, problem) = if is_deleted {
                    (Rule::DeletedEarly, "is below the log start offset")
                } else {
                    (Rule::LostRecord, "is missing")
                };
                let text = format!(
                    "on broker {}, record {id} at offset {offset} of partition {partition} {problem}, \
                     although broker {} acknowledged it with acks=1",
                    read.broker, it.broker
                );
                let subject = Subject::record(id, offset).since(it.index);
                let subject = Subject { leader: Some(self.leadership(it, read)), ..subject };
                let subject = subject.with(Detail::Lost { is_deleted }, !is_elsewhere);
                now.report_on(subject, rule, Some(it.index), text);
                // Even if the loss is permitted, that attempt cannot return at another offset.
                self.sent.entry(id).and_modify(|sent| {
                    sent.vacated.insert(offset);
                });
            }
        }
        self.leader_epoch = read.leader_epoch.unwrap_or(0);
    }

    fn leadership(&self, write: Unreplicated, read: &LogRead) -> Leadership {
        let index_of = |id| self.sent.get(&id).filter(|it| it.attempts == 1).map(|it| it.index);
        let earlier = read.records.iter().filter(|it| {
            // Not its first attempt, which a broker can have rejected long before a retry succeeded.
            let is_earlier = self.acknowledged.get(&it.id).is_some_and(|it| it.index < write.index);
            is_earlier && index_of(it.id).is_some()
        });
        let min_epoch = earlier.map(|it| it.epoch).fold(write.min_epoch, i32::max);
        let replacement = read
            .records
            .iter()
            .find(|it| it.offset == write.record.offset && index_of(it.id) > Some(write.index));
        let is_unchanged = read.leader_epoch.map(|epoch| {
            (epoch <= min_epoch && read.broker == write.broker)
                || (epoch > min_epoch && replacement.is_some_and(|it| it.epoch == min_epoch))
        });
        let has_moved = read.broker != write.broker;
        let has_changed = is_unchanged.map(|it| !it).or(has_moved.then_some(true));
        Leadership { broker: write.broker, has_changed }
    }
}
