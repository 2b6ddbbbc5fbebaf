//! Tests the order and the bounds of decisions, with pages of the in-repo broker.

use cluster::NodeName;
use history::decision::{DecisionValue, GapReason};
use serde_json::json;

use super::source::of_page;
use super::tail::Tail;

/// Returns the offset and the lower bound of each new event. `entries` are indices and terms. Each
/// term is led by the node with its number.
fn poll(
    tail: &mut Tail,
    asked_ns: u64,
    (node, term): (u32, u32),
    entries: &[(i64, i32)],
) -> Vec<(i64, u64)> {
    let (last, records) = (entries.last().unwrap().0, json!([{"register-broker": {"id": 1}}]));
    let entries = entries.iter().map(|it| json!({"index": it.0, "term": it.1, "records": records}));
    let page = json!({
        "term": term, "leads": node == term, "last_index": last, "applied_index": last,
        "entries": entries.collect::<Vec<_>>(),
    });
    let request = tail.request(NodeName::new(node));
    let response = of_page(serde_json::from_value(page).unwrap(), request.after);
    let bounds = tail.accept(request, asked_ns, response).into_iter().map(|event| match event {
        DecisionValue::Batch { offset, asked_ns, .. } => (offset, asked_ns),
        other => panic!("{other:?}"),
    });
    bounds.collect()
}

fn started() -> Tail {
    let mut tail = Tail::default();
    for asked_ns in [5, 10] {
        assert_eq!(poll(&mut tail, asked_ns, (1, 1), &[(7, 1)]), []);
    }
    assert_eq!((tail.complete_since(0), tail.start().len()), (Ok(10), 1));
    tail
}

#[test]
fn only_the_author_of_a_batch_bounds_its_time() {
    let mut tail = started();
    poll(&mut tail, 20, (2, 1), &[(7, 1)]);
    assert_eq!(poll(&mut tail, 30, (1, 1), &[(7, 1), (8, 1)]), [(8, 10)]);
    // Node 1 does not know that it has been deposed.
    poll(&mut tail, 40, (1, 1), &[(8, 1)]);
    assert_eq!(poll(&mut tail, 50, (2, 2), &[(8, 1), (9, 2)]), [(9, 20)]);
    assert_eq!(tail.complete_since(40), Err(GapReason::Unavailable));
}

#[test]
fn entries_behind_a_snapshot_are_a_gap_until_another_node_has_them() {
    let mut tail = started();
    assert_eq!(poll(&mut tail, 20, (1, 1), &[(9, 1)]), []);
    assert_eq!(tail.complete_since(20), Err(GapReason::Deleted));
    assert_eq!(poll(&mut tail, 30, (2, 1), &[(8, 1), (9, 1)]), [(8, 10), (9, 10)]);
    poll(&mut tail, 40, (1, 1), &[(9, 1)]);
    assert_eq!(tail.complete_since(20), Ok(40));
}

#[test]
fn nothing_follows_a_replaced_entry() {
    let mut tail = started();
    assert_eq!(poll(&mut tail, 20, (2, 2), &[(7, 2), (8, 2)]), []);
    assert_eq!(poll(&mut tail, 30, (1, 1), &[(7, 1), (8, 1)]), []);
    assert_eq!(tail.complete_since(0), Err(GapReason::Replaced));
}
