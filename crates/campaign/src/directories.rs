//! Lists the directories of runs and nodes.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the sorted subdirectories of `dir`, without symbolic links such as `latest`.
pub fn subdirectories(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let dirs = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut dirs: Vec<PathBuf> = dirs.map(|entry| entry.path()).collect();
    dirs.sort();
    dirs
}
