//! Enumerates what a power loss can leave of a directory tree, for tests.
//!
//! After [`track`], this module replaces the thread's fsyncs. It keeps the contents of each
//! file and the entries of each directory as of their last fsync. Independently of one another:
//!
//! - a changed file has its old or new contents, or ends at any batch or inside the last one;
//! - a changed directory entry is old or new. A rename is atomic.
//!
//! Only an fsync rules states out, so it suffices to enumerate them before each fsync and after the
//! last operation. To limit their number, the index files in one state all lose their changes alike.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::log::batches;
use crate::log::durable_dir::DELETED_SUFFIX;

/// File contents by relative path.
pub(crate) type Image = BTreeMap<Rc<str>, Rc<[u8]>>;

type Inode = u64;
type Entries = BTreeMap<String, Inode>;

/// An index file can be missing, stale, empty, short or complete.
const INDEX_STATES: usize = 5;

thread_local! {
    static DISK: RefCell<Option<Disk>> = const { RefCell::new(None) };
    static PAUSED: Cell<bool> = const { Cell::new(false) };
}

/// A file or directory.
struct Node {
    /// Keeps a deleted file readable, and its inode from being reused.
    file: File,
    first_name: String,
    /// `None` for a file.
    entries: Option<Entries>,
    synced_entries: Entries,
    synced_bytes: Vec<u8>,
}

impl Node {
    fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.file.metadata().unwrap().len().try_into().unwrap()];
        self.file.read_exact_at(&mut bytes, 0).unwrap();
        bytes
    }

    fn sync(&mut self) {
        match &self.entries {
            Some(entries) => self.synced_entries = entries.clone(),
            None => self.synced_bytes = self.bytes(),
        }
    }

    /// Returns the possible contents, from the synced to the current ones.
    fn contents(&self) -> Vec<Rc<[u8]>> {
        let bytes = self.bytes();
        let common = bytes.iter().zip(&self.synced_bytes).take_while(|(a, b)| a == b).count();
        let starts = batches(&bytes).map_while(Result::ok).map(|(position, _)| position);
        let lengths = starts.chain([bytes.len().saturating_sub(1), bytes.len()]);
        let mut contents = vec![Rc::from(&self.synced_bytes[..])];
        contents.extend(lengths.filter(|it| *it >= common).map(|it| Rc::from(&bytes[..it])));
        contents.dedup();
        contents
    }
}

struct Disk {
    root: PathBuf,
    nodes: BTreeMap<Inode, Node>,
    states: BTreeSet<Image>,
}

impl Disk {
    /// Reads the current entries of `path` and its subdirectories.
    fn refresh(&mut self, path: &Path) -> Inode {
        let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
        let metadata = path.metadata().unwrap();
        let entries = metadata.is_dir().then(|| {
            let paths = path.read_dir().unwrap().map(|entry| entry.unwrap().path());
            // Recovery never reads these.
            let ignored = [".tmp", ".lock", DELETED_SUFFIX];
            paths
                .map(|path| (name(&path), self.refresh(&path)))
                .filter(|(name, _)| !ignored.iter().any(|suffix| name.ends_with(suffix)))
                .collect()
        });
        let node = self.nodes.entry(metadata.ino()).or_insert_with(|| Node {
            file: File::open(path).unwrap(),
            first_name: name(path),
            entries: None,
            synced_entries: Entries::new(),
            synced_bytes: Vec::new(),
        });
        node.entries = entries;
        metadata.ino()
    }

    /// Returns the possible states, from that without any unsynced change to that with all.
    fn enumerate(&mut self) -> Vec<Image> {
        let root = self.refresh(&self.root.clone());
        (0..INDEX_STATES).flat_map(|indexes| self.states_of(Some(root), ".", indexes)).collect()
    }

    fn states_of(&self, inode: Option<Inode>, path: &str, indexes: usize) -> Vec<Image> {
        let Some(node) = inode.map(|inode| &self.nodes[&inode]) else { return vec![Image::new()] };
        let Some(entries) = &node.entries else {
            return node.contents().into_iter().map(|it| [(path.into(), it)].into()).collect();
        };
        let synced = &node.synced_entries;
        let states_of = |name: &str, inode: Option<&Inode>| {
            self.states_of(inode.copied(), &format!("{path}/{name}"), indexes)
        };
        let mut states = vec![Image::new()];
        for name in synced.keys().chain(entries.keys()).collect::<BTreeSet<_>>() {
            let (old, new) = (synced.get(name), entries.get(name));
            if new.is_none() && entries.values().any(|inode| Some(inode) == old) {
                // The source of a rename is handled with its target.
                continue;
            }
            let mut choices = states_of(name, old);
            if old != new {
                if let Some((source, _)) = synced.iter().find(|(_, inode)| Some(*inode) == new) {
                    choices = product(&choices, &states_of(source, new));
                }
                if old.is_some() && new.is_some_and(|new| self.nodes[new].first_name == *name) {
                    // The file was deleted and created again.
                    choices.push(Image::new());
                }
                choices.extend(states_of(name, new));
            }
            if name.ends_with("index") {
                choices = vec![choices.swap_remove(indexes.min(choices.len() - 1))];
            }
            states = product(&states, &choices);
        }
        states
    }
}

fn product(left: &[Image], right: &[Image]) -> Vec<Image> {
    let merge = |a: &Image, b: &Image| {
        let mut merged = a.clone();
        merged.extend(b.clone());
        merged
    };
    left.iter().flat_map(|a| right.iter().map(move |b| merge(a, b))).collect()
}

/// Simulates an fsync. Returns false if this thread tracks no directory.
pub(super) fn intercept_sync(file: &File) -> bool {
    DISK.with_borrow_mut(|disk| {
        let Some(disk) = disk else { return false };
        if !PAUSED.get() {
            let states = disk.enumerate();
            disk.states.extend(states);
            disk.nodes.entry(file.metadata().unwrap().ino()).and_modify(Node::sync);
        }
        true
    })
}

/// Replaces the contents of `root` with `image`.
pub(crate) fn restore(root: &Path, image: &Image) {
    fs::remove_dir_all(root).unwrap();
    fs::create_dir(root).unwrap();
    for (path, bytes) in image {
        let path = root.join(&**path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

/// Starts to track `root`, whose current contents count as durable.
pub(crate) fn track(root: &Path) {
    let mut disk = Disk { root: root.to_owned(), nodes: BTreeMap::new(), states: BTreeSet::new() };
    disk.refresh(root);
    disk.nodes.values_mut().for_each(Node::sync);
    DISK.set(Some(disk));
}

/// Returns the states that were possible at any fsync since the last call.
pub(crate) fn take_past() -> BTreeSet<Image> {
    DISK.with_borrow_mut(|disk| std::mem::take(&mut disk.as_mut().unwrap().states))
}

/// Returns the states that are possible now. The first has no unsynced change, and the last all.
pub(crate) fn current() -> Vec<Image> {
    DISK.with_borrow_mut(|disk| disk.as_mut().unwrap().enumerate())
}

/// Runs `work` on other files than the tracked ones, and skips its fsyncs.
pub(crate) fn untracked<T>(work: impl FnOnce() -> T) -> T {
    PAUSED.set(true);
    let result = work();
    PAUSED.set(false);
    result
}
