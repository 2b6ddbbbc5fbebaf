//! Spawns a host command of an auxiliary node in namespaces of its own.
//!
//! Unlike a broker, a user's program may read `/proc` or use shared memory. It therefore also gets
//! its own `/proc`, `/dev/shm` and IPC namespace, which the kernel removes with its last process.
//!
//! Servers such as `postgres` refuse to run as root, and the sandbox may have no other user. A
//! service therefore runs in a nested user namespace, in which the rig's user is `nobody`.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::{Gid, Uid, getegid, geteuid, setgid, setgroups, setuid, write};

use crate::nodes::auxiliary_launch::AuxiliaryLaunch;

/// The environment variable that passes a campaign's pid to its runs. A `highwater` that inherited it
/// from a run would find that its parent is another process, and exit.
pub const PARENT: &str = "HIGHWATER_PARENT";
/// A user that every `/etc/passwd` lists. `initdb` fails for one that it cannot look up.
const NOBODY: u32 = 65534;
const SHARED_MEMORY: &str = "/dev/shm";
const NOTHING: Option<&str> = None;

/// The user that a process runs as.
enum User {
    Driver,
    /// The rig's user under another ID, with these lines of `uid_map` and `gid_map`.
    Mapped(String, String),
    Other(Uid, Gid),
}

/// Spawns `launch` as pid 1 of a new pid namespace. The calling thread enters new namespaces for
/// good, and the process is killed when that thread exits.
pub(super) fn spawn(launch: &AuxiliaryLaunch) -> io::Result<Child> {
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWIPC)?;
    // A slave receives the unmounts of the brokers' disks, and propagates nothing to the host.
    mount(NOTHING, "/", NOTHING, MsFlags::MS_REC | MsFlags::MS_SLAVE, NOTHING)?;
    if !directories(launch).any(|dir| dir.starts_with(SHARED_MEMORY)) {
        // Ignore the error: the host may have no such directory.
        let _ = mount(Some("tmpfs"), SHARED_MEMORY, Some("tmpfs"), MsFlags::empty(), NOTHING);
    }
    let user = user_for(launch)?;
    let [stdout, stderr] =
        launch.logs.each_ref().map(|log| OpenOptions::new().append(true).open(log));
    let argv = launch.under_init(&launch.argv);
    let mut command = Command::new(&argv[0]);
    command.args(&argv[1..]).env_remove(PARENT).envs(launch.environment());
    command.current_dir(&launch.work_dir);
    // With its own process group, the process does not receive the terminal's Ctrl-C.
    command.stdin(Stdio::null()).stdout(stdout?).stderr(stderr?).process_group(0);
    #[expect(unsafe_code, reason = "only the child can mount its /proc or change its user")]
    // SAFETY: `settle` only makes system calls. It does not allocate or take a lock.
    unsafe {
        command.pre_exec(move || Ok(settle(&user)?));
    }
    command.spawn()
}

fn directories(launch: &AuxiliaryLaunch) -> impl Iterator<Item = &Path> {
    launch.writable.iter().chain(&launch.read_only).map(AsRef::as_ref)
}

/// Chooses the user, and gives it the node's directories.
fn user_for(launch: &AuxiliaryLaunch) -> io::Result<User> {
    if !launch.drops_root {
        return Ok(User::Driver);
    }
    // Under sudo the files may be in a private home directory, which root could no longer enter
    // from a nested user namespace. Its owner can.
    let ancestors = directories(launch).flat_map(|dir| dir.ancestors().skip(1));
    let mut ancestors = ancestors.filter_map(|dir| fs::metadata(dir).ok());
    let private =
        ancestors.find(|dir| dir.mode() & 0o001 == 0 && ![0, NOBODY].contains(&dir.uid()));
    let Some(owner) = private else {
        let map = |id: u32| format!("{NOBODY} {id} 1");
        return Ok(User::Mapped(map(geteuid().as_raw()), map(getegid().as_raw())));
    };
    for dir in launch.writable.iter().chain(&launch.private_dir) {
        chown(dir, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(User::Other(owner.uid().into(), owner.gid().into()))
}

/// Runs in the child, between `fork` and `exec`.
fn settle(user: &User) -> nix::Result<()> {
    // Ignore the error: the kernel denies this if parts of the rig's `/proc` are masked, and few
    // programs notice the rig's pids there.
    let _ = mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), NOTHING);
    match user {
        User::Mapped(uids, gids) if unshare(CloneFlags::CLONE_NEWUSER).is_ok() => {
            for (path, text) in [
                ("/proc/self/setgroups", "deny"),
                ("/proc/self/uid_map", uids.as_str()),
                ("/proc/self/gid_map", gids.as_str()),
            ] {
                write(open(path, OFlag::O_WRONLY, Mode::empty())?, text.as_bytes())?;
            }
        }
        // A host may forbid user namespaces. A service that rejects root then says so in its log.
        User::Mapped(..) | User::Driver => {}
        User::Other(uid, gid) => {
            setgroups(&[])?;
            setgid(*gid)?;
            setuid(*uid)?;
        }
    }
    // A change of user resets this. With Docker, no sandbox ends the process of a killed rig.
    set_pdeathsig(Signal::SIGKILL)
}
