//! The supervisor thread that handles a node's intercepted calls and injects faults.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::sync::oneshot;
use tracing::debug;

use super::stopped::{BlockedCall, next};
use super::torn::{Synced, tear};
use super::{AtCall, AwaitedCalls, CallMet, CallSeen, FileCall, Side, kind_of};
use crate::mechanisms::trace::{self, Traced};
use crate::shared::host::proc_stat::{is_stopped, is_thread_stopped};

/// Maximum wait for a call, such as an fsync on a slow disk, to complete before a crash that is
/// meant to follow it.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum wait for SIGSTOP to take effect.
const SIGSTOP_TIMEOUT: Duration = Duration::from_millis(500);

/// A node's call counters and armed fault, which persist across restarts.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileCallWatcher(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    seen: BTreeMap<(FileCall, String), Counts>,
    armed: Option<Armed>,
}

/// The number of calls of one kind, and of faults injected at them.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    seen: u64,
    injected: u64,
}

/// A fault to inject at the first matching call, and the channel for its result.
#[derive(Debug)]
struct Armed {
    calls: AwaitedCalls,
    then: AtCall,
    report: oneshot::Sender<Result<CallMet, String>>,
}

/// A handle to an armed fault. Dropping it disarms the fault, because a node killed after all
/// faults were healed would be reported as an unexpected crash.
#[derive(Debug)]
pub(crate) struct ArmedHandle {
    watcher: FileCallWatcher,
    met: oneshot::Receiver<Result<CallMet, String>>,
}

impl ArmedHandle {
    /// Waits for the fault to fire and returns the triggering call, or `None` if the watcher has
    /// exited.
    pub(crate) async fn met(&mut self) -> Option<Result<CallMet, String>> {
        (&mut self.met).await.ok()
    }
}

impl Drop for ArmedHandle {
    fn drop(&mut self) {
        self.met.close();
        self.watcher.state().armed.take_if(|armed| armed.report.is_closed());
    }
}

/// A node process whose calls are intercepted.
#[derive(Clone, Debug)]
pub(crate) struct Watched {
    /// Process id in the rig's pid namespace.
    pub(crate) pid: i32,
    /// The node's directory. Calls on files outside it are ignored.
    pub(crate) dir: PathBuf,
    /// Set before the rig kills the process.
    pub(crate) killed: Arc<AtomicBool>,
}

impl Watched {
    /// Returns the path at which the rig can access the call's file, if it is in the node's
    /// directory.
    fn path_of(&self, stopped: &BlockedCall) -> Option<PathBuf> {
        let inside = stopped.path.strip_prefix("/").ok()?;
        let is_own = stopped.path.starts_with(&self.dir);
        is_own.then(|| Path::new("/proc").join(self.pid.to_string()).join("root").join(inside))
    }
}

impl FileCallWatcher {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Spawns a thread that handles notifications from `listener` until the process exits.
    pub(crate) fn watch(&self, listener: OwnedFd, process: Watched) -> io::Result<()> {
        let watcher = self.clone();
        let run = move || {
            if let Err(error) = watcher.run(&Arc::new(listener), &process) {
                debug!(pid = process.pid, %error, "stopped intercepting file system calls");
            }
        };
        thread::Builder::new().name("file-calls".to_owned()).spawn(run).map(drop)
    }

