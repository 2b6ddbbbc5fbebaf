//! Finds duplicate names in a request, which Kafka rejects as ambiguous.

use std::collections::BTreeSet;

/// Returns the names that occur more than once.
pub(super) fn duplicates<T: Ord + Clone>(names: impl IntoIterator<Item = T>) -> BTreeSet<T> {
    let mut seen = BTreeSet::new();
    names.into_iter().filter(|name| !seen.insert(name.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_duplicate_is_reported_once() {
        let twice = duplicates(["a", "b", "a", "c", "a", "c", "c", "c"]);
        assert_eq!(twice.into_iter().collect::<Vec<_>>(), ["a", "c"]);
    }
}
