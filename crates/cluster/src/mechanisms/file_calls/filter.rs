//! The seccomp filter that intercepts file system calls.

use std::io;
use std::os::fd::{FromRawFd as _, OwnedFd};

use nix::libc::{self, c_long, c_ulong, sock_filter, sock_fprog};

use super::FileCall;

/// The index and type of the argument that identifies a system call's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum File {
    /// The argument points to a path.
    Path(usize),
    /// The argument points to a path, relative to the directory descriptor in the previous
    /// argument.
    PathAt(usize),
    /// The argument is a file descriptor.
    Open(usize),
}

/// An intercepted system call.
#[derive(Clone, Copy, Debug)]
pub(super) struct SystemCall {
    pub(super) number: c_long,
    pub(super) call: FileCall,
    pub(super) file: File,
    /// Index of the open flags argument. Only opens with `O_CREAT` are intercepted.
    flags: Option<usize>,
}

const fn stops(number: c_long, call: FileCall, file: File) -> SystemCall {
    SystemCall { number, call, file, flags: None }
}

const fn opens(number: c_long, file: File, flags: usize) -> SystemCall {
    SystemCall { number, call: FileCall::Create, file, flags: Some(flags) }
}

/// System calls that exist on every architecture.
const COMMON: &[SystemCall] = &[
    opens(libc::SYS_openat, File::PathAt(1), 2),
    stops(libc::SYS_mkdirat, FileCall::Create, File::PathAt(1)),
    stops(libc::SYS_fsync, FileCall::Sync, File::Open(0)),
    stops(libc::SYS_fdatasync, FileCall::Sync, File::Open(0)),
    stops(libc::SYS_renameat, FileCall::Rename, File::PathAt(3)),
    stops(libc::SYS_renameat2, FileCall::Rename, File::PathAt(3)),
    stops(libc::SYS_truncate, FileCall::Truncate, File::Path(0)),
    stops(libc::SYS_ftruncate, FileCall::Truncate, File::Open(0)),
    stops(libc::SYS_unlinkat, FileCall::Unlink, File::PathAt(1)),
];

/// Legacy system calls that only x86-64 has.
#[cfg(target_arch = "x86_64")]
const OLD: &[SystemCall] = &[
    opens(libc::SYS_open, File::Path(0), 1),
    stops(libc::SYS_creat, FileCall::Create, File::Path(0)),
    stops(libc::SYS_mkdir, FileCall::Create, File::Path(0)),
    stops(libc::SYS_rename, FileCall::Rename, File::Path(1)),
    stops(libc::SYS_unlink, FileCall::Unlink, File::Path(0)),
    stops(libc::SYS_rmdir, FileCall::Unlink, File::Path(0)),
];
#[cfg(not(target_arch = "x86_64"))]
const OLD: &[SystemCall] = &[];

/// Returns all intercepted system calls.
pub(super) fn system_calls() -> impl Iterator<Item = &'static SystemCall> {
    COMMON.iter().chain(OLD)
}

/// Byte offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARGUMENTS: u32 = 16;

/// Builds a BPF instruction. All opcodes fit in a `u16`.
#[expect(clippy::cast_possible_truncation, reason = "opcodes are at most 0xff")]
const fn instruction(code: u32, jf: u8, k: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf, k }
}

const fn load(offset: u32) -> sock_filter {
    instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, offset)
}

const fn jump(test: u32, k: u32, skip_unless: u8) -> sock_filter {
    instruction(libc::BPF_JMP | test | libc::BPF_K, skip_unless, k)
}

const fn end(action: u32) -> sock_filter {
    instruction(libc::BPF_RET | libc::BPF_K, 0, action)
}

/// Builds the BPF program. It ignores the different system call numbers of 32-bit programs, which
/// are never nodes.
fn program() -> Vec<sock_filter> {
    let mut program = vec![load(NUMBER)];
    for call in system_calls() {
        let number = u32::try_from(call.number).unwrap_or(u32::MAX);
        match call.flags {
            None => {
                program.extend([jump(libc::BPF_JEQ, number, 1), end(libc::SECCOMP_RET_USER_NOTIF)]);
            }
            Some(flags) => program.extend([
                jump(libc::BPF_JEQ, number, 4),
                // Load the low 32 bits. All supported targets are little-endian.
                load(ARGUMENTS + 8 * u32::try_from(flags).unwrap_or(0)),
                jump(libc::BPF_JSET, libc::O_CREAT.cast_unsigned(), 1),
                end(libc::SECCOMP_RET_USER_NOTIF),
                end(libc::SECCOMP_RET_ALLOW),
            ]),
        }
    }
    program.push(end(libc::SECCOMP_RET_ALLOW));
    program
}

/// Installs the filter on this thread and returns the seccomp listener. The thread and the
/// processes it spawns then block at each intercepted call until the listener responds. This is
/// irreversible, so call it on a dedicated thread.
///
/// # Errors
/// Fails if the kernel does not support or permit seccomp user notification.
pub(crate) fn install_seccomp_filter() -> io::Result<OwnedFd> {
    let mut program = program();
    let filter = sock_fprog {
        len: u16::try_from(program.len()).map_err(io::Error::other)?,
        filter: program.as_mut_ptr(),
    };
    nix::sys::prctl::set_no_new_privs()?;
    #[expect(unsafe_code, reason = "seccomp(2) with a listener has no safe wrapper")]
    // SAFETY: `filter` and what it points to live until the call returns, which copies both.
    let listener = unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            libc::SECCOMP_FILTER_FLAG_NEW_LISTENER as c_ulong,
            &raw const filter,
        )
    };
    if listener < 0 {
        return Err(io::Error::last_os_error());
    }
    let listener = i32::try_from(listener).map_err(io::Error::other)?;
    #[expect(unsafe_code, reason = "seccomp(2) returns a raw file descriptor")]
    // SAFETY: the kernel has just returned this descriptor, so it is open and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(listener) })
}
