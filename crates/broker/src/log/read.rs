//! Reads batches from a log and looks up offsets by timestamp.

use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

use replication::types::Offset;

use crate::log::LogError;
use crate::log::batch::Batch;
use crate::log::log::Log;
use crate::log::marker::Marker;
use crate::log::records::each_outline;
use crate::log::segment::LogSegment;
use crate::log::slice::LogSlice;

impl Log {
    /// Reads up to `max_bytes` of complete batches, from the one containing `from` to `end`
    /// (exclusive). With `at_least_one`, the first batch may exceed the limit. Fails if `from` is
    /// outside the log.
    #[cfg(test)]
    pub(crate) fn read(
        &self,
        from: Offset,
        end: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<bytes::Bytes, LogError> {
        let slice = self.slice(from, end, max_bytes, at_least_one)?;
        slice.map_or_else(|| Ok(bytes::Bytes::new()), |slice| slice.read())
    }

    /// Like [`read`](Self::read), but returns the file range, or `None` if it is empty.
    pub(crate) fn slice(
        &self,
        from: Offset,
        end: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Option<LogSlice>, LogError> {
        if from < self.start || from > self.end {
            return Err(LogError::OutOfRange { asked: from, start: self.start, end: self.end });
        }
        let mut begin = self.segments.range(..=from).next_back().map(|(base, _)| *base);
        while let Some(base) = begin {
            let Some(segment) = self.segments.get(&base) else { break };
            if let Some(first) = first_batch(segment, from)? {
                return slice_from(segment, first, end, max_bytes, at_least_one);
            }
            // Compaction or truncation left no more records in this segment.
            begin = self.segments.range(base + 1..).next().map(|(base, _)| *base);
        }
        Ok(None)
    }

    /// Returns the position of the batch containing `offset` (or the end of its segment), and the
    /// log end offset after truncating there.
    pub(super) fn position_of(&self, offset: Offset) -> Result<(u64, Offset), LogError> {
        let Some((_, segment)) = self.segments.range(..=offset).next_back() else {
            return Ok((0, offset));
        };
        let mut position = segment.floor(offset);
        let mut next = if position == 0 { segment.base } else { offset };
        while let Some(batch) = segment.header_at(position)? {
            if batch.last_offset() >= offset {
                return Ok((position, batch.base_offset.min(offset)));
            }
            position += batch.bytes as u64;
            next = batch.next_offset();
        }
        Ok((position, next))
    }

    /// Estimates the size of `from..end` in bytes, up to `limit`, beyond which it visits no segment.
    /// With a positive limit, returns 0 only for an empty range.
    pub(crate) fn bytes_between(&self, from: Offset, end: Offset, limit: u64) -> u64 {
        if from >= end {
            return 0;
        }
        let first = self.segments.range(..=from).next_back().map_or(from, |(base, _)| *base);
        let mut bytes = 0;
        for (base, segment) in self.segments.range(first..end) {
            bytes += segment.size - segment.floor(from.max(*base)).min(segment.size);
            if bytes >= limit {
                return limit;
            }
        }
        bytes.max(1)
    }

    /// Returns the timestamp and offset of the first record at or after `timestamp`.
    pub(crate) fn offset_for_timestamp(
        &self,
        timestamp: i64,
    ) -> Result<Option<(i64, Offset)>, LogError> {
        for segment in self.segments.values() {
            if segment.max_timestamp.0 < timestamp {
                continue;
            }
            let mut position = segment.floor(segment.floor_by_time(timestamp));
            while let Some(batch) = segment.header_at(position)? {
                if batch.max_timestamp >= timestamp && batch.last_offset() >= self.start {
                    let mut found = None;
                    records_at(segment, position, &batch, |record| {
                        let (time, offset) = &record;
                        if *time >= timestamp && *offset >= self.start {
                            found.get_or_insert(record);
                        }
                    })?;
                    if found.is_some() {
                        return Ok(found);
                    }
                }
                position += batch.bytes as u64;
            }
        }
        Ok(None)
    }

    /// Returns the largest timestamp and the offset of its record.
    pub(crate) fn offset_of_max_timestamp(&self) -> Result<Option<(i64, Offset)>, LogError> {
        let most = self.segments.values().map(|segment| segment.max_timestamp.0).max();
        let Some(most) = most.filter(|most| *most >= 0) else { return Ok(None) };
        match self.offset_for_timestamp(most)? {
            // The record was deleted, but its segment or batch still reports its timestamp.
            None => self.max_retained_timestamp(),
            found => Ok(found),
        }
    }

    /// Finds the largest timestamp by scanning the remaining records.
    fn max_retained_timestamp(&self) -> Result<Option<(i64, Offset)>, LogError> {
        let mut greatest = None;
        for segment in self.segments.values() {
            let mut position = 0;
            while let Some(batch) = segment.header_at(position)? {
                let may_be_greater =
                    greatest.is_none_or(|(time, _): (i64, _)| batch.max_timestamp > time);
                if may_be_greater && batch.last_offset() >= self.start {
                    records_at(segment, position, &batch, |(time, offset)| {
                        if offset >= self.start && greatest.is_none_or(|(most, _)| time > most) {
                            greatest = Some((time, offset));
                        }
                    })?;
                }
                position += batch.bytes as u64;
            }
        }
        Ok(greatest)
    }

    /// Returns the mtime of the segment that has `offset`, which is no earlier than its append.
    /// Returns `None` if that is deleted.
    pub(crate) fn written_by_ms(&self, offset: Offset) -> Option<i64> {
        self.segments.range(..=offset).next_back()?.1.modified_ms()
    }

    /// Calls `each` with every batch header from offset `from` onward.
    #[cfg(test)]
    pub(crate) fn each_batch(
        &self,
        from: Offset,
        mut each: impl FnMut(&Batch),
    ) -> Result<(), LogError> {
        self.replay(from, |batch, _| each(batch))
    }

    /// Like [`each_batch`](Self::each_batch), and also decodes transaction markers.
    pub(crate) fn replay(
        &self,
        from: Offset,
        mut each: impl FnMut(&Batch, Option<Marker>),
    ) -> Result<(), LogError> {
        let first = self.segments.range(..=from).next_back().map_or(from, |(base, _)| *base);
        for segment in self.segments.range(first..).map(|(_, segment)| segment) {
            let mut position = if segment.base < from { segment.floor(from) } else { 0 };
            while let Some(batch) = segment.header_at(position)? {
                if batch.last_offset() >= from {
                    each(&batch, marker_at(segment, position, &batch)?);
                }
                position += batch.bytes as u64;
            }
        }
        Ok(())
    }
}

/// Returns the position and header of the segment's first batch that ends at or after `from`.
fn first_batch(segment: &LogSegment, from: Offset) -> Result<Option<(u64, Batch)>, LogError> {
    let mut position = segment.floor(from);
    while let Some(batch) = segment.header_at(position)? {
        if batch.last_offset() >= from {
            return Ok(Some((position, batch)));
        }
        position += batch.bytes as u64;
    }
    Ok(None)
}

/// Returns a slice of complete batches that are entirely below `end`.
fn slice_from(
    segment: &LogSegment,
    (position, first): (u64, Batch),
    end: Offset,
    max_bytes: usize,
    at_least_one: bool,
) -> Result<Option<LogSlice>, LogError> {
    if first.last_offset() >= end || (first.bytes > max_bytes && !at_least_one) {
        return Ok(None);
    }
    let limit = position + max_bytes.max(first.bytes) as u64;
    // Use the index to skip ahead.
    let known = segment.last_entry_within(end, limit).filter(|known| *known > position);
    let mut behind = known.unwrap_or(position + first.bytes as u64);
    let mut end_offset = first.next_offset();
    while let Some(batch) = segment.header_at(behind)? {
        let next = behind + batch.bytes as u64;
        if batch.last_offset() >= end || next > limit {
            end_offset = batch.base_offset;
            break;
        }
        behind = next;
        end_offset = batch.next_offset();
    }
    let path = segment.log_path();
    Ok(Some(LogSlice {
        file: segment.file.get().map_err(|error| LogError::disk(&path)(error))?,
        path,
        position,
        bytes: usize::try_from(behind - position).unwrap_or(usize::MAX),
        end_offset,
        cuts: (segment.cuts.clone(), segment.cuts.load(Ordering::Acquire)),
    }))
}

fn bytes_at(segment: &LogSegment, position: u64, batch: &Batch) -> Result<Vec<u8>, LogError> {
    let mut bytes = vec![0; batch.bytes];
    segment.file.read_exact_at(&mut bytes, position).map_err(LogError::disk(segment.log_path()))?;
    Ok(bytes)
}

fn marker_at(
    segment: &LogSegment,
    position: u64,
    batch: &Batch,
) -> Result<Option<Marker>, LogError> {
    if !batch.is_control() {
        return Ok(None);
    }
    Ok(Marker::decode(&bytes_at(segment, position, batch)?, batch))
}

/// Calls `visit` with the timestamp and offset of each record of a batch.
fn records_at(
    segment: &LogSegment,
    position: u64,
    batch: &Batch,
    mut visit: impl FnMut((i64, Offset)),
) -> Result<(), LogError> {
    let bytes = bytes_at(segment, position, batch)?;
    each_outline(&bytes, batch, |record| {
        let timestamp = if batch.has_log_append_time() {
            batch.max_timestamp
        } else {
            batch.base_timestamp + record.timestamp_delta
        };
        visit((timestamp, batch.base_offset + record.offset_delta));
    })
    .map_err(|error| LogError::Damaged {
        path: segment.log_path(),
        position,
        reason: error.to_string(),
    })
}
