//! Names nodes by the roles that a scenario gives them.

use std::collections::BTreeMap;

use cluster::NodeName;
use nemesis::{Action, Step};

use super::timeline::Timeline;

/// The role of each node in one run: the first name that a `let` step binds to it.
#[derive(Clone, Debug)]
pub(super) struct Roles(BTreeMap<NodeName, String>);

impl Roles {
    pub(super) fn new(steps: &[Step], timeline: &Timeline) -> Self {
        let mut roles = BTreeMap::new();
        for (step, played) in steps.iter().zip(&timeline.steps) {
            if let Action::Let(names, _) = &step.action {
                for (node, name) in played.nodes.iter().zip(names.iter().cycle()) {
                    roles.entry(*node).or_insert_with(|| name.clone());
                }
            }
        }
        Self(roles)
    }

    /// Returns the node's role, or its name if it has none.
    pub(super) fn of(&self, node: NodeName) -> String {
        self.0.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// Formats a set of nodes, independently of their ids.
    pub(super) fn list(&self, nodes: impl IntoIterator<Item = NodeName>) -> String {
        let mut roles: Vec<String> = nodes.into_iter().map(|node| self.of(node)).collect();
        roles.sort();
        if roles.is_empty() { "none".to_owned() } else { roles.join(",") }
    }

    /// Makes two roles interchangeable, such as `F` and `G` under the name `F/G`.
    pub(super) fn merge(&mut self, roles: &[String; 2]) {
        let mut parts: Vec<&str> = roles.iter().flat_map(|role| role.split('/')).collect();
        parts.sort_unstable();
        for node in roles.iter().filter_map(|role| NodeName::try_from(role.clone()).ok()) {
            self.0.entry(node).or_insert_with(|| node.to_string());
        }
        for role in self.0.values_mut().filter(|role| roles.contains(role)) {
            *role = parts.join("/");
        }
    }
}
