//! String interning.

use rustc_hash::FxHashMap;
use std::sync::Arc;

/// The id of an interned name.
pub type NameId = u32;

/// A string interner that assigns ids from 0 in insertion order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    by_id: Vec<Arc<str>>,
    by_name: FxHashMap<Arc<[u8]>, NameId>,
}

impl Names {
    /// Returns the id of `name`, inserting it if necessary.
    pub fn intern(&mut self, name: &str) -> NameId {
        if let Some(id) = self.by_name.get(name.as_bytes()) {
            return *id;
        }
        let id = NameId::try_from(self.by_id.len()).unwrap_or(NameId::MAX);
        let name: Arc<str> = name.into();
        self.by_id.push(Arc::clone(&name));
        self.by_name.insert(name.into(), id);
        id
    }

    /// Like [`Names::intern`], but returns `None` if `name` is not UTF-8.
    pub(crate) fn intern_bytes(&mut self, name: &[u8]) -> Option<NameId> {
        self.by_name.get(name).copied().or_else(|| Some(self.intern(str::from_utf8(name).ok()?)))
    }

    /// Returns the id of `name` without inserting it.
    pub fn find(&self, name: &str) -> Option<NameId> {
        self.by_name.get(name.as_bytes()).copied()
    }

    /// Returns the name for `id`, or an empty string if `id` is out of range.
    pub fn get(&self, id: NameId) -> &str {
        self.by_id.get(id as usize).map_or("", |name| name)
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Iterates over the names in id order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.by_id.iter().map(|name| &**name)
    }
}
