//! Maps the broker IDs in responses to the nodes that faults and probes name.
//!
//! A built-in system's broker has the number of its node. A discovered one may choose any ID, and
//! several nodes may share one.

use std::collections::{BTreeMap, BTreeSet};

use crate::node_name::NodeName;
use crate::run::discovery::DiscoveryValue;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Brokers {
    /// The names of the nodes with each ID.
    nodes: BTreeMap<i32, BTreeSet<String>>,
}

impl Brokers {
    /// `ids` are those that the history's events mention. One that was not discovered stands for the
    /// node with its number, unless that node has another.
    pub(crate) fn new(discovery: Option<&DiscoveryValue>, ids: impl Iterator<Item = i32>) -> Self {
        let mut nodes: BTreeMap<i32, BTreeSet<String>> = BTreeMap::new();
        for (node, id) in discovery.iter().flat_map(|it| &it.brokers) {
            nodes.entry(*id).or_default().insert(node.clone());
        }
        let is_free = |node: &String| discovery.is_none_or(|it| !it.brokers.contains_key(node));
        for id in ids {
            nodes.entry(id).or_insert_with(|| {
                let numbered = u32::try_from(id).map(|it| NodeName::new(it).to_string());
                numbered.into_iter().filter(is_free).collect()
            });
        }
        Self { nodes }
    }

    /// Iterates over the nodes whose broker has `id`.
    pub fn nodes(&self, id: i32) -> impl Iterator<Item = &str> {
        self.nodes.get(&id).into_iter().flatten().map(String::as_str)
    }

    /// Returns the node whose broker has `id`, if there is exactly one.
    pub fn node(&self, id: i32) -> Option<&str> {
        self.nodes(id).next().filter(|_| self.nodes(id).count() == 1)
    }

    /// Returns the name of the node with this broker or controller ID, which is its number by default.
    pub fn name(&self, id: i32) -> String {
        self.node(id).map_or_else(|| NodeName::new(id.cast_unsigned()).to_string(), str::to_owned)
    }

    pub fn id(&self, node: &str) -> Option<i32> {
        self.nodes.iter().find(|(_, nodes)| nodes.contains(node)).map(|(id, _)| *id)
    }

    /// Returns the number of nodes, including standbys.
    pub fn node_count(&self) -> usize {
        self.nodes.values().map(BTreeSet::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovered_ids_replace_the_numbers_of_their_nodes() {
        let ids = [("n1", 42), ("n2", 1), ("n3", 1)].map(|(node, id)| (node.to_owned(), id));
        let discovery = DiscoveryValue { brokers: ids.into(), ..DiscoveryValue::default() };
        let brokers = Brokers::new(Some(&discovery), [1, 2, 42].into_iter());
        assert_eq!([42, 1, 2].map(|id| brokers.node(id)), [Some("n1"), None, None]);
        assert_eq!(brokers.nodes(1).collect::<Vec<_>>(), ["n2", "n3"]);
        assert_eq!((brokers.id("n1"), brokers.node_count()), (Some(42), 3));
        assert_eq!(Brokers::new(None, [2].into_iter()).node(2), Some("n2"));
    }
}
