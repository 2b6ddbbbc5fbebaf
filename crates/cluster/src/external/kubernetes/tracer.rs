//! Pauses or kills a broker from inside its PID namespace, with `ptrace`.
//!
//! A broker is usually PID 1 of its container, for which the kernel discards SIGSTOP and SIGKILL
//! from the same namespace. A tracer can stop it, and the kernel resumes it when the tracer exits.

use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use procfs::process::{FDTarget, Process};

use crate::shared::host::proc_stat::{processes, state};

/// A thread stops only after it has left an uninterruptible call, such as `fsync`.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

fn threads_of(pid: i32) -> BTreeSet<i32> {
    let tasks = Process::new(pid).and_then(|process| process.tasks());
    tasks.into_iter().flatten().flatten().map(|task| task.tid).collect()
}

/// Returns the only process that has a file in `log_dir` open.
pub(super) fn find_broker(log_dir: &Path) -> Result<i32, String> {
    let uses_dir = |process: &Process| {
        let mut files = process.fd().into_iter().flatten().flatten();
        files.any(|file| matches!(file.target, FDTarget::Path(path) if path.starts_with(log_dir)))
    };
    match processes().filter(uses_dir).map(|process| process.pid).collect::<Vec<_>>()[..] {
        [pid] => Ok(pid),
        ref pids => Err(format!(
            "expected one process with open files in {}, found {pids:?}",
            log_dir.display()
        )),
    }
}

/// Stops every thread of `pid` until the calling thread exits. Returns their number.
///
/// The stops are never collected with `waitpid`, which would discard a signal in delivery.
pub(super) fn pause(pid: i32) -> Result<usize, String> {
    let (mut seized, started_at) = (BTreeSet::new(), Instant::now());
    while started_at.elapsed() < STOP_TIMEOUT {
        // A running thread can start another, so list them after all known ones have stopped.
        let are_stopped =
            seized.iter().all(|id| matches!(state(*id), None | Some('t' | 'Z' | 'X')));
        let threads = threads_of(pid);
        if threads.is_empty() {
            return Err(format!("process {pid} has exited"));
        } else if are_stopped && threads.is_subset(&seized) {
            return Ok(threads.len());
        }
        for id in threads.into_iter().filter(|id| seized.insert(*id)).map(Pid::from_raw) {
            let result = ptrace::seize(id, Options::empty()).and_then(|()| ptrace::interrupt(id));
            if !matches!(state(id.as_raw()), None | Some('Z' | 'X')) {
                result.map_err(|errno| denied(pid, errno))?;
            }
        }
        thread::sleep(POLL_INTERVAL);
    }
    Err(format!("process {pid} did not stop within {STOP_TIMEOUT:?}"))
}

/// Makes the kernel send SIGKILL to `pid` when the calling thread exits.
pub(super) fn kill_on_exit(pid: i32) -> Result<(), String> {
    ptrace::seize(Pid::from_raw(pid), Options::PTRACE_O_EXITKILL).map_err(|it| denied(pid, it))
}

fn denied(pid: i32, errno: Errno) -> String {
    format!(
        "cannot trace process {pid} ({errno}); check kernel.yama.ptrace_scope, and the pod's \
         seccomp, AppArmor and SELinux profiles"
    )
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn process_is_resumed_or_killed_when_its_tracer_exits() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        assert!(find_broker(&dir).unwrap_err().ends_with("found []"));
        let mut child = Command::new("sh")
            .args(["-c", "exec cat 3>.lock"])
            .current_dir(&dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut input, mut output) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let mut echo = || input.write_all(b"x").and_then(|()| output.read_exact(&mut [0]));
        echo().unwrap();
        let pid = child.id().cast_signed();
        assert_eq!(find_broker(&dir), Ok(pid));
        let paused = thread::spawn(move || (pause(pid), state(pid))).join().unwrap();
        assert_eq!(paused, (Ok(1), Some('t')));
        echo().unwrap();
        thread::spawn(move || kill_on_exit(pid)).join().unwrap().unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(9));
    }
}
