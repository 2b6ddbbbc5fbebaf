//! Locates executables on the host.

use std::env;
use std::path::PathBuf;

/// Finds an executable on the `PATH` or in the `sbin` directories.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&path).chain(["/usr/sbin".into(), "/sbin".into()]);
    dirs.map(|dir| dir.join(name)).find(|file| file.is_file())
}
