//! Gives a copy its own version of each path that the original can write to.
//!
//! A mounted directory may have configs, data or both. Its files are copied with their owners and
//! modes, but a directory with the data of a broker or of ZooKeeper starts empty.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::{MetadataExt as _, lchown, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

const MAX_BYTES: u64 = 256 << 20;
const MAX_FILES: u64 = 20_000;
/// The depth to which a mounted directory is searched for configs and scripts.
const CONFIG_DEPTH: usize = 2;
const CONFIG_EXTENSIONS: [&str; 4] = ["properties", "sh", "conf", "env"];

fn is_data(dir: &Path) -> bool {
    dir.join("meta.properties").exists() || dir.ends_with("version-2")
}

/// Copies `sources` into `private`, and returns the copy of each. One that is in another stays there.
pub(super) fn copy_all(
    sources: &BTreeSet<PathBuf>,
    private: &Path,
) -> io::Result<BTreeMap<PathBuf, PathBuf>> {
    let mut copies = BTreeMap::<PathBuf, PathBuf>::new();
    for (number, source) in sources.iter().enumerate() {
        let inside = copies.iter().find_map(|(outer, copy)| {
            // A link may lead out of the copy.
            let path = copy.join(source.strip_prefix(outer).ok()?).canonicalize().ok()?;
            path.starts_with(private.canonicalize().ok()?).then_some(path)
        });
        let target = private.join(number.to_string());
        let result = match source.canonicalize() {
            _ if inside.is_some() => Ok(()),
            Ok(real) => copy(&real, &target, &mut [MAX_BYTES, MAX_FILES]),
            Err(error) if error.kind() == io::ErrorKind::NotFound => fs::create_dir(&target),
            Err(error) => Err(error),
        };
        result.map_err(|error| io::Error::other(format!("{}: {error}", source.display())))?;
        copies.insert(source.clone(), inside.unwrap_or(target));
    }
    Ok(copies)
}

/// `left` has the bytes and the files that may still be copied.
fn copy(from: &Path, to: &Path, left: &mut [u64; 2]) -> io::Result<()> {
    let metadata = match from.symlink_metadata() {
        // The original may be running.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    let after = left[0].checked_sub(metadata.len()).zip(left[1].checked_sub(1));
    *left = <[u64; 2]>::from(after.ok_or_else(|| {
        io::Error::other(format!(
            "it has more than {} MiB or {MAX_FILES} files; mount it read-only",
            MAX_BYTES >> 20
        ))
    })?);
    if metadata.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if metadata.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)?.take(if is_data(from) { 0 } else { usize::MAX }) {
            let entry = entry?;
            copy(&entry.path(), &to.join(entry.file_name()), left)?;
        }
        fs::set_permissions(to, metadata.permissions())?;
    } else if metadata.is_file() {
        fs::copy(from, to)?;
    } else {
        return Ok(());
    }
    lchown(to, Some(metadata.uid()), Some(metadata.gid()))
}

/// Returns the files at or below the mounted `path` that can configure a node, in order.
pub(super) fn config_files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() { vec![path.to_owned()] } else { configs_in(path, CONFIG_DEPTH) }
}

fn configs_in(dir: &Path, depth: usize) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
    let entries: BTreeSet<_> = entries.filter(|_| depth > 0 && !is_data(dir)).collect();
    let is_config = |path: &Path| {
        let is_script = path.metadata().is_ok_and(|it| it.mode() & 0o100 != 0);
        let extension = path.extension();
        extension.map_or(is_script, |it| CONFIG_EXTENSIONS.iter().any(|known| it == *known))
    };
    let of_entry = |path: PathBuf| match path {
        _ if path.is_dir() => configs_in(&path, depth - 1),
        _ if path.is_file() && is_config(&path) => vec![path],
        _ => Vec::new(),
    };
    entries.into_iter().flat_map(of_entry).collect()
}
