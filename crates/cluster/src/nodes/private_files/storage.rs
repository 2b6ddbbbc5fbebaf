//! A directory in memory that only the rig's user can enter, and that ends with the rig.
//!
//! In the sandbox it is a tmpfs that no other process sees, and that the kernel removes with the
//! mount namespace. A Docker engine cannot bind such a mount, so elsewhere it is in `/dev/shm`, and a
//! shell removes it once the rig has exited. If that shell is killed too, the next cluster does.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::fcntl::{Flock, FlockArg};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::geteuid;

use crate::shared::host::sandbox::is_inside;

const SHARED_MEMORY: &str = "/dev/shm";
const PREFIX: &str = "highwater-private-";
/// A subdirectory that marks the files of a cluster which outlives its rig.
const KEPT: &str = "kept";
/// Waits until the rig's end of the pipe closes.
const REMOVE_AT_END: &str = r#"trap '' HUP INT TERM; read -r _; rm -rf -- "$1""#;

pub(super) struct Storage {
    path: PathBuf,
    /// The shell, and the lock that keeps a sweep away. `None` for a mount.
    guard: Option<(Child, Flock<File>)>,
}

impl Storage {
    pub(super) fn create(cluster_dir: &Path) -> io::Result<Self> {
        if is_inside() {
            let path = cluster_dir.join(".private");
            fs::create_dir_all(&path)?;
            mount(Some("tmpfs"), &path, Some("tmpfs"), MsFlags::empty(), Some("mode=0700"))?;
            return Ok(Self { path, guard: None });
        }
        sweep(false);
        let mut builder = tempfile::Builder::new();
        builder.prefix(PREFIX).permissions(Permissions::from_mode(0o700));
        let dir = builder.tempdir_in(SHARED_MEMORY)?;
        let lock = lock(dir.path())?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", REMOVE_AT_END, "highwater"]).arg(dir.path()).current_dir("/");
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let guard = Some((shell.spawn()?, lock));
        Ok(Self { path: dir.keep(), guard })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn remove(self) -> io::Result<()> {
        let Some((mut shell, _lock)) = self.guard else {
            umount2(&self.path, MntFlags::MNT_DETACH)?;
            return fs::remove_dir(&self.path);
        };
        // This closes the pipe first.
        shell.wait().map(drop)
    }

    /// Leaves the directory to [`remove_private_files`], and returns it.
    pub(super) fn keep(self) -> io::Result<PathBuf> {
        if let Some((mut shell, _lock)) = self.guard {
            fs::create_dir(self.path.join(KEPT))?;
            shell.kill().and_then(|()| shell.wait())?;
        }
        Ok(self.path)
    }
}

fn lock(dir: &Path) -> io::Result<Flock<File>> {
    Ok(Flock::lock(File::open(dir)?, FlockArg::LockExclusiveNonblock).map_err(|it| it.1)?)
}

/// Removes the private files of this user's clusters that no running rig owns.
pub fn remove_private_files() {
    sweep(true);
}

/// Removes the directories that no rig has locked. An empty one may be about to be locked.
fn sweep(also_kept: bool) {
    for entry in fs::read_dir(SHARED_MEMORY).into_iter().flatten().flatten() {
        let path = entry.path();
        let is_ours = entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == geteuid().as_raw());
        if is_ours
            && fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_some())
            && let Ok(_lock) = lock(&path)
            && (also_kept || !path.join(KEPT).exists())
        {
            // Ignore the error: its shell may be removing it too.
            let _ = fs::remove_dir_all(path);
        }
    }
}
