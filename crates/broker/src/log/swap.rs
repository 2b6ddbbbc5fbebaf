//! Replaces segments with their compacted version, so that a crash leaves either the old or the
//! new.
//!
//! The new segment is written as `BASE-END.cleaned`, fsynced and renamed to `BASE-END.swap`, which
//! commits the swap. It then replaces the old segments. Recovery deletes `.cleaned` files and
//! completes the swap for `.swap` files.

use std::fs::{self};
use std::path::Path;
use std::sync::Arc;

use replication::types::Offset;
use tracing::info;

use crate::log::cleaned::{CLEANED, SWAP, forget, left_over, name};
use crate::log::compaction::{Compacted, Group};
use crate::log::durable_dir;
use crate::log::scan::{bases, reindex};
use crate::log::segment::{LogSegment, path, remove_files};
use crate::log::{Log, LogError};

impl Log {
    /// Swaps in the compacted segments and returns the bytes freed. Discards them if the source
    /// segments changed or the log was truncated, which may have removed the records that
    /// superseded earlier ones.
    pub(crate) fn finish_compaction(&mut self, done: &Compacted) -> Result<u64, LogError> {
        if !self.accepts(done) {
            return done.discard().map(|()| 0);
        }
        let mut freed = 0;
        for group in &done.groups {
            let Some(bytes) = group.bytes else { continue };
            // This also makes the records durable that supersede the removed ones.
            self.raise_gap_limit(done.end_of_pass.min(self.end))?;
            self.exchange(group)?;
            freed += group.old.iter().map(|old| old.size).sum::<u64>().saturating_sub(bytes);
        }
        self.cleaned_to = self.cleaned_to.max(done.cleaned_to.min(self.end));
        Ok(freed)
    }

    /// Returns false if [`Self::finish_compaction`] would discard `done`.
    pub(crate) fn accepts(&self, done: &Compacted) -> bool {
        self.cuts == done.cuts && done.groups.iter().all(|group| self.is_still_valid(group))
    }

    fn is_still_valid(&self, group: &Group) -> bool {
        group.old.iter().all(|old| {
            let segment = self.segments.get(&old.base);
            segment.is_some_and(|segment| Arc::ptr_eq(&segment.file, &old.file))
        })
    }

    fn exchange(&mut self, group: &Group) -> Result<(), LogError> {
        let (base, end) = (group.base(), group.end());
        let swap = name(&self.dir, base, end, SWAP);
        let cleaned = name(&self.dir, base, end, CLEANED);
        fs::rename(&cleaned, &swap).map_err(LogError::disk(&cleaned))?;
        self.sync_dir()?;
        for old in &group.old {
            old.file.retire();
            self.segments.remove(old.base);
            self.unsynced.retain(|file| !Arc::ptr_eq(file, &old.file));
        }
        swap_in(&self.dir, &swap, base, end)?;
        let mut segment = LogSegment::open(&self.dir, base)?;
        reindex(&mut segment, self.settings.index_interval_bytes)?;
        segment.replace_indexes()?;
        self.segments.insert(segment);
        Ok(())
    }
}

/// Completes or discards swaps that a crash interrupted.
pub(super) fn recover(dir: &Path) -> Result<(), LogError> {
    forget(dir)?;
    for (swap, base, end) in left_over(dir, SWAP)? {
        info!(log = %dir.display(), %base, %end, "completing an interrupted swap of compacted segments");
        swap_in(dir, &swap, base, end)?;
    }
    Ok(())
}

