//! Log compaction, which retains the latest record of each key. This module selects the records and
//! `swap` replaces the files.
//!
//! As in Kafka, records keep their offsets, which leaves gaps. The active segment and records at or
//! above the last stable offset are never compacted. Tombstones are retained for
//! `delete.retention.ms`, so a consumer that reads the whole log within that time sees them. Neither they
//! nor markers are removed before every replica has compacted past them. Aborted
//! records are removed and never replace a key's value (T14).
//!
//! The last batch of each leader epoch, and of each pass, is retained at least as a header. A replica
//! that copies the log thus learns exactly where each epoch ends (R21), and can reach its end offset.
//!
//! A pass maps the keys of the dirty records until its map is full, which can be inside a batch. The
//! records from there on stay dirty and supersede nothing yet, so their tombstones get no delete
//! horizon. The next pass continues at that offset.
//!
//! A broker swaps in each new segment before it writes the next, so a pass needs room for only one.
//! A batch with a wrong checksum ends the pass, because rewriting it would hide the damage.

use std::collections::{HashMap, HashSet, VecDeque};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use replication::types::Offset;

use crate::log::batch::{Batch, Contents, HEADER_BYTES, check, reseal};
use crate::log::cleaned::{self, Cleaned};
use crate::log::compression::{Compressor, compress};
use crate::log::marker::with_delete_horizon;
use crate::log::offset_map::{MAX_KEYS, OffsetMap};
use crate::log::records::{Record, RecordsError, each_record, put_length, rebased};
use crate::log::transaction_filter::{
    AbortedRanges, AbortedTransaction, MarkerAction, MarkerFilter,
};
use crate::log::{Log, LogError};

/// A snapshot of a segment, taken when compaction started.
#[derive(Clone, Debug)]
pub(super) struct Old {
    pub(super) base: Offset,
    /// Base offset of the next segment.
    pub(super) next: Offset,
    pub(super) file: Arc<super::file_cache::CachedFile>,
    pub(super) size: u64,
}

/// A compaction pass, prepared under the partition lock and run without it.
#[derive(Debug)]
pub struct Compaction {
    pub(super) dir: std::path::PathBuf,
    /// The cleanable prefix of the log, which excludes the active segment.
    pub(super) segments: Vec<Old>,
    /// The log's truncation count when the pass started.
    pub(super) cuts: u64,
    /// First dirty offset. Keys are unique below it.
    pub(super) cleaned_to: Offset,
    pub(super) segment_bytes: u64,
    /// Current time in epoch ms, against which delete horizons are compared.
    pub(super) now_ms: i64,
    /// Delete horizon for tombstones first seen in this pass.
    pub(super) horizon_ms: i64,
    /// Tombstones and markers from this offset on do not expire.
    expires_below: Offset,
    /// The capacity of the offset map.
    pub(super) max_keys: usize,
    aborted: AbortedRanges,
    /// The producers whose state has not expired.
    live_producers: HashSet<i64>,
    /// The start of each leader epoch and the end of the compacted range. A batch that ends at one
    /// of them is retained, at least as a header.
    boundaries: HashSet<Offset>,
}

/// Base offsets of each producer's last data batch (`false`) and last marker (`true`).
type LastBatches = HashMap<(i64, bool), Offset>;

/// Returns true for a tombstone.
fn is_tombstone(record: &Record<'_>) -> bool {
    record.value.is_none()
}

/// Returns true if the record is retained. A record is removed if its key has a later record. A
/// tombstone is also removed once it is in the clean part of the log (`is_clean`) and its delete
/// horizon has passed (`is_old`).
fn stays(
    offset: Offset,
    record: &Record<'_>,
    last: &OffsetMap,
    is_clean: bool,
    is_old: bool,
) -> bool {
    let Some(key) = record.key else { return true };
    if last.get(key).is_some_and(|last| last > offset) {
        return false;
    }
    !(is_tombstone(record) && is_clean && is_old)
}

/// The result of filtering a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Filtered {
    /// The batch is unchanged.
    All,
    /// The rewritten batch.
    Some(Vec<u8>),
    /// The batch is removed.
    Nothing,
}

