//! Tests the scope and the end of each permission that does not follow from a loss, and that the
//! verdict lists it.

use super::consumers::{beat, error};
use super::share::{deliver, group, set, start};
use super::*;
use crate::judge;

/// Surrounds `events` with a fault on `node` that has `effect`.
pub(super) fn during(effect: &str, node: &str, events: impl Into<Json>) -> Json {
    let events: Json = events.into();
    json!([
        {"inject": {"id": 9, "phase": "asked", "nodes": [node], "effects": [effect]}},
        {"inject": {"id": 9, "phase": "done", "nodes": [node], "effects": [effect], "outcome": "installed"}},
        events,
        {"undo": {"id": 9, "phase": "done", "heals": [effect], "outcome": "healed"}},
    ])
}

fn after(effect: &str, node: &str, seconds: u64) -> Json {
    json!([during(effect, node, json!([])), sleep(seconds)])
}

/// Asserts that `events` break `rule`, and that the verdict names `act` as their only excuse.
#[track_caller]
fn assert_excused(rule: Rule, act: &str, events: &Json) {
    assert_eq!(rules(events), [], "{events}");
    let permissions = judge(&history(events), &crate::Options::default()).permissions;
    let used: Vec<_> = permissions.iter().map(|it| it.permits.as_str()).collect();
    assert_eq!(used, [act], "{events}");
    assert!(permissions[0].waived.contains_key(rule.anomaly().name()), "{permissions:?}");
}

#[test]
fn coordinator_may_fail_only_until_shortly_after_a_fault() {
    let events = |seconds| {
        let mut failed = beat("x", 0, error("UNKNOWN_SERVER_ERROR"));
        failed["consumer"]["exchange"]["sent_ns"] = json!(seconds * 1_000_000_000_u64);
        json!([after("pause", "n1", seconds), failed])
    };
    assert_excused(Rule::CoordinatorError, "fail-over", &events(9));
    assert_eq!(rules(&events(11)), [Rule::CoordinatorError]);
}

#[test]
fn share_group_may_lose_state_only_to_a_fault_during_its_life() {
    let events = |seconds| {
        let mut group = group(0);
        group[0] = set("auto.offset.reset", "latest");
        json!([after("pause", "n1", seconds), group, start(1), start(0)])
    };
    assert_excused(Rule::ShareStartRegressed, "fail-over", &events(9));
    assert_eq!(rules(&events(11)), [Rule::ShareStartRegressed]);
}

#[test]
fn library_may_lose_one_response_to_each_fault() {
    let events = |limit| {
        let mut group = group(1);
        group[2] = set("delivery.count.limit", limit);
        json!([group, produce(1, at(0)), during("pause", "n1", start(1))])
    };
    assert_excused(Rule::ShareSkipped, "lose-response", &events("2"));
    assert_eq!(rules(&events("3")), [Rule::ShareSkipped]);
}

#[test]
fn delivery_limit_may_be_ignored_only_after_a_change_of_release() {
    let (upgrade, used) = (after("release-change", "n1", 0), json!([group(0), produce(1, at(0))]));
    let exceeded = json!([deliver(1, 1), deliver(2, 2), deliver(3, 3)]);
    assert_excused(Rule::ShareWrongCount, "ignore-config", &json!([used, upgrade, exceeded]));
    assert_eq!(rules(&json!([used, exceeded, upgrade])), [Rule::ShareWrongCount]);
}

#[test]
fn forwarded_request_may_be_repeated_only_if_requests_were_intercepted() {
    let events = |effect| {
        let first = during(effect, "n1", configure("c", "1", DONE));
        json!([first, configure("c", "2", DONE), with(view(), "/topic/configs", json!({"c": "1"}))])
    };
    assert_excused(Rule::WrongConfig, "repeat-request", &events("intercepted-requests"));
    assert_eq!(rules(&events("pause")), [Rule::WrongConfig]);
}

#[test]
fn replica_may_change_its_log_directory_only_around_a_fault_on_its_own_disk() {
    let events = |node, seconds| {
        let moved = json!({"move": {"partition": 0, "broker": 1, "dir": 1, "error_code": 0}});
        let placed = json!({"placed": {"partition": 0, "broker": 1, "dirs": [0]}});
        json!([after("log-dir-failure", node, seconds), {"storage": moved}, {"storage": placed}])
    };
    assert_excused(Rule::WrongLogDir, "change-log-dir", &events("n1", 59));
    assert_eq!(rules(&events("n1", 61)), [Rule::WrongLogDir]);
    assert_eq!(rules(&events("n2", 0)), [Rule::WrongLogDir]);
}

