//! Handles to segment files, of which only a limited number is open at a time.
//!
//! Producers decide how many segments a log has, so the segments cannot each keep a descriptor. A
//! [`CachedFile`] stays open until the process has more than its capacity. A clock sweep then closes
//! one that was not used since the last sweep, and its next use opens it again by path.
//!
//! # Invariants
//!
//! - A handle is retired before its path is unlinked or renamed. Once a retired handle is closed,
//!   reading it fails, because the path may name another file.
//! - Closing a file does not affect an operation in progress, which shares the descriptor.
//! - The cache's lock is taken after a handle's, and is not held while a handle is dropped.
//!
//! An fsync covers the writes through earlier descriptors of the same file. Linux also reports a
//! writeback error to it if no other fsync has.

use std::collections::BTreeMap;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use nix::errno::Errno;
use nix::libc;
use nix::sys::uio::pwritev;

/// The cache of the process, because the descriptor limit is per process.
static CACHE: Cache = Cache::new();

/// Limits the descriptors of all logs. A quarter is for [`Lease`]s, which can outlive the cache's
/// descriptor.
pub(crate) fn set_capacity(descriptors: usize) {
    CACHE.max_leases.store(descriptors / 4, Ordering::Relaxed);
    CACHE.capacity.store(descriptors - descriptors / 4, Ordering::Relaxed);
}

/// Calls `open`, and closes cached files while it fails for lack of descriptors.
pub(super) fn with_descriptor<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match open() {
            Err(error)
                if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
                    && CACHE.close_one(0) => {}
            result => return result,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
struct Cache {
    capacity: AtomicUsize,
    max_leases: AtomicUsize,
    leases: AtomicUsize,
    next_turn: AtomicU64,
    /// The open files, in the order in which the sweep visits them.
    open: Mutex<BTreeMap<u64, Weak<CachedFile>>>,
}

impl Cache {
    const fn new() -> Self {
        Self {
            capacity: AtomicUsize::new(usize::MAX),
            max_leases: AtomicUsize::new(usize::MAX),
            leases: AtomicUsize::new(0),
            next_turn: AtomicU64::new(0),
            open: Mutex::new(BTreeMap::new()),
        }
    }

    /// Puts `file`, whose locked state is `state`, at the end of the sweep.
    fn enqueue(&self, file: &CachedFile, state: &mut State) {
        state.turn = self.next_turn.fetch_add(1, Ordering::Relaxed);
        lock(&self.open).insert(state.turn, Weak::clone(&file.this));
    }

    fn trim(&self) {
        while self.close_one(self.capacity.load(Ordering::Relaxed)) {}
    }

    /// Closes a file if more than `keep` are open. Returns false otherwise.
    fn close_one(&self, keep: usize) -> bool {
        // After one round, even a file that was used again is closed.
        let mut second_chances = lock(&self.open).len();
        loop {
            let mut open = lock(&self.open);
            let next = if open.len() > keep { open.pop_first() } else { None };
            drop(open);
            let Some((_, file)) = next else { return false };
            let Some(file) = file.upgrade() else { return true };
            let mut state = lock(&file.state);
            if second_chances == 0 || !std::mem::take(&mut state.was_used) {
                state.file = None;
                return true;
            }
            second_chances -= 1;
            self.enqueue(&file, &mut state);
        }
    }
}

/// A file that is open for reading and writing, or can be opened again.
#[derive(Debug)]
pub(crate) struct CachedFile {
    cache: &'static Cache,
    this: Weak<Self>,
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    file: Option<Arc<File>>,
    /// The file's key in the cache while it is open.
    turn: u64,
    was_used: bool,
    is_retired: bool,
}

impl CachedFile {
    /// Opens the file at `path`, and creates it if it is missing.
    pub(super) fn create(path: PathBuf) -> io::Result<Arc<Self>> {
        Self::create_in(&CACHE, path)
    }

    fn create_in(cache: &'static Cache, path: PathBuf) -> io::Result<Arc<Self>> {
        let opened = open(&path, true)?;
        let state = Mutex::new(State { turn: u64::MAX, ..State::default() });
        let file = Arc::new_cyclic(|this| Self { cache, this: Weak::clone(this), path, state });
        file.keep(opened)?;
        Ok(file)
    }

    /// Returns the open file.
    pub(super) fn get(&self) -> io::Result<Arc<File>> {
        match self.if_open() {
            Some(file) => Ok(file),
            None => self.keep(open(&self.path, false)?),
        }
    }

    fn if_open(&self) -> Option<Arc<File>> {
        let mut state = lock(&self.state);
        state.was_used = true;
        state.file.clone()
    }

    /// Caches `opened`, unless the handle was retired before, so that it may be another file.
    fn keep(&self, opened: File) -> io::Result<Arc<File>> {
        let mut state = lock(&self.state);
        if let Some(file) = &state.file {
            return Ok(Arc::clone(file));
        }
        if state.is_retired {
            return Err(io::Error::new(io::ErrorKind::NotFound, "the segment was removed"));
        }
        let file = Arc::clone(state.file.insert(Arc::new(opened)));
        self.cache.enqueue(self, &mut state);
        drop(state);
        self.cache.trim();
        Ok(file)
    }

    /// Returns a descriptor for an fsync without caching it, or `None` if the file was deleted.
    pub(super) fn for_sync(&self) -> io::Result<Option<Arc<File>>> {
        match self.if_open().map_or_else(|| open(&self.path, false).map(Arc::new), Ok) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map(Some),
        }
    }

    /// Keeps the file from being opened again. Call before its path is unlinked or renamed.
    pub(super) fn retire(&self) {
        lock(&self.state).is_retired = true;
    }

    pub(super) fn is_retired(&self) -> bool {
        lock(&self.state).is_retired
    }

    pub(super) fn metadata(&self) -> io::Result<Metadata> {
        self.get()?.metadata()
    }

    /// Writes all of `parts` at `position`, and returns the position after them.
    pub(super) fn write_parts_at(
        &self,
        mut parts: &mut [IoSlice<'_>],
        mut position: u64,
    ) -> io::Result<u64> {
        #[cfg(test)]
        super::write_faults::check(super::write_faults::Change::Allocates)?;
        let file = self.get()?;
        while !parts.is_empty() {
            match pwritev(&file, parts, i64::try_from(position).map_err(io::Error::other)?) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    IoSlice::advance_slices(&mut parts, written);
                    position += written as u64;
                }
                Err(Errno::EINTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(position)
    }

    pub(super) fn set_len(&self, bytes: u64) -> io::Result<()> {
        #[cfg(test)]
        super::write_faults::check(super::write_faults::Change::Frees)?;
        self.get()?.set_len(bytes)
    }
}

fn open(path: &Path, create: bool) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(create).truncate(false);
    with_descriptor(|| options.open(path))
}

impl FileExt for CachedFile {
    fn read_at(&self, bytes: &mut [u8], position: u64) -> io::Result<usize> {
        self.get()?.read_at(bytes, position)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        #[cfg(test)]
        super::write_faults::check(super::write_faults::Change::Allocates)?;
        self.get()?.write_at(bytes, position)
    }
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        let turn = lock(&self.state).turn;
        lock(&self.cache.open).remove(&turn);
    }
}

