//! Tests which faults excuse a lane's failures, and how the ledger and the gaps show that.

use super::*;
use crate::GapOrigin;
use crate::judge;

/// Recreates the topic on `replicas`, in a cluster of four brokers.
pub(super) fn placed_on(replicas: &[i32]) -> Json {
    let mut events = recreate();
    events[1] = with(create(), "/request/admin/create/replicas", json!([replicas]));
    json!([{"started": {"topic": "t", "brokers": [1, 2, 3, 4]}}, events])
}

/// A recovery, and a later event of the lane.
fn recovery() -> Json {
    json!([{"recovery": {}}, {"members": {}}])
}

#[test]
fn loss_is_excused_only_if_the_damaged_replica_may_have_been_the_last_in_sync() {
    let shrink = |key| json!({"node-log": {"node": "n1", "event": "isr-shrink", "line": 1, "partition": key}});
    let isolation = json!({"partition": {"id": 3, "phase": "asked", "nodes": ["n2"]}});
    let moved = write(json!({"admin": {"reassign": {"partition": 0, "replicas": [2, 3]}}}), DONE);
    for (faults, is_excused) in [
        (power_cycle("n1"), false),
        (while_down(&["n2"], power_cycle("n1")), false),
        (while_down(&["n2", "n4"], power_cycle("n1")), false),
        (while_down(&["n2", "n3"], power_cycle("n1")), true),
        (while_down(&["n1", "n2", "n3"], power_cycle("n4")), false),
        (json!([isolation, power_cycle("n1")]), true),
        (json!([moved, power_cycle("n1")]), true),
        (json!([shrink("t-0"), power_cycle("n1")]), true),
        (json!([shrink("t-1"), power_cycle("n1")]), false),
    ] {
        let events = json!([placed_on(&[1, 2, 3]), produce(1, at(0)), faults, read(&[0])]);
        assert_eq!(rules(&events).is_empty(), is_excused, "{faults}");
    }
}

#[test]
fn excuse_ends_at_the_next_recovery() {
    let (written, damage) = (produce(1, at(0)), power_cycle("n1"));
    let incomplete = json!([{"recovery": {"silent": ["n1"]}}, {"members": {}}]);
    for (events, is_excused) in [
        (json!([written, damage, recovery()]), true),
        (json!([damage, incomplete, written]), true),
        (json!([damage, recovery(), written]), false),
        (json!([written, damage, recovery(), read(&[1])]), false),
    ] {
        assert_eq!(rules(&json!([events, read(&[0])])).is_empty(), is_excused, "{events}");
    }
}

#[test]
fn permitted_loss_excuses_no_rule_that_does_not_follow_from_it() {
    let twice = json!([idempotent(LOST), idempotent(LOST), read(&[1, 1])]);
    let edited = |pointer, value: i64| json!([produce(1, at(0)), with(read(&[1]), pointer, value)]);
    for (events, rule) in [
        (edited("/records/0/digest", 1), Rule::AlteredRecord),
        (edited("/high_watermark", 0), Rule::AboveHighWatermark),
        (json!([produce(1, "INVALID_RECORD"), read(&[1])]), Rule::RejectedRecord),
        (twice, Rule::DuplicateRecord),
    ] {
        assert_eq!(rules(&json!([power_off("n1"), events])).first(), Some(&rule));
    }
}

#[test]
fn unclean_elections_excuse_a_loss_only_after_an_outage_of_all_replicas() {
    for (is_enabled, replicas, down, is_excused) in [
        ("true", &[1, 2][..], &["n1", "n2"][..], true),
        ("false", &[1, 2], &["n1", "n2"], false),
        ("true", &[1, 2], &["n1"], false),
        ("true", &[1], &["n1"], false),
    ] {
        let unclean = configure("unclean.leader.election.enable", is_enabled, DONE);
        let outage = while_down(down, json!([]));
        let events = json!([placed_on(replicas), unclean, produce(1, at(0)), outage, read(&[0])]);
        assert_eq!(rules(&events).is_empty(), is_excused, "{replicas:?} {down:?}");
    }
}

#[test]
fn loss_of_a_partition_does_not_excuse_its_coordinator() {
    for (replicas, expected) in [(3, vec![Rule::LostOffset]), (1, vec![])] {
        let topic = json!({"min_isr": 1, "replicas": replicas, "unclean": false});
        let promise = json!({"promise": {"topics": {"__consumer_offsets": topic}}});
        let cluster = json!({"started": {"topic": "t", "brokers": [1, 2, 3]}});
        let events = json!([promise, cluster, commit(5, DONE), power_cycle("n1"), offset(None)]);
        assert_eq!(rules(&events), expected);
    }
}

#[test]
fn verdict_counts_excused_records_and_states_their_permission() {
    let closing = json!(["closing", produce(2, at(0)), read(&[2]), view(), "finished"]);
    let events = json!([produce(1, at(0)), power_cycle("n1"), recovery(), closing]);
    let verdict = judge(&history(&events), &crate::Options::default());
    let durability = verdict.durability.unwrap();
    let counts =
        (durability.acknowledged, durability.verified, durability.excused, durability.lost);
    assert_eq!(counts, (2, 1, 1, 0));
    let permission = verdict.permissions.iter().find(|it| it.permits == "lose-committed").unwrap();
    assert_eq!((permission.scope.as_str(), permission.waived["lost-write"]), ("t-0 on n1", 1));
    assert!(permission.until_ns.is_some());
}

#[test]
fn deleted_records_may_return_only_after_an_outage_of_a_replica() {
    for (node, expected) in [("n1", vec![]), ("n2", vec![Rule::UndeletedRecords])] {
        let outage = while_down(&[node], json!([]));
        let events = json!([produce(1, at(0)), delete_records(at(1)), outage, read(&[1])]);
        assert_eq!(rules(&events), expected);
    }
}

#[test]
fn gap_has_the_origin_that_the_lane_shows() {
    let unmet = |expiry: &str| json!({"unmet": {"goal": "reads", "expiry": expiry, "state": ""}});
    let stalled = with(read(&[0]), "/next", 0);
    for (closing, origin, is_explained) in [
        (stalled, GapOrigin::Cluster, false),
        (json!([]), GapOrigin::Unexplained, false),
        (unmet("hard-limit"), GapOrigin::Host, false),
        (unmet("elapsed"), GapOrigin::Unexplained, true),
    ] {
        let events = json!([produce(1, at(0)), "closing", closing, view(), "finished"]);
        let gap = judge_lanes(&history(&events)).remove(0).gap.unwrap();
        assert_eq!((gap.origin, gap.is_explained), (origin, is_explained), "{closing}");
    }
}

#[test]
fn loss_of_a_record_excuses_a_replica_that_has_a_later_one_at_its_offset() {
    for (node, expected) in [("n1", vec![]), ("n2", vec![Rule::DivergentFollower])] {
        let on = json!({"power-on": {"id": 1, "phase": "done", "outcome": "healed"}});
        let loss = json!([power_off(node), on, sleep(120), {"recovery": {}}]);
        let later = with(produce(2, LOST), "/sent_ns", JUST_NOW);
        let events = json!([produce(1, at(0)), loss, later, with(read(&[2]), "/bounds", ())]);
        assert_eq!(rules(&events), expected, "{node}");
    }
}
