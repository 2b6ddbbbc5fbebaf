//! Watches a process that is not a child of the rig (`linux/pidfd.h`).

use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::libc;

use super::proc_stat::start_ticks;

const PIDFD_INFO_EXIT: u64 = 1 << 3;

/// The first version of `struct pidfd_info`.
#[derive(Default)]
#[repr(C)]
struct Info {
    mask: u64,
    cgroup: u64,
    ids: [u32; 11],
    wait_status: i32,
}

/// A handle that outlives its process.
pub(crate) struct WatchedProcess {
    pid: u32,
    start_ticks: u64,
    descriptor: OwnedFd,
}

impl WatchedProcess {
    /// Returns `None` if the process has exited.
    #[expect(unsafe_code, reason = "pidfd_open(2) has no safe wrapper")]
    pub(crate) fn open(pid: u32) -> Option<Self> {
        // SAFETY: the call takes no pointer.
        let result = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
        let descriptor = i32::try_from(Errno::result(result).ok()?).ok()?;
        // SAFETY: the kernel has just returned this descriptor, so it has no other owner.
        let descriptor = unsafe { OwnedFd::from_raw_fd(descriptor) };
        Some(Self { pid, start_ticks: start_ticks(pid)?, descriptor })
    }

    pub(crate) fn is_running(&self) -> bool {
        start_ticks(self.pid) == Some(self.start_ticks)
    }

    /// Returns the exit code as a shell reports it. Once the parent has collected it, that needs
    /// Linux 6.15.
    #[expect(unsafe_code, reason = "PIDFD_GET_INFO has no safe wrapper")]
    pub(crate) fn exit_code(&self) -> Option<i32> {
        let stat = procfs::process::Process::new(self.pid.cast_signed()).and_then(|it| it.stat());
        let zombie = stat.ok().filter(|it| it.state == 'Z' && it.starttime == self.start_ticks);
        let status = zombie.and_then(|it| it.exit_code).or_else(|| {
            let request = nix::request_code_readwrite!(0xff, 11, size_of::<Info>());
            let mut info = Info { mask: PIDFD_INFO_EXIT, ..Info::default() };
            // SAFETY: `info` has the size that the request states, and outlives the call.
            let result =
                unsafe { libc::ioctl(self.descriptor.as_raw_fd(), request, &raw mut info) };
            (result == 0 && info.mask & PIDFD_INFO_EXIT != 0).then_some(info.wait_status)
        })?;
        Some(if libc::WIFSIGNALED(status) {
            128 + libc::WTERMSIG(status)
        } else {
            libc::WEXITSTATUS(status)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn killed_process_has_the_exit_code_of_its_signal() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let process = WatchedProcess::open(child.id()).unwrap();
        assert_eq!((process.is_running(), process.exit_code()), (true, None));
        child.kill().unwrap();
        while process.is_running() {
            std::thread::yield_now();
        }
        assert_eq!(process.exit_code(), Some(137));
        child.wait().unwrap();
        assert!(process.exit_code().is_none_or(|code| code == 137));
    }
}