/// Filters a complete batch, retaining the records for which `stay` returns true.
///
/// The header keeps its offsets, epochs and sequence numbers. With `is_needed`, an empty batch is
/// retained to preserve producer state or an end offset. A batch with tombstones and no delete horizon gets
/// `horizon_ms`, if there is one (KIP-534).
pub(super) fn filter_batch(
    bytes: &[u8],
    batch: &Batch,
    is_needed: bool,
    horizon_ms: Option<i64>,
    mut stay: impl FnMut(&Record<'_>) -> bool,
) -> Result<Filtered, RecordsError> {
    let mut kept = Vec::new();
    let mut count = 0;
    let mut max_timestamp = i64::MIN;
    let mut says_gone = false;
    each_record(bytes, batch, |record| {
        if stay(record) {
            put_length(&mut kept, record.body.len());
            kept.extend_from_slice(record.body);
            max_timestamp = max_timestamp.max(batch.base_timestamp + record.timestamp_delta);
            says_gone |= record.key.is_some() && is_tombstone(record);
            count += 1;
        }
    })?;
    let delete_horizon_ms = horizon_ms.filter(|_| says_gone && batch.delete_horizon_ms().is_none());
    if count == 0 && !is_needed {
        return Ok(Filtered::Nothing);
    }
    if count == batch.count && delete_horizon_ms.is_none() {
        return Ok(Filtered::All);
    }
    if batch.has_log_append_time() || count == 0 {
        max_timestamp = batch.max_timestamp;
    }
    if let Some(horizon_ms) = delete_horizon_ms {
        kept = rebased(&kept, count, horizon_ms.wrapping_sub(batch.base_timestamp))?;
    }
    let mut out = bytes.get(..HEADER_BYTES).unwrap_or_default().to_vec();
    // An empty batch is not compressed.
    let codec = if count == 0 { 0 } else { batch.codec() };
    out.extend(compress(Compressor::usual(codec), &kept)?);
    reseal(&mut out, Contents { codec, count, max_timestamp, delete_horizon_ms });
    Ok(Filtered::Some(out))
}

/// Consecutive segments to merge into one.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) old: Vec<Old>,
    /// Size of the new segment, or `None` if nothing changed.
    pub(super) bytes: Option<u64>,
}

impl Group {
    pub(super) fn base(&self) -> Offset {
        self.old.first().map_or(Offset::ZERO, |old| old.base)
    }

    /// Returns the base offset of the segment after the group.
    pub(super) fn end(&self) -> Offset {
        self.old.last().map_or(Offset::ZERO, |old| old.next)
    }
}

/// Groups consecutive segments that fit into one, so that small segments do not accumulate.
pub(super) fn groups(segments: &[Old], segment_bytes: u64) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for old in segments {
        let fits = groups.last().is_some_and(|group| {
            let size: u64 = group.old.iter().map(|old| old.size).sum();
            size + old.size <= segment_bytes && old.next - group.base() <= i64::from(i32::MAX)
        });
        match groups.last_mut().filter(|_| fits) {
            Some(group) => group.old.push(old.clone()),
            None => groups.push(Group { old: vec![old.clone()], bytes: None }),
        }
    }
    groups
}

/// Calls `visit` with the header and bytes of each batch in a segment.
fn each_batch(
    dir: &std::path::Path,
    old: &Old,
    mut visit: impl FnMut(&Batch, &[u8]) -> Result<(), LogError>,
) -> Result<(), LogError> {
    let path = || super::segment::path(dir, old.base, "log");
    let damaged =
        |position: u64, reason: String| LogError::Damaged { path: path(), position, reason };
    let mut position = 0;
    let mut bytes = Vec::new();
    while position + HEADER_BYTES as u64 <= old.size {
        bytes.resize(HEADER_BYTES, 0);
        old.file.read_exact_at(&mut bytes, position).map_err(LogError::disk(path()))?;
        let batch = Batch::header(&bytes).map_err(|error| damaged(position, error.to_string()))?;
        if position + batch.bytes as u64 > old.size {
            return Err(damaged(position, "truncated batch".to_owned()));
        }
        bytes.resize(batch.bytes, 0);
        old.file.read_exact_at(&mut bytes, position).map_err(LogError::disk(path()))?;
        check(&bytes).map_err(|error| damaged(position, error.to_string()))?;
        visit(&batch, &bytes)?;
        position += batch.bytes as u64;
    }
    Ok(())
}

