//! The compact form of a log line: one observation of one record, with all text interned.

use std::collections::BTreeMap;

use history::source::Origin;
use history::{NameId, Names};

pub(crate) use crate::vocabulary::event_names::RowKind;

/// The sentinel name id for a field that the row lacks.
pub(crate) const ABSENT: NameId = NameId::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// Nanoseconds since the Unix epoch. Without a timestamp, a send gets `i64::MIN` and any other
    /// row `i64::MAX`.
    pub(crate) time_ns: i64,
    /// -1 if unknown.
    pub(crate) offset: i64,
    /// -1 if unknown.
    pub(crate) partition: i32,
    pub(crate) topic: NameId,
    pub(crate) id: NameId,
    pub(crate) client: NameId,
    pub(crate) key: NameId,
    pub(crate) error: NameId,
    pub(crate) transaction: NameId,
    pub(crate) origin: Origin,
    pub(crate) kind: RowKind,
    pub(crate) is_tombstone: bool,
}

impl Row {
    pub(crate) const fn is_timed(&self) -> bool {
        !self.origin.has(Origin::UNTIMED)
    }

    /// Returns the partition and offset, if both are known.
    pub(crate) fn position(&self) -> Option<(i32, i64)> {
        (self.partition >= 0 && self.offset >= 0).then_some((self.partition, self.offset))
    }

    /// Returns true unless the rows state different partitions or different offsets.
    pub(crate) const fn agrees_with(&self, other: &Self) -> bool {
        (self.partition < 0 || other.partition < 0 || self.partition == other.partition)
            && (self.offset < 0 || other.offset < 0 || self.offset == other.offset)
    }
}

/// The rows of all files.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub(crate) records: Vec<Row>,
    /// Commits and aborts that name a transaction.
    pub(crate) transaction_ends: Vec<Row>,
    /// The log end offsets that kcat reported, by topic and partition.
    pub(crate) log_ends: BTreeMap<String, BTreeMap<i32, i64>>,
    pub(crate) ids: Names,
    pub(crate) topics: Names,
    pub(crate) clients: Names,
    pub(crate) errors: Names,
    /// Record keys and transaction ids.
    pub(crate) labels: Names,
    /// True if some row has an unused column, which may distinguish hosts.
    pub(crate) has_unused_columns: bool,
    /// True if some row has a time without a zone.
    pub(crate) has_local_times: bool,
    /// True if the local times may have gone back by an hour.
    pub(crate) repeats_hour: bool,
}
