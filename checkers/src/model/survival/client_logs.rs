//! Decides from the reads in client logs whether an acknowledged record survived.
//!
//! Logs do not show where a consumer started or when its group rebalanced. Taken together, they are
//! assumed to contain every read between the lowest and highest offset that was read, and they prove
//! nothing outside that range. Reads without a timestamp, such as a topic dump, count as the latest,
//! so an earlier read does not prove that a record survived if a dump lacks it.
//!
//! On a compacted topic, the last tombstone of a key counts as any other record for the reads within
//! `delete.retention.ms` of its send.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use history::source::{ClientLogs, Origin};
use history::topic_of;
use history::{Outcome, Sent};

use crate::model::compaction::assumed_tombstone_retention_ms;
use crate::model::compaction::sends::key_table;
use crate::model::order::{PartitionOrder, ValueId};
use crate::model::permissions::due_ns;

/// One record returned to one consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Read {
    pub(crate) offset: i64,
    /// `u64::MAX` if unknown.
    time_ns: u64,
    /// Event index of the poll's completion.
    pub(crate) index: u32,
    process: u32,
    pub(crate) value: ValueId,
}

/// The final state of an acknowledged record, with the read that proves it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fate {
    ReadBack,
    Compacted,
    Lost(Read),
    /// The record was read, but a later consumer went past it without logging it.
    Missed(Read),
    /// The record was read, but a dump of its partition lacks it.
    NotInDump,
    Unread,
}

pub(crate) struct Acknowledged<'a> {
    pub(crate) sent: &'a Sent,
    pub(crate) value: ValueId,
    pub(crate) offset: Option<i64>,
    pub(crate) fate: Fate,
}

/// Returns the acknowledged records of a partition in offset order.
pub(crate) fn fates<'a>(order: &PartitionOrder<'a>, logs: &ClientLogs) -> Vec<Acknowledged<'a>> {
    let acknowledged = |value| {
        let sent =
            order.writer(value).filter(|sent| order.history.op(sent.op).outcome == Outcome::Ok)?;
        let offset = sent.offset().or_else(|| Some(order.offset(order.span(value)?.0)));
        Some(Acknowledged { sent, value, offset, fate: Fate::Unread })
    };
    let mut records: Vec<_> = order.value_ids().filter_map(acknowledged).collect();
    records.sort_by_key(|record| record.offset);
    let mut evidence = Evidence::new(order, logs);
    for record in &mut records {
        record.fate = evidence.fate(record);
    }
    records
}

/// Returns true if the source has the time of the event at `index`.
pub(crate) fn is_timed(order: &PartitionOrder<'_>, index: u32) -> bool {
    let origin = order.history.source.origin(index);
    origin.line > 0 && !origin.has(Origin::UNTIMED)
}

/// The last tombstone of a key.
struct Tombstone {
    /// The time until which it must be in the log.
    expires_ns: u64,
    /// The earliest time by which one consumer had read records on both sides of it.
    passed_ns: u64,
}

/// Returns the last tombstone of each key by its value, if its time is known. `gaps` are as in
/// [`Evidence::gaps`].
fn tombstones(
    order: &PartitionOrder<'_>,
    logs: &ClientLogs,
    gaps: &[[Read; 2]],
) -> BTreeMap<i64, Tombstone> {
    let (history, name) = (order.history, order.name());
    let Some(retention_ms) = assumed_tombstone_retention_ms(history, topic_of(name)) else {
        return BTreeMap::new();
    };
    let expires_ns = |sent_ns| due_ns(sent_ns, retention_ms).saturating_sub(logs.max_skew_ns);
    let table = key_table(history, (name, order.log), u64::MAX, expires_ns);
    let mut last: Vec<_> =
        table.versions().map(|(_, it)| it).filter(|it| it.is_deletion && it.is_latest()).collect();
    last.sort_by_key(|it| it.offset);
    let (mut gaps, mut open) = (gaps.iter().rev().peekable(), BinaryHeap::new());
    let found = last.iter().filter_map(|tombstone| {
        while let Some([from, to]) = gaps.next_if(|[from, _]| from.offset < tombstone.offset) {
            open.push(Reverse((from.time_ns.max(to.time_ns), to.offset)));
        }
        while open.peek().is_some_and(|Reverse((_, end))| *end <= tombstone.offset) {
            open.pop();
        }
        let passed_ns = open.peek().map_or(u64::MAX, |Reverse((ns, _))| *ns);
        let send = tombstone.source.send?;
        let times = [(send.invoked, send.invoked_ns), (send.completed, send.completed_ns)];
        let (_, sent_ns) = times.into_iter().find(|(index, _)| is_timed(order, *index))?;
        Some((tombstone.source.value, Tombstone { expires_ns: expires_ns(sent_ns), passed_ns }))
    });
    found.collect()
}

