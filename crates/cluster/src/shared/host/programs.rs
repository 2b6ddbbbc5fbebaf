//! Locates executables on the host.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use which::which_in;

/// Finds an executable on the `PATH` or in the `sbin` directories.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let mut path = search_path();
    path.push(":/usr/sbin:/sbin");
    which_in(name, Some(path), ".").ok()
}

/// Returns true if a command that runs in `dir` can execute `program`, which is a path or a name on
/// the `PATH`.
pub fn is_executable(program: &str, dir: &Path) -> bool {
    which_in(program, Some(search_path()), dir).is_ok()
}

/// Returns the `PATH`, or the default of `execvp`.
fn search_path() -> OsString {
    env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into())
}
