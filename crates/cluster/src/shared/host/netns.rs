//! Runs code in another network namespace.
//!
//! `setns` affects only the calling thread. Each operation runs on a short-lived thread, so the
//! rest of the rig never changes namespace.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::thread;

use nix::sched::{CloneFlags, setns, unshare};

/// A handle that keeps a network namespace alive.
#[derive(Debug)]
pub(crate) struct NetworkNamespace(pub(crate) File);

impl AsFd for NetworkNamespace {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl NetworkNamespace {
    /// Creates an empty network namespace.
    pub(crate) fn create() -> io::Result<Self> {
        on_own_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET)?;
            File::open("/proc/thread-self/ns/net").map(Self)
        })
    }

    /// Runs `work` on a new thread in this namespace.
    pub(crate) fn inside<T: Send>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        on_own_thread(|| self.inside_here(work))
    }

    /// Permanently moves the calling thread into the namespace and runs `work`. Call it only on a
    /// dedicated thread.
    pub(crate) fn inside_here<T>(&self, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        setns(self.0.as_fd(), CloneFlags::CLONE_NEWNET)?;
        work()
    }
}

/// Runs `work` on a new thread, which may change its namespaces.
pub(crate) fn on_own_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        thread::Builder::new()
            .name("netns".into())
            .spawn_scoped(scope, work)?
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the namespace thread panicked")))
    })
}
