//! The cache entries that are derived from a user's build, and so must not accumulate.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use sha2::{Digest as _, Sha256};

use super::cache;
use super::jars::name_of;

const PREFIX: &str = "unpacked-";
const STAMP_FILE: &str = "stamp";
/// The number of entries of one kind that stay, however old they are.
const MIN_ENTRIES: usize = 6;
/// A further entry stays this long after its last use, because a cluster may still run on it.
const MIN_AGE: Duration = Duration::from_hours(12);

/// Describes `files` by their paths, sizes and modification times.
pub(super) fn stamp_of(files: &[PathBuf]) -> String {
    files.iter().fold(String::new(), |mut text, path| {
        let file = path.metadata().ok().map(|it| (it.len(), it.mtime(), it.mtime_nsec()));
        let _ = writeln!(text, "{} {file:?}", path.display());
        text
    })
}

/// Returns the directory `name` of the cache. Unless that has `stamp`, `fill` makes its successor.
///
/// A new version replaces the files in place, so a campaign notices that its build has changed.
pub(super) fn unpacked(
    name: &str,
    stamp: &str,
    fill: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<PathBuf, String> {
    let cache = cache::dir()?;
    let home = cache.join(format!("{PREFIX}{:.16}", hex::encode(Sha256::digest(name))));
    let is_current = || fs::read_to_string(home.join(STAMP_FILE)).is_ok_and(|it| it == stamp);
    if !is_current() {
        let _lock = cache::lock(&cache, &mut |_| {})?;
        // Another run may have made it while this one waited for the lock.
        if !is_current() {
            let failed = |error| format!("cannot write to {}: {error}", cache.display());
            let scratch = cache::scratch_dir(&cache).map_err(failed)?;
            let fresh = scratch.path().join("home");
            fs::create_dir(&fresh).map_err(failed)?;
            fill(&fresh)?;
            fs::write(fresh.join(STAMP_FILE), stamp).map_err(failed)?;
            // Ignore the error: there is no earlier version at first.
            let _ = fs::rename(&home, scratch.path().join("replaced"));
            fs::rename(&fresh, &home).map_err(failed)?;
            remove_unused(&cache, PREFIX);
        }
    }
    mark_used(&home);
    Ok(home)
}

pub(super) fn mark_used(entry: &Path) {
    // Ignore the error: nothing is removed from a cache that is read-only.
    let _ = File::open(entry).and_then(|it| it.set_modified(SystemTime::now()));
}

/// Removes the least recently used entries of `cache` whose names start with `prefix`. The caller must
/// hold its lock.
pub(super) fn remove_unused(cache: &Path, prefix: &str) {
    let paths = fs::read_dir(cache).into_iter().flatten().flatten().map(|it| it.path());
    let aged = |path: PathBuf| {
        Some((path.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default(), path))
    };
    let mut entries: Vec<_> =
        paths.filter(|it| name_of(it).starts_with(prefix)).filter_map(aged).collect();
    entries.sort();
    for (_, path) in entries.into_iter().skip(MIN_ENTRIES).filter(|(age, _)| *age > MIN_AGE) {
        // Ignore an error: a leftover only wastes disk space.
        let _ = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_entries_beyond_the_minimum_are_removed() {
        for (age, expected) in [(MIN_AGE / 100, 10), (2 * MIN_AGE, MIN_ENTRIES + 1)] {
            let cache = tempfile::tempdir().unwrap();
            let names = (1..=9).map(|it| format!("classes-{it}")).chain(["kafka-4.4.0".into()]);
            for (name, factor) in names.zip(1..) {
                let file = File::create(cache.path().join(name)).unwrap();
                file.set_modified(SystemTime::now() - age * factor).unwrap();
            }
            mark_used(&cache.path().join("classes-9"));
            remove_unused(cache.path(), "classes-");
            assert_eq!(fs::read_dir(cache.path()).unwrap().count(), expected);
            assert!(["classes-9", "kafka-4.4.0"].iter().all(|it| cache.path().join(it).exists()));
        }
    }
}
