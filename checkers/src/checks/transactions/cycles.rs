//! Detects dependency cycles in transactional histories: `G0`, `G1c`, and their `-process` and
//! `-realtime` variants.
//!
//! Operation A precedes B if A wrote at a lower offset (ww), B read A's write (wr), one process ran
//! A before B (process), or A completed before B was invoked (realtime). A `G1c` cycle contains a
//! wr edge and a `G0` cycle does not. Each cycle is reported under the variant that needs the
//! weakest time order.
//!
//! Kafka does not isolate writes: concurrent transactions may interleave their records. Most cycles
//! with ww edges are therefore reported but allowed. Real violations are found in a finer graph of
//! instants: a transaction begins, its records are appended in offset order, it commits, and only
//! then are its records read. That graph must be acyclic. Its cycles without reads are all found by
//! `realtime-order` and `nonmonotonic-send`, and are not reported here.

use history::{History, NEVER, OpId, Operation, Outcome};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::algorithms::graph::{Component, Graph, NodeId};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::{Orders, PartitionOrder, ValueId};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// The anomalies, indexed by [`Time`].
pub(crate) const G0: [AnomalyKind; 3] =
    [AnomalyKind::G0, AnomalyKind::G0Process, AnomalyKind::G0Realtime];
/// The anomalies, indexed by [`Time`].
pub(crate) const G1C: [AnomalyKind; 3] =
    [AnomalyKind::G1c, AnomalyKind::G1cProcess, AnomalyKind::G1cRealtime];

/// The maximum number of candidate cycles per component from which the shortest is chosen.
const MAX_CANDIDATES: usize = 16;

pub(crate) const CHECKER: Checker =
    overall("cycles", &[G0[0], G0[1], G0[2], G1C[0], G1C[1], G1C[2]], check);

/// The time order that contributes edges to a graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Time {
    Ignored,
    Process,
    Realtime,
}

/// The granularity of a dependency graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nodes {
    /// One node per operation.
    Operations,
    /// Separate nodes for an operation's start, each of its appends, and its commit.
    Instants,
}

/// The label of a dependency edge. Partitions are indices into [`Orders::partitions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Edge {
    /// A wr dependency: the partition and the value read.
    Read(u32, ValueId),
    /// A ww dependency: the partition and the ranks of two consecutive known writes.
    Wrote(u32, u32, u32),
    /// From a transaction's start to an append, or from the append to the commit: the partition and
    /// the record's rank.
    Appended(u32, u32),
    /// Process order.
    SameProcess,
    /// Real-time order.
    Completed,
    /// A structural edge within one operation, along a log, or along the timeline.
    Follows,
}

/// Flags, by node id, for the operations already reported in a `G0` (`writes`) or `G1c` (`reads`)
/// cycle.
struct Reported {
    writes: Vec<bool>,
    reads: Vec<bool>,
}

/// The writes and reads of the operations that took effect. Node ids follow completion order.
struct Dependencies<'a, 'h> {
    orders: &'a Orders<'h>,
    history: &'h History,
    ops: Vec<OpId>,
    /// For each partition, the rank and writer of each record.
    writes: Vec<Vec<(u32, NodeId)>>,
    /// The wr edges: writer, reader and label.
    reads: Vec<(NodeId, NodeId, Edge)>,
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    // Highwater's own transactions contain no polls, so any violation here is also a
    // `read-beyond-lso`, which needs no graph.
    if history.functions.find("txn").is_none() || history.transactions.is_recorded() {
        return;
    }
    // A wr edge is implied by real-time order if the write was acknowledged before the read began.
    let in_time = |from: OpId, to: OpId| {
        let from = history.op(from);
        from.outcome == Outcome::Ok && from.completed < history.op(to).invoked
    };
    let all = Dependencies::new(orders, history, |_| true, |from, to| !in_time(from, to));
    // Every cycle lies within one of these components. Number them from 1, so that 0 means none.
    let components = all.graph(Nodes::Operations, Time::Realtime, true).components();
    let mut component_of = vec![0_u32; history.operations.len()];
    for (number, component) in (1..).zip(components) {
        for op in component.iter().filter_map(|node| all.ops.get(*node as usize)) {
            component_of[*op as usize] = number;
        }
    }
    drop(all);
    let component = |op: OpId| component_of[op as usize];
    let in_cycles = Dependencies::new(
        orders,
        history,
        |op| component(op) > 0,
        |from, to| component(from) == component(to),
    );
    if in_cycles.ops.is_empty() {
        return;
    }
    let none = vec![false; in_cycles.ops.len()];
    let mut reported = Reported { writes: none.clone(), reads: none };
    let times = [Time::Ignored, Time::Process, Time::Realtime];
    for time in times {
        in_cycles.report_violations(time, &mut reported, findings);
    }
    for time in times {
        in_cycles.allowed(time, false, &mut reported.writes, findings);
        in_cycles.allowed(time, true, &mut reported.reads, findings);
    }
}

