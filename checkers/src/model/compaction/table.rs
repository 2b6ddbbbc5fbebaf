//! The table of keys: the writes of each key of a partition that may have committed, in log order.
//!
//! It decides two things.
//!
//! - **What may be gone.** The cleaner may remove a version once a later one of its key has
//!   committed ([`Version::superseded_ns`]), and a tombstone after `delete.retention.ms`. An aborted
//!   write is not a version, and so supersedes nothing.
//! - **What must be gone.** The cleaner removes a key's values before their tombstone. A read that
//!   returns a value must therefore also return the tombstone, unless that was superseded
//!   ([`KeyTable::revivals`]). Each caller rules out a read that was slower than the cleaner by its
//!   own evidence.
//!
//! Evidence without times uses 0 for all of them.

use std::collections::BTreeMap;

/// One copy of a record. `T` is what the caller needs to cite it.
#[derive(Clone, Copy, Debug)]
pub struct Version<T> {
    /// Its offset, or the one that decides its order if that is unknown.
    pub offset: i64,
    /// True for a tombstone that is known to be committed at that offset.
    pub is_deletion: bool,
    /// The earliest time at which it can supersede another version.
    since_ns: u64,
    /// The earliest time at which a later version can supersede it, or `u64::MAX`.
    pub(crate) superseded_ns: u64,
    pub source: T,
}

impl<T> Version<T> {
    pub const fn new(offset: i64, is_deletion: bool, source: T) -> Self {
        Self { offset, is_deletion, since_ns: 0, superseded_ns: u64::MAX, source }
    }

    pub(crate) fn since(self, since_ns: u64) -> Self {
        Self { since_ns, ..self }
    }

    pub const fn is_latest(&self) -> bool {
        self.superseded_ns == u64::MAX
    }
}

/// A position that a read reached. `R` is what the caller needs to cite it.
#[derive(Clone, Copy)]
pub struct Seen<K, R> {
    pub(crate) offset: i64,
    /// The key of the committed record there, and whether that is a tombstone.
    pub(crate) record: Option<(K, bool)>,
    pub(crate) time_ns: u64,
    pub source: R,
}

impl<K, R> Seen<K, R> {
    pub const fn new(offset: i64, record: Option<(K, bool)>, source: R) -> Self {
        Self { offset, record, time_ns: 0, source }
    }
}

/// A read that returned a value, and then skipped the tombstone that had deleted it.
pub struct Revival<K, T, R> {
    pub key: K,
    pub tombstone: Version<T>,
    pub value: Seen<K, R>,
    /// The first position after the tombstone.
    pub(crate) passed: Seen<K, R>,
}

pub struct KeyTable<K, T> {
    /// Sorted by key and offset.
    versions: Vec<(K, Version<T>)>,
    /// The positions in `versions` of the deletions.
    deletions: Vec<usize>,
}

/// Versions with the same offset keep their order.
impl<K: Ord + Copy, T> FromIterator<(K, Version<T>)> for KeyTable<K, T> {
    fn from_iter<I: IntoIterator<Item = (K, Version<T>)>>(versions: I) -> Self {
        let mut versions = Vec::from_iter(versions);
        versions.sort_by_key(|(key, version)| (*key, version.offset));
        for of_key in versions.chunk_by_mut(|a, b| a.0 == b.0) {
            let mut next_ns = u64::MAX;
            for (_, version) in of_key.iter_mut().rev() {
                version.superseded_ns = next_ns;
                next_ns = next_ns.min(version.since_ns);
            }
        }
        let deletions = (0..versions.len()).filter(|at| versions[*at].1.is_deletion).collect();
        Self { versions, deletions }
    }
}

impl<K: Ord + Copy, T: Copy> KeyTable<K, T> {
    pub fn versions(&self) -> impl Iterator<Item = (K, Version<T>)> {
        self.versions.iter().copied()
    }

    pub(crate) const fn has_deletions(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// Returns the first deletion of `key` after `offset`.
    fn next_deletion(&self, key: K, offset: i64) -> Option<Version<T>> {
        let next = self.deletions.partition_point(|at| {
            let (own, version) = &self.versions[*at];
            (*own, version.offset) <= (key, offset)
        });
        let (own, version) = self.versions[*self.deletions.get(next)?];
        (own == key).then_some(version)
    }

    /// Folds `read`, and returns each deletion that it misses while it holds a value of that key.
    pub fn revivals<R: Copy>(
        &self,
        read: impl IntoIterator<Item = Seen<K, R>>,
    ) -> Vec<Revival<K, T, R>> {
        // The last value of each key that was read, by the offset of the key's next deletion.
        let mut awaiting: BTreeMap<(i64, K), (Version<T>, _)> = BTreeMap::new();
        let mut found = Vec::new();
        for seen in read {
            while let Some(next) = awaiting.first_entry()
                && next.key().0 <= seen.offset
            {
                let ((offset, key), (tombstone, value)) = next.remove_entry();
                if offset == seen.offset {
                    continue;
                }
                if seen.time_ns < tombstone.superseded_ns {
                    found.push(Revival { key, tombstone, value, passed: seen });
                } else if let Some(later) = self.next_deletion(key, offset) {
                    awaiting.insert((later.offset, key), (later, value));
                }
            }
            let Some((key, is_tombstone)) = seen.record else { continue };
            let Some(tombstone) = self.next_deletion(key, seen.offset) else { continue };
            if is_tombstone {
                awaiting.remove(&(tombstone.offset, key));
            } else {
                awaiting.insert((tombstone.offset, key), (tombstone, seen));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the offsets of the tombstones that a read at `time_ns` misses. Each letter of `log`
    /// is a key, in upper case for a tombstone, which was written at the time of its offset.
    fn missed(log: &str, read: &[u8], time_ns: u64) -> Vec<i64> {
        let record = |offset: u8| {
            let letter = log.as_bytes()[usize::from(offset)];
            (letter.to_ascii_lowercase(), letter.is_ascii_uppercase())
        };
        let versions = (0..).take(log.len()).map(|offset: u8| {
            let (key, is_tombstone) = record(offset);
            (key, Version::new(offset.into(), is_tombstone, ()).since(offset.into()))
        });
        let seen = |it: &u8| Seen { time_ns, ..Seen::new((*it).into(), Some(record(*it)), ()) };
        let revivals = versions.collect::<KeyTable<_, _>>().revivals(read.iter().map(seen));
        revivals.iter().map(|it| it.tombstone.offset).collect()
    }

    #[test]
    fn read_misses_a_tombstone_only_if_it_passes_it_with_a_value_of_its_key() {
        assert_eq!(missed("aAb", &[0, 2], 9), [1]);
        assert_eq!(missed("abBAc", &[0, 1, 4], 9), [2, 3]);
        for read in [&[0, 1, 2][..], &[1, 2], &[2], &[0]] {
            assert_eq!(missed("aAb", read, 9), [0; 0], "{read:?}");
        }
        assert_eq!(missed("aBc", &[0, 2], 9), [0; 0]);
    }

    #[test]
    fn superseded_tombstone_may_be_missing_but_the_last_one_may_not() {
        assert_eq!(missed("aAba", &[0, 2], 3), [0; 0]);
        assert_eq!(missed("aAba", &[0, 2], 2), [1], "the key had not been written again");
        assert_eq!(missed("aAAb", &[0, 3], 9), [2]);
        assert_eq!(missed("aAAb", &[0, 1, 3], 9), [0; 0]);
        assert_eq!(missed("aAAb", &[0, 2, 3], 9), [0; 0]);
    }
}
