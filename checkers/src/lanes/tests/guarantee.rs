//! Tests that a lost record has the same state in the queue and in a lane that is protected alike.

use super::excuses::placed_on;
use super::permissions::during;
use super::*;
use crate::judge;

const ALL: [i32; 4] = [1, 2, 3, 4];
/// The effects that can remove a committed record, and some that cannot.
const EFFECTS: [&str; 13] = [
    "clock-skew",
    "crash",
    "disk-error",
    "disk-full",
    "disk-loss",
    "forged-fetches",
    "intercepted-requests",
    "log-dir-failure",
    "network-partition",
    "pause",
    "replica-corruption",
    "shutdown",
    "unsynced-data-loss",
];

/// The queue writes `value` at offset 0.
fn send(value: i64) -> Json {
    json!([
        {"client": ["invoke", "send", [["send", "q-0", value]]]},
        {"client": ["ok", "send", [["send", "q-0", [0, value]]]]},
    ])
}

/// The queue and a lane each lose a record, after a fault on n1 while the others were down.
/// Returns the numbers of lost and of excused records.
fn losses(lane: &Json, effect: &str) -> (u64, u64) {
    let promise =
        json!({"promise": {"topics": {"q": {"min_isr": 2, "replicas": 4, "unclean": false}}}});
    let faults = while_down(&["n2", "n3", "n4"], during(effect, "n1", json!([])));
    let poll = json!([
        {"client": ["invoke", "poll", [["poll"]]]},
        {"client": ["ok", "poll", [["poll", {"q-0": [[0, 2]]}]]]},
    ]);
    let events =
        json!([promise, lane, send(1), produce(1, at(0)), faults, send(2), poll, read(&[0])]);
    let history = history_with_defaults(&json!({"min.insync.replicas": "2"}), &events);
    let ledger = judge(&history, &crate::Options::default()).ledger.unwrap();
    (ledger.lost, ledger.excused)
}

#[test]
fn no_fault_excuses_a_lane_that_has_the_protection_of_the_queue() {
    for effect in EFFECTS {
        assert_eq!(losses(&placed_on(&ALL), effect), (2, 0), "{effect}");
    }
}

#[test]
fn damage_excuses_a_lane_that_has_weakened_its_own_topic() {
    let configured = |name, value| json!([placed_on(&ALL), configure(name, value, DONE)]);
    for lane in [
        placed_on(&[1, 2, 3]),
        configured("min.insync.replicas", "1"),
        configured("flush.messages", "1000"),
    ] {
        assert_eq!(losses(&lane, "unsynced-data-loss"), (1, 1), "{lane}");
        assert_eq!(losses(&lane, "crash"), (2, 0), "{lane}");
    }
    assert_eq!(losses(&configured("unclean.leader.election.enable", "true"), "crash"), (1, 1));
}

#[test]
fn damage_is_matched_by_the_node_of_a_broker_id() {
    for (node, expected) in [("n2", vec![]), ("n1", vec![Rule::LostRecord])] {
        let discovery = json!({"discovery": {"brokers": {"n1": 42, "n2": 1}}});
        let events = json!([discovery, produce(1, at(0)), power_cycle(node), read(&[0])]);
        assert_eq!(rules(&events), expected, "{node}");
    }
}
