//! Assigns operations to the lanes of the report's timeline. Large histories are downsampled, with
//! priority for operations that are near an anomaly or did not succeed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use history::{History, NEVER, Operation, Outcome};
use serde::Serialize;

use super::rates::rounded;

/// Maximum number of operations shown. Each adds about 40 bytes to the page.
const MAX_OPERATIONS: usize = 24_000;
/// Operations this close to an anomaly have priority when downsampling.
const NEAR_NS: u64 = 1_000_000_000;
/// Maximum number of lanes that are distinguishable on screen.
const MAX_LANES: usize = 48;

/// Operations in the order in which they were invoked.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Lanes {
    /// Name (such as `send`) and lane count of each group, from top to bottom.
    pub(super) groups: Vec<(String, usize)>,
    /// Lane, outcome (0 ok, 1 fail, 2 info), start and end in seconds, history lines of the
    /// invocation and completion, and process.
    pub(super) ops: Vec<(usize, u8, f64, f64, u64, u64, u64)>,
    /// Number of operations omitted by downsampling.
    pub(super) omitted: usize,
}

/// Lays out the operations. `cited` holds the history indices that anomalies refer to.
pub(super) fn lanes(history: &History, cited: &BTreeSet<u64>) -> Lanes {
    let selected = selected(&history.operations, cited);
    let mut by_group: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for op in &selected {
        by_group.entry(group(history.functions.get(op.function))).or_default().push(op);
    }
    let mut lanes =
        Lanes { omitted: history.operations.len() - selected.len(), ..Lanes::default() };
    let mut first = 0;
    for (name, ops) in by_group {
        let max_lanes = MAX_LANES.saturating_sub(first).clamp(1, MAX_LANES / 2);
        let mut used = 0;
        // Reuse the lane that became free first.
        let mut free: BinaryHeap<Reverse<(u64, usize)>> = BinaryHeap::new();
        for op in ops {
            let is_free = free.peek().is_some_and(|Reverse((since, _))| *since <= op.invoked_ns);
            let taken = if is_free || used >= max_lanes { free.pop() } else { None };
            let lane = taken.map_or(used, |Reverse((_, lane))| lane);
            used = used.max(lane + 1);
            // An operation that never completed extends to the end of the run.
            let is_open = op.outcome == Outcome::Open;
            let end_ns = if is_open { history.duration_ns } else { op.completed_ns };
            free.push(Reverse((end_ns, lane)));
            let outcome = match op.outcome {
                Outcome::Ok => 0,
                Outcome::Fail => 1,
                Outcome::Info | Outcome::Open => 2,
            };
            let cite = |index: u32| if index == NEVER { 0 } else { u64::from(index) + 1 };
            lanes.ops.push((
                first + lane,
                outcome,
                rounded(op.invoked_ns as f64 / 1e9),
                rounded(end_ns as f64 / 1e9),
                cite(op.invoked),
                cite(op.completed),
                history.processes.get(op.process as usize).copied().unwrap_or_default(),
            ));
        }
        lanes.groups.push((name.to_owned(), used));
        first += used;
    }
    lanes
}

/// Returns an operation's lane group. Consumer operations other than polls are rare and share one.
fn group(function: &str) -> &str {
    if ["assign", "subscribe", "crash"].contains(&function) { "consumers" } else { function }
}

