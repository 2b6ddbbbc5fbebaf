//! Gives auxiliary nodes the names from which backends derive addresses.

pub use history::NodeName;

/// The highest node id that has an address on the subnet.
const MAX_ID: u32 = 244;

/// Replaces each auxiliary node with an unused member name, counting down from the highest. Backends
/// derive addresses from these names.
pub(crate) fn as_members(nodes: &[NodeName]) -> Vec<NodeName> {
    let mut unused = (1..=MAX_ID).rev().map(NodeName::new).filter(|name| !nodes.contains(name));
    let member = |node: &NodeName| node.is_auxiliary().then(|| unused.next()).flatten();
    nodes.iter().map(member).zip(nodes).map(|(member, node)| member.unwrap_or(*node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auxiliary_nodes_take_unused_ids() {
        let nodes = [NodeName::new(1), NodeName::instance(1), NodeName::new(244), NodeName::QUERY];
        assert_eq!(as_members(&nodes), [1, 243, 244, 242].map(NodeName::new));
    }
}
