//! Asks the kernel what a process has written but not synced.
//!
//! A dirty page is one that a power loss would take, whichever system call the program uses to sync.
//! The converse does not hold: the kernel also writes pages back by itself, by default after 30 s.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;

use nix::libc;

/// The number of `cachestat(2)`, which is the same on every supported architecture.
const CACHESTAT: libc::c_long = 451;

/// Returns true if the page with the last byte of `file` is dirty.
///
/// # Errors
/// Fails before Linux 6.5, and if a seccomp filter or the file system rejects the call.
pub(super) fn ends_dirty(file: &File) -> io::Result<bool> {
    let Some(last) = file.metadata()?.len().checked_sub(1) else { return Ok(false) };
    // `struct cachestat_range` and `struct cachestat`, whose second counter is `nr_dirty`.
    let (range, mut counters) = ([last, 1], [0_u64; 5]);
    #[expect(unsafe_code, reason = "cachestat(2) has no safe wrapper")]
    // SAFETY: both arrays have the layouts of the kernel's structs, and outlive the call.
    let result = unsafe {
        libc::syscall(CACHESTAT, file.as_raw_fd(), &raw const range, &raw mut counters, 0)
    };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(counters[1] > 0) }
}
