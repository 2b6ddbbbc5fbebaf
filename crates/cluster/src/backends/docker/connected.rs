//! Groups items that share keys, such as the nodes that name the same controller.

use std::collections::BTreeSet;

/// Merges the items that are connected by common keys.
pub(super) fn merge<T>(items: impl IntoIterator<Item = (BTreeSet<String>, T)>) -> Vec<Vec<T>> {
    let mut groups: Vec<(BTreeSet<String>, Vec<T>)> = Vec::new();
    for (mut keys, item) in items {
        let mut merged = Vec::new();
        for (more, items) in
            groups.extract_if(.., |it| !it.0.is_disjoint(&keys)).collect::<Vec<_>>()
        {
            keys.extend(more);
            merged.extend(items);
        }
        merged.push(item);
        groups.push((keys, merged));
    }
    groups.into_iter().map(|(_, items)| items).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_merged_through_any_chain_of_servers() {
        let keys = |text: &str| text.split(' ').map(str::to_owned).collect();
        let nodes = [("a", 1), ("b", 2), ("c", 3), ("a b", 4)].map(|(text, id)| (keys(text), id));
        assert_eq!(merge(nodes), [vec![3], vec![1, 2, 4]]);
    }
}