    fn run(&self, listener: &Arc<OwnedFd>, process: &Watched) -> io::Result<()> {
        let pid = Pid::from_raw(process.pid);
        let mut synced = Synced::default();
        loop {
            let stopped = match next(listener) {
                Ok(Some(stopped)) => stopped,
                Ok(None) => continue,
                Err(error) if is_gone(&error) && kill(pid, None).is_ok() => continue,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            let before =
                process.path_of(&stopped).and_then(|path| synced.before(stopped.call, &path));
            match self.decide(listener, process, (stopped, before)) {
                Err(error) if !is_gone(&error) => return Err(error),
                _ => {}
            }
        }
    }

    /// Injects the armed fault if the call matches, and otherwise lets it execute. For a sync,
    /// `synced` is the file's length at the previous sync, if known.
    fn decide(
        &self,
        listener: &Arc<OwnedFd>,
        process: &Watched,
        (stopped, synced): (BlockedCall, Option<u64>),
    ) -> io::Result<()> {
        match self.met(&stopped, &process.dir, synced.is_some()) {
            Some(armed) => self.inject(listener, process, (stopped, synced), armed),
            None => stopped.proceed(listener),
        }
    }

    /// Injects the armed fault at a blocked call.
    fn inject(
        &self,
        listener: &Arc<OwnedFd>,
        process: &Watched,
        (stopped, synced): (BlockedCall, Option<u64>),
        Armed { then, report, .. }: Armed,
    ) -> io::Result<()> {
        let path = stopped.path.to_string_lossy().into_owned();
        let mut outcome = Ok(CallMet { call: stopped.call, path });
        let is_done = match &then {
            AtCall::Kill(side) | AtCall::CutPower(side, _) => {
                pass(listener, process, &stopped, *side)?
            }
            AtCall::Fail(_) | AtCall::Delay(_) | AtCall::BeginDelay(_) => false,
        };
        if report.is_closed() {
            return if is_done {
                signal(process, Signal::SIGCONT)
            } else {
                stopped.proceed(listener)
            };
        }
        match then {
            AtCall::Kill(_) => end(process)?,
            AtCall::CutPower(side, cut) => {
                // Stop all threads first, so that none runs after the file system shuts down.
                // `Cluster::power_off` explains why.
                stop(process)?;
                if let (Side::During, Some(path), Some(synced)) =
                    (side, process.path_of(&stopped), synced)
                {
                    tear(&path, synced)?;
                }
                // Kill the node even if the shutdown fails, so that it does not stay blocked.
                if let Err(why) = (cut.0)() {
                    outcome = Err(why);
                }
                end(process)?;
            }
            AtCall::Fail(error) => stopped.fail(listener, error.number())?,
            AtCall::Delay(delay) => {
                return self.delay(listener, process, (stopped, delay), move |done| {
                    let outcome = done.and(outcome);
                    let _ = report.send(outcome);
                });
            }
            AtCall::BeginDelay(delay) => {
                self.delay(listener, process, (stopped, delay), drop)?;
            }
        }
        let _ = report.send(outcome);
        Ok(())
    }

    /// Releases the call after `delay` and reports the result, without blocking the node's other
    /// threads.
    ///
    /// If the file is renamed in the meantime, the call is matched again under its new name.
    fn delay(
        &self,
        listener: &Arc<OwnedFd>,
        process: &Watched,
        (stopped, delay): (BlockedCall, Duration),
        report: impl FnOnce(Result<(), String>) + Send + 'static,
    ) -> io::Result<()> {
        let (watcher, listener, process) = (self.clone(), Arc::clone(listener), process.clone());
        let later =
            move || {
                thread::sleep(delay);
                let done = match stopped.renamed() {
                    Some(renamed) => watcher.decide(&listener, &process, (renamed, None)),
                    None => stopped.proceed(&listener),
                };
                report(done.map_err(|error| {
                    format!("the calling thread exited during the delay: {error}")
                }));
            };
        thread::Builder::new().name("late-call".to_owned()).spawn(later).map(drop)
    }

    /// Counts a call in the node's directory, and takes the armed fault if it matches. `may_tear`
    /// is true for a sync whose unsynced range is known.
    fn met(&self, stopped: &BlockedCall, dir: &Path, may_tear: bool) -> Option<Armed> {
        if !stopped.path.starts_with(dir) {
            return None;
        }
        trace::record(|| Some(Traced::FileCall { call: stopped.call, path: stopped.path.clone() }));
        let path = stopped.path.to_string_lossy();
        let mut state = self.state();
        let kind = (stopped.call, kind_of(&path));
        let armed = state.armed.take_if(|armed| {
            (may_tear || !armed.then.tears()) && armed.calls.is_triggered_by(&kind, &path)
        });
        let times = state.seen.entry(kind).or_default();
        times.seen += 1;
        times.injected += u64::from(armed.is_some());
        armed
    }

    /// Arms `then` for the next call that matches `calls`, until the returned handle is dropped.
    /// Replaces any armed fault.
    pub(crate) fn arm(&self, calls: AwaitedCalls, then: AtCall) -> ArmedHandle {
        let (report, met) = oneshot::channel();
        self.state().armed = Some(Armed { calls, then, report });
        ArmedHandle { watcher: self.clone(), met }
    }

    /// Returns the call counters by kind of file.
    pub(crate) fn seen(&self) -> Vec<CallSeen> {
        let state = self.state();
        let seen = state.seen.iter();
        seen.map(|((call, file), times)| CallSeen {
            call: *call,
            file: file.clone(),
            times: times.seen,
            struck: times.injected,
        })
        .collect()
    }
}

/// Returns true if the error means that the calling thread has died.
fn is_gone(error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::ENOENT as i32)
}

/// For `Side::After`, lets the call execute, stops the node and returns true. Otherwise returns
/// false.
///
/// There is no direct way to observe whether a released thread has executed its call. SIGSTOP takes
/// effect only when the thread returns to user space, so the call is complete once the thread has
/// stopped.
fn pass(
    listener: &OwnedFd,
    process: &Watched,
    stopped: &BlockedCall,
    side: Side,
) -> io::Result<bool> {
    let is_done = side == Side::After;
    if is_done {
        stopped.proceed(listener)?;
        stop_until(process, CALL_TIMEOUT, || is_thread_stopped(stopped.thread))?;
    }
    Ok(is_done)
}

/// Stops every thread of the process.
fn stop(process: &Watched) -> io::Result<()> {
    stop_until(process, SIGSTOP_TIMEOUT, || is_stopped(process.pid) != Some(false))
}

/// Sends SIGSTOP and waits up to `limit` for it to take effect.
fn stop_until(
    process: &Watched,
    limit: Duration,
    has_stopped: impl Fn() -> bool,
) -> io::Result<()> {
    signal(process, Signal::SIGSTOP)?;
    let started_at = Instant::now();
    while !has_stopped() && started_at.elapsed() < limit {
        thread::yield_now();
    }
    Ok(())
}

fn end(process: &Watched) -> io::Result<()> {
    process.killed.store(true, Ordering::Release);
    signal(process, Signal::SIGKILL)
}

fn signal(process: &Watched, signal: Signal) -> io::Result<()> {
    Ok(kill(Pid::from_raw(process.pid), signal)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arm(watcher: &FileCallWatcher) -> ArmedHandle {
        watcher.arm(AwaitedCalls::After(0), AtCall::Kill(Side::Before))
    }

    #[test]
    fn dropping_handle_disarms_only_its_own_fault() {
        let watcher = FileCallWatcher::default();
        let older = arm(&watcher);
        let newer = arm(&watcher);
        drop(older);
        assert!(watcher.state().armed.is_some(), "the newer fault stays armed");
        drop(newer);
        assert!(watcher.state().armed.is_none());
    }
}
