//! Decides which records `DeleteRecords` and retention may have removed from a lane's partition.
//!
//! They remove only records below a read's log start offset. A request covers only the records that
//! were sent before its response, and so none that reuses a deleted offset.

use history::lane::{LogRead, Outcome, ReadRecord, Reply, Write};

use super::{Log, Sent, Topic};
use crate::lanes::rules::broken::Now;
use crate::lanes::rules::exemptions::Cause;
use crate::lanes::rules::register::Certainty;
use crate::lanes::rules::rule::Rule;
use crate::lanes::topic::cleanup_configs::Cleanup;

/// How a broker may have removed a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    Deletion,
    Compaction,
}

/// A `DeleteRecords` request that was not rejected.
#[derive(Clone, Copy, Debug)]
struct Deletion {
    /// `i64::MAX` for a request up to a high watermark that no response has shown.
    before: i64,
    index: u64,
    is_in_flight: bool,
}

/// The `DeleteRecords` requests of a partition.
#[derive(Debug, Default)]
pub(crate) struct RecordDeletions {
    requests: Vec<Deletion>,
    /// The broker, offset and index of an acknowledged request that must still be in effect.
    acknowledged: Option<(i32, i64, u64)>,
}

impl RecordDeletions {
    pub(crate) fn request(&mut self, before: i64, write: &Write, now: &Now) {
        let before = match write.outcome {
            _ if Certainty::of(write) == Certainty::Rejected => return,
            _ if before >= 0 => before,
            Outcome::Ok(Reply::Offset(low_watermark)) => low_watermark,
            _ => i64::MAX,
        };
        let is_in_flight = write.outcome == Outcome::NoResponse;
        self.requests.push(Deletion { before, index: now.index, is_in_flight });
        if let Outcome::Ok(reply) = &write.outcome
            && before > 0
        {
            // The low watermark is the lowest log start offset of the live replicas.
            let start = if let Reply::Offset(low) = *reply { before.max(low) } else { before };
            self.acknowledged = Some((write.broker, start, now.index));
        }
    }

    /// Returns the request that may have moved the log start offset past a record.
    pub(super) fn covering(&self, offset: i64, sent: &Sent) -> Option<Cause> {
        let mut requests = self.requests.iter().rev();
        let request =
            requests.find(|it| offset < it.before && (it.is_in_flight || sent.index < it.index))?;
        Some(Cause { name: "DeleteRecords", index: request.index })
    }

    /// Keeps only the requests that can still reach the topic's successor.
    pub(super) fn delete_topic(&mut self) {
        self.requests.retain(|it| it.is_in_flight);
        self.acknowledged = None;
    }

    pub(super) fn check(&self, read: &LogRead, now: &mut Now) {
        let &LogRead { partition, broker, bounds: Some((start, _)), .. } = read else { return };
        if let Some((_, before, index)) =
            self.acknowledged.filter(|it| it.0 == broker && start < it.1)
        {
            let text = format!(
                "partition {partition} starts at {start} after DeleteRecords up to {before}"
            );
            now.report(Rule::UndeletedRecords, Some(index), text);
        }
    }
}

impl Log {
    /// If `record` conflicts with a committed one, and the earlier of the two was uncommitted when
    /// the later one was sent, returns how the later one may have been removed. That can hide where
    /// their epochs diverge.
    pub(super) fn removal_of_replacement(
        &self,
        record: &ReadRecord,
        topic: Topic<'_>,
        now: &Now,
    ) -> Option<Removal> {
        let known = self.committed.get(&record.offset).filter(|it| it.id != record.id)?;
        let mut both = [self.sent.get(&record.id)?, self.sent.get(&known.id)?];
        both.sort_by_key(|it| it.index);
        let [earlier, later] = both;
        if known.index < later.index || self.is_replicated(earlier.record.id) {
            None
        } else if self.may_delete(record.offset, later, topic, now) {
            Some(Removal::Deletion)
        } else {
            let may_compact = self.may_compact(record.offset, later, topic, now);
            may_compact.then_some(Removal::Compaction)
        }
    }

    /// Returns the cause if retention may have moved the log start offset past a record.
    pub(super) fn expiry(
        &self,
        offset: i64,
        sent: &Sent,
        topic: Topic<'_>,
        now: &Now,
    ) -> Option<Cause> {
        let cleanup = topic.cleanup(sent);
        let drops_remote_log =
            cleanup.drops_remote_log && self.retained_from.is_none_or(|from| offset < from);
        let may_expire =
            Cleanup { drops_remote_log, ..cleanup }.may_expire(sent.earliest_ms(), now);
        may_expire.then_some(Cause { name: "retention", index: sent.index })
    }

    pub(super) fn may_delete(&self, offset: i64, sent: &Sent, topic: Topic<'_>, now: &Now) -> bool {
        self.expiry(offset, sent, topic, now).is_some()
            || self.deletions.covering(offset, sent).is_some()
    }
}
