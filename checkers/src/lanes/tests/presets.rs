//! The rules and check IDs that lanes have taken over from `log`, `groups` and `admin`.

use serde_json::{Value as Json, json};

use super::consumers::{beat, error};
use super::{
    Case, DONE, LOST, Rule, at, case, configure, end, history, in_txn, init, produce, producer,
    read, rules, view, with, write,
};
use crate::CheckStatus;
use crate::lanes::LaneSignature;
use crate::verdict::Verdict;

/// A compacted log with a value at offset 0, and the tombstone of its key at offset 1.
pub(super) fn deleted_key(retention_ms: &str) -> Json {
    let tombstone = with(produce(2, at(1)), "/request/produce/records/0/bytes", ());
    let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", retention_ms)];
    json!([configs.map(|(name, value)| configure(name, value, DONE)), produce(1, at(0)), tombstone])
}

/// A classic request of the dynamic member `x`, which succeeds in `generation`.
fn classic(api: &str, generation: i32, topic: &str, assignment: &Json) -> Json {
    let outcome = json!({"ok": {"epoch": generation, "assignment": assignment}});
    let event = with(beat("x", generation, outcome), "/exchange/request/api", api);
    let event = with(event, "/exchange/request/subscription/names/0", topic);
    with(event, "/exchange/request/instance", ())
}

fn join(generation: i32, topic: &str) -> Json {
    let subscribes = json!({"consumer": {"subscribes": {"id": "x", "topics": [topic]}}});
    json!([subscribes, classic("JoinGroup", generation, topic, &Json::Null)])
}

/// The leader assigns partition 0 to `x`, which receives `received`.
fn sync(received: i32) -> Json {
    let assigns = json!({"generation": 1, "assignments": {"x": [["t", 0]]}});
    json!([{"consumer": {"assigns": assigns}}, classic("SyncGroup", 1, "t", &json!([["t", received]]))])
}

pub(super) fn cases() -> Vec<Case> {
    let retained_with = |interval_ms: &str| {
        let unmet = json!({"goal": "retention", "expiry": "elapsed", "state": ""});
        json!([{"defaults": {"log.retention.check.interval.ms": interval_ms}}, {"unmet": unmet}])
    };
    let retained = || retained_with("500");
    let added = |replicas: Json| {
        let grown = write(json!({"admin": {"add-partitions": {"total": 2}}}), DONE);
        json!([grown, with(view(), "/topic/replicas", json!([[1], replicas]))])
    };
    vec![
        case(Rule::RetainedRecords, (DONE, LOST), |it| {
            json!([
                configure("retention.ms", "-1", DONE),
                configure("retention.ms", "0", it),
                retained()
            ])
        }),
        case(Rule::RetainedRecords, ("compact,delete", "compact"), |it| {
            json!([
                configure("retention.ms", "0", DONE),
                configure("cleanup.policy", it, DONE),
                retained()
            ])
        }),
        case(Rule::RetainedRecords, ("2000", "300000"), |it| {
            json!([configure("retention.ms", "0", DONE), retained_with(it)])
        }),
        // The cleaner may have run between two fetches of the first read.
        case(Rule::RevivedKey, ([1, 0], [0, 0]), |it| {
            json!([deleted_key("0"), read(&[1, 0]), read(&it)])
        }),
        case(Rule::RevivedKey, ([1, 0], [1, 2]), |it| {
            json!([deleted_key("0"), read(&it), read(&it)])
        }),
        case(Rule::WrongReplicas, (json!([2, 3]), json!([2])), added),
        case(Rule::WrongReplicas, (json!([2, 2]), json!([2])), added),
        case(Rule::AlteredRebalance, (1, 0), |it| json!([join(1, "t"), sync(it)])),
        case(Rule::AlteredRebalance, (1, 2), |it| json!([join(1, "t"), sync(0), join(it, "u")])),
        case(
            Rule::AlteredRebalance,
            ("u", "t"),
            |it| json!([join(1, "t"), {"consumer": {"subscribers": {"x": [it]}}}]),
        ),
        // The coordinator of a converted group assigns the partitions itself.
        case(Rule::AlteredRebalance, (error("UNSUPPORTED_VERSION"), json!(LOST)), |it| {
            json!([beat("y", 0, it), join(1, "t"), sync(1)])
        }),
    ]
}

