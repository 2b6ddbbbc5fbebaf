//! Scans a segment to validate its batches and rebuild its indexes.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use replication::leader_epoch_cache::EpochStart;
use replication::types::Offset;

use crate::log::LogError;
use crate::log::batch::{Batch, BatchError, check};
use crate::log::segment::LogSegment;

/// Returns the sorted base offsets of the segments in `dir`, ignoring other files.
pub(super) fn bases(dir: &Path) -> Result<Vec<Offset>, LogError> {
    let mut bases = Vec::new();
    for entry in fs::read_dir(dir).map_err(LogError::disk(dir))? {
        let entry = entry.map_err(LogError::disk(dir))?;
        let name = entry.file_name();
        let base = name
            .to_str()
            .and_then(|name| name.strip_suffix(".log"))
            .filter(|digits| digits.len() == 20)
            .and_then(|digits| digits.parse().ok())
            .filter(|base| *base >= 0);
        bases.extend(base.map(Offset));
    }
    bases.sort_unstable();
    Ok(bases)
}

pub(super) struct Scanned {
    /// The offset after the segment's last valid batch.
    pub(super) end: Option<Offset>,
    /// Position and description of the first invalid batch.
    pub(super) bad: Option<(u64, String)>,
}

/// Scans the active segment from its last index entry after a clean shutdown. Returns the log end
/// offset, or `None` if the indexes are inconsistent and a full scan is needed.
pub(super) fn resume(
    segment: &mut LogSegment,
    interval: u64,
    epochs: &mut Vec<EpochStart>,
) -> Option<Offset> {
    if segment.size == 0 || !segment.indexes_fit() {
        return None;
    }
    let (last_offset, mut position) = segment.last_entry().unwrap_or((Offset::UNDEFINED, 0));
    let is_good = |found: &Option<Batch>| {
        found.as_ref().is_some_and(|batch| position == 0 || batch.last_offset() == last_offset)
    };
    let (Ok(first), Ok(found)) = (look(segment, 0, false), look(segment, position, false)) else {
        return None;
    };
    if !is_good(&found) {
        return None;
    }
    let mut end = segment.base;
    while position < segment.size {
        let Ok(Some(batch)) = look(segment, position, false) else { return None };
        segment.note(&batch, position, interval);
        note_epoch(&batch, batch.base_offset, epochs);
        position += batch.bytes as u64;
        end = batch.next_offset();
    }
    segment.first_timestamp = first.map(|batch| batch.max_timestamp);
    // The files become stale with the next append, but only a clean shutdown trusts them again.
    segment.has_index_files = true;
    Some(end)
}

/// Collects leader epoch start offsets from the batch headers.
pub(super) fn find_epochs(
    segment: &LogSegment,
    epochs: &mut Vec<EpochStart>,
) -> Result<(), LogError> {
    let (mut position, mut end) = (0, segment.base);
    while let Some(batch) = segment.header_at(position)? {
        note_epoch(&batch, end, epochs);
        end = batch.next_offset();
        position += batch.bytes as u64;
    }
    Ok(())
}

/// Records a new epoch at `start`, the end of the previous batch, as an append does (R21).
fn note_epoch(batch: &Batch, start: Offset, epochs: &mut Vec<EpochStart>) {
    if epochs.last().is_none_or(|last| last.epoch < batch.leader_epoch) {
        epochs.push(EpochStart { epoch: batch.leader_epoch, start });
    }
}

/// Returns the offset after the last whole batch, reading only the headers after the last index entry.
pub(super) fn end_of(segment: &LogSegment) -> Offset {
    let (mut end, mut position) = (segment.base, segment.last_entry().map_or(0, |(_, at)| at));
    while position < segment.size
        && let Ok(Some(batch)) = look(segment, position, false)
    {
        (end, position) = (batch.next_offset(), position + batch.bytes as u64);
    }
    end
}

/// Scans every batch and rebuilds the indexes. With `careful`, also verifies CRCs.
pub(super) fn scan(
    segment: &mut LogSegment,
    careful: bool,
    interval: u64,
    epochs: &mut Vec<EpochStart>,
) -> Result<Scanned, LogError> {
    segment.clear_indexes()?;
    let mut position = 0;
    let mut end: Option<Offset> = None;
    loop {
        let batch = match look(segment, position, careful) {
            Ok(Some(batch)) => batch,
            Ok(None) if position == segment.size => {
                return Ok(Scanned { end, bad: None });
            }
            Ok(None) => {
                return Ok(Scanned { end, bad: Some((position, "truncated batch".to_owned())) });
            }
            Err(LogError::Damaged { reason, .. }) => {
                return Ok(Scanned { end, bad: Some((position, reason)) });
            }
            Err(error) => return Err(error),
        };
        if batch.base_offset < end.unwrap_or(segment.base) {
            let reason = format!("non-monotonic offset {}", batch.base_offset);
            return Ok(Scanned { end, bad: Some((position, reason)) });
        }
        segment.note(&batch, position, interval);
        note_epoch(&batch, end.unwrap_or(segment.base), epochs);
        position += batch.bytes as u64;
        end = Some(batch.next_offset());
    }
}

fn look(segment: &LogSegment, position: u64, careful: bool) -> Result<Option<Batch>, LogError> {
    let Some(batch) = segment.header_at(position)? else { return Ok(None) };
    if position + batch.bytes as u64 > segment.size {
        return Ok(None);
    }
    if careful {
        let mut bytes = vec![0; batch.bytes];
        segment
            .file
            .read_exact_at(&mut bytes, position)
            .map_err(LogError::disk(segment.log_path()))?;
        check(&bytes).map_err(|error: BatchError| LogError::Damaged {
            path: segment.log_path(),
            position,
            reason: error.to_string(),
        })?;
    }
    Ok(Some(batch))
}

/// Rebuilds the indexes of a compacted segment.
pub(super) fn reindex(segment: &mut LogSegment, interval: u64) -> Result<(), LogError> {
    scan(segment, false, interval, &mut Vec::new()).map(drop)
}
