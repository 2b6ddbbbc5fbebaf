//! Decides whether a node's data survives the exit of its container.
//!
//! A directory gets into memory in many ways: a `tmpfs` mount, a volume of that type, `/dev/shm`, or
//! a link to any of those. The kernel therefore resolves it as the node's process would, and names
//! its file system.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::statfs::{FsType, HUGETLBFS_MAGIC, TMPFS_MAGIC, fstatfs};

const MAX_CONFIG_BYTES: u64 = 1 << 20;
/// The last is `RAMFS_MAGIC`.
const IN_MEMORY: [FsType; 3] = [TMPFS_MAGIC, HUGETLBFS_MAGIC, FsType(0x8584_58f6)];

/// Returns a handle to what process `pid` finds at `path`.
pub(super) fn resolve(pid: u32, path: &Path) -> io::Result<OwnedFd> {
    let root = File::open(format!("/proc/{pid}/root"))?;
    let path = fs::read_link(format!("/proc/{pid}/cwd"))?.join(path);
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC);
    Ok(openat2(&root, &path, how.resolve(ResolveFlag::RESOLVE_IN_ROOT))?)
}

/// Returns the contents of what process `pid` finds at `path`, if that is a regular file of a config's size.
pub(super) fn read_small(pid: u32, path: &Path) -> Option<Vec<u8>> {
    let opened = resolve(pid, path).ok()?;
    let found = format!("/proc/self/fd/{}", opened.as_raw_fd());
    fs::metadata(&found).ok().filter(|it| it.is_file() && it.len() <= MAX_CONFIG_BYTES)?;
    fs::read(found).ok()
}

/// Returns `dir`, or an entry of it, if process `pid` finds that in memory.
pub(super) fn in_memory(pid: u32, dir: &str) -> io::Result<Option<PathBuf>> {
    let (dir, open) = (PathBuf::from(dir), |path: &Path| resolve(pid, path));
    let is_in_memory =
        |file: &OwnedFd| fstatfs(file).map(|it| IN_MEMORY.contains(&it.filesystem_type()));
    let opened = open(&dir)?;
    if is_in_memory(&opened)? {
        return Ok(Some(dir));
    }
    for entry in fs::read_dir(format!("/proc/self/fd/{}", opened.as_raw_fd()))? {
        let path = dir.join(entry?.file_name());
        match open(&path) {
            Ok(file) if is_in_memory(&file)? => return Ok(Some(path)),
            // The node may have deleted it since.
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn directory_is_found_in_memory_behind_any_link() {
        let find = |dir: &Path| in_memory(std::process::id(), dir.to_str().unwrap());
        // The temporary directory may be in memory itself.
        let dir = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let (dir, link) = (dir.path(), dir.path().join("orders-0"));
        assert_eq!(find(dir).unwrap(), None);
        assert!(find(&link).is_err());
        symlink("/dev/shm", &link).unwrap();
        assert_eq!(find(&link).unwrap(), Some(link.clone()));
        assert_eq!(find(dir).unwrap(), Some(link));
    }
}
