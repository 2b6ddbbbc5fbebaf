//! Directed graphs: their strongly connected components, and the cycles in them.

use std::collections::VecDeque;

/// A 0-based node index.
pub(crate) type NodeId = u32;

/// A directed graph in compressed sparse row form, with edge labels of type `E`.
#[derive(Debug)]
pub(crate) struct Graph<E> {
    /// The index in `edges` of each node's first edge, followed by the total edge count.
    starts: Vec<u32>,
    edges: Vec<(NodeId, E)>,
}

/// A strongly connected component of at least two nodes, in ascending order.
pub(crate) type Component = Vec<NodeId>;

impl<E: Copy> Graph<E> {
    /// Builds a graph from a node count and a list of (from, to, label) edges.
    pub(crate) fn new(nodes: usize, list: &[(NodeId, NodeId, E)]) -> Self {
        let mut starts = vec![0_u32; nodes + 1];
        for (from, ..) in list {
            starts[*from as usize + 1] += 1;
        }
        for node in 0..nodes {
            starts[node + 1] += starts[node];
        }
        let mut order: Vec<u32> = vec![0; list.len()];
        let mut next = starts.clone();
        for (number, (from, ..)) in (0..).zip(list) {
            let position = &mut next[*from as usize];
            order[*position as usize] = number;
            *position += 1;
        }
        let edge = |number: &u32| {
            let (_, to, label) = list[*number as usize];
            (to, label)
        };
        Self { starts, edges: order.iter().map(edge).collect() }
    }

    fn range(&self, node: NodeId) -> std::ops::Range<usize> {
        self.starts[node as usize] as usize..self.starts[node as usize + 1] as usize
    }

    /// Returns the outgoing edges of `node`.
    pub(crate) fn from(&self, node: NodeId) -> &[(NodeId, E)] {
        &self.edges[self.range(node)]
    }

    /// Returns the strongly connected components, using Tarjan's linear-time algorithm.
    pub(crate) fn components(&self) -> Vec<Component> {
        const NEW: u32 = u32::MAX;
        const DONE: u32 = u32::MAX - 1;
        let nodes = self.starts.len() - 1;
        // The low-link value of each node whose component is not complete yet.
        let mut low = vec![NEW; nodes];
        let mut open: Vec<NodeId> = Vec::new();
        // The DFS stack: node, preorder number and next edge.
        let mut path: Vec<(NodeId, u32, usize)> = Vec::new();
        let mut components = Vec::new();
        let mut count = 0;
        for root in 0..DONE.min(u32::try_from(nodes).unwrap_or(DONE)) {
            if low[root as usize] != NEW {
                continue;
            }
            let mut enter = Some(root);
            loop {
                if let Some(node) = enter.take() {
                    low[node as usize] = count;
                    path.push((node, count, self.range(node).start));
                    open.push(node);
                    count += 1;
                }
                let Some((node, number, edge)) = path.last_mut() else { break };
                let (node, number) = (*node, *number);
                if *edge < self.range(node).end {
                    let (to, _) = self.edges[*edge];
                    *edge += 1;
                    match low[to as usize] {
                        NEW => enter = Some(to),
                        DONE => {}
                        reached => low[node as usize] = low[node as usize].min(reached),
                    }
                    continue;
                }
                path.pop();
                let reached = low[node as usize];
                if let Some((before, ..)) = path.last() {
                    low[*before as usize] = low[*before as usize].min(reached);
                }
                if reached == number {
                    let begin = open.iter().rposition(|other| *other == node).unwrap_or(0);
                    let mut component = open.split_off(begin);
                    for member in &component {
                        low[*member as usize] = DONE;
                    }
                    if component.len() > 1 {
                        component.sort_unstable();
                        components.push(component);
                    }
                }
            }
        }
        components
    }