/// The reads of a partition, queried in ascending offset order.
struct Evidence<'a> {
    order: &'a PartitionOrder<'a>,
    logs: &'a ClientLogs,
    /// `None` if the topic's `cleanup.policy` is not stated.
    is_compacted: Option<bool>,
    tombstones: BTreeMap<i64, Tombstone>,
    /// The time of the last read.
    last_read_ns: u64,
    /// Sorted by offset, then time.
    reads: Vec<Read>,
    /// Pairs of reads between which a consumer skipped offsets, in descending offset order.
    gaps: Vec<[Read; 2]>,
    /// For each gap that starts below the current offset, its time and the read that ends it.
    open_gaps: BinaryHeap<(u64, Read)>,
    /// The send time and read of the most recently sent record that was read at a reused offset.
    last_reuse: Option<(u64, Read)>,
    /// The send time and read of the most recently sent record that was read, among those with a
    /// logged send time.
    last_send: Option<(u64, Read)>,
}

impl<'a> Evidence<'a> {
    fn new(order: &'a PartitionOrder<'a>, logs: &'a ClientLogs) -> Self {
        let (mut reads, mut last_reuse, mut last_send) = (Vec::new(), None, None);
        for batch in &order.log.batches {
            let poll = order.batch_op(batch);
            for record in order.log.ids(batch).map(|id| order.record(id)) {
                let read = Read {
                    offset: order.offset(record.rank),
                    time_ns: if is_timed(order, poll.completed) {
                        poll.completed_ns
                    } else {
                        u64::MAX
                    },
                    index: poll.completed,
                    process: poll.process,
                    value: record.value,
                };
                reads.push(read);
                let Some(send) = order.writer_op(record.value) else { continue };
                if is_timed(order, send.invoked) {
                    last_send = last_send.max(Some((send.invoked_ns, read)));
                }
                if is_timed(order, send.completed) && order.conflicts.contains_key(&record.rank) {
                    last_reuse = last_reuse.max(Some((send.invoked_ns, read)));
                }
            }
        }
        reads.sort_unstable_by_key(|read| (read.process, *read));
        let pairs = reads.windows(2).map(|pair| [pair[0], pair[1]]);
        let mut gaps: Vec<_> = pairs
            .filter(|[from, to]| from.process == to.process && to.offset - from.offset > 1)
            .collect();
        gaps.sort_unstable_by(|a, b| b.cmp(a));
        let tombstones = tombstones(order, logs, &gaps);
        reads.sort_unstable();
        // Keep a gap only if the offset at one of its ends was read more than once. Otherwise
        // another member of the same group may have consumed the offsets in between.
        gaps.retain(|gap| gap.iter().any(|end| at(&reads, end.offset).len() > 1));
        let topic = topic_of(order.name());
        let policy = order.history.source.topic_config(topic, "cleanup.policy");
        let is_compacted = policy.map(|policy| policy.contains("compact"));
        Self {
            order,
            logs,
            is_compacted,
            tombstones,
            last_read_ns: reads.iter().map(|it| it.time_ns).max().unwrap_or(0),
            reads,
            gaps,
            open_gaps: BinaryHeap::new(),
            last_reuse,
            last_send,
        }
    }

    fn fate(&mut self, record: &Acknowledged<'_>) -> Fate {
        let send = self.order.history.op(record.sent.op);
        let origin = self.order.history.source.origin(send.completed);
        if origin.has(Origin::READ_WITHOUT_OFFSET) {
            return Fate::ReadBack;
        }
        let acknowledged_ns = is_timed(self.order, send.completed).then_some(send.completed_ns);
        let fate = match record.offset {
            Some(offset) => self.fate_at(offset, record.value, acknowledged_ns),
            None => self.skipped_by_time(record, acknowledged_ns).map_or(Fate::Unread, Fate::Lost),
        };
        let fate = match fate {
            Fate::ReadBack if origin.has(Origin::NOT_IN_DUMP) => Fate::NotInDump,
            _ => fate,
        };
        let may_be_superseded = !origin.has(Origin::KEYED) || record.offset.is_none();
        match fate {
            // Compaction cannot explain a loss that a reused offset proves.
            Fate::Lost(by) if Some(by.offset) <= record.offset => fate,
            Fate::ReadBack => fate,
            Fate::Lost(_) if self.is_compacted.is_none() && origin.has(Origin::COMPACTABLE) => {
                Fate::Unread
            }
            _ if self.is_compacted != Some(true) || self.is_young_tombstone(record, fate) => fate,
            _ if origin.has(Origin::COMPACTABLE) => Fate::Compacted,
            Fate::Lost(_) if may_be_superseded => Fate::Unread,
            _ => fate,
        }
    }