impl Compaction {
    /// Sets the aborted transactions, whose records the pass removes, and the producers whose last
    /// transactional batch and marker it retains.
    #[must_use]
    pub(crate) fn with_transactions(
        self,
        aborted: &[AbortedTransaction],
        live_producers: HashSet<i64>,
    ) -> Self {
        Self { aborted: AbortedRanges::new(aborted), live_producers, ..self }
    }

    /// Retains the tombstones and markers from `offset` on, which another replica may still need.
    #[must_use]
    pub(crate) fn expiring_below(self, offset: Offset) -> Self {
        Self { expires_below: offset, ..self }
    }

    fn records(
        &self,
        old: &Old,
        bytes: &[u8],
        batch: &Batch,
        visit: impl FnMut(&Record<'_>),
    ) -> Result<(), LogError> {
        each_record(bytes, batch, visit).map_err(|error| self.unreadable(old, batch, &error))
    }

    fn unreadable(&self, old: &Old, batch: &Batch, error: &RecordsError) -> LogError {
        LogError::Damaged {
            path: super::segment::path(&self.dir, old.base, "log"),
            position: 0,
            reason: format!("invalid batch at offset {}: {error}", batch.base_offset),
        }
    }

    /// Builds the offset map of the dirty records. Also returns the end offset of the range it
    /// covers.
    fn last_offsets(&self) -> Result<(OffsetMap, Offset), LogError> {
        let (mut last, mut first_unmapped) = (OffsetMap::new(self.max_keys), None);
        let mut end = self.cleaned_to;
        for old in self.segments.iter().filter(|old| old.next > self.cleaned_to) {
            each_batch(&self.dir, old, |batch, bytes| {
                let is_in_range = first_unmapped.is_none() && batch.next_offset() > self.cleaned_to;
                if !is_in_range || batch.is_control() || self.aborted.contains(batch) {
                    return Ok(());
                }
                self.records(old, bytes, batch, |record| {
                    let Some(key) = record.key else { return };
                    let offset = batch.base_offset + record.offset_delta;
                    if offset >= self.cleaned_to && !last.insert(key, offset) {
                        first_unmapped.get_or_insert(offset);
                    }
                })
            })?;
            if let Some(offset) = first_unmapped {
                return Ok((last, offset));
            }
            end = old.next;
        }
        Ok((last, end))
    }

    /// Finds the batches that must be retained, at least as headers, to rebuild producer state.
    fn last_batches(&self, segments: &[Old]) -> Result<LastBatches, LogError> {
        let mut last = HashMap::new();
        for old in segments {
            each_batch(&self.dir, old, |batch, _| {
                let is_expired =
                    batch.is_transactional() && !self.live_producers.contains(&batch.producer_id);
                if batch.has_producer() && !is_expired {
                    last.insert((batch.producer_id, batch.is_control()), batch.base_offset);
                }
                Ok(())
            })?;
        }
        Ok(last)
    }

    /// Writes the retained records to `.cleaned` files. Blocks on disk I/O and holds no lock.
    #[cfg(test)]
    pub(crate) fn run(self) -> Result<Compacted, LogError> {
        self.begin()?.write_until(|_| false)
    }

    /// Reads the segments and decides which records are retained. Blocks on disk I/O.
    pub(crate) fn begin(mut self) -> Result<Pass, LogError> {
        let (last, mapped_to) = self.last_offsets()?;
        // A replaced segment takes disk space as long as anything refers to it.
        let mut within = std::mem::take(&mut self.segments);
        within.retain(|old| old.base < mapped_to);
        let end = within.last().map(|old| old.next);
        self.boundaries.extend(end);
        Ok(Pass {
            producers: self.last_batches(&within)?,
            unwritten: groups(&within, self.segment_bytes).into(),
            markers: MarkerFilter::default(),
            end: end.unwrap_or(mapped_to),
            compaction: self,
            last,
            mapped_to,
        })
    }

    fn filter_marker(
        &self,
        bytes: &[u8],
        batch: &Batch,
        action: MarkerAction,
    ) -> Result<Filtered, RecordsError> {
        Ok(match action {
            MarkerAction::Retain => Filtered::All,
            MarkerAction::SetDeleteHorizon => {
                Filtered::Some(with_delete_horizon(bytes, batch, self.horizon_ms)?)
            }
            MarkerAction::Remove => Filtered::Nothing,
        })
    }

    fn rewrite(
        &self,
        group: &mut Group,
        (last, mapped_to): (&OffsetMap, Offset),
        producers: &LastBatches,
        markers: &mut MarkerFilter,
    ) -> Result<(), LogError> {
        let mut out = Cleaned::create(&self.dir, group.base(), group.end())?;
        let mut is_same = group.old.len() == 1;
        for old in &group.old {
            each_batch(&self.dir, old, |batch, bytes| {
                let producer = (batch.producer_id, batch.is_control());
                let is_needed = producers.get(&producer) == Some(&batch.base_offset)
                    || self.boundaries.contains(&batch.next_offset());
                let may_expire = batch.next_offset() <= self.expires_below;
                let now_ms = if may_expire { self.now_ms } else { i64::MIN };
                let is_old = batch.delete_horizon_ms().is_some_and(|until_ms| until_ms <= now_ms);
                let left = if batch.is_control() {
                    self.filter_marker(bytes, batch, markers.decide(batch, is_needed, now_ms))
                } else {
                    let is_aborted = self.aborted.contains(batch);
                    let horizon_ms = (batch.next_offset() <= mapped_to).then_some(self.horizon_ms);
                    filter_batch(bytes, batch, is_needed, horizon_ms, |record| {
                        let offset = batch.base_offset + record.offset_delta;
                        !is_aborted && stays(offset, record, last, offset < self.cleaned_to, is_old)
                    })
                }
                .map_err(|error| self.unreadable(old, batch, &error))?;
                if !batch.is_control() && left != Filtered::Nothing {
                    markers.retain(batch);
                }
                match left {
                    Filtered::All => out.append(bytes),
                    Filtered::Some(bytes) => {
                        is_same = false;
                        out.append(&bytes)
                    }
                    Filtered::Nothing => {
                        is_same = false;
                        Ok(())
                    }
                }
            })?;
        }
        group.bytes = if is_same { out.discard().map(|()| None)? } else { Some(out.finish()?) };
        Ok(())
    }
}

/// A compaction pass that has mapped its keys.
pub(crate) struct Pass {
    compaction: Compaction,
    last: OffsetMap,
    mapped_to: Offset,
    /// The end of the last segment, which can extend beyond `mapped_to`.
    end: Offset,
    producers: LastBatches,
    markers: MarkerFilter,
    unwritten: VecDeque<Group>,
}

impl Pass {
    /// Writes the next segment that changes. It must be swapped in before the next call.
    pub(crate) fn write_next(&mut self) -> Result<Compacted, LogError> {
        self.write_until(|group| group.bytes.is_some())
    }

