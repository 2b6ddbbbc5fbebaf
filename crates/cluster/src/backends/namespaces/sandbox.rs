//! Re-executes the rig in its own namespaces.
//!
//! The outer process creates the namespaces, spawns the same executable as pid 1 of the new pid
//! namespace, forwards signals and waits. The inner process does the work. If the outer process
//! dies, the inner one is killed. If the inner one dies, the kernel kills everything in its pid
//! namespace.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getegid, geteuid};

use crate::backend::BackendError;
use crate::mechanisms::netlink;
use crate::shared::host::packets::Dropped;
use crate::shared::host::proc_stat::start_ticks;
use crate::shared::host::sandbox::MARK;
pub use crate::shared::host::sandbox::is_inside;

/// Environment variable that marks a process which only tests for namespace support.
const TRIAL: &str = "HIGHWATER_SANDBOX_TRIAL";
/// Environment variable with the outer process's start time, in clock ticks since boot. Set
/// together with [`MARK`].
const MARK_TICKS: &str = "HIGHWATER_SANDBOX_TICKS";

/// Returns the host pid of the outer process, if called in the inner one.
pub fn outer_pid() -> Option<i32> {
    env::var(MARK).ok()?.parse().ok()
}

/// Returns the outer process's start time in clock ticks since boot (field 22 of `/proc/PID/stat`).
pub fn outer_start_ticks() -> Option<u64> {
    env::var(MARK_TICKS).ok()?.parse().ok()
}

/// Returns PATH plus the `sbin` directories, which unprivileged users often lack.
pub fn search_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut dirs: Vec<PathBuf> = env::split_paths(&path).collect();
    for system in ["/usr/local/sbin", "/usr/sbin", "/sbin"].map(PathBuf::from) {
        if !dirs.contains(&system) {
            dirs.push(system);
        }
    }
    env::join_paths(dirs).unwrap_or(path)
}

/// Re-executes this program with the same arguments in new namespaces and returns its exit status.
/// The caller must be single-threaded.
///
/// # Errors
/// Returns [`BackendError::Unsupported`] with a remedy if the kernel does not permit namespaces.
pub fn run_inside() -> Result<ExitStatus, BackendError> {
    let is_root = geteuid().is_root();
    // If this is the only process in its mount namespace, leaving it detaches the executable's
    // mount, and `/proc/self/exe` no longer has the full path.
    let program =
        env::current_exe().map_err(|error| failed("locate the current executable", &error))?;
    unshare_all().map_err(|reason| unsupported(reason, &remedy(is_root)))?;
    let signals = forwarded_signals();
    signals.thread_block().map_err(|error| failed("block signals", &error))?;
    // This process keeps the write end open, so EOF on stdin tells the inner process that the outer
    // one has exited.
    let (lifeline, held) = io::pipe().map_err(|error| failed("create a pipe", &error))?;
    let child = Command::new(program)
        .args(env::args_os().skip(1))
        .env(MARK, std::process::id().to_string())
        .env(MARK_TICKS, start_ticks(std::process::id()).unwrap_or_default().to_string())
        .env("PATH", search_path())
        .stdin(Stdio::from(lifeline))
        // Use a separate process group so that Ctrl-C is delivered only once, forwarded by the
        // outer process.
        .process_group(0)
        .spawn()
        .map_err(|error| failed("start the rig inside its namespaces", &error))?;
    let status = wait_and_forward(Pid::from_raw(child.id().cast_signed()), &signals);
    drop(held);
    status.map_err(|error| failed("wait for the rig inside its namespaces", &error))
}

/// Initializes the inner process. Call it at startup, before spawning threads.
///
/// # Errors
/// Fails if `/proc` cannot be mounted or the loopback interface cannot be brought up.
pub fn settle_inside() -> Result<(), BackendError> {
    // Clear the signal mask inherited from the outer process.
    SigSet::all().thread_unblock().map_err(|error| failed("unblock signals", &error))?;
    prctl::set_pdeathsig(Signal::SIGKILL)
        .map_err(|error| failed("set the parent-death signal", &error))?;
    thread::Builder::new()
        .name("lifeline".into())
        .spawn(|| {
            // Block until the outer process exits and so closes stdin. This also covers an exit
            // before `set_pdeathsig` was called.
            let _ = io::stdin().lock().read_to_end(&mut Vec::new());
            std::process::exit(70);
        })
        .map_err(|error| failed("start a thread", &error))?;
    mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), None::<&str>).map_err(
        |error| unsupported(
            format!("a fresh /proc could not be mounted ({error})"),
            "Inside a container, run it with unmasked /proc (docker run --security-opt systempaths=unconfined), or use --backend docker",
        ),
    )?;
    netlink::set_link_up("lo").map_err(|error| failed("bring up the loopback interface", &error))
}