/// The permission to keep a segment's descriptor until a client has read a response.
#[derive(Debug)]
pub(crate) struct Lease(());

impl Lease {
    /// Returns `None` if all leases are taken.
    pub(crate) fn take() -> Option<Self> {
        let (taken, lease) = (CACHE.leases.fetch_add(1, Ordering::Relaxed), Self(()));
        (taken < CACHE.max_leases.load(Ordering::Relaxed)).then_some(lease)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        CACHE.leases.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `count` files that each contain their number, in a cache for two.
    fn files(dir: &tempfile::TempDir, count: u8) -> Vec<Arc<CachedFile>> {
        let cache: &Cache = Box::leak(Box::new(Cache::new()));
        cache.capacity.store(2, Ordering::Relaxed);
        let create = |number: u8| {
            let file = CachedFile::create_in(cache, dir.path().join(number.to_string())).unwrap();
            file.write_all_at(&[number], 0).unwrap();
            file
        };
        (0..count).map(create).collect()
    }

    fn read(file: &CachedFile) -> io::Result<u8> {
        let mut byte = [0];
        file.read_exact_at(&mut byte, 0).map(|()| byte[0])
    }

    #[test]
    fn files_beyond_the_capacity_are_closed_and_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(&dir, 9);
        for (number, file) in (0..).zip(&files) {
            assert_eq!(read(file).unwrap(), number);
            assert_eq!(files.iter().filter(|it| lock(&it.state).file.is_some()).count(), 2);
        }
        let cache = files[0].cache;
        drop(files);
        assert!(lock(&cache.open).is_empty());
    }

    #[test]
    fn closed_and_retired_file_does_not_read_its_replacement() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(&dir, 9);
        files[0].retire();
        std::fs::rename(&files[1].path, &files[0].path).unwrap();
        assert_eq!(read(&files[0]).unwrap_err().kind(), io::ErrorKind::NotFound);
        assert!(files[1].for_sync().unwrap().is_none());
        assert!(files[2].for_sync().unwrap().is_some());
    }
}