    pub(crate) fn is_done(&self) -> bool {
        self.unwritten.is_empty()
    }

    /// Writes groups up to the first that `is_last`. Leaves no file behind on error.
    fn write_until(&mut self, is_last: impl Fn(&Group) -> bool) -> Result<Compacted, LogError> {
        let (compaction, mut groups) = (&self.compaction, Vec::new());
        while !groups.last().is_some_and(&is_last)
            && let Some(mut group) = self.unwritten.pop_front()
        {
            let keys = (&self.last, self.mapped_to);
            if let Err(error) =
                compaction.rewrite(&mut group, keys, &self.producers, &mut self.markers)
            {
                // If this fails too, the next pass or the next start removes the files.
                let _ = cleaned::forget(&compaction.dir);
                return Err(error);
            }
            groups.push(group);
        }
        Ok(Compacted {
            dir: compaction.dir.clone(),
            groups,
            cuts: compaction.cuts,
            cleaned_to: if self.is_done() { self.mapped_to } else { compaction.cleaned_to },
            end_of_pass: self.end,
            removed_markers: std::mem::take(&mut self.markers.removed),
        })
    }
}

/// Output of a compaction pass that is ready to be swapped in.
#[derive(Debug)]
pub struct Compacted {
    pub(super) dir: std::path::PathBuf,
    pub(super) groups: Vec<Group>,
    pub(super) cuts: u64,
    pub(super) cleaned_to: Offset,
    /// The records that supersede the removed ones are below this offset.
    pub(super) end_of_pass: Offset,
    removed_markers: Vec<Offset>,
}

impl Compacted {
    /// Returns the offsets of the transaction markers that the pass removed, ascending.
    pub(crate) fn removed_markers(&self) -> &[Offset] {
        &self.removed_markers
    }

