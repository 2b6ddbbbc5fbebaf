//! Writes the tail of a busy log to disk ahead of the kernel.
//!
//! The kernel lets gigabytes of dirty pages accumulate and then writes them at once, during which
//! ext4 blocks appends. An early fsync only makes these bursts smaller: it still doubles the p99 of
//! small produce requests. A [`Writeback`] instead has one small write in flight at a time.
//!
//! Writeback makes nothing durable, and never advances the synced offset. It opens each file again,
//! because Linux reports a write error once per open file, and the next fsync must still fail.
//! After a restart, no fsync would report that error, so the owner must treat it like a failed one.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc;

use crate::blocking;
use crate::log::{Log, LogError};

/// Appended bytes from which a log counts as busy.
const BUSY_BYTES: u64 = 4 << 20;
/// Size of the page cache's largest folio. The one that receives appends is not written, because
/// appends could have to wait for it.
const MAX_FOLIO_BYTES: u64 = 2 << 20;
/// Bytes in flight at a time.
const STEP_BYTES: usize = 256 << 10;

/// Byte ranges of segment files to write to disk, oldest first.
#[derive(Debug)]
pub(crate) struct Writeback(Vec<(PathBuf, Range<u64>)>);

impl Log {
    /// Prepares a writeback to run outside the owner's lock, if the log is busy.
    pub(crate) fn begin_writeback(&mut self) -> Option<Writeback> {
        if self.dirty_bytes < BUSY_BYTES {
            return None;
        }
        let mut left = self.dirty_bytes;
        let mut ranges = Vec::new();
        for segment in self.segments.values().rev() {
            if left == 0 {
                break;
            }
            let start = segment.size.saturating_sub(left);
            left -= segment.size - start;
            ranges.push((segment.log_path(), start..segment.size));
        }
        let (_, active) = ranges.first_mut()?;
        self.dirty_bytes = active.end % MAX_FOLIO_BYTES;
        active.end -= self.dirty_bytes;
        ranges.retain(|(_, range)| !range.is_empty());
        ranges.reverse();
        Some(Writeback(ranges))
    }
}

impl Writeback {
    /// Writes the ranges, except those of deleted segments. Blocks on disk I/O.
    pub(crate) fn run(self) -> Result<(), LogError> {
        blocking::assert_allowed();
        self.0.into_iter().try_for_each(|(path, range)| match write(&path, range) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result.map_err(LogError::disk(path)),
        })
    }

    /// Returns false if `error` shows that the write could not start, which leaves the pages dirty.
    pub(crate) fn may_have_lost_data(error: &LogError) -> bool {
        let LogError::Disk { reason, .. } = error else { return false };
        let exhausted = [libc::EMFILE, libc::ENFILE];
        let unsupported = [libc::ENOSYS, libc::EOPNOTSUPP, libc::EPERM, libc::EINVAL];
        reason
            .raw_os_error()
            .is_some_and(|it| !exhausted.contains(&it) && !unsupported.contains(&it))
    }
}

fn write(path: &Path, range: Range<u64>) -> io::Result<()> {
    let file = File::open(path)?;
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    let signed = |bytes: u64| i64::try_from(bytes).map_err(io::Error::other);
    for start in range.clone().step_by(STEP_BYTES) {
        let length = signed((range.end - start).min(STEP_BYTES as u64))?;
        let start = signed(start)?;
        // SAFETY: the file is open during the call, and no argument is a pointer.
        #[expect(unsafe_code, reason = "sync_file_range(2) has no safe wrapper")]
        Errno::result(unsafe { libc::sync_file_range(file.as_raw_fd(), start, length, flags) })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use replication::types::Offset;

    use super::*;
    use crate::log::LogSettings;
    use crate::log::batch::tests::batch;

    const MIB: u64 = 1 << 20;

    fn open(dir: &Path, segment_bytes: u64) -> Log {
        let settings = LogSettings { segment_bytes, ..LogSettings::default() };
        Log::open(dir, settings, true, Offset(0), Offset(0)).unwrap().0
    }

    fn grow_to(log: &mut Log, bytes: u64) {
        while log.size() < bytes {
            log.append(&batch(log.end().0, 1, 50)).unwrap();
        }
    }

    fn ranges(writeback: &Writeback) -> Vec<(u64, u64)> {
        writeback.0.iter().map(|(_, range)| (range.start, range.end)).collect()
    }

    #[test]
    fn busy_log_is_written_once_without_its_last_folio_and_is_not_synced() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), 1 << 30);
        grow_to(&mut log, 4 * MIB - 50_000);
        assert!(log.begin_writeback().is_none());
        for (size, expected) in [(5 * MIB, (0, 4 * MIB)), (11 * MIB, (4 * MIB, 10 * MIB))] {
            grow_to(&mut log, size);
            let writeback = log.begin_writeback().unwrap();
            assert_eq!(ranges(&writeback), [expected]);
            writeback.run().unwrap();
            assert!(log.begin_writeback().is_none());
        }
        assert_eq!(log.synced_end(), Offset(0));
    }

    #[test]
    fn synced_bytes_are_not_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), 1 << 30);
        grow_to(&mut log, 3 * MIB);
        log.flush().unwrap();
        let synced = log.size();
        grow_to(&mut log, 6 * MIB);
        assert!(log.begin_writeback().is_none());
        grow_to(&mut log, 9 * MIB);
        assert_eq!(ranges(&log.begin_writeback().unwrap()), [(synced, 8 * MIB)]);
    }

    #[test]
    fn rolled_segments_are_written_whole_unless_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), MIB);
        grow_to(&mut log, 4 * MIB + 50_000);
        let rolled: Vec<_> =
            log.segments.values().take(4).map(|it| (it.log_path(), 0..it.size)).collect();
        let writeback = log.begin_writeback().unwrap();
        assert_eq!(writeback.0, rolled);
        fs::remove_file(&rolled[0].0).unwrap();
        writeback.run().unwrap();
    }

    #[test]
    fn ranges_stay_inside_a_truncated_log() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), 1 << 30);
        grow_to(&mut log, 3 * MIB);
        let end = log.end();
        grow_to(&mut log, 7 * MIB);
        log.truncate_to(end).unwrap();
        assert_eq!(ranges(&log.begin_writeback().unwrap()), [(0, 2 * MIB)]);
    }

    #[test]
    fn only_a_write_that_has_started_can_lose_data() {
        for (code, loses) in
            [(libc::EIO, true), (libc::ENOSPC, true), (libc::EMFILE, false), (libc::ENOSYS, false)]
        {
            let error = LogError::disk("0.log")(io::Error::from_raw_os_error(code));
            assert_eq!(Writeback::may_have_lost_data(&error), loses, "{error}");
        }
    }

    #[test]
    fn failure_names_the_file() {
        let error = Writeback(vec![("/dev/null".into(), 0..1)]).run().unwrap_err();
        assert!(error.is_disk() && error.to_string().starts_with("/dev/null: "), "{error}");
    }
}
