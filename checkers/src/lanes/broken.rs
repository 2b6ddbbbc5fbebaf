//! What the models report while they process one event.

use std::sync::Arc;

use history::lane::Write;

use super::exemptions::Exemption;
use super::rule::Rule;
use crate::model::permissions::Permission;

/// A record of the lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Record {
    pub(super) id: u32,
    pub(super) offset: i64,
}

/// A property of one occurrence that its rule does not imply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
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
    /// A deleted record would have matched the timestamp of the lookup.
    DeletedMatch,
    /// A Metadata response lacks some partitions of the topic.
    OmittedPartitions,
}

/// How a lost record disappeared, as far as the lane has observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Fate {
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
pub(super) struct Leadership {
    pub(super) broker: i32,
    /// Whether an election may have followed. `None` if the reads have no leader epochs.
    pub(super) has_changed: Option<bool>,
}

/// What a broken rule concerns. Permissions and contexts apply only to that.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Subject {
    pub(super) record: Option<Record>,
    pub(super) txn: Option<u32>,
    /// The index of the event since which a loss would explain it. By default, that is the event
    /// which this one contradicts.
    pub(super) since: Option<u64>,
    pub(super) detail: Option<Detail>,
    /// Set if only that leader is known to have had the record.
    pub(super) leader: Option<Leadership>,
    pub(super) fate: Fate,
}

impl Subject {
    pub(super) fn record(id: u32, offset: i64) -> Self {
        Self { record: Some(Record { id, offset }), ..Self::default() }
    }

    pub(super) fn txn(txn: Option<u32>) -> Self {
        Self { txn, ..Self::default() }
    }

    /// Returns the offset of a missing record, unless the loss of a later one can explain that too: of
    /// its marker, of a record that superseded it, or of those whose deletion moved the log start.
    pub(super) fn lost_offset(self) -> Option<i64> {
        let is_removed = matches!(self.fate, Fate::Deleted | Fate::Skipped { is_compacted: true });
        self.record.filter(|_| self.txn.is_none() && !is_removed).map(|it| it.offset)
    }

    pub(super) const fn since(self, index: u64) -> Self {
        Self { since: Some(index), ..self }
    }

    pub(super) const fn with(self, detail: Detail, applies: bool) -> Self {
        if applies { Self { detail: Some(detail), ..self } } else { self }
    }

    pub(super) const fn inexcusable_if(self, applies: bool) -> Self {
        self.with(Detail::Inexcusable, applies)
    }
}

/// One occurrence of a broken rule.
#[derive(Debug)]
pub(super) struct Broken {
    pub(super) rule: Rule,
    pub(super) partition: Option<i32>,
    pub(super) subject: Subject,
    /// The index of the event that this one contradicts.
    pub(super) earlier: Option<u64>,
    pub(super) text: String,
}

/// The event that the models are processing, and the rules that it breaks.
#[derive(Debug, Default)]
pub(super) struct Now {
    pub(super) index: u64,
    pub(super) time_ns: u64,
    pub(super) wall_ms: i64,
    /// The most by which clock faults can have increased the apparent age of data.
    pub(super) skew_ms: i64,
    /// True after the last fault.
    pub(super) is_closing: bool,
    /// The partition that is being checked, if the event concerns a single one.
    pub(super) partition: Option<i32>,
    pub(super) broken: Vec<Broken>,
    /// The rules that a model has excused itself, because its state depends on the permission.
    pub(super) waived: Vec<(Rule, Arc<Permission>)>,
    /// What the rules could not decide on that partition.
    pub(super) exemptions: Vec<(Option<i32>, Exemption)>,
}

impl Now {
    pub(super) fn report(&mut self, rule: Rule, earlier: Option<u64>, text: String) {
        self.report_on(Subject::default(), rule, earlier, text);
    }

    pub(super) fn report_on(
        &mut self,
        subject: Subject,
        rule: Rule,
        earlier: Option<u64>,
        text: String,
    ) {
        self.broken.push(Broken { rule, partition: self.partition, subject, earlier, text });
    }

    pub(super) fn exempt(&mut self, exemption: Exemption) {
        self.exemptions.push((self.partition, exemption));
    }

    /// Returns the wall-clock time at which the request of this event was sent.
    pub(super) const fn sent_ms(&self, write: &Write) -> i64 {
        self.wall_ms.saturating_sub_unsigned(self.time_ns.saturating_sub(write.sent_ns) / 1_000_000)
    }

    /// Returns true if a broker may consider `duration_ms` to have passed since `since_ms`.
    pub(super) const fn may_have_elapsed(&self, since_ms: i64, duration_ms: i64) -> bool {
        const TOLERANCE_MS: i64 = 100;
        let age_ms = self.wall_ms.saturating_sub(since_ms).saturating_add(self.skew_ms);
        age_ms.saturating_add(TOLERANCE_MS) >= duration_ms
    }
}