    /// Returns the shortest path within `component` as (node, outgoing edge label) pairs, excluding
    /// `to`. Only nodes selected by `counts` add to the length.
    pub(crate) fn shortest_path(
        &self,
        component: &Component,
        from: NodeId,
        to: NodeId,
        counts: impl Fn(NodeId) -> bool,
    ) -> Vec<(NodeId, E)> {
        let position = |node: NodeId| component.binary_search(&node).ok();
        let mut predecessor: Vec<Option<(NodeId, E)>> = vec![None; component.len()];
        // 0-1 BFS. All edges into a node cost the same, so the first path found to it is the
        // shortest.
        let mut next = VecDeque::from([from]);
        while let Some(node) = next.pop_front() {
            if node == to {
                break;
            }
            for (there, label) in self.from(node) {
                let is_new = |at: &usize| *there != from && predecessor[*at].is_none();
                let Some(at) = position(*there).filter(is_new) else { continue };
                predecessor[at] = Some((node, *label));
                if counts(*there) {
                    next.push_back(*there);
                } else {
                    next.push_front(*there);
                }
            }
        }
        let mut path = Vec::new();
        let mut node = to;
        while node != from
            && let Some((before, label)) = position(node).and_then(|at| predecessor[at])
        {
            path.push((before, label));
            node = before;
        }
        path.reverse();
        path
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the transitive closure. A node reaches itself only through a cycle.
    fn reached(nodes: u32, list: &[(u32, u32, ())]) -> Vec<Vec<bool>> {
        let size = nodes as usize;
        let mut reached = vec![vec![false; size]; size];
        for (from, to, ()) in list {
            reached[*from as usize][*to as usize] = true;
        }
        for over in 0..size {
            for from in 0..size {
                for to in 0..size {
                    reached[from][to] |= reached[from][over] && reached[over][to];
                }
            }
        }
        reached
    }

    /// Returns the minimum number of odd nodes entered on any path from `from` to `to`.
    fn min_odd_nodes(nodes: u32, list: &[(u32, u32, ())], from: u32, to: u32) -> usize {
        let mut least = vec![usize::MAX; nodes as usize];
        least[from as usize] = 0;
        for _ in 0..nodes {
            for (before, after, ()) in list {
                let through = least[*before as usize].saturating_add((*after % 2) as usize);
                least[*after as usize] = least[*after as usize].min(through);
            }
        }
        least[to as usize]
    }

    proptest! {
        #[test]
        fn components_and_shortest_paths_match_brute_force(
            nodes in 1..12_u32, raw in prop::collection::vec((0..12_u32, 0..12_u32), 0..30),
        ) {
            let list: Vec<_> = raw.iter().map(|(a, b)| (a % nodes, b % nodes, ())).collect();
            let reached = reached(nodes, &list);
            let both = |a: u32, b: u32| {
                reached[a as usize][b as usize] && reached[b as usize][a as usize]
            };
            let mut expected: Vec<Component> = (0..nodes)
                .map(|node| (0..nodes).filter(|o| *o == node || both(node, *o)).collect::<Component>())
                .filter(|component| component.len() > 1)
                .collect();
            expected.sort();
            expected.dedup();
            let graph = Graph::new(nodes as usize, &list);
            let mut components = graph.components();
            components.sort();
            prop_assert_eq!(&components, &expected);
            for component in &components {
                let (first, last) = (component[0], component[component.len() - 1]);
                let path = graph.shortest_path(component, first, last, |_| true);
                prop_assert_eq!(path.first().map(|(node, ())| *node), Some(first));
                let stops: Vec<u32> = path.iter().map(|(node, ())| *node).chain([last]).collect();
                for pair in stops.windows(2) {
                    prop_assert!(list.contains(&(pair[0], pair[1], ())), "{:?}", pair);
                }
                // If only odd nodes count, the path must have the fewest of them.
                let odd = |node: &u32| node % 2 == 1;
                let path = graph.shortest_path(component, first, last, |node| odd(&node));
                let length = path.iter().skip(1).filter(|(node, ())| odd(node)).count();
                prop_assert_eq!(length + usize::from(odd(&last)), min_odd_nodes(nodes, &list, first, last));
            }
        }
    }
}
