//! The gap limit, which distinguishes offsets that have no records from records lost in a crash.
//!
//! A segment that a power loss has shortened looks like one whose last records were compacted away.
//! A log therefore stores an offset below which it is durable. Above that limit, each segment starts
//! exactly where the batches of its predecessor end. An operation that would break this rule first
//! fsyncs the log and raises the limit.
//!
//! The file contains the offset in decimal, and is empty for 0. Earlier releases did not write it.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use replication::types::Offset;
use tracing::warn;

use crate::log::checkpoint::write_atomically;
use crate::log::{Log, LogError};

const FILE: &str = "gap-limit";

/// Returns the gap limit of the log in `dir`, or `None` if its file is missing or corrupt.
pub(super) fn read_limit(dir: &Path) -> Result<Option<Offset>, LogError> {
    let path = dir.join(FILE);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(LogError::disk(&path))?,
    };
    let limit =
        if bytes.is_empty() { Ok(0) } else { String::from_utf8_lossy(&bytes).trim().parse() };
    if limit.is_err() {
        warn!(path = %path.display(), "damaged checkpoint file; ignoring it");
    }
    Ok(limit.ok().map(Offset))
}

impl Log {
    /// Allows gaps before the segments that start at or below `offset`.
    pub(super) fn raise_gap_limit(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset <= self.gap_limit {
            return Ok(());
        }
        self.flush()?;
        self.write_gap_limit(offset)
    }

    /// Lowers the limit to the log end offset, so that it does not apply to later appends.
    pub(super) fn clamp_gap_limit(&mut self) -> Result<(), LogError> {
        if self.gap_limit > self.end { self.write_gap_limit(self.end) } else { Ok(()) }
    }

    /// Stores a first limit, which covers the existing segments.
    pub(super) fn initialize_gap_limit(&mut self) -> Result<(), LogError> {
        if self.segments.len() > 1 {
            return self.raise_gap_limit(self.end);
        }
        // An empty file saves each new log an fsync.
        let path = self.dir.join(FILE);
        File::create(&path).map_err(LogError::disk(&path))?;
        self.sync_dir()
    }

    fn write_gap_limit(&mut self, offset: Offset) -> Result<(), LogError> {
        write_atomically(&self.dir.join(FILE), &format!("{offset}\n"))?;
        self.gap_limit = offset;
        Ok(())
    }
}
