//! What the models report while they process one event.

use std::sync::Arc;

use history::lane::Write;

use super::exemptions::Exemption;
use super::rule::Rule;
use crate::model::permissions::Permission;

/// A record of the lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Record {
    pub id: u32,
    pub(crate) offset: i64,
}

/// A property of one occurrence that its rule does not imply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The leader lacks the record, possibly because it is below the log start offset.
    Lost { is_deleted: bool },
    /// No loss of data can explain it.
    Inexcusable,
    /// This broker made both observations, as the leader of one epoch.
    OneEpoch { leader: i32 },
    /// It concerns the log directory of this broker's replica.
    LogDir { broker: i32 },
    /// Only a `LogAppendTime` timestamp is wrong.
    AppendTime,
    /// One of two owners is a classic member.
    ClassicOwner,
    /// `OffsetForLeaderEpoch` did not know the epoch.
    UnknownEpoch,
    /// The coordinator did not know the transactional ID.
    UnknownTransactionalId,
    /// A deleted record would have matched the timestamp of the lookup.
    DeletedMatch,
    /// A Metadata response lacks some partitions of the topic.
    OmittedPartitions,
}

/// How a lost record disappeared, as far as the lane has observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    #[default]
    Missing,
    /// It is below the log start offset.
    Deleted,
    /// It, or the record that has replaced it, is an idempotent retry that also has another offset.
    Retried,
    /// A read went past its offset, and returned nothing there.
    Skipped { is_compacted: bool },
}

/// The leader that acknowledged a record with acks=1.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leadership {
    pub(crate) broker: i32,
    /// Whether an election may have followed. `None` if the reads have no leader epochs.
    pub(crate) has_changed: Option<bool>,
}

/// What a broken rule concerns. Permissions and contexts apply only to that.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Subject {
    pub(crate) record: Option<Record>,
    pub(crate) txn: Option<u32>,
    /// The index of the event since which a loss would explain it. By default, that is the event
    /// which this one contradicts.
    pub(crate) since: Option<u64>,
    pub(crate) detail: Option<Detail>,
    /// Set if only that leader is known to have had the record.
    pub(crate) leader: Option<Leadership>,
    pub(crate) fate: Fate,
}

impl Subject {
    pub(crate) fn record(id: u32, offset: i64) -> Self {
        Self { record: Some(Record { id, offset }), ..Self::default() }
    }

    pub(crate) fn txn(txn: Option<u32>) -> Self {
        Self { txn, ..Self::default() }
    }

    /// Returns the offset of a missing record, unless the loss of a later one can explain that too: of
    /// its marker, of a record that superseded it, or of those whose deletion moved the log start.
    pub(crate) fn lost_offset(self) -> Option<i64> {
        let is_removed = matches!(self.fate, Fate::Deleted | Fate::Skipped { is_compacted: true });
        self.record.filter(|_| self.txn.is_none() && !is_removed).map(|it| it.offset)
    }

    pub(crate) const fn since(self, index: u64) -> Self {
        Self { since: Some(index), ..self }
    }

    pub(crate) const fn with(self, detail: Detail, applies: bool) -> Self {
        if applies { Self { detail: Some(detail), ..self } } else { self }
    }

    pub(crate) const fn inexcusable_if(self, applies: bool) -> Self {
        self.with(Detail::Inexcusable, applies)
    }
}

/// One occurrence of a broken rule.
#[derive(Debug)]
pub(crate) struct Broken {
    pub(crate) rule: Rule,
    pub(crate) partition: Option<i32>,
    pub(crate) subject: Subject,
    /// The index of the event that this one contradicts.
    pub(crate) earlier: Option<u64>,
    pub(crate) text: String,
}

/// The event that the models are processing, and the rules that it breaks.
#[derive(Debug, Default)]
pub(crate) struct Now {
    pub(crate) index: u64,
    pub(crate) time_ns: u64,
    pub(crate) wall_ms: i64,
    /// The most by which clock faults can have increased the apparent age of data.
    pub(crate) skew_ms: i64,
    /// True after the last fault.
    pub(crate) is_closing: bool,
    /// The partition that is being checked, if the event concerns a single one.
    pub(crate) partition: Option<i32>,
    pub(crate) broken: Vec<Broken>,
    /// The rules that a model has excused itself, because its state depends on the permission.
    pub(crate) waived: Vec<(Rule, Arc<Permission>)>,
    /// What the rules could not decide on that partition.
    pub(crate) exemptions: Vec<(Option<i32>, Exemption)>,
}

impl Now {
    pub(crate) fn report(&mut self, rule: Rule, earlier: Option<u64>, text: String) {
        self.report_on(Subject::default(), rule, earlier, text);
    }

    pub(crate) fn report_on(
        &mut self,
        subject: Subject,
        rule: Rule,
        earlier: Option<u64>,
        text: String,
    ) {
        self.broken.push(Broken { rule, partition: self.partition, subject, earlier, text });
    }

    pub(crate) fn exempt(&mut self, exemption: Exemption) {
        self.exemptions.push((self.partition, exemption));
    }

    /// Returns the wall-clock time at which the request of this event was sent.
    pub(crate) const fn sent_ms(&self, write: &Write) -> i64 {
        self.wall_ms.saturating_sub_unsigned(self.time_ns.saturating_sub(write.sent_ns) / 1_000_000)
    }

    /// Returns true if a broker may consider `duration_ms` to have passed since `since_ms`.
    pub(crate) const fn may_have_elapsed(&self, since_ms: i64, duration_ms: i64) -> bool {
        const TOLERANCE_MS: i64 = 100;
        let age_ms = self.wall_ms.saturating_sub(since_ms).saturating_add(self.skew_ms);
        age_ms.saturating_add(TOLERANCE_MS) >= duration_ms
    }
}