/// Replaces the segments in `base..end` with `swap`.
fn swap_in(dir: &Path, swap: &Path, base: Offset, end: Offset) -> Result<(), LogError> {
    for old in bases(dir)?.into_iter().filter(|old| (base..end).contains(old)) {
        remove_files(dir, old)?;
    }
    // Once the swap file is renamed, recovery would not remove an old segment that reappears.
    durable_dir::sync(dir).map_err(LogError::disk(dir))?;
    fs::rename(swap, path(dir, base, "log")).map_err(LogError::disk(swap))?;
    durable_dir::sync(dir).map_err(LogError::disk(dir))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kafka_protocol::records::Compression;
    use proptest::prelude::*;
    use tempfile::TempDir;

    use super::*;
    use crate::log::LogSettings;
    use crate::log::batch::batches;
    use crate::log::records::each_record;
    use crate::log::records::tests::encoded;

    fn settings() -> LogSettings {
        LogSettings {
            segment_bytes: 300,
            index_interval_bytes: 100,
            compacts: true,
            deletes: false,
            min_dirty_ratio: 0.0,
            delete_retention_ms: 0,
            ..LogSettings::default()
        }
    }

    fn open(dir: &Path) -> Log {
        Log::open(dir, settings(), true, Offset(0), Offset(0)).unwrap().0
    }

    /// Offset, key and value of each record.
    type Contents = Vec<(i64, u8, Option<u8>)>;

    fn contents(log: &Log) -> Contents {
        let mut found = Vec::new();
        let mut next = log.start();
        while next < log.end() {
            let bytes = log.read(next, log.end(), 150, true).unwrap();
            assert!(!bytes.is_empty(), "empty read at offset {next} of {}", log.end());
            for batch in batches(&bytes) {
                let (at, batch) = batch.unwrap();
                each_record(&bytes[at..at + batch.bytes], &batch, |record| {
                    let offset = batch.base_offset + record.offset_delta;
                    found.push((offset.0, record.key.unwrap()[0], record.value.map(|v| v[0])));
                })
                .unwrap();
                next = batch.next_offset();
            }
        }
        found
    }

    fn append(log: &mut Log, pairs: &[(u8, Option<u8>)]) {
        let pairs: Vec<_> = pairs
            .iter()
            .map(|(key, value)| (Some(vec![*key]), value.map(|value| vec![value])))
            .collect();
        log.append(&encoded(log.end().0, &pairs, Compression::None)).unwrap();
    }

    fn compact(log: &mut Log, limit: Offset) -> u64 {
        let Some(compaction) = log.begin_compaction(limit, i64::MAX) else { return 0 };
        log.finish_compaction(&compaction.run().unwrap()).unwrap()
    }

    fn compact_all(log: &mut Log) -> u64 {
        let end = log.end();
        compact(log, end)
    }

    fn filled() -> (TempDir, Log) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        for value in 0..40 {
            append(&mut log, &[(value % 3, Some(value)), (9, Some(value))]);
        }
        (dir, log)
    }

    #[test]
    fn compaction_keeps_latest_values_and_skips_active_segment() {
        let (dir, mut log) = filled();
        let before = contents(&log);
        let active = log.segments.keys().next_back().unwrap().0;
        assert!(compact_all(&mut log) > 0);
        let after = contents(&log);
        let last = |key: u8| before.iter().rev().find(|(at, k, _)| *k == key && *at < active);
        let mut expected: Contents =
            [0, 1, 2, 9].iter().filter_map(|key| last(*key)).copied().collect();
        expected.extend(before.iter().filter(|(at, ..)| *at >= active));
        expected.sort_unstable();
        assert_eq!(after, expected);
        assert_eq!(log.cleaned_to(), Offset(active));
        assert_eq!(compact_all(&mut log), 0, "the log has no dirty records");
        drop(log);
        let log = open(dir.path());
        assert_eq!((contents(&log), log.start()), (after, Offset(0)));
    }

    #[test]
    fn next_compaction_merges_small_segments() {
        let (_dir, mut log) = filled();
        let before = log.segments.len();
        compact_all(&mut log);
        assert_eq!(log.segments.len(), before);
        for value in 0..40 {
            append(&mut log, &[(value % 3, Some(value))]);
        }
        let dirty = log.segments.len() - before;
        compact_all(&mut log);
        assert!(log.segments.len() <= dirty + 2, "{} segments, {dirty} dirty", log.segments.len());
    }

    #[test]
    fn records_above_high_watermark_are_not_compacted() {
        let (_dir, mut log) = filled();
        let before = contents(&log);
        compact(&mut log, Offset(30));
        let above =
            |all: &Contents| all.iter().filter(|it| it.0 >= 30).copied().collect::<Contents>();
        assert_eq!(above(&contents(&log)), above(&before));
    }

    #[test]
    fn truncation_during_compaction_discards_cleaned_files() {
        let (dir, mut log) = filled();
        let compaction = log.begin_compaction(log.end(), 0).unwrap();
        let done = compaction.run().unwrap();
        log.truncate_to(Offset(20)).unwrap();
        let before = contents(&log);
        log.finish_compaction(&done).unwrap();
        assert_eq!(contents(&log), before);
        assert!(left_over(dir.path(), CLEANED).unwrap().is_empty());
    }

    #[test]
    fn pass_keeps_one_new_segment_and_no_replaced_one_at_a_time() {
        let ((dir, mut log), (_other, mut at_once)) = (filled(), filled());
        let first = Arc::downgrade(&log.segments[&Offset(0)].file);
        let mut pass = log.begin_compaction(log.end(), i64::MAX).unwrap().begin().unwrap();
        while !pass.is_done() {
            assert_eq!(log.cleaned_to(), Offset(0));
            let done = pass.write_next().unwrap();
            assert_eq!(left_over(dir.path(), CLEANED).unwrap().len(), 1);
            log.finish_compaction(&done).unwrap();
            drop(done);
            assert_eq!(first.strong_count(), 0);
        }
        compact_all(&mut at_once);
        assert_eq!((contents(&log), log.cleaned_to()), (contents(&at_once), at_once.cleaned_to()));
    }

    #[test]
    fn damaged_batch_ends_the_pass_and_keeps_its_checksum() {
        let (dir, log) = filled();
        let first = path(dir.path(), Offset(0), "log");
        let mut bytes = fs::read(&first).unwrap();
        let value = bytes.len() - 2;
        bytes[value] ^= 1;
        fs::write(&first, &bytes).unwrap();
        let result = log.begin_compaction(log.end(), 0).unwrap().run();
        assert!(matches!(result, Err(LogError::Damaged { .. })), "{result:?}");
        assert_eq!(fs::read(&first).unwrap(), bytes);
    }

    /// Truncation may remove the records that superseded earlier ones.
    #[test]
    fn truncation_above_compacted_range_aborts_swap() {
        let (_dir, mut log) = filled();
        let done = log.begin_compaction(log.end(), 0).unwrap().run().unwrap();
        log.truncate_to(Offset(78)).unwrap();
        let before = contents(&log);
        assert_eq!(log.finish_compaction(&done).unwrap(), 0);
        assert_eq!(contents(&log), before);
    }

    #[test]
    fn pass_with_a_full_map_ends_inside_a_batch_and_the_next_continues_there() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, &[(1, Some(0)), (1, Some(1)), (2, Some(2)), (2, None), (3, Some(4))]);
        while log.segments.len() < 2 {
            append(&mut log, &[(3, Some(5))]);
        }
        let mut passes = Vec::new();
        while let Some(mut compaction) = log.begin_compaction(log.end(), 0) {
            compaction.max_keys = 2;
            log.finish_compaction(&compaction.run().unwrap()).unwrap();
            let first = log.segments[&Offset(0)].header_at(0).unwrap().unwrap();
            let offsets = contents(&log).into_iter().map(|it| it.0).filter(|offset| *offset < 5);
            let has_horizon = first.delete_horizon_ms().is_some();
            passes.push((log.cleaned_to().0, offsets.collect::<Vec<_>>(), has_horizon));
        }
        let active = log.segments.keys().next_back().unwrap().0;
        let expected =
            [(3, vec![1, 2, 3, 4], false), (5, vec![1, 3, 4], true), (active, vec![1], true)];
        assert_eq!(passes, expected);
    }

    /// Recreates the directory as a crash would leave it at each step.
    #[test]
    fn crash_during_swap_leaves_old_or_new_segments() {
        let (dir, log) = filled();
        let old = contents(&log);
        let done = log.begin_compaction(log.end(), 0).unwrap().run().unwrap();
        let group = &done.groups[0];
        let (base, end) = (group.base(), group.end());
        drop(log);
        // Crash before the swap is committed.
        assert_eq!(contents(&open(dir.path())), old);
        assert!(left_over(dir.path(), CLEANED).unwrap().is_empty());
        let mut log = open(dir.path());
        let done = log.begin_compaction(log.end(), 0).unwrap().run().unwrap();
        log.finish_compaction(&done).unwrap();
        let new = contents(&log);
        drop(log);
        // Crash after the commit with some old segments remaining, staged in an identical log.
        let (other, log) = filled();
        drop(log);
        let swap = name(other.path(), base, end, SWAP);
        fs::copy(path(dir.path(), base, "log"), &swap).unwrap();
        remove_files(other.path(), base).unwrap();
        let (below, above) = (new.iter().filter(|it| it.0 < end.0), old.iter());
        let mixed: Contents = below.chain(above.filter(|it| it.0 >= end.0)).copied().collect();
        assert_ne!(mixed, old);
        assert_eq!(contents(&open(other.path())), mixed);
        assert!(left_over(other.path(), SWAP).unwrap().is_empty());
    }

    #[derive(Clone, Debug)]
    enum Step {
        Append(Vec<(u8, Option<u8>)>),
        /// The limit of the pass, and the capacity of its offset map.
        Compact(prop::sample::Index, usize),
        Reopen,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let pair = (0..6_u8, prop::option::weighted(0.8, any::<u8>()));
        let step = prop_oneof![
            8 => prop::collection::vec(pair, 1..5).prop_map(Step::Append),
            2 => (any::<prop::sample::Index>(), 1..10_usize).prop_map(|(at, keys)| Step::Compact(at, keys)),
            1 => Just(Step::Reopen),
        ];
        prop::collection::vec(step, 1..60)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn compaction_preserves_latest_value_of_each_key(steps in steps()) {
            let dir = tempfile::tempdir().unwrap();
            let mut log = open(dir.path());
            let mut all: Contents = Vec::new();
            for step in steps {
                match step {
                    Step::Append(pairs) => {
                        let base = log.end().0;
                        all.extend((base..).zip(&pairs).map(|(at, (k, v))| (at, *k, *v)));
                        append(&mut log, &pairs);
                    }
                    Step::Compact(at, max_keys) => {
                        let end = usize::try_from(log.end().0).unwrap();
                        let limit = Offset(i64::try_from(at.index(end + 1)).unwrap());
                        if let Some(mut compaction) = log.begin_compaction(limit, i64::MAX) {
                            compaction.max_keys = max_keys;
                            log.finish_compaction(&compaction.run().unwrap()).unwrap();
                        }
                    }
                    Step::Reopen => {
                        let cleaned_to = log.cleaned_to();
                        log.close().unwrap();
                        log = open(dir.path());
                        log.set_cleaned_to(cleaned_to);
                    }
                }
                let left = contents(&log);
                prop_assert!(left.iter().all(|record| all.contains(record)));
                prop_assert!(left.windows(2).all(|pair| pair[0].0 < pair[1].0));
                let cleaned_to = log.cleaned_to().0;
                prop_assert!(all.iter().filter(|it| it.0 >= cleaned_to).all(|it| left.contains(it)));
                let values = |records: &Contents| -> BTreeMap<u8, u8> {
                    let mut values = BTreeMap::new();
                    for (_, key, value) in records {
                        match value {
                            Some(value) => values.insert(*key, *value),
                            None => values.remove(key),
                        };
                    }
                    values
                };
                prop_assert_eq!(values(&left), values(&all));
                let clean: Vec<u8> =
                    left.iter().filter(|it| it.0 < cleaned_to).map(|it| it.1).collect();
                let keys: std::collections::BTreeSet<u8> = clean.iter().copied().collect();
                prop_assert_eq!(clean.len(), keys.len(), "duplicate key in the compacted range");
            }
        }
    }
}
