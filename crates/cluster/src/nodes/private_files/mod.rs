//! Keeps the config files and logs of a cluster with credentials out of the results.
//!
//! A node needs the real values, and may print them. If a cluster has any credential, the `config`
//! and `logs` directories of all its nodes are therefore in a private directory in memory
//! ([`storage`]). A thread copies them into the results, with the credentials masked ([`copies`]).
//! No file in the results ever has the value, so nothing must be erased when the rig is killed.
//!
//! Code that decides something from a log reads the original, so that masking changes no verdict.
//! Code that records or prints a part of it passes that through [`hide_secrets`].
//!
//! A node is only a path to most code, so the clusters are registered by their directories.

mod copies;
pub(crate) mod mask;
pub(crate) mod storage;

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io, thread};

use self::copies::Copies;
use self::mask::Mask;
use self::storage::Storage;

const COPY_INTERVAL: Duration = Duration::from_millis(100);

/// The clusters with credentials, by the directory that contains their nodes.
static CLUSTERS: Mutex<BTreeMap<PathBuf, Arc<PrivateFiles>>> = Mutex::new(BTreeMap::new());

struct PrivateFiles {
    /// Outlives the files, because a reader may still have a log open.
    mask: Mask,
    open: Mutex<Option<(Storage, Copies)>>,
    /// The directory while it exists. It has its own lock, so that no caller waits for a copy.
    root: Mutex<Option<PathBuf>>,
}

impl PrivateFiles {
    /// Returns false once the files have been closed.
    fn copy(&self) -> bool {
        let mut open = lock(&self.open);
        // After an error, the next copy continues. `close` reports one that lasts.
        open.as_mut().map(|(_, copies)| copies.update(&self.mask, false)).is_some()
    }

    fn close(&self) -> Option<(Storage, io::Result<()>)> {
        let (storage, mut copies) = lock(&self.open).take()?;
        *lock(&self.root) = None;
        Some((storage, copies.update(&self.mask, true)))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn of_node(node_dir: &Path) -> Option<Arc<PrivateFiles>> {
    lock(&CLUSTERS).get(node_dir.parent()?).cloned()
}

/// Makes the files of the nodes in `cluster_dir` private, unless `mask` is empty.
pub(crate) fn open<'a>(
    cluster_dir: &Path,
    brokers: impl IntoIterator<Item = &'a Path>,
    mask: Mask,
) -> io::Result<()> {
    if mask.is_empty() {
        return Ok(());
    }
    let storage = Storage::create(cluster_dir)?;
    for dir in brokers {
        // A wrapper script finds the data from the path of the config file.
        let private = storage.path().join(dir.file_name().unwrap_or_default());
        fs::create_dir_all(&private)?;
        symlink(dir.join("data"), private.join("data"))?;
    }
    let copies = Copies::new(storage.path(), cluster_dir);
    let root = Mutex::new(Some(storage.path().to_owned()));
    let files = Arc::new(PrivateFiles { mask, open: Mutex::new(Some((storage, copies))), root });
    lock(&CLUSTERS).insert(cluster_dir.to_owned(), Arc::clone(&files));
    let copy = move || {
        while files.copy() {
            thread::sleep(COPY_INTERVAL);
        }
    };
    thread::Builder::new().name("private-files".into()).spawn(copy).map(drop)
}

/// Completes the copies of the cluster of `node_dir`, and removes its private files.
pub(crate) fn close(node_dir: &Path) -> io::Result<()> {
    let Some((storage, copied)) = of_node(node_dir).and_then(|it| it.close()) else {
        return Ok(());
    };
    storage.remove().and(copied)
}

/// Lets the private files of the cluster of `node_dir` outlive this process, which stops copying
/// them. Returns their directory, if it has one.
pub(crate) fn keep(node_dir: &Path) -> io::Result<Option<PathBuf>> {
    let Some((storage, copied)) = of_node(node_dir).and_then(|it| it.close()) else {
        return Ok(None);
    };
    copied.and_then(|()| storage.keep()).map(Some)
}

/// Returns the private directory of the cluster of `node_dir`, if it has one.
pub(crate) fn root(node_dir: &Path) -> Option<PathBuf> {
    lock(&of_node(node_dir)?.root).clone()
}

/// Returns the directory that has the node's `config` and `logs`, as the node sees them.
pub(crate) fn parent_of_originals(node_dir: &Path) -> PathBuf {
    let private = root(node_dir).zip(node_dir.file_name());
    private.map_or_else(|| node_dir.to_owned(), |(root, name)| root.join(name))
}

/// Brings the copies in `node_dir` up to date.
pub(crate) fn update_copies(node_dir: &Path) {
    of_node(node_dir).map(|files| files.copy());
}

/// Masks the cluster's credentials in something that the node in `node_dir` has printed.
pub(crate) fn hide_secrets(node_dir: &Path, text: &str) -> String {
    of_node(node_dir).map_or_else(|| text.to_owned(), |files| files.mask.in_log(text))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn results_get_only_masked_copies_and_the_originals_are_private_until_closed() {
        let results = tempfile::tempdir().unwrap();
        let node = results.path().join("n1");
        open(results.path(), [&*node], Mask::new(["hunter22".to_owned()])).unwrap();
        let (root, originals) = (root(&node).unwrap(), parent_of_originals(&node));
        assert!(!root.starts_with(results.path()));
        assert_eq!(fs::metadata(&root).unwrap().mode() & 0o777, 0o700);
        let write = |name: &str, text: &[u8]| {
            fs::create_dir_all(originals.join(name).parent().unwrap()).unwrap();
            fs::write(originals.join(name), text).unwrap();
        };
        let read = |name: &str| fs::read_to_string(node.join(name)).unwrap();
        write("config/a", b"p=hunter22");
        write("logs/old.gz", b"\x1f\x8b\0hunter22\n");
        write("logs/stdout.log", b"got hunter22\nagain hunt");
        update_copies(&node);
        assert_eq!([read("config/a"), read("logs/stdout.log")], ["p=[hidden]", "got [hidden]\n"]);
        write("config/a", b"p=hunter22 and more");
        write("logs/stdout.log", b"got hunter22\nagain hunter22");
        assert_eq!(fs::read_link(originals.join("data")).unwrap(), node.join("data"));
        close(&node).unwrap();
        assert_eq!(read("logs/stdout.log"), "got [hidden]\nagain [hidden]");
        assert_eq!(read("config/a"), "p=[hidden] and more");
        assert!(!root.exists() && !node.join("logs/old.gz").exists());
        assert_eq!(parent_of_originals(&node), node);
        assert_eq!(hide_secrets(&node, "hunter22"), "[hidden]");
    }

    #[test]
    fn cluster_without_credentials_writes_into_the_results() {
        let node = Path::new("/results/without-credentials/n1");
        open(node.parent().unwrap(), [node], Mask::new([])).unwrap();
        assert_eq!(parent_of_originals(node), node);
    }
}