    /// Removes the files instead of swapping them in.
    pub(crate) fn discard(&self) -> Result<(), LogError> {
        // The files of a deleted log are removed with its directory.
        if self.dir.exists() { cleaned::forget(&self.dir) } else { Ok(()) }
    }
}

impl Log {
    /// Returns the first dirty offset. Keys are unique below it.
    pub(crate) const fn cleaned_to(&self) -> Offset {
        self.cleaned_to
    }

    /// Restores the first dirty offset from `cleaner-offset-checkpoint`.
    pub(crate) fn set_cleaned_to(&mut self, offset: Offset) {
        self.cleaned_to = offset.min(self.end);
    }

    /// Prepares to compact the segments below `high_watermark` that are older than
    /// `min.compaction.lag.ms`. Returns `None` unless `min.cleanable.dirty.ratio` is reached or
    /// `max.compaction.lag.ms` has passed.
    pub(crate) fn begin_compaction(
        &self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Option<Compaction> {
        if !self.settings.compacts {
            return None;
        }
        let bases: Vec<Offset> = self.segments.keys().copied().collect();
        let lag_ms = self.settings.min_compaction_lag_ms;
        let old = |pair: &[Offset]| {
            let segment = self.segments.get(&pair[0])?;
            let is_old = || lag_ms == 0 || now_ms.saturating_sub(segment.newest_ms()) >= lag_ms;
            let may_change = pair[1] <= high_watermark && is_old();
            may_change.then(|| Old {
                base: pair[0],
                next: pair[1],
                file: Arc::clone(&segment.file),
                size: segment.size,
            })
        };
        let segments: Vec<Old> = bases.windows(2).map_while(old).collect();
        let all: u64 = segments.iter().map(|old| old.size).sum();
        let dirty = segments.iter().filter(|old| old.next > self.cleaned_to).map(|old| old.size);
        let dirty: u64 = dirty.sum();
        #[expect(clippy::cast_precision_loss, reason = "the dirty ratio is approximate")]
        let is_enough = dirty as f64 >= self.settings.min_dirty_ratio * all as f64;
        let is_due = || {
            let first = segments.iter().find(|old| old.next > self.cleaned_to);
            let oldest_ms = first.and_then(|old| self.segments.get(&old.base)?.oldest_ms());
            let longest_ms = self.settings.max_compaction_lag_ms;
            oldest_ms.is_some_and(|oldest_ms| now_ms.saturating_sub(oldest_ms) > longest_ms)
        };
        let horizon_ms = now_ms.saturating_add(self.settings.delete_retention_ms);
        (dirty > 0 && (is_enough || is_due())).then(|| Compaction {
            dir: self.dir.clone(),
            segments,
            cuts: self.cuts,
            cleaned_to: self.cleaned_to,
            segment_bytes: self.settings.segment_bytes,
            now_ms,
            horizon_ms,
            expires_below: self.end,
            max_keys: MAX_KEYS,
            aborted: AbortedRanges::default(),
            live_producers: HashSet::new(),
            boundaries: self.epochs.entries().iter().map(|entry| entry.start).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;

    use super::*;
    use crate::log::batch::tests::from_producer;
    use crate::log::records::tests::encoded;

    fn record<'a>(key: &'a [u8], value: Option<&'a [u8]>) -> Record<'a> {
        Record { timestamp_delta: 0, offset_delta: 0, key: Some(key), value, body: &[] }
    }

    #[test]
    fn latest_record_of_each_key_is_retained() {
        let mut last = OffsetMap::new(1);
        assert!(last.insert(b"k", Offset(7)));
        let value = Some(&b"v"[..]);
        assert!(!stays(Offset(6), &record(b"k", value), &last, false, false));
        assert!(stays(Offset(7), &record(b"k", value), &last, false, false));
        assert!(stays(Offset(3), &record(b"other", value), &last, true, true));
    }

    #[test]
    fn tombstone_is_removed_only_when_clean_and_past_delete_horizon() {
        let last = OffsetMap::new(1);
        let gone = record(b"k", None);
        assert!(stays(Offset(1), &gone, &last, false, true));
        assert!(stays(Offset(1), &gone, &last, true, false));
        assert!(!stays(Offset(1), &gone, &last, true, true));
    }

    #[test]
    fn filtered_batch_keeps_its_offsets_with_every_codec() {
        let pairs: Vec<_> = (0..9_u8).map(|key| (Some(vec![key]), Some(vec![key; 40]))).collect();
        for codec in [
            Compression::None,
            Compression::Gzip,
            Compression::Snappy,
            Compression::Lz4,
            Compression::Zstd,
        ] {
            let bytes = encoded(100, &pairs, codec);
            let batch = Batch::header(&bytes).unwrap();
            let odd = |record: &Record<'_>| record.offset_delta % 2 == 1;
            let Filtered::Some(left) = filter_batch(&bytes, &batch, false, Some(0), odd).unwrap()
            else {
                panic!("expected a rewritten batch")
            };
            check(&left).unwrap();
            let now = Batch::header(&left).unwrap();
            assert_eq!((now.base_offset, now.last_offset()), (Offset(100), Offset(108)));
            assert_eq!((now.count, now.codec()), (4, batch.codec()));
            assert_eq!(now.max_timestamp, 1_007);
            let mut found = Vec::new();
            each_record(&left, &now, |record| {
                found.push((record.offset_delta, record.key.unwrap().to_vec()));
            })
            .unwrap();
            assert_eq!(found, [1, 3, 5, 7].map(|key| (i64::from(key), vec![key])));
            assert_eq!(
                filter_batch(&bytes, &batch, false, Some(0), |_| true).unwrap(),
                Filtered::All
            );
            assert_eq!(
                filter_batch(&bytes, &batch, false, Some(0), |_| false).unwrap(),
                Filtered::Nothing
            );
        }
    }

    #[test]
    fn last_batch_of_producer_is_retained_when_empty() {
        let bytes = from_producer(10, 2, 3, 77, 1, 40);
        let batch = Batch::header(&bytes).unwrap();
        let Filtered::Some(left) = filter_batch(&bytes, &batch, true, Some(0), |_| false).unwrap()
        else {
            panic!("expected an empty batch")
        };
        check(&left).unwrap();
        let now = Batch::header(&left).unwrap();
        assert_eq!((now.count, now.bytes), (0, HEADER_BYTES));
        assert_eq!((now.producer_id, now.base_sequence, now.last_offset_delta), (77, 40, 2));
    }

    /// If retention counted from the record's timestamp, consumers could miss an old tombstone.
    #[test]
    fn first_compaction_sets_delete_horizon() {
        let pairs = [(Some(vec![1]), Some(vec![1])), (Some(vec![2]), None)];
        for codec in [Compression::None, Compression::Zstd] {
            let bytes = encoded(100, &pairs, codec);
            let batch = Batch::header(&bytes).unwrap();
            assert_eq!(batch.delete_horizon_ms(), None);
            let Filtered::Some(left) =
                filter_batch(&bytes, &batch, false, Some(90_000), |_| true).unwrap()
            else {
                panic!("expected a batch with a delete horizon")
            };
            check(&left).unwrap();
            let now = Batch::header(&left).unwrap();
            assert_eq!((now.delete_horizon_ms(), now.count), (Some(90_000), 2));
            assert_eq!(now.max_timestamp, batch.max_timestamp);
            let times = |bytes: &[u8], batch: &Batch| {
                let mut times = Vec::new();
                let time = |record: &Record<'_>| batch.base_timestamp + record.timestamp_delta;
                each_record(bytes, batch, |record| times.push(time(record))).unwrap();
                times
            };
            assert_eq!(times(&left, &now), times(&bytes, &batch));
            // Later passes do not move the horizon.
            assert_eq!(
                filter_batch(&left, &now, false, Some(99_000), |_| true).unwrap(),
                Filtered::All
            );
        }
    }

    #[test]
    fn small_segments_are_grouped_up_to_segment_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let file = crate::log::file_cache::CachedFile::create(dir.path().join("log")).unwrap();
        let old = |base: i64, size: u64| Old {
            base: Offset(base),
            next: Offset(base + 10),
            file: Arc::clone(&file),
            size,
        };
        let segments = [old(0, 60), old(10, 30), old(20, 20), old(30, 90), old(40, 1)];
        let groups = groups(&segments, 100);
        let ends: Vec<_> = groups.iter().map(|group| (group.base().0, group.end().0)).collect();
        assert_eq!(ends, [(0, 20), (20, 30), (30, 50)]);
    }
}
