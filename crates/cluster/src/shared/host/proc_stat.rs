//! Reads process state from `/proc/PID`.

use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;
use procfs::process::{Process, Stat, all_processes};
use procfs::{Current as _, Uptime, ticks_per_second};

/// Returns a process's start time in clock ticks since boot, or `None` if it has exited. Together
/// with the pid, this identifies a process despite pid reuse.
pub fn start_ticks(pid: u32) -> Option<u64> {
    stat(pid).filter(|stat| !matches!(stat.state, 'Z' | 'X')).map(|stat| stat.starttime)
}

/// Returns a process's user and system CPU time, including that of its exited threads.
pub fn cpu_time(pid: i32) -> Option<Duration> {
    stat(pid).map(|stat| duration(stat.utime + stat.stime))
}

/// Returns whether a process is stopped, or `None` if it has exited.
///
/// Uninterruptible sleep with SIGSTOP pending counts as stopped. A parent is in that state if its
/// child was stopped between `vfork` and `exec`.
pub(crate) fn is_stopped(pid: i32) -> Option<bool> {
    match state(pid)? {
        'T' => Some(true),
        'D' => Some(has_sigstop(Process::new(pid).ok()?.status().ok()?.shdpnd)),
        'Z' | 'X' => None,
        _ => Some(false),
    }
}

/// Returns the processes in the pid namespace of `member`, by their pids in the rig's. If the
/// namespace cannot be read, the result has only `member`.
pub fn pids_in_namespace_of(member: i32) -> Vec<i32> {
    let namespace_of = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/pid")).ok();
    let Some(namespace) = namespace_of(member) else { return vec![member] };
    let pids = processes().map(|process| process.pid);
    pids.filter(|pid| namespace_of(*pid).as_ref() == Some(&namespace)).collect()
}

/// Returns the processes that are visible.
pub(crate) fn processes() -> impl Iterator<Item = Process> {
    all_processes().into_iter().flatten().flatten()
}

/// Returns `pid` and its ancestors.
fn lineage(pid: u32) -> impl Iterator<Item = u32> {
    let parent = |pid: &u32| Some(stat(*pid)?.ppid.cast_unsigned());
    std::iter::successors(Some(pid), parent)
}

/// Returns true for this process and its descendants.
pub(crate) fn descends_from_self(pid: u32) -> bool {
    lineage(pid).any(|pid| pid == std::process::id())
}

/// Returns `root` and its descendants, each after its parent.
pub(crate) fn descendants_of(root: u32) -> Vec<u32> {
    let pids = processes().map(|process| process.pid.cast_unsigned());
    let mut by_depth: Vec<(usize, u32)> =
        pids.filter_map(|pid| Some((lineage(pid).position(|it| it == root)?, pid))).collect();
    by_depth.sort_unstable();
    by_depth.into_iter().map(|(_, pid)| pid).collect()
}

/// Returns the time since a process started, or `None` if it has exited.
pub(crate) fn age(pid: u32) -> Option<Duration> {
    let uptime = Uptime::current().ok()?.uptime_duration();
    Some(uptime.saturating_sub(duration(start_ticks(pid)?)))
}

/// Returns true if a thread has exited, or has left its system call and stopped.
pub(crate) fn is_thread_stopped(thread: u32) -> bool {
    state(thread).is_none_or(|state| matches!(state, 'T' | 'Z' | 'X'))
}

/// Returns the `ps` state letter of a process or thread, or `None` if it does not exist.
pub(crate) fn state(pid: impl TryInto<i32>) -> Option<char> {
    stat(pid).map(|stat| stat.state)
}

/// Returns true if a mask of signals has SIGSTOP. Bit 0 is signal 1.
const fn has_sigstop(mask: u64) -> bool {
    mask & (1 << (Signal::SIGSTOP as u32 - 1)) != 0
}

fn stat(pid: impl TryInto<i32>) -> Option<Stat> {
    Process::new(pid.try_into().ok()?).ok()?.stat().ok()
}

fn duration(ticks: u64) -> Duration {
    Duration::from_millis(ticks * 1000 / ticks_per_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn child_descends_from_this_process_and_its_parent_does_not() {
        let mut cat = std::process::Command::new("cat");
        let mut child = cat.stdin(std::process::Stdio::piped()).spawn().unwrap();
        assert!(descends_from_self(child.id()));
        assert!(!descends_from_self(std::os::unix::process::parent_id()));
        child.wait().unwrap();
    }

    #[test]
    fn pending_sigstop_is_detected() {
        assert!(has_sigstop(0x4_0000));
        assert!(!has_sigstop(0x4000));
    }

    #[test]
    fn zombie_has_cpu_time_but_no_start_time() {
        let mut cat = std::process::Command::new("cat");
        let mut child = cat.stdin(std::process::Stdio::piped()).spawn().unwrap();
        let pid = child.id();
        assert!(start_ticks(pid).unwrap() >= start_ticks(std::process::id()).unwrap());
        assert!(age(pid).is_some() && descendants_of(std::process::id()).contains(&pid));
        child.kill().unwrap();
        while state(pid) != Some('Z') {
            std::thread::yield_now();
        }
        assert_eq!((start_ticks(pid), is_stopped(pid.cast_signed())), (None, None));
        assert!(cpu_time(pid.cast_signed()).is_some());
        child.wait().unwrap();
    }
}
