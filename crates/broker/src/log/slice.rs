//! A byte range of a segment file that has not been read into memory.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use replication::types::Offset;

use crate::log::LogError;
use crate::log::log::owned;

/// Consecutive complete batches in one segment. They stay readable if the segment is deleted or
/// compacted.
#[derive(Clone, Debug)]
pub struct LogSlice {
    pub(super) file: Arc<File>,
    pub(super) path: PathBuf,
    pub(super) position: u64,
    pub(super) bytes: usize,
    /// An offset after the last batch, and not after the start of the next one.
    pub(super) end_offset: Offset,
    /// The segment's truncation counter, and its value when the slice was created.
    pub(super) cuts: (Arc<AtomicU64>, u64),
}

impl LogSlice {
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the exclusive upper bound of the slice's offsets.
    pub(crate) const fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Returns the file and the slice's position in it.
    pub(crate) fn place(&self) -> (&File, u64) {
        (&self.file, self.position)
    }

    /// Returns true if the segment has since been truncated. Only an unclean election truncates
    /// records visible to consumers, but any election can truncate those that a follower fetches.
    pub(crate) fn may_have_changed(&self) -> bool {
        self.cuts.0.load(Ordering::Acquire) != self.cuts.1
    }

    /// Reads the batches into memory.
    pub(crate) fn read(&self) -> Result<Bytes, LogError> {
        let mut bytes = vec![0; self.bytes];
        self.file
            .read_exact_at(&mut bytes, self.position)
            .map_err(LogError::disk(self.path.clone()))?;
        Ok(owned(bytes))
    }
}
