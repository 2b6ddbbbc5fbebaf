//! Copies the nodes' private files into the results, with their credentials masked.
//!
//! A config file is copied again whenever it changes. A log is copied a whole line at a time, since
//! half of a credential would not be recognized. A binary file, such as a key store or a compressed
//! log, cannot be masked and is left out.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::mask::Mask;

/// The part of one file that has been copied.
#[derive(Clone, Copy)]
struct Copied {
    inode: u64,
    modified: SystemTime,
    bytes: u64,
}

pub(super) struct Copies {
    from: PathBuf,
    to: PathBuf,
    /// By the path below both directories, such as `n1/logs/stdout.log`.
    copied: BTreeMap<PathBuf, Copied>,
}

impl Copies {
    pub(super) fn new(from: &Path, to: &Path) -> Self {
        Self { from: from.to_owned(), to: to.to_owned(), copied: BTreeMap::new() }
    }

    /// Copies what has changed, and if `is_last`, unfinished lines too. Continues after an error and
    /// returns the first one.
    pub(super) fn update(&mut self, mask: &Mask, is_last: bool) -> io::Result<()> {
        let mut files = BTreeMap::new();
        self.list(Path::new(""), &mut files);
        for name in self.copied.keys().filter(|name| !files.contains_key(*name)) {
            // Ignore the error: a binary file has no copy.
            let _ = fs::remove_file(self.to.join(name));
        }
        self.copied.retain(|name, _| files.contains_key(name));
        let results = files.iter().map(|(name, file)| self.copy(name, file, mask, is_last));
        results.fold(Ok(()), Result::and)
    }

    /// Adds the regular files below `dir`. A node may remove any of them meanwhile.
    fn list(&self, dir: &Path, files: &mut BTreeMap<PathBuf, Metadata>) {
        for entry in fs::read_dir(self.from.join(dir)).into_iter().flatten().flatten() {
            let name = dir.join(entry.file_name());
            match entry.metadata() {
                Ok(file) if file.is_dir() => self.list(&name, files),
                Ok(file) if file.is_file() => drop(files.insert(name, file)),
                _ => {}
            }
        }
    }

    fn copy(&mut self, name: &Path, file: &Metadata, mask: &Mask, is_last: bool) -> io::Result<()> {
        let is_log = name.iter().nth(1).is_some_and(|dir| dir == "logs");
        let (inode, modified) = (file.ino(), file.modified()?);
        // A rotated log has another inode, or is shorter.
        let earlier = self.copied.get(name).filter(|it| {
            let is_unchanged = it.bytes == file.len() && it.modified == modified;
            it.inode == inode && if is_log { it.bytes <= file.len() } else { is_unchanged }
        });
        let start = earlier.map(|it| it.bytes);
        if start == Some(file.len()) {
            return Ok(());
        }
        let (start, mut bytes) = (start.unwrap_or(0), Vec::new());
        let mut original = File::open(self.from.join(name))?;
        original.seek(SeekFrom::Start(start))?;
        original.read_to_end(&mut bytes)?;
        let target = self.to.join(name);
        let is_binary = name.extension().is_none_or(|it| it != "log")
            && (bytes.contains(&0) || (start > 0 && !target.exists()));
        if !is_binary {
            if is_log && !is_last {
                bytes.truncate(bytes.iter().rposition(|it| *it == b'\n').map_or(0, |it| it + 1));
            }
            let text = String::from_utf8_lossy(&bytes);
            let text = if is_log { mask.in_log(&text) } else { mask.in_config(&text) };
            fs::create_dir_all(target.with_file_name(""))?;
            let mut options = File::options();
            options.create(true).write(true).append(start > 0).truncate(start == 0);
            options.open(target)?.write_all(text.as_bytes())?;
        }
        let bytes = start + bytes.len() as u64;
        self.copied.insert(name.to_owned(), Copied { inode, modified, bytes });
        Ok(())
    }
}
