//! Enters the namespaces of a cluster that another driver owns.

use std::env;
use std::fs::File;
use std::io;
use std::process::{Child, ExitStatus};

use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Pid, geteuid};

use super::sandbox::wait_and_forward;

/// Enters the mount, network and pid namespaces of the rig with this `pid`. The pid namespace
/// applies only to future children. The caller must be single-threaded.
///
/// # Errors
/// Fails if the rig has exited or belongs to another user.
pub fn enter(pid: i32) -> io::Result<()> {
    let dir = env::current_dir();
    let mut kinds = vec![
        ("mnt", CloneFlags::CLONE_NEWNS),
        ("net", CloneFlags::CLONE_NEWNET),
        ("pid", CloneFlags::CLONE_NEWPID),
    ];
    if !geteuid().is_root() {
        // Enter the user namespace first, because it grants the privileges to enter the others.
        kinds.insert(0, ("user", CloneFlags::CLONE_NEWUSER));
    }
    // Open all namespaces before entering any. In the sandbox's `/proc`, the pid refers to a
    // different process.
    let open = |(name, flag)| File::open(format!("/proc/{pid}/ns/{name}")).map(|file| (file, flag));
    for (namespace, flag) in kinds.into_iter().map(open).collect::<io::Result<Vec<_>>>()? {
        setns(&namespace, flag)?;
    }
    // Entering a mount namespace resets the working directory, so restore it.
    dir.and_then(env::set_current_dir)
}

/// Enters the network namespace of the node that has this `pid` inside the sandbox. Call it after
/// [`enter`]. Fails if the node has exited.
pub fn enter_network(pid: i32) -> io::Result<()> {
    Ok(setns(File::open(format!("/proc/{pid}/ns/net"))?, CloneFlags::CLONE_NEWNET)?)
}

/// Waits for a child that shares this process's terminal, and forwards SIGTERM and SIGHUP to it.
pub fn accompany(child: &Child) -> io::Result<ExitStatus> {
    // The terminal sends these signals to both processes. Let the child handle them.
    let of_terminal: SigSet = [Signal::SIGINT, Signal::SIGQUIT].into_iter().collect();
    of_terminal.thread_block()?;
    let of_others: SigSet =
        [Signal::SIGTERM, Signal::SIGHUP, Signal::SIGCHLD].into_iter().collect();
    of_others.thread_block()?;
    wait_and_forward(Pid::from_raw(child.id().cast_signed()), &of_others)
}
