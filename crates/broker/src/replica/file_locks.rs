//! The locks that order a replica's slow file operations. Runtime threads never take them.
//!
//! The lock order is `files`, `tail`, then the replica's state.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::blocking;

#[derive(Debug, Default)]
pub(super) struct FileLocks {
    files: Mutex<()>,
    tail: Mutex<()>,
}

impl FileLocks {
    /// Excludes every other rename or unlink in the log's directory, and any fork of its store.
    pub(super) fn files(&self) -> MutexGuard<'_, ()> {
        blocking::assert_allowed();
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps an election and a change of the log's end from overlapping.
    pub(super) fn tail(&self) -> MutexGuard<'_, ()> {
        blocking::assert_allowed();
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
