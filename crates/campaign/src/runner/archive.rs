//! Keeps runs compressed and within a disk quota.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use rig::store::near;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::artifacts::{artifact_bytes, compress, strip, strip_to_histories};

/// Passed runs take at most this fraction of the quota, so that a night's upload stays small.
const PASSED_DIVISOR: u64 = 4;

/// The eviction order: the lowest priority first, and within a priority the oldest run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Only its histories are kept, for a corrected checker. Its eviction is not reported.
    Passed,
    Low,
    Normal,
    High,
}

/// The file system has too little free space for another run.
#[derive(Debug)]
pub(crate) struct DiskFull {
    root: PathBuf,
    free_bytes: u64,
}

impl fmt::Display for DiskFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (free, root) = (self.free_bytes >> 20, self.root.display());
        write!(f, "only {free} MiB are free under {root}; free some space or change --results")
    }
}

/// Returns the available space on the file system of `dir`.
pub(crate) fn free_bytes(dir: &Path) -> Option<u64> {
    statvfs(dir).ok().map(|stats| stats.blocks_available() * stats.fragment_size())
}

#[derive(Debug)]
struct Kept {
    dir: PathBuf,
    bytes: u64,
    priority: Priority,
}

/// The kept runs of a campaign. An evicted run retains its plan, verdict and console output.
#[derive(Debug)]
pub struct Archive {
    quota_bytes: u64,
    /// The runs that have not been evicted, in eviction order.
    kept: Vec<Kept>,
    evicted: Vec<PathBuf>,
    /// The time after which nothing is compressed.
    deadline: Option<Instant>,
}

impl Archive {
    pub(crate) const fn new(quota_bytes: u64) -> Self {
        Self { quota_bytes, kept: Vec::new(), evicted: Vec::new(), deadline: None }
    }

    /// Leaves runs uncompressed once `budget` has passed.
    pub(crate) fn with_budget(self, budget: Duration) -> Self {
        Self { deadline: Instant::now().checked_add(budget), ..self }
    }

    /// Compresses the run in `dir` and counts it against the quota.
    pub(crate) async fn keep(&mut self, dir: &Path, priority: Priority) {
        if priority == Priority::Passed {
            strip_to_histories(dir);
        }
        let (owned, deadline) = (dir.to_owned(), self.deadline);
        if let Ok(Err(error)) = spawn_blocking(move || compress(&owned, deadline)).await
            && error.kind() != io::ErrorKind::TimedOut
        {
            warn!("failed to compress {}: {error}", dir.display());
        }
        self.track(dir, priority);
    }

    /// Counts the run in `dir` against the quota, and evicts runs until the quota is met.
    pub(crate) fn track(&mut self, dir: &Path, priority: Priority) {
        let bytes = artifact_bytes(dir);
        if bytes > 0 {
            let index = self.kept.partition_point(|run| run.priority <= priority);
            self.kept.insert(index, Kept { dir: dir.to_owned(), bytes, priority });
        }
        while self.bytes_up_to(Priority::High) > self.quota_bytes
            || self.bytes_up_to(Priority::Passed) > self.quota_bytes / PASSED_DIVISOR
        {
            self.evict("the --keep quota is exceeded");
        }
    }

    fn bytes_up_to(&self, priority: Priority) -> u64 {
        self.kept.iter().take_while(|run| run.priority <= priority).map(|run| run.bytes).sum()
    }

    /// Evicts runs until the file system of `root` has `min_free_bytes` available. The first run
    /// of a finding ([`Priority::High`]) is worth more than further runs, and is not evicted.
    ///
    /// # Errors
    /// Evicting cannot free enough space. Nothing is evicted in that case.
    pub(crate) fn reserve(&mut self, root: &Path, min_free_bytes: u64) -> Result<(), DiskFull> {
        let Some(mut free_bytes) = free_bytes(root) else { return Ok(()) };
        if free_bytes + self.bytes_up_to(Priority::Normal) < min_free_bytes {
            return Err(DiskFull { root: root.to_owned(), free_bytes });
        }
        while free_bytes < min_free_bytes {
            free_bytes += self.evict("the disk is almost full");
        }
        Ok(())
    }

    /// Returns the directories of the evicted runs, in eviction order.
    pub fn into_evicted(self) -> Vec<PathBuf> {
        self.evicted
    }

    /// Evicts the first kept run and returns the number of bytes freed.
    fn evict(&mut self, reason: &str) -> u64 {
        let Kept { dir, bytes, priority } = self.kept.remove(0);
        strip(&dir);
        if priority > Priority::Passed {
            warn!("evicting the history, logs and data of {}: {reason}", near(&dir).display());
            self.evicted.push(dir);
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::artifacts::tests::stored_run;

    #[test]
    fn runs_are_evicted_by_priority_then_age_and_keep_their_verdict() {
        let root = tempfile::tempdir().unwrap();
        let runs = ["a", "b", "c", "d"].map(|name| stored_run(root.path(), name));
        let mut archive = Archive::new(2 * artifact_bytes(&runs[0]));
        let priorities = [Priority::High, Priority::Normal, Priority::Low, Priority::Normal];
        for (run, priority) in runs.iter().zip(priorities) {
            archive.track(run, priority);
        }
        assert_eq!(archive.into_evicted(), [runs[2].clone(), runs[1].clone()]);
        assert!(runs.iter().all(|run| run.join("verdict.json").exists()));
        assert_eq!(runs.map(|run| run.join("history.jsonl").exists()), [true, false, false, true]);
    }

    #[tokio::test]
    async fn latest_passed_runs_keep_their_histories_in_a_quarter_of_the_quota() {
        let root = tempfile::tempdir().unwrap();
        let runs = ["a", "b", "c"].map(|name| stored_run(root.path(), name));
        let mut archive = Archive::new(u64::MAX);
        archive.keep(&runs[0], Priority::Passed).await;
        archive.quota_bytes = 8 * artifact_bytes(&runs[0]);
        for run in &runs[1..] {
            archive.keep(run, Priority::Passed).await;
            assert!(!run.join("n1").exists());
        }
        assert_eq!(runs.map(|run| run.join("history.jsonl.zst").exists()), [false, true, true]);
        assert!(archive.into_evicted().is_empty());
    }

    #[tokio::test]
    async fn run_is_kept_uncompressed_after_the_budget() {
        let root = tempfile::tempdir().unwrap();
        let run = stored_run(root.path(), "a");
        Archive::new(u64::MAX).with_budget(Duration::ZERO).keep(&run, Priority::High).await;
        assert!(run.join("history.jsonl").exists() && run.join("n1/data").exists());
        assert!(!run.join("history.jsonl.zst.new").exists());
    }

    #[test]
    fn run_evicted_earlier_is_not_reported_again() {
        let root = tempfile::tempdir().unwrap();
        let run = stored_run(root.path(), "a");
        let mut archive = Archive::new(0);
        archive.track(&run, Priority::Normal);
        archive.track(&run, Priority::Normal);
        assert_eq!(archive.into_evicted(), [run]);
    }

    #[test]
    fn nothing_is_evicted_if_that_cannot_free_enough_space() {
        let root = tempfile::tempdir().unwrap();
        let mut archive = Archive::new(u64::MAX);
        archive.track(&stored_run(root.path(), "a"), Priority::Low);
        assert!(archive.reserve(root.path(), 1).is_ok());
        assert!(archive.reserve(root.path(), u64::MAX).is_err());
        assert!(archive.into_evicted().is_empty());
    }
}
