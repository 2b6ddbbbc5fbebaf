//! Hashes the files of a build, and remembers the result in the user's cache.
//!
//! Every run identifies its build, and reading a large one again would cost a campaign a few percent
//! of its CPU time. As in Git's index, a hash stays valid while each file keeps its size,
//! modification time and inode. The cache also leads from a hash back to the build. It is optional,
//! so errors in reading or writing it are ignored.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cluster::kafka::cache_dir;
use digest_io::IoWrapper;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::process::exit::Failure;

/// Smaller builds are always read, because two quick writes can leave the same modification time.
const MIN_CACHED_BYTES: u64 = 8 << 20;

/// Returns the SHA-256 of the concatenated files, or `None` if there are none.
pub(crate) fn hash(files: &[PathBuf]) -> Result<Option<String>, Failure> {
    let mut hash = IoWrapper(Sha256::new());
    for path in files {
        File::open(path).and_then(|mut file| io::copy(&mut file, &mut hash)).map_err(|error| {
            Failure::unavailable(format!("cannot read {}: {error}", path.display()))
        })?;
    }
    Ok((!files.is_empty()).then(|| hex::encode(hash.0.finalize())))
}

/// A directory with one entry per list of files.
pub(crate) struct BuildHashes(PathBuf);

#[derive(Serialize, Deserialize)]
struct Entry {
    files: Vec<Stamp>,
    sha256: String,
    /// The `--system` value that selects the files.
    system: Option<String>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Stamp {
    path: PathBuf,
    bytes: u64,
    /// Seconds and nanoseconds.
    modified: (i64, i64),
    inode: u64,
}

impl Stamp {
    fn of(path: &Path) -> Option<Self> {
        let file = path.metadata().ok()?;
        let modified = (file.mtime(), file.mtime_nsec());
        Some(Self { path: path.to_owned(), bytes: file.len(), modified, inode: file.ino() })
    }
}

impl Entry {
    fn read(path: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path).ok()?).ok()
    }

    fn is_current(&self) -> bool {
        self.files.iter().all(|stamp| Stamp::of(&stamp.path).as_ref() == Some(stamp))
    }
}

impl BuildHashes {
    pub(crate) fn of_user() -> Option<Self> {
        Some(Self(cache_dir().ok()?.join("builds")))
    }

    /// Like [`hash`]. `system` is the `--system` value that selects `files`, if there is one.
    pub(crate) fn hash(
        &self,
        files: &[PathBuf],
        system: Option<String>,
    ) -> Result<Option<String>, Failure> {
        let stamps: Option<Vec<Stamp>> = files.iter().map(|path| Stamp::of(path)).collect();
        let Some(stamps) = stamps else { return hash(files) };
        let name = files.iter().fold(Sha256::new(), |name, path| {
            name.chain_update(path.as_os_str().as_encoded_bytes())
        });
        let path = self.0.join(format!("{}.json", hex::encode(name.finalize())));
        let is_large = stamps.iter().map(|stamp| stamp.bytes).sum::<u64>() >= MIN_CACHED_BYTES;
        if let Some(entry) = Entry::read(&path).filter(|it| is_large && it.files == stamps) {
            return Ok(Some(entry.sha256));
        }
        let Some(sha256) = hash(files)? else { return Ok(None) };
        let entry = Entry { files: stamps, sha256, system };
        let _ = self.store(&path, &entry);
        Ok(Some(entry.sha256))
    }

    /// Returns the `--system` value of the unchanged build with this hash.
    pub(super) fn system_of(&self, sha256: &str) -> Option<String> {
        self.entries().find(|(_, it)| it.sha256 == sha256 && it.is_current())?.1.system
    }

    fn entries(&self) -> impl Iterator<Item = (PathBuf, Entry)> {
        let paths = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|it| it.path());
        paths.filter_map(|path| Entry::read(&path).map(|entry| (path, entry)))
    }

    /// Writes `entry` atomically, and removes the entries of replaced and deleted builds.
    fn store(&self, path: &Path, entry: &Entry) -> io::Result<()> {
        for (outdated, _) in self.entries().filter(|(_, entry)| !entry.is_current()) {
            let _ = fs::remove_file(outdated);
        }
        fs::create_dir_all(&self.0)?;
        let fresh = tempfile::NamedTempFile::new_in(&self.0)?;
        fs::write(&fresh, serde_json::to_vec(entry)?)?;
        fresh.persist(path)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_hash_leads_to_its_build_until_that_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (cache, files) = (BuildHashes(dir.path().join("cache")), [dir.path().join("broker")]);
        let build = |bytes| {
            File::create(&files[0]).unwrap().set_len(bytes).unwrap();
            let cached = || cache.hash(&files, Some("x@broker".to_owned())).unwrap();
            assert_eq!([cached(), cached()], [(); 2].map(|()| hash(&files).unwrap()));
            cached().unwrap()
        };
        let first = build(MIN_CACHED_BYTES);
        assert_eq!(cache.system_of(&first).as_deref(), Some("x@broker"));
        assert_ne!(build(MIN_CACHED_BYTES + 1), first);
        assert_eq!(cache.system_of(&first), None);
    }
}