impl<'a, 'h> Dependencies<'a, 'h> {
    /// Collects the operations selected by `counts` and the wr edges selected by `matters(writer,
    /// reader)`.
    fn new(
        orders: &'a Orders<'h>,
        history: &'h History,
        counts: impl Fn(OpId) -> bool,
        matters: impl Fn(OpId, OpId) -> bool,
    ) -> Self {
        let mut writes: Vec<Vec<(u32, OpId)>> = Vec::with_capacity(orders.transactional.len());
        let mut reads: Vec<(OpId, OpId, Edge)> = Vec::new();
        let mut takes_part = vec![false; history.operations.len()];
        for (key, order) in (0..).zip(&orders.transactional) {
            // Ignore values that were sent more than once, because their writer is ambiguous.
            let resent: FxHashSet<ValueId> = order.resent.iter().copied().collect();
            let sender = |value: ValueId| {
                let sent = order.writer(value).filter(|_| order.is_committed(value))?;
                (!resent.contains(&value) && counts(sent.op)).then_some(sent.op)
            };
            let senders: Vec<Option<OpId>> = order.value_ids().map(sender).collect();
            let written = (0..order.ranks()).filter_map(|rank| {
                let value = order.at(rank);
                let here_alone =
                    order.span(value) == Some((rank, rank)) && !order.conflicts.contains_key(&rank);
                Some((rank, senders[value as usize].filter(|_| here_alone)?))
            });
            let written: Vec<(u32, OpId)> = written.collect();
            for (_, op) in &written {
                takes_part[*op as usize] = true;
            }
            writes.push(written);
            let ok = |op: OpId| history.op(op).outcome == Outcome::Ok && counts(op);
            for batch in order.log.batches.iter().filter(|batch| ok(batch.op)) {
                takes_part[batch.op as usize] = true;
                let mut last = None;
                for value in order.log.ids(batch).map(|id| order.record(id).value) {
                    let Some(op) = senders[value as usize] else { continue };
                    // Skip repeated edges from the same writer.
                    if op != batch.op && last != Some(op) && matters(op, batch.op) {
                        takes_part[op as usize] = true;
                        reads.push((op, batch.op, Edge::Read(key, value)));
                        last = Some(op);
                    }
                }
            }
        }
        let ops: Vec<OpId> = (0..)
            .zip(&takes_part)
            .filter(|(_, takes_part)| **takes_part)
            .map(|(op, _)| op)
            .collect();
        let mut numbers = vec![0; history.operations.len()];
        (0..).zip(&ops).for_each(|(number, op)| numbers[*op as usize] = number);
        let number = |op: &mut OpId| *op = numbers[*op as usize];
        writes.iter_mut().flatten().for_each(|(_, op)| number(op));
        for (from, to, _) in &mut reads {
            number(from);
            number(to);
        }
        Self { orders, history, ops, writes, reads }
    }

