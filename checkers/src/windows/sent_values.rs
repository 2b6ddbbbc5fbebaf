//! The values that were sent so far. They count up in each partition, so a few ranges hold them all.

use std::collections::BTreeMap;

use history::Key;

/// The first and last value of each range, by partition. No two ranges overlap or touch.
#[derive(Default)]
pub(super) struct SentValues(BTreeMap<Key, BTreeMap<i64, i64>>);

impl SentValues {
    pub(super) fn insert(&mut self, key: &Key, value: i64) {
        if self.contains(key, value, value) {
            return;
        }
        let ranges = self.0.entry(key.clone()).or_default();
        let last = value.checked_add(1).and_then(|next| ranges.remove(&next)).unwrap_or(value);
        let before = ranges.range(..value).next_back().filter(|(_, last)| **last + 1 == value);
        ranges.insert(before.map_or(value, |(first, _)| *first), last);
    }

    /// Returns true if every value in `min..=max` was sent.
    pub(super) fn contains(&self, key: &Key, min: i64, max: i64) -> bool {
        let range = self.0.get(key).and_then(|ranges| ranges.range(..=min).next_back());
        range.is_some_and(|(_, last)| max <= *last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_merge_when_their_gap_is_filled() {
        let (mut sent, key) = (SentValues::default(), Key::from("t-0"));
        for value in [0, 1, 4, 3, 3] {
            sent.insert(&key, value);
        }
        assert!(sent.contains(&key, 3, 4) && !sent.contains(&key, 1, 3));
        sent.insert(&key, 2);
        assert_eq!(sent.0[&key], [(0, 4)].into());
    }
}
