//! Spawns a node's process in its own namespaces, with a thread that waits for it to exit.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::sync::watch;

use super::isolation;
use crate::backend::Output;
use crate::mechanisms::file_calls::{FileCallWatcher, Watched, install_seccomp_filter};
use crate::nodes::auxiliary_launch::AuxiliaryLaunch;
use crate::nodes::node::{Launch, NodeSpec};
use crate::shared::host::netns::NetworkNamespace;
use crate::shared::host::proc_stat::{is_stopped, pids_in_namespace_of};

/// A spawned process, which may have exited. It is pid 1 of its namespace, so its descendants die
/// with it.
#[derive(Debug)]
pub(super) struct NodeProcess {
    /// Process id in the rig's pid namespace.
    pub(super) pid: i32,
    /// The exit code, once the process has exited.
    pub(super) exit: watch::Receiver<Option<i32>>,
    /// Set before the rig kills the process.
    killed: Arc<AtomicBool>,
}

impl NodeProcess {
    /// Spawns `launch` and appends its output to the node's `stdout.log`. If `file_calls` is given,
    /// it intercepts the process's file system calls.
    pub(super) fn start(
        namespace: &NetworkNamespace,
        node: &NodeSpec,
        launch: &Launch,
        file_calls: Option<&FileCallWatcher>,
    ) -> io::Result<Self> {
        for dir in [node.config_dir(), node.data_dir(), node.logs_dir()] {
            fs::create_dir_all(dir)?;
        }
        let log = OpenOptions::new().create(true).append(true).open(node.stdout_log())?;
        let streams = (log.try_clone()?, log);
        let (mut child, listener) = namespace.inside(|| {
            isolate()?;
            let mut command = command(node, launch);
            command.stdout(streams.0).stderr(streams.1);
            // The child inherits the seccomp filter. This thread exits after spawning it.
            let listener = file_calls.map(|_| install_seccomp_filter()).transpose()?;
            Ok((command.spawn()?, listener))
        })?;
        let pid = child.id().cast_signed();
        let killed = Arc::new(AtomicBool::new(false));
        if let Some((watcher, listener)) = file_calls.zip(listener) {
            let (dir, killed) = (node.dir.clone(), Arc::clone(&killed));
            watcher.watch(listener, Watched { pid, dir, killed })?;
        }
        let (sender, exit) = watch::channel(None);
        thread::Builder::new().name(format!("wait-{}", node.name)).spawn(move || {
            let code = child.wait().map_or(-1, code_of);
            let _ = sender.send(Some(code));
        })?;
        Ok(Self { pid, exit, killed })
    }

    /// Spawns a host command of an auxiliary node.
    pub(super) fn start_auxiliary(
        namespace: Arc<NetworkNamespace>,
        launch: AuxiliaryLaunch,
    ) -> io::Result<Self> {
        let ((report_pid, pid), (report_exit, exit)) = (mpsc::channel(), watch::channel(None));
        // The process dies with the thread that spawned it, so that thread also waits for it.
        thread::Builder::new().name("auxiliary".into()).spawn(move || {
            match namespace.inside_here(|| isolation::spawn(&launch)) {
                Ok(mut child) => {
                    let _ = report_pid.send(Ok(child.id().cast_signed()));
                    let _ = report_exit.send(Some(child.wait().map_or(-1, code_of)));
                }
                Err(error) => drop(report_pid.send(Err(error))),
            }
        })?;
        Ok(Self { pid: pid.recv().map_err(io::Error::other)??, exit, killed: Arc::default() })
    }

    /// Sends a signal to the node's main process.
    pub(super) fn signal(&self, signal: Signal) -> io::Result<()> {
        if signal == Signal::SIGKILL {
            self.killed.store(true, Ordering::Release);
        }
        Ok(kill(Pid::from_raw(self.pid), signal)?)
    }

    /// Returns true if the process was terminated by a SIGKILL that the rig did not send.
    pub(super) fn was_killed_by_others(&self) -> bool {
        *self.exit.borrow() == Some(128 + Signal::SIGKILL as i32)
            && !self.killed.load(Ordering::Acquire)
    }

    /// Sends a signal to every process of the node.
    pub(super) fn signal_all(&self, signal: Signal) -> io::Result<()> {
        for pid in pids_in_namespace_of(self.pid) {
            match kill(Pid::from_raw(pid), signal) {
                Ok(()) | Err(nix::errno::Errno::ESRCH) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Returns true if every process of the node is stopped.
    pub(super) fn is_stopped(&self) -> bool {
        pids_in_namespace_of(self.pid).into_iter().all(|pid| is_stopped(pid).unwrap_or(true))
    }
}

/// Runs `launch` to completion in the node's network namespace. Returns its output, or `None` on
/// timeout.
pub(super) fn run_to_end(
    namespace: &NetworkNamespace,
    node: &NodeSpec,
    launch: &Launch,
    deadline: Duration,
) -> io::Result<Option<Output>> {
    fs::create_dir_all(&node.dir)?;
    let child = namespace.inside(|| {
        isolate()?;
        command(node, launch).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    })?;
    let pid = Pid::from_raw(child.id().cast_signed());
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new().name(format!("exec-{}", node.name)).spawn(move || {
        let _ = sender.send(child.wait_with_output());
    })?;
    let Ok(output) = receiver.recv_timeout(deadline) else {
        kill(pid, Signal::SIGKILL)?;
        return Ok(None);
    };
    output.map(|output| {
        Some(Output {
            code: code_of(output.status),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    })
}

/// Makes this thread's next child pid 1 of a new pid namespace, in a new mount namespace.
fn isolate() -> io::Result<()> {
    Ok(unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID)?)
}

fn command(node: &NodeSpec, launch: &Launch) -> Command {
    let mut argv = launch.argv.iter();
    let mut command = Command::new(argv.next().map_or("", String::as_str));
    command.args(argv).env_clear().envs(&launch.env).current_dir(&node.dir).stdin(Stdio::null());
    if let Some(path) = std::env::var_os("PATH") {
        command.env("PATH", path);
    }
    command
}

fn code_of(status: ExitStatus) -> i32 {
    status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(-1)
}