    fn op(&self, node: NodeId) -> &'h Operation {
        self.history.op(self.ops[node as usize])
    }

    /// Returns a node's operation, or `None` for append and timeline nodes.
    fn op_of(&self, nodes: Nodes, node: NodeId) -> Option<NodeId> {
        let count = node_id(self.ops.len());
        match nodes {
            Nodes::Instants if (count..2 * count).contains(&node) => Some(node - count),
            _ => (node < count).then_some(node),
        }
    }

    /// Builds the dependency graph. The first nodes are the starts of operations, followed by their
    /// commits for [`Nodes::Instants`].
    fn graph(&self, nodes: Nodes, time: Time, with_reads: bool) -> Graph<Edge> {
        let ops = node_id(self.ops.len());
        let commit = if nodes == Nodes::Instants { ops } else { 0 };
        let mut count = ops + commit;
        let mut edges: Vec<(NodeId, NodeId, Edge)> = Vec::new();
        if nodes == Nodes::Instants {
            edges.extend((0..ops).map(|op| (op, op + commit, Edge::Follows)));
        }
        for (key, writes) in (0..).zip(&self.writes) {
            if nodes == Nodes::Operations {
                let steps = writes.windows(2).filter(|step| step[0].1 != step[1].1);
                edges.extend(steps.map(|step| {
                    let [(rank, op), (next_rank, next)] = [step[0], step[1]];
                    (op, next, Edge::Wrote(key, rank, next_rank))
                }));
                continue;
            }
            for (position, (rank, op)) in writes.iter().enumerate() {
                if position > 0 {
                    edges.push((count - 1, count, Edge::Follows));
                }
                edges.push((*op, count, Edge::Appended(key, *rank)));
                edges.push((count, op + commit, Edge::Appended(key, *rank)));
                count += 1;
            }
        }
        if with_reads {
            let reads = self.reads.iter();
            edges.extend(reads.map(|(from, to, label)| (from + commit, to + commit, *label)));
        }
        match time {
            Time::Ignored => {}
            Time::Process => {
                let mut last: FxHashMap<u32, NodeId> = FxHashMap::default();
                for op in 0..ops {
                    if let Some(before) = last.insert(self.op(op).process, op) {
                        edges.push((before + commit, op, Edge::SameProcess));
                    }
                }
            }
            Time::Realtime => {
                let acknowledged = (0..ops).filter(|op| self.op(*op).outcome == Outcome::Ok);
                let acknowledged: Vec<NodeId> = acknowledged.collect();
                // Add a timeline node after each completion.
                let after = |position: usize| count + node_id(position);
                for (position, op) in acknowledged.iter().enumerate() {
                    edges.push((op + commit, after(position), Edge::Completed));
                    if position > 0 {
                        edges.push((after(position - 1), after(position), Edge::Follows));
                    }
                }
                for op in 0..ops {
                    let invoked = self.op(op).invoked;
                    let earlier =
                        acknowledged.partition_point(|other| self.op(*other).completed < invoked);
                    if let Some(last) = earlier.checked_sub(1) {
                        edges.push((after(last), op, Edge::Completed));
                    }
                }
                count += node_id(acknowledged.len());
            }
        }
        Graph::new(count as usize, &edges)
    }

    /// Reports cycles in the graph of instants, which violate Kafka's guarantees.
    fn report_violations(&self, time: Time, reported: &mut Reported, findings: &mut Findings) {
        let nodes = Nodes::Instants;
        let graph = self.graph(nodes, time, true);
        for component in graph.components() {
            let ops: Vec<NodeId> =
                component.iter().filter_map(|node| self.op_of(nodes, *node)).collect();
            let is_reported = ops.iter().any(|op| reported.reads[*op as usize]);
            let closing = closing(&graph, &component, true);
            if !is_reported && !closing.is_empty() {
                findings.add(G1C[time as usize], Validity::False, || {
                    self.example(nodes, &self.cycle(&graph, nodes, &component, &closing), None)
                });
            }
            for op in ops {
                reported.writes[op as usize] = true;
                reported.reads[op as usize] = true;
            }
        }
    }

    /// Reports the remaining cycles between whole operations, which Kafka allows.
    fn allowed(
        &self,
        time: Time,
        with_reads: bool,
        reported: &mut [bool],
        findings: &mut Findings,
    ) {
        let nodes = Nodes::Operations;
        let graph = self.graph(nodes, time, with_reads);
        for component in graph.components() {
            let ops: Vec<NodeId> =
                component.iter().filter_map(|node| self.op_of(nodes, *node)).collect();
            let closing = closing(&graph, &component, with_reads);
            if closing.is_empty() || ops.iter().any(|op| reported[*op as usize]) {
                continue;
            }
            for op in &ops {
                reported[*op as usize] = true;
            }
            let names = if with_reads { G1C } else { G0 };
            findings.add(names[time as usize], Validity::True, || {
                let label = "Kafka does not isolate concurrent writes";
                self.example(nodes, &self.cycle(&graph, nodes, &component, &closing), Some(label))
            });
        }
    }

    /// Returns the shortest cycle through any of the `closing` edges.
    fn cycle(
        &self,
        graph: &Graph<Edge>,
        nodes: Nodes,
        component: &Component,
        closing: &[(NodeId, NodeId, Edge)],
    ) -> Vec<(NodeId, Edge)> {
        let cycles = closing.iter().map(|(from, to, label)| {
            let back = graph
                .shortest_path(component, *to, *from, |node| self.op_of(nodes, node).is_some());
            std::iter::once((*from, *label)).chain(back).collect::<Vec<_>>()
        });
        let length = |cycle: &Vec<(NodeId, Edge)>| {
            cycle.iter().filter(|(node, _)| self.op_of(nodes, *node).is_some()).count()
        };
        cycles.min_by_key(length).unwrap_or_default()
    }

    fn example(&self, nodes: Nodes, cycle: &[(NodeId, Edge)], allowed: Option<&str>) -> Example {
        // Collapse the cycle into steps from one operation to the next.
        let mut steps: Vec<(NodeId, Vec<Edge>)> = Vec::new();
        for (node, label) in cycle {
            match (self.op_of(nodes, *node), steps.last_mut()) {
                (Some(op), Some((last, labels))) if *last == op => *labels = vec![*label],
                (Some(op), _) => steps.push((op, vec![*label])),
                (None, Some((_, labels))) => labels.push(*label),
                (None, None) => {}
            }
        }
        // Drop the step from an operation's start to its own commit.
        if steps.len() > 1 && steps.first().map(|(op, _)| op) == steps.last().map(|(op, _)| op) {
            steps.pop();
        }
        let mut example = Example::default();
        let mut reported = Vec::new();
        for (position, (op, labels)) in steps.iter().enumerate() {
            let (next, _) = steps[(position + 1) % steps.len()];
            let (op, next) = (self.op(*op), self.op(next));
            let (text, records) = self.step(op, next, labels);
            reported.push(text);
            for (order, rank) in records {
                let value = order.at(rank);
                let silent = order.writer(value).is_none_or(|sent| sent.offset().is_none());
                let seen = order.first_observation(rank, value).filter(|_| silent);
                example =
                    example.offsets([order.offset(rank)]).values([order.value(value)]).lines(seen);
            }
            example = example.lines([op.invoked, op.completed]);
        }
        let allowed = allowed.map_or_default(|label| format!("; allowed because {label}"));
        example.text = format!(
            "Dependency cycle between operations, each identified by its completion: {}{allowed}.",
            reported.join("; ")
        );
        example
    }

    /// Describes why `op` precedes `next`, and returns the records that prove it.
    fn step(
        &self,
        op: &Operation,
        next: &Operation,
        labels: &[Edge],
    ) -> (String, Vec<(&'a PartitionOrder<'h>, u32)>) {
        let [line, next_line] = [op, next].map(label_of);
        let wrote = |key: u32, first: u32, second: u32| {
            let order = &self.orders.transactional[key as usize];
            let [(value, offset), (next_value, next_offset)] =
                [first, second].map(|rank| (order.value(order.at(rank)), order.offset(rank)));
            let text = format!(
                "{line} wrote value {value} to {} at offset {offset}, before {next_line} wrote \
                 value {next_value} at offset {next_offset}",
                order.name()
            );
            (text, vec![(order, first), (order, second)])
        };
        match (labels.first(), labels.last()) {
            (Some(Edge::Read(key, value)), _) => {
                let order = &self.orders.transactional[*key as usize];
                let text = format!(
                    "{line} wrote value {} to {}, which {next_line} consumed",
                    order.value(*value),
                    order.name()
                );
                (text, order.span(*value).map(|(rank, _)| (order, rank)).into_iter().collect())
            }
            (Some(Edge::Wrote(key, first, second)), _) => wrote(*key, *first, *second),
            (Some(Edge::Appended(key, first)), Some(Edge::Appended(_, second))) => {
                wrote(*key, *first, *second)
            }
            (Some(Edge::SameProcess), _) => {
                (format!("one process ran {line} before {next_line}"), Vec::new())
            }
            _ => {
                let text = format!(
                    "{line} had completed before {next_line} was invoked at index {}",
                    next.invoked
                );
                (text, Vec::new())
            }
        }
    }
}

/// Returns up to [`MAX_CANDIDATES`] edges inside `component`: wr edges if `by_read`, otherwise ww edges.
fn closing(
    graph: &Graph<Edge>,
    component: &Component,
    by_read: bool,
) -> Vec<(NodeId, NodeId, Edge)> {
    let closes = |label: &Edge| match label {
        Edge::Read(..) => by_read,
        Edge::Wrote(..) => !by_read,
        _ => false,
    };
    let edges =
        component.iter().flat_map(|from| graph.from(*from).iter().map(|edge| (*from, *edge)));
    edges
        .filter(|(_, (to, label))| closes(label) && component.binary_search(to).is_ok())
        .map(|(from, (to, label))| (from, to, label))
        .take(MAX_CANDIDATES)
        .collect()
}

/// Names an operation by its completion index, or its invocation index if it never completed.
fn label_of(op: &Operation) -> String {
    format!("index {}", if op.completed == NEVER { op.invoked } else { op.completed })
}

fn node_id(count: usize) -> NodeId {
    NodeId::try_from(count).unwrap_or(NodeId::MAX)
}
