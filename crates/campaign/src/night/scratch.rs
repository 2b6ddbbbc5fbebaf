//! Keeps the runs in progress on a local disk, so that a slow results volume delays no broker.
//!
//! A finished run is stripped or compressed, and then moved into its night. Its `entry.json` is
//! written last, so a resumed night repeats a run that was only partly moved.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tokio::task::spawn_blocking;
use tracing::warn;

use crate::result::{Outcome, RunRecord};
use crate::runner::{OUTPUT_FILE, compress, copy_tree, free_bytes, strip, strip_to_histories};

/// A night's own directory under `--scratch`, which is removed on drop.
#[derive(Debug)]
pub(super) struct Scratch(PathBuf);

impl Scratch {
    /// Creates the directory, in place of the one that a killed attempt at this night left.
    pub(super) fn create(parent: &Path, night_dir: &Path) -> Result<Self> {
        let store = night_dir.parent().and_then(Path::file_name).unwrap_or_default();
        let night = night_dir.file_name().unwrap_or_default();
        let dir = parent.join(format!("{}-{}", store.display(), night.display()));
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir(&dir)
            .and_then(|()| dir.canonicalize())
            .map(Self)
            .with_context(|| format!("--scratch: cannot create {}", dir.display()))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the error message if less than `min_free_bytes` are available.
    pub(super) fn lack_of_space(&self, min_free_bytes: u64) -> Option<String> {
        let free = free_bytes(&self.0).filter(|free| *free < min_free_bytes)? >> 20;
        let dir = self.0.display();
        Some(format!("only {free} MiB are free under {dir}; free some space or change --scratch"))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Moves the files that a night keeps of `record` to `target`.
pub(super) async fn move_run(record: &mut RunRecord, target: &Path) -> Result<()> {
    let source = std::mem::replace(&mut record.dir, target.to_owned());
    let (target, has_passed) = (target.to_owned(), record.outcome == Outcome::Passed);
    spawn_blocking(move || move_files(&source, &target, has_passed)).await?
}

fn move_files(source: &Path, target: &Path, has_passed: bool) -> Result<()> {
    // The output ends with commands that name the run's directory.
    let output = source.join(OUTPUT_FILE);
    if let Ok(text) = fs::read_to_string(&output) {
        let _ =
            fs::write(output, text.replace(&*source.to_string_lossy(), &target.to_string_lossy()));
    }
    let copy = || {
        let _ = fs::remove_dir_all(target);
        copy_tree(source, target)
    };
    if has_passed {
        strip_to_histories(source);
    }
    // Compress even after the budget, because a copy would fill the holes of the disk images.
    let is_copied = compress(source, None)
        .and_then(|()| copy())
        .inspect_err(|error| warn!("keeping only the verdict of {}: {error}", target.display()))
        .is_ok();
    if !is_copied {
        strip(source);
        copy().with_context(|| format!("cannot store the run in {}", target.display()))?;
    }
    let _ = fs::remove_dir_all(source);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::artifacts::tests::stored_run;

    #[test]
    fn data_is_moved_only_for_a_failed_run_and_only_compressed() {
        for has_passed in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let (source, target) = (stored_run(root.path(), "a"), root.path().join("runs/a"));
            let hint = |dir: &Path| format!("highwater check {}", dir.display());
            fs::write(source.join(OUTPUT_FILE), hint(&source)).unwrap();
            move_files(&source, &target, has_passed).unwrap();
            assert_eq!(fs::read_to_string(target.join(OUTPUT_FILE)).unwrap(), hint(&target));
            assert!(target.join("verdict.json").exists());
            assert!(!source.exists() && !target.join("n1/data").exists());
            assert!(target.join("history.jsonl.zst").exists());
            for file in ["n1/data.tar.zst", "n1/log"] {
                assert_eq!(target.join(file).exists(), !has_passed, "{file}");
            }
        }
    }

    #[test]
    fn verdict_is_moved_even_if_the_evidence_cannot_be() {
        let root = tempfile::tempdir().unwrap();
        let (source, target) = (stored_run(root.path(), "a"), root.path().join("b"));
        fs::create_dir(source.join("history.jsonl.zst.new")).unwrap();
        move_files(&source, &target, false).unwrap();
        assert!(target.join("verdict.json").exists() && !target.join("n1").exists());
    }

    #[test]
    fn resumed_night_removes_only_its_own_leftovers() {
        let root = tempfile::tempdir().unwrap();
        let create = |night: &str| Scratch::create(root.path(), Path::new(night)).unwrap();
        let (killed, other) = (create("shard-1/t"), create("shard-2/t"));
        let runs = [&killed, &other].map(|scratch| stored_run(scratch.path(), "a"));
        let resumed = create("shard-1/t");
        assert_eq!(runs.map(|run| run.exists()), [false, true]);
        assert!(resumed.lack_of_space(1).is_none() && resumed.lack_of_space(u64::MAX).is_some());
        drop((resumed, other));
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }
}
