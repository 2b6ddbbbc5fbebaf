//! Violations and near misses in groups with several members.

use serde_json::{Value as Json, json};

use super::{Case, DONE, LOST, case, commit, history, recreate, view, with, write};
use super::{Rule, judge_lanes, signatures};
use crate::Validity;

/// Timeouts that cannot have expired, and that may have.
const LONG: i32 = 45_000;
const SHORT: i32 = 1;

fn partitions(indexes: &[i32]) -> Json {
    indexes.iter().map(|index| json!(["a", index])).collect()
}

fn start(session_ms: i32, rebalance_ms: i32) -> Json {
    json!([
        {"defaults": {"group.consumer.session.timeout.ms": session_ms.to_string()}},
        {"consumer": {"started": {"instance": "x", "rebalance_timeout_ms": rebalance_ms}}},
        {"consumer": {"topics": {"t": ["a", 2]}}},
    ])
}

fn ok(epoch: i32, assigned: &[i32]) -> Json {
    json!({"ok": {"epoch": epoch, "assignment": partitions(assigned)}})
}

pub(super) fn error(name: &str) -> Json {
    json!({"error": name})
}

/// A heartbeat of a member whose instance ID equals its member ID.
pub(super) fn beat(id: &str, epoch: i32, outcome: impl Into<Json>) -> Json {
    let request = json!({
        "api": "ConsumerGroupHeartbeat", "id": id, "instance": id, "epoch": epoch,
        "subscription": {"names": ["t"], "regex": ""}, "owned": [],
    });
    let outcome: Json = outcome.into();
    json!({"consumer": {"exchange": {"request": request, "outcome": outcome, "broker": 1, "sent_ns": 0}}})
}

fn owns(id: &str, indexes: &[i32]) -> Json {
    json!({"consumer": {"owns": {"id": id, "partitions": partitions(indexes)}}})
}

fn join(id: &str, indexes: &[i32]) -> Json {
    json!([beat(id, 0, ok(2, indexes)), owns(id, indexes)])
}

/// A group in which `x` owns partition 0 in epoch 2.
fn group() -> Json {
    json!([start(LONG, LONG), join("x", &[0])])
}

/// A description in which each member has one partition.
fn described(members: &[(&str, i32)]) -> Json {
    let members = members.iter().map(|&(id, index)| {
        let member = json!({
            "instance": id, "is_classic": false, "epoch": 2,
            "subscription": {"names": ["t"], "regex": ""},
            "assignment": partitions(&[index]), "target": partitions(&[index]),
        });
        (id, member)
    });
    let members: Json = members.collect();
    json!({"consumer": {"described": {"epoch": 5, "assignment_epoch": 2, "members": members}}})
}

fn edited(pointer: &str, value: impl Into<Json>) -> Json {
    with(described(&[("x", 0)]), &format!("/described/{pointer}"), value)
}

fn settled(topics: &[&str]) -> Json {
    json!({"consumer": {"settled": {"x": topics}}})
}

fn commit_in(epoch: i32, outcome: &str) -> Json {
    let member = json!({"id": "x", "generation": epoch, "is_static": false});
    with(commit(5, outcome), "/request/group/commit/member", member)
}

/// A violation, which `excuse` turns into a near miss if it follows [`group`].
fn unless(rule: Rule, excuse: Json, violation: &Json) -> Case {
    case(rule, (json!([]), excuse), |it| json!([group(), it, violation]))
}

pub(super) fn ownership_cases() -> Vec<Case> {
    let classic = json!([
        with(beat("y", 2, ok(2, &[])), "/exchange/request/api", "SyncGroup"),
        with(owns("y", &[0]), "/owns/partitions/0/0", "t"),
    ]);
    let second = join("y", &[0]);
    vec![
        unless(Rule::TwoOwners, owns("x", &[]), &second),
        unless(Rule::TwoOwners, beat("x", 2, LOST), &second),
        unless(Rule::TwoOwners, recreate(), &classic),
        case(Rule::TwoOwners, (ok(2, &[]), error("UNKNOWN_MEMBER_ID")), |it| {
            json!([start(SHORT, LONG), join("x", &[0]), second, beat("x", 2, it)])
        }),
        case(Rule::TwoOwners, (2, 0), |it| {
            json!([start(LONG, SHORT), join("x", &[0]), second, beat("x", it, ok(3, &[]))])
        }),
        case(Rule::OverlappingAssignments, (0, 1), |it| described(&[("x", 0), ("y", it)])),
        unless(Rule::StaleAssignment, owns("x", &[0, 1]), &settled(&["t"])),
        unless(Rule::StaleAssignment, owns("x", &[]), &settled(&[])),
        case(Rule::FencedCommit, (1, 0), |it| {
            json!([group(), beat("x", 2, ok(3, &[it])), commit_in(2, DONE)])
        }),
        case(Rule::FencedCommit, (ok(-1, &[]), error("NOT_COORDINATOR")), |it| {
            json!([group(), beat("x", -1, it), commit_in(2, DONE)])
        }),
    ]
}