/// Checks that this host supports namespaces, link configuration and packet filters. The check runs
/// in a child process, because a process cannot leave a user namespace.
///
/// # Errors
/// [`BackendError::Unsupported`] with the reason and the remedy.
pub fn probe() -> Result<(), BackendError> {
    let program =
        env::current_exe().map_err(|error| failed("locate the current executable", &error))?;
    let mut trial = Command::new(program);
    let output = trial.env(TRIAL, "1").stdin(Stdio::null()).output();
    let output = output.map_err(|error| failed("test for namespace support", &error))?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(unsupported(stderr.trim().to_owned(), &remedy(geteuid().is_root())))
}

/// Runs the support check if [`probe`] spawned this process, and returns `None` otherwise. Call it
/// at the start of `main`, and exit with the result if there is one.
pub fn trial() -> Option<Result<(), String>> {
    env::var_os(TRIAL)?;
    Some(unshare_all().and_then(|()| {
        let tried =
            netlink::set_link_up("lo").and_then(|()| netlink::drop_packets(&Dropped::default()));
        tried.map_err(|error| format!("cannot install packet filters: {error}"))
    }))
}

/// Creates new mount, network and pid namespaces. Also creates a user namespace if the process
/// lacks the privileges, as root in a container may.
fn unshare_all() -> Result<(), String> {
    let (uid, gid) = (geteuid(), getegid());
    let flags = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWPID;
    let denied = |error: Errno| format!("cannot create namespaces ({error})");
    let done = if uid.is_root() { unshare(flags) } else { Err(Errno::EPERM) };
    if done == Err(Errno::EPERM) {
        unshare(flags | CloneFlags::CLONE_NEWUSER).map_err(denied)?;
        let maps = [
            ("/proc/self/setgroups", "deny".to_owned()),
            ("/proc/self/uid_map", format!("0 {uid} 1")),
            ("/proc/self/gid_map", format!("0 {gid} 1")),
        ];
        for (file, text) in maps {
            fs::write(file, text).map_err(|error| format!("cannot write {file}: {error}"))?;
        }
    } else {
        done.map_err(denied)?;
    }
    // Keep mounts from propagating to the host.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .map_err(|error| format!("mounts cannot be made private ({error})"))
}

fn forwarded_signals() -> SigSet {
    [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT, Signal::SIGCHLD]
        .into_iter()
        .collect()
}

/// Waits for `child` to exit while forwarding `signals` to it. The signals must be blocked and
/// include SIGCHLD.
pub(super) fn wait_and_forward(child: Pid, signals: &SigSet) -> io::Result<ExitStatus> {
    loop {
        match waitpid(child, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(_, code)) => return Ok(ExitStatus::from_raw(code << 8)),
            Ok(WaitStatus::Signaled(_, signal, _)) => {
                return Ok(ExitStatus::from_raw(signal as i32));
            }
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
        match signals.wait()? {
            Signal::SIGCHLD => {}
            // Ignore an error: if the child has just exited, the next iteration reaps it.
            other => drop(kill(child, other)),
        }
    }
}

/// Returns advice on how to enable namespaces, and on what works without them.
fn remedy(is_root: bool) -> String {
    /// Sysctls that restrict user namespaces, as (name, blocking value, working value).
    const SETTINGS: [(&str, &str, &str); 3] = [
        ("kernel.unprivileged_userns_clone", "0", "1"),
        ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
        ("user.max_user_namespaces", "0", "10000"),
    ];
    let forbids = |(name, bad, _): &&(&str, &str, &str)| {
        let file = format!("/proc/sys/{}", name.replace('.', "/"));
        fs::read_to_string(file).is_ok_and(|value| value.trim() == *bad)
    };
    let allow = match SETTINGS.iter().find(forbids) {
        Some((name, bad, good)) if !is_root => {
            format!("{name} is {bad}. Run `sudo sysctl -w {name}={good}`, or run Highwater as root")
        }
        _ if is_root => {
            "Inside a container, run it with --privileged, or with --cap-add SYS_ADMIN \
             --cap-add NET_ADMIN --security-opt systempaths=unconfined \
             --security-opt apparmor=unconfined"
                .to_owned()
        }
        _ => "Allow user namespaces for this user, or run this as root".to_owned(),
    };
    format!(
        "{allow}. Alternatively, use --backend docker as root. The commands `check`, `runs` and \
         `show` need no backend"
    )
}

fn unsupported(reason: String, remedy: &str) -> BackendError {
    BackendError::Unsupported { backend: "namespaces", reason, remedy: remedy.to_owned() }
}

fn failed(context: &str, error: &dyn std::error::Error) -> BackendError {
    BackendError::Failed { context: format!("cannot {context}"), reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    #[test]
    fn remedy_for_a_container_lifts_the_apparmor_profile_that_denies_mounts() {
        assert!(super::remedy(true).contains("--security-opt apparmor=unconfined"));
    }
}