/// Selects up to [`MAX_OPERATIONS`] operations, sorted by invocation time.
fn selected<'a>(all: &'a [Operation], cited: &BTreeSet<u64>) -> Vec<&'a Operation> {
    let mut selected: Vec<&Operation> = if all.len() <= MAX_OPERATIONS {
        all.iter().collect()
    } else {
        let is_cited = |op: &&Operation| {
            cited.contains(&u64::from(op.invoked)) || cited.contains(&u64::from(op.completed))
        };
        let proof: Vec<&Operation> = all.iter().filter(is_cited).collect();
        let times: BTreeSet<u64> = proof.iter().map(|op| op.completed_ns / NEAR_NS).collect();
        let is_near = |op: &Operation| {
            let second = op.completed_ns / NEAR_NS;
            (second.saturating_sub(1)..=second + 1).any(|second| times.contains(&second))
        };
        // Select by priority, and sample evenly over the run within each priority.
        let rank = |op: &&Operation| match op.outcome {
            _ if is_cited(op) => 0,
            _ if is_near(op) => 1,
            Outcome::Fail => 2,
            Outcome::Info | Outcome::Open => 3,
            Outcome::Ok => 4,
        };
        let mut by_rank: [Vec<&Operation>; 5] = Default::default();
        for op in all {
            by_rank[rank(&op)].push(op);
        }
        let mut left = MAX_OPERATIONS;
        let mut picked = Vec::with_capacity(MAX_OPERATIONS);
        let last = by_rank.len() - 1;
        for (rank, ops) in by_rank.into_iter().enumerate() {
            // Leave capacity for lower priorities, because a period without bars looks like an
            // outage.
            let capacity = if rank == 0 || rank == last { left } else { left / 2 };
            let stride =
                if ops.len() > capacity && capacity > 1 { ops.len().div_ceil(capacity) } else { 1 };
            picked.extend(ops.into_iter().step_by(stride).take(capacity));
            left = MAX_OPERATIONS - picked.len();
        }
        picked
    };
    selected.sort_unstable_by_key(|op| (op.invoked_ns, op.invoked));
    selected
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn concurrent_operations_get_separate_lanes() {
        let text = concat!(
            r#"{"index":0,"time":1000000,"process":0,"type":"invoke","f":"send","value":[["send","t-0",1]]}"#,
            "\n",
            r#"{"index":1,"time":2000000,"process":1,"type":"invoke","f":"send","value":[["send","t-0",2]]}"#,
            "\n",
            r#"{"index":2,"time":3000000,"process":0,"type":"ok","f":"send","value":[["send","t-0",[0,1]]]}"#,
            "\n",
            r#"{"index":3,"time":4000000,"process":0,"type":"invoke","f":"send","value":[["send","t-0",3]]}"#,
            "\n",
        );
        let lanes = lanes(&History::read(text.as_bytes()).unwrap(), &BTreeSet::new());
        assert_eq!(lanes.groups, [("send".to_owned(), 2)]);
        let of: Vec<(usize, u8)> = lanes.ops.iter().map(|op| (op.0, op.1)).collect();
        assert_eq!(of, [(0, 0), (1, 2), (0, 2)]);
        assert_eq!((lanes.ops[0].4, lanes.ops[0].5, lanes.omitted), (1, 3, 0));
    }

    #[test]
    fn downsampling_keeps_cited_nearby_and_failed_operations() {
        let mut text = String::new();
        for op in 0..60_000_u64 {
            let kind = if op == 777 { "fail" } else { "ok" };
            let (index, ms) = (2 * op, op * 1_000_000);
            let _ = writeln!(
                text,
                r#"{{"index":{index},"time":{ms},"process":0,"type":"invoke","f":"poll","value":[["poll"]]}}"#
            );
            let _ = writeln!(
                text,
                r#"{{"index":{},"time":{ms},"process":0,"type":"{kind}","f":"poll","value":[["poll",{{}}]]}}"#,
                index + 1
            );
        }
        let lanes = lanes(&History::read(text.as_bytes()).unwrap(), &BTreeSet::from([80_001]));
        assert!(lanes.ops.len() <= MAX_OPERATIONS && lanes.ops.len() + lanes.omitted == 60_000);
        assert!(lanes.ops.iter().any(|op| op.5 == 80_002), "the cited operation is missing");
        assert!(lanes.ops.iter().any(|op| op.1 == 1), "the failed operation is missing");
        let near = lanes.ops.iter().filter(|op| (39.5..40.5).contains(&op.2)).count();
        assert!(near >= 1_000, "only {near} nearby operations");
    }
}
