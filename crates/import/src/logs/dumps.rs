//! The offsets that topic dumps returned.
//!
//! A dump is taken after the incident, so a record that it lacks is not known to have survived,
//! even if a consumer read it earlier. Nor is it known to be lost: the dump may have started late,
//! or its output may have been cut off.

use history::NameId;
use history::source::SourceFile;
use rustc_hash::{FxHashMap, FxHashSet};

use super::parser::{CONSOLE, KCAT};
use super::row::{Row, RowKind, Rows};

/// The dumped offsets, by topic and partition.
pub(crate) struct Dumps(FxHashMap<(NameId, i32), FxHashSet<i64>>);

impl Dumps {
    pub(crate) fn new(rows: &Rows, files: &[SourceFile]) -> Self {
        let mut dumped: FxHashMap<_, FxHashSet<i64>> = FxHashMap::default();
        // The dump of an empty partition consists of its log end.
        for (topic, ends) in &rows.log_ends {
            let Some(topic) = rows.topics.find(topic) else { continue };
            dumped.extend(ends.keys().map(|partition| ((topic, *partition), FxHashSet::default())));
        }
        let is_dump: Vec<bool> =
            files.iter().map(|file| [KCAT, CONSOLE].contains(&file.format.as_str())).collect();
        for row in &rows.records {
            if row.kind == RowKind::Read
                && !row.is_timed()
                && is_dump[usize::from(row.origin.file)]
                && let Some((partition, offset)) = row.position()
            {
                dumped.entry((row.topic, partition)).or_default().insert(offset);
            }
        }
        Self(dumped)
    }

    /// Returns true if the partition of `record` was dumped, and no dump has its offset.
    pub(crate) fn lack(&self, record: &Row) -> bool {
        let offsets = self.0.get(&(record.topic, record.partition));
        record.offset >= 0 && offsets.is_some_and(|offsets| !offsets.contains(&record.offset))
    }
}