    /// Returns true if the reads that decide `fate` precede the expiry of a key's last tombstone.
    fn is_young_tombstone(&self, record: &Acknowledged<'_>, fate: Fate) -> bool {
        self.tombstones.get(&record.sent.value).is_some_and(|tombstone| {
            let missed_ns = match fate {
                Fate::Lost(_) => tombstone.passed_ns,
                Fate::Missed(by) => by.time_ns,
                _ => u64::MAX,
            };
            missed_ns.min(self.last_read_ns) < tombstone.expires_ns
        })
    }

    fn fate_at(&mut self, offset: i64, value: ValueId, acknowledged_ns: Option<u64>) -> Fate {
        let gap = self.latest_gap_over(offset);
        let here = at(&self.reads, offset);
        let own = here.iter().rfind(|read| read.value == value);
        let other = here.iter().rfind(|read| read.value != value);
        let follows =
            |later: u64, earlier: u64| later > earlier.saturating_add(self.logs.max_skew_ns);
        let seen_ns = own.map(|read| read.time_ns).or(acknowledged_ns);
        // Infer a truncation if a later record reused a lower offset and no consumer has reached
        // `offset` since.
        let truncation = self.last_reuse.filter(|(sent_ns, by)| {
            by.offset < offset
                && seen_ns.is_some_and(|seen_ns| follows(*sent_ns, seen_ns))
                && self
                    .reads
                    .last()
                    .is_some_and(|top| top.offset < offset || top.time_ns < *sent_ns)
        });
        match (own, other, truncation) {
            (Some(own), Some(other), _) if other > own => Fate::Lost(*other),
            (None, ..) if self.order.is_read(value) => Fate::ReadBack,
            // The other value was read before this record was acknowledged, so it proves no loss: a
            // running consumer does not reread offsets that are reused after a truncation.
            (None, Some(other), _) if seen_ns.is_some_and(|ns| follows(ns, other.time_ns)) => {
                Fate::Unread
            }
            (None, Some(other), _) => Fate::Lost(*other),
            (_, _, Some((_, by))) => Fate::Lost(by),
            (Some(own), ..) => match gap {
                Some((ns, to)) if ns == u64::MAX || follows(ns, own.time_ns) => Fate::Missed(to),
                _ => Fate::ReadBack,
            },
            (None, None, None) => {
                let next = self.reads.partition_point(|read| read.offset < offset);
                self.reads.get(next).filter(|_| next > 0).map_or(Fate::Unread, |by| Fate::Lost(*by))
            }
        }
    }

    fn latest_gap_over(&mut self, offset: i64) -> Option<(u64, Read)> {
        while let Some([from, to]) = self.gaps.pop_if(|[from, _]| from.offset < offset) {
            self.open_gaps.push((from.time_ns.min(to.time_ns), to));
        }
        while self.open_gaps.peek().is_some_and(|(_, to)| to.offset <= offset) {
            self.open_gaps.pop();
        }
        self.open_gaps.peek().copied()
    }

    /// For a record with an unknown offset, returns a read of a later record if send times prove
    /// that the record lies within the range that consumers read.
    fn skipped_by_time(
        &self,
        record: &Acknowledged<'_>,
        acknowledged_ns: Option<u64>,
    ) -> Option<Read> {
        let (order, skew_ns) = (self.order, self.logs.max_skew_ns);
        let (first, send) = (self.reads.first()?, order.history.op(record.sent.op));
        let follows_first = order.writer_op(first.value).is_some_and(|first| {
            first.outcome == Outcome::Ok
                && is_timed(order, send.invoked)
                && first.completed_ns.saturating_add(skew_ns) < send.invoked_ns
        });
        let (sent_ns, last) = self.last_send.filter(|_| !self.logs.skew_is_assumed)?;
        let precedes_last = acknowledged_ns?.saturating_add(skew_ns) < sent_ns;
        ((first.offset == 0 || follows_first) && precedes_last).then_some(last)
    }
}

fn at(reads: &[Read], offset: i64) -> &[Read] {
    let rest = &reads[reads.partition_point(|read| read.offset < offset)..];
    &rest[..rest.partition_point(|read| read.offset == offset)]
}
