//! Locates executables on the host.

use std::env;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};

/// Finds an executable on the `PATH` or in the `sbin` directories.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&path).chain(["/usr/sbin".into(), "/sbin".into()]);
    dirs.map(|dir| dir.join(name)).find(|file| file.is_file())
}

/// Returns true if a command that runs in `dir` can execute `program`, which is a path or a name on
/// the `PATH`.
pub fn is_executable(program: &str, dir: &Path) -> bool {
    let can_run = |file: PathBuf| file.is_file() && access(&file, AccessFlags::X_OK).is_ok();
    if program.contains('/') {
        return can_run(dir.join(program));
    }
    // The default of `execvp`.
    let path = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    env::split_paths(&path).any(|entry| can_run(dir.join(entry).join(program)))
}