#[test]
fn tombstone_may_be_gone_if_a_committed_transaction_has_superseded_it() {
    let after = |commit, ids: &[u32]| {
        rules(&json!([
            deleted_key("0"),
            init(0),
            in_txn(3),
            end(commit, DONE),
            read(ids),
            read(ids)
        ]))
    };
    assert_eq!(after(true, &[1, 0, 3]), []);
    assert_eq!(after(false, &[1, 0, 0]), [Rule::RevivedKey]);
}

#[test]
fn tombstone_of_a_transaction_must_outlive_its_value_only_if_it_committed() {
    let is_revived = |commit, outcome| {
        let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", "0")];
        let configs = configs.map(|(name, value)| configure(name, value, DONE));
        let tombstone = with(in_txn(2), "/request/produce/records/0/bytes", ());
        let (value, read) = (produce(1, at(0)), read(&[1, 0]));
        let events = json!([configs, value, init(0), tombstone, end(commit, outcome), read, read]);
        rules(&events).contains(&Rule::RevivedKey)
    };
    assert!(is_revived(true, DONE));
    assert!(!is_revived(false, DONE) && !is_revived(true, LOST));
}

#[test]
fn retry_of_a_tombstone_or_its_value_can_supersede_it_only_beyond_the_read() {
    let tombstone = with(produce(2, LOST), "/request/produce/records/0/bytes", ());
    for retry in [tombstone, produce(1, LOST)] {
        let up_to = |high_watermark: i64| {
            let read = with(read(&[1, 0]), "/high_watermark", high_watermark);
            rules(&json!([deleted_key("0"), retry, read, read])).contains(&Rule::RevivedKey)
        };
        assert_eq!([2, 3].map(up_to), [true, false], "{retry}");
    }
}

fn verdict(events: &Json) -> Verdict {
    crate::judge(&history(events), &crate::Options::default())
}

#[test]
fn producer_id_of_a_lane_must_be_new() {
    let is_reported = |epoch| {
        let new =
            |epoch| write(json!({"admin": "new-producer"}), json!({"producer": producer(epoch)}));
        verdict(&json!([new(0), new(epoch)])).anomalies.contains_key("producer-id-twice")
    };
    assert_eq!([0, 1].map(is_reported), [true, false]);
}

#[test]
fn check_of_a_preset_passes_only_if_a_lane_has_tested_it() {
    let status = |preset: Option<&str>, events: Json| {
        let started = json!({"started": {"topic": "t", "brokers": [1], "preset": preset}});
        let verdict = verdict(&json!([started, "closing", events, "finished"]));
        verdict.checks.get("admin.topic.altered-config").map(|it| it.status)
    };
    let (set, seen) =
        (configure("c", "1", DONE), with(view(), "/topic/configs", json!({"c": "1"})));
    assert_eq!(status(Some("admin"), json!([set, seen])), Some(CheckStatus::Passed));
    assert_eq!(status(Some("admin"), json!([set, view()])), Some(CheckStatus::Failed));
    assert_eq!(status(Some("admin"), view()), Some(CheckStatus::Skipped));
    assert_eq!(status(None, json!([set, view()])), None);
}

#[test]
fn signature_fails_only_the_preset_checks_of_its_rule() {
    assert!(LaneSignature::fails("lane.wrong-lookup.compacted", "log.lookup"));
    assert!(!LaneSignature::fails("lane.lost-record", "log.lookup"));
    assert!(!LaneSignature::fails("wrong-lookup", "log.lookup"));
}

#[test]
fn lane_is_checked_until_it_last_finishes() {
    let closed = || json!([produce(1, at(0)), "closing", read(&[1]), "finished", read(&[0])]);
    assert_eq!(rules(&closed()), []);
    assert_eq!(rules(&json!([closed(), "finished"])), [Rule::LostRecord]);
}