pub(super) fn membership_cases() -> Vec<Case> {
    let (failed, listed) = (|| beat("x", 2, error("NOT_COORDINATOR")), described(&[("x", 0)]));
    let fenced = beat("x", 2, error("FENCED_MEMBER_EPOCH"));
    vec![
        case(Rule::LostMember, (LONG, SHORT), |it| {
            json!([start(it, LONG), join("x", &[0]), beat("x", 2, error("UNKNOWN_MEMBER_ID"))])
        }),
        unless(Rule::LostMember, start(LONG, LONG), &described(&[])),
        case(Rule::RevivedMember, (ok(-1, &[]), json!(LOST)), |it| {
            json!([group(), beat("x", -1, it), listed])
        }),
        case(Rule::RevivedMember, (2, 0), |it| {
            json!([start(SHORT, LONG), join("x", &[0]), described(&[]), beat("x", it, ok(2, &[]))])
        }),
        case(Rule::GroupEpochRegressed, (2, 0), |it| json!([group(), beat("x", it, ok(1, &[]))])),
        case(Rule::GroupEpochRegressed, (LONG, SHORT), |it| {
            let classic = |api: &str, epoch| {
                with(beat("y", epoch, ok(epoch, &[])), "/exchange/request/api", api)
            };
            let rejoin = [classic("JoinGroup", 3), classic("SyncGroup", 3)];
            json!([start(it, LONG), classic("SyncGroup", 12), rejoin])
        }),
        case(Rule::GroupEpochRegressed, (4, 6), |it| json!([group(), listed, edited("epoch", it)])),
        // The record of a failed leave survives a rejoin that stores nothing, but no new epoch.
        case(Rule::GroupEpochRegressed, (3, 2), |epoch| {
            let rejoin = json!([beat("x", -2, error("NOT_COORDINATOR")), join("x", &[0])]);
            json!([group(), rejoin, beat("x", 2, ok(epoch, &[0])), edited("members/x/epoch", -2)])
        }),
        unless(Rule::WrongMember, failed(), &edited("members/x/epoch", 3)),
        unless(Rule::WrongMember, failed(), &edited("members/x/subscription/regex", "t")),
        unless(Rule::WrongMember, recreate(), &edited("members/x/assignment", json!([]))),
        unless(Rule::WrongMember, failed(), &commit_in(2, "STALE_MEMBER_EPOCH")),
        case(Rule::WrongMember, (2, 1), |it| {
            json!([group(), edited("assignment_epoch", it), edited("members/x/target", json!([]))])
        }),
        case(Rule::WrongMember, (0, 1), |it| {
            let retry = with(fenced.clone(), "/exchange/request/owned", partitions(&[it]));
            json!([group(), beat("x", 2, ok(3, &[0])), retry])
        }),
        case(Rule::EndlessRebalance, (14, 13), |it| {
            json!(["closing", listed, edited("epoch", it)])
        }),
        case(Rule::EndlessRebalance, (2, 0), |it| {
            json!(["closing", listed, beat("x", it, ok(2, &[0])), edited("epoch", 14)])
        }),
        case(Rule::CoordinatorError, ("UNKNOWN_SERVER_ERROR", "UNRELEASED_INSTANCE_ID"), |it| {
            beat("x", 0, error(it))
        }),
    ]
}

#[test]
fn lane_is_valid_only_after_its_group_has_settled() {
    for (last, expected) in [(settled(&["t"]), Validity::True), (json!([]), Validity::Unknown)] {
        let events = json!([group(), "closing", owns("x", &[0, 1]), last, view(), "finished"]);
        assert_eq!(judge_lanes(&history(&events))[0].valid, expected);
    }
}

#[test]
fn signature_distinguishes_a_failed_first_join_from_a_later_one() {
    for (before, expected) in [(json!([]), "failed-first-join"), (group(), "static")] {
        let events = json!([before, beat("y", 0, error("UNKNOWN_SERVER_ERROR"))]);
        let found = signatures(&history(&events));
        assert_eq!(found[0].split('.').nth(2), Some(expected));
    }
}

#[test]
fn signature_names_a_topic_that_shrank_under_a_classic_member() {
    let classic = with(beat("x", 0, ok(1, &[])), "/exchange/request/api", "JoinGroup");
    let grown = write(json!({"admin": {"add-partitions": {"total": 4}}}), DONE);
    for (before, expected) in [
        (json!([classic, grown]), "shrunk-topic"),
        (classic, "failed-first-join"),
        (grown, "failed-first-join"),
    ] {
        let events = json!([before, recreate(), beat("y", 0, error("UNKNOWN_SERVER_ERROR"))]);
        let found = signatures(&history(&events));
        assert_eq!(found[0].split('.').nth(2), Some(expected));
    }
}