#[test]
fn clock_fault_excuses_only_the_append_time_of_a_record_that_it_can_have_stamped() {
    let events = |seconds, digest: u32| {
        let mut log = with(read(&[1]), "/records/0/time_ms", NOW_MS * 1_000);
        log["log"]["records"][0]["append_time"] = true.into();
        json!([
            after("clock-skew", "n1", seconds),
            produce(1, at(0)),
            with(log, "/records/0/digest", digest)
        ])
    };
    assert_excused(Rule::AlteredRecord, "skew-timers", &events(9, 0));
    assert_eq!(rules(&events(11, 0)), [Rule::AlteredRecord]);
    assert_eq!(rules(&events(9, 1)), [Rule::AlteredRecord]);
}

#[test]
fn deletion_of_a_topic_excuses_only_offsets_from_before_every_broker_had_applied_it() {
    let applied = || with(view(), "/topic/id", "b");
    let lost = json!([commit(5, DONE), offset(None)]);
    let second_broker = json!({"started": {"topic": "t", "brokers": [1, 2]}});
    for events in [
        json!([commit(5, DONE), recreate(), applied(), sleep(4), offset(None)]),
        json!([recreate(), sleep(4), lost]),
        json!([recreate(), applied(), sleep(2), lost]),
        json!([second_broker, recreate(), applied(), sleep(4), lost]),
        json!([recreate(), applied(), during("slow-disk", "n1", sleep(4)), lost]),
    ] {
        assert_excused(Rule::LostOffset, "expire-offsets", &events);
    }
    assert_eq!(rules(&json!([recreate(), applied(), sleep(4), lost])), [Rule::LostOffset]);
}

#[test]
fn verdict_has_the_result_of_each_lane() {
    let lanes =
        judge(&history(&json!([produce(1, at(0)), read(&[0])])), &crate::Options::default()).lanes;
    let checks: Vec<_> = lanes[0].failures.iter().map(|it| it.check.as_str()).collect();
    assert_eq!(
        (lanes.len(), lanes[0].valid, checks),
        (1, Validity::False, vec!["lane.lost-record"])
    );
}

#[test]
fn interception_repeats_only_a_request_that_it_can_match_and_only_until_the_recovery() {
    let events = |(api, from): (&str, &str), seconds| {
        let mut first = during("intercepted-requests", "n1", configure("c", "1", DONE));
        let rule =
            json!({"action": "hold", "side": "requests", "api": api, "from": [from], "to": ["n2"]});
        first[0]["inject"]["rule"] = rule.clone();
        first[1]["inject"]["rule"] = rule;
        let second = with(configure("c", "2", DONE), "/sent_ns", JUST_NOW);
        let stale = with(view(), "/topic/configs", json!({"c": "1"}));
        json!([first, {"recovery": {}}, sleep(seconds), second, stale])
    };
    for rule in [("any", "n1"), ("Envelope", "n1"), ("IncrementalAlterConfigs", "n1")] {
        assert_excused(Rule::WrongConfig, "repeat-request", &events(rule, 9));
        assert_eq!(rules(&events(rule, 11)), [Rule::WrongConfig], "{rule:?}");
    }
    for rule in [("Fetch", "n1"), ("quorum", "n1"), ("CreateTopics", "n1"), ("any", "clients")] {
        assert_eq!(rules(&events(rule, 9)), [Rule::WrongConfig], "{rule:?}");
    }
}

#[test]
fn failed_join_excuses_a_rebalance_until_the_group_shows_one_member() {
    let member = json!({"id": "m", "generation": 2, "is_static": false});
    let sync = json!({"member": member, "assignment": "a"});
    let join = |outcome: Json| write(json!({"group": {"join": sync}}), outcome);
    let joined = join(json!({"joined": sync}));
    let events = |failure: &str, before: Json, members: Json| json!([join(failure.into()), before, joined, {"members": members}, {"members": {"m": "b"}}]);
    let (alone, recovered) = (|| json!({"m": "a"}), json!([{"recovery": {}}, sleep(11)]));
    for excused in [
        events("NOT_COORDINATOR", json!([]), json!({"m": "a", "other": ""})),
        events(LOST, json!([]), alone()),
    ] {
        assert_excused(Rule::WrongAssignment, "keep-member", &excused);
    }
    assert_eq!(rules(&events("NOT_COORDINATOR", json!([]), alone())), [Rule::WrongAssignment]);
    assert_eq!(rules(&events(LOST, recovered, alone())), [Rule::WrongAssignment]);
}

#[test]
fn another_system_fails_over_only_to_a_peer_after_a_fault_on_the_leader() {
    let plain = json!([create(), {"created": {"id": "00000000-0000-0000-0000-000000000000"}}]);
    let events = |brokers: Json, paused| {
        let (written, fault) = (scopes::leader_only(1, 0), after("pause", paused, 0));
        json!([{"discovery": {"brokers": brokers}}, plain, written, fault, "closing", read(&[0])])
    };
    assert_excused(Rule::LostRecord, "fail-over", &events(json!({"n1": 1, "n2": 2}), "n1"));
    assert_eq!(rules(&events(json!({"n1": 1, "n2": 2}), "n2")), [Rule::LostRecord]);
    assert_eq!(rules(&events(json!({"n1": 1}), "n1")), [Rule::LostRecord]);
}
