//! The offsets that each run of `kafka-verifiable-producer` wrote.
//!
//! Every run counts from 0, so the topic may hold the same values from a run whose log is missing.
//! A retry precedes the acknowledged copy, so only a duplicate of a run's first batch can lie
//! outside its acknowledged offsets.

use history::NameId;
use history::source::SourceFile;
use rustc_hash::FxHashMap;

use super::parser::VERIFIABLE;
use super::row::{Row, RowKind, Rows};

pub(crate) struct Runs {
    is_verifiable: Vec<bool>,
    /// The lowest and highest acknowledged offset, by file, topic and partition.
    spans: FxHashMap<(u16, NameId, i32), (i64, i64)>,
}

impl Runs {
    pub(crate) fn new(rows: &Rows, files: &[SourceFile]) -> Self {
        let is_verifiable: Vec<bool> = files.iter().map(|file| file.format == VERIFIABLE).collect();
        let mut spans = FxHashMap::default();
        for row in &rows.records {
            if row.kind == RowKind::Acknowledged && is_verifiable[usize::from(row.origin.file)] {
                let key = (row.origin.file, row.topic, row.partition);
                let (first, last) = spans.entry(key).or_insert((row.offset, row.offset));
                (*first, *last) = (row.offset.min(*first), row.offset.max(*last));
            }
        }
        Self { is_verifiable, spans }
    }

    /// Returns true if `read`, which has the value of `send` at another offset, counts as its copy.
    pub(crate) fn is_copy(&self, send: &Row, read: &Row) -> bool {
        let span = || self.spans.get(&(send.origin.file, read.topic, read.partition));
        !self.is_verifiable[usize::from(send.origin.file)]
            || span().is_some_and(|(first, last)| (*first..=*last).contains(&read.offset))
    }
}
