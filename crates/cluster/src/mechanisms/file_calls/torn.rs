//! Simulates a torn write: a power loss persists only the first half of the unsynced data.

use std::collections::BTreeMap;
use std::fs::{File, metadata};
use std::io;
use std::path::{Path, PathBuf};

use super::FileCall;

/// The length of each file at its last observed sync by one process. Data that predates the process
/// is never torn.
#[derive(Debug, Default)]
pub(super) struct Synced(BTreeMap<PathBuf, u64>);

impl Synced {
    /// Records a call that is about to execute. For a sync, returns the file's length at the
    /// previous sync, if known.
    pub(super) fn before(&mut self, call: FileCall, path: &Path) -> Option<u64> {
        match call {
            FileCall::Sync => {
                let known = self.0.remove(path);
                let length = metadata(path).ok()?.len();
                self.0.insert(path.to_owned(), length);
                return known;
            }
            FileCall::Create if !path.exists() => drop(self.0.insert(path.to_owned(), 0)),
            FileCall::Create | FileCall::Truncate => {}
            // The path no longer refers to the tracked file.
            FileCall::Rename | FileCall::Unlink => drop(self.0.remove(path)),
        }
        None
    }
}

/// Truncates the file to keep half of the data after its first `synced` bytes, then syncs it.
pub(super) fn tear(path: &Path, synced: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    let length = file.metadata()?.len();
    if let Some(new) = length.checked_sub(synced) {
        file.set_len(synced + new / 2)?;
    }
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::fs::{read, write};

    use super::*;

    #[test]
    fn only_unsynced_data_is_torn() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.log");
        let mut synced = Synced::default();
        assert_eq!(synced.before(FileCall::Create, &path), None);
        write(&path, "abcd").unwrap();
        assert_eq!(synced.before(FileCall::Sync, &path), Some(0));
        write(&path, "abcdefgh").unwrap();
        let known = synced.before(FileCall::Sync, &path);
        assert_eq!(known, Some(4));
        tear(&path, 4).unwrap();
        assert_eq!(read(&path).unwrap(), b"abcdef");
        // A file that was truncated below its synced length is left unchanged.
        write(&path, "ab").unwrap();
        tear(&path, 4).unwrap();
        assert_eq!(read(&path).unwrap(), b"ab");
    }

    #[test]
    fn synced_length_of_existing_or_renamed_file_is_unknown() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.log");
        write(&path, "abcd").unwrap();
        let mut synced = Synced::default();
        assert_eq!(synced.before(FileCall::Create, &path), None);
        assert_eq!(synced.before(FileCall::Sync, &path), None);
        assert_eq!(synced.before(FileCall::Sync, &path), Some(4));
        assert_eq!(synced.before(FileCall::Rename, &path), None);
        assert_eq!(synced.before(FileCall::Sync, &path), None);
    }
}
