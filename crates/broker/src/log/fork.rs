//! Forks of a log, on which slow operations run while the original serves requests.
//!
//! A fork shares the original's open files, so the original can still read segments that the fork
//! has deleted or replaced. A log may have only one fork that changes files at a time.

use crate::log::Log;

impl Log {
    /// Returns a copy of the log's state, which shares its segments.
    pub(crate) fn fork(&self) -> Self {
        Self {
            dir: self.dir.clone(),
            settings: self.settings.clone(),
            segments: self.segments.clone(),
            epochs: self.epochs.clone(),
            unsynced: self.unsynced.clone(),
            ..*self
        }
    }

    /// Adopts the log start offset of `fork` and the segments before its active one. This log may
    /// have been appended to since, but not truncated.
    ///
    /// `fork` receives the former segments, because closing a deleted file frees its blocks and must
    /// happen outside the owner's lock.
    pub(crate) fn adopt_head(&mut self, fork: &mut Self) {
        let Some((&active, _)) = fork.segments.last() else { return };
        std::mem::swap(&mut self.segments, &mut fork.segments);
        for (_, segment) in fork.segments.range(active..) {
            self.segments.insert(segment.clone());
        }
        self.unsynced.retain(|file| !file.is_retired());
        if fork.start > self.start {
            self.start = fork.start;
            self.epochs.truncate_from_start(fork.start);
        }
        self.gap_limit = fork.gap_limit;
        self.cleaned_to = fork.cleaned_to;
        self.synced_dir_version = self.synced_dir_version.max(fork.synced_dir_version);
    }
}
