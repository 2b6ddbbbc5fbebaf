//! Planted violations and near misses of the share group's model.

use super::*;

const OK: Option<&str> = None;
const TIMEOUT: Option<&str> = Some("REQUEST_TIMED_OUT");

fn share(name: &str, content: impl Into<Json>) -> Json {
    let content: Json = content.into();
    json!({"share": {name: content}})
}

pub(super) fn set(name: &str, value: &str) -> Json {
    share("configured", json!({"name": format!("share.{name}"), "value": value}))
}

pub(super) fn group(library_members: u8) -> Json {
    json!([
        set("auto.offset.reset", "earliest"),
        set("isolation.level", "read_committed"),
        set("delivery.count.limit", "2"),
        set("record.lock.duration.ms", "1000"),
        share("started", json!({"has_configs": true, "library_members": library_members})),
    ])
}

/// A delivery of the record at offset 0.
pub(super) fn deliver(session: u32, count: i16) -> Json {
    let records = json!([{"offset": 0, "id": 1, "digest": 0, "epoch": 0, "count": count}]);
    let delivery = json!({"session": session, "partition": 0, "sent_ns": 99, "leader": [0, 9], "records": records});
    share("delivered", delivery)
}

fn ack(kind: &str, error: Option<&str>) -> Json {
    share(
        "acknowledged",
        json!({"session": 1, "partition": 0, "sent_ns": 0, "offsets": [[0, kind]], "error": error}),
    )
}

fn close(was_alive: bool) -> Json {
    share("closed", json!({"session": 1, "was_alive": was_alive}))
}

pub(super) fn start(offset: i64) -> Json {
    share("start-offset", json!({"partition": 0, "offset": offset}))
}

fn reset(offset: i64, error: Option<&str>) -> Json {
    share("reset", json!({"start": [0, offset], "error": error}))
}

fn fail(error: &str) -> Json {
    share("fetch-failed", json!({"partition": 0, "error": error}))
}

/// Cases that follow the first delivery of a record, to session 1.
fn delivery_cases() -> Vec<Case> {
    let (again, accept) = (|| deliver(2, 2), || ack("accept", OK));
    let (release, rejected) = (|| ack("release", OK), Some("NON_EMPTY_GROUP"));
    let unless = |excuse: Json| (json!([]), excuse);
    let skipped = |excuse| case(Rule::ShareSkipped, unless(excuse), |it| json!([it, start(1)]));
    let locked = |excuse| {
        case(Rule::ShareLockBroken, unless(excuse), |it| json!([it, again(), close(true)]))
    };
    vec![
        skipped(ack("reject", TIMEOUT)),
        skipped(again()),
        skipped(delete_records(LOST)),
        skipped(set("auto.offset.reset", "latest")),
        case(Rule::ShareSkipped, ("NOT_LEADER_OR_FOLLOWER", "timeout"), |it| {
            json!([fail(it), start(1)])
        }),
        case(Rule::ShareSkipped, ("UNKNOWN_SERVER_ERROR", "timeout"), |it| {
            json!([fail(it), start(1)])
        }),
        case(Rule::ShareSkipped, (0, 1), |it| json!([accept(), reset(it, OK), start(1)])),
        case(Rule::ShareRedelivered, (OK, TIMEOUT), |it| json!([ack("accept", it), again()])),
        case(Rule::ShareRedelivered, ("reject", "release"), |it| json!([ack(it, OK), again()])),
        case(Rule::ShareRedelivered, (rejected, OK), |it| json!([accept(), reset(0, it), again()])),
        case(Rule::ShareRedelivered, (rejected, TIMEOUT), |it| {
            json!([reset(0, it), accept(), again()])
        }),
        case(Rule::ShareRedelivered, unless(json!([recreate(), produce(1, at(0))])), |it| {
            json!([accept(), it, deliver(2, 1)])
        }),
        locked(release()),
        locked(ack("renew", TIMEOUT)),
        locked(set("record.lock.duration.ms", "1")),
        case(Rule::ShareLockBroken, (true, false), |it| {
            json!([ack("renew", OK), again(), close(it)])
        }),
        case(Rule::ShareLockBroken, (0, 1), |epoch| {
            json!([with(again(), "/delivered/leader/0", epoch), close(true)])
        }),
        case(Rule::ShareStartRegressed, (0, 1), |it| json!([accept(), start(1), start(it)])),
        case(Rule::ShareStartRegressed, (1, 0), |it| json!([reset(it, OK), again()])),
        case(Rule::ShareStartRegressed, unless(fail("timeout")), |it| {
            json!([it, accept(), start(1), start(0)])
        }),
        case(Rule::ShareCountRegressed, (OK, TIMEOUT), |it| {
            json!([ack("release", it), deliver(2, 1)])
        }),
        case(Rule::ShareWrongCount, unless(set("delivery.count.limit", "3")), |it| {
            json!([it, again(), deliver(3, 3)])
        }),
        case(Rule::ShareWrongCount, unless(fail("timeout")), |it| {
            json!([set("delivery.count.limit", "3"), it, deliver(3, 3)])
        }),
        case(Rule::AboveHighWatermark, (0, 1), |it| with(again(), "/delivered/leader/1", it)),
        case(Rule::ForeignRecord, (2, 1), |it| with(again(), "/delivered/records/0/id", it)),
        case(Rule::AlteredRecord, (1, 0), |it| with(again(), "/delivered/records/0/digest", it)),
    ]
}

fn library_cases() -> Vec<Case> {
    let first = || json!([group(1), produce(1, at(0)), deliver(1, 1), ack("accept", OK)]);
    let reassign =
        || write(json!({"admin": {"reassign": {"partition": 0, "replicas": [2]}}}), DONE);
    vec![
        // The library may have buffered the record before the acknowledgement.
        case(Rule::ShareRedelivered, (99, 0), |sent_ns| {
            json!([first(), with(deliver(2, 2), "/delivered/sent_ns", sent_ns)])
        }),
        // The leader of epoch 0 may be deposed, and unaware of the acknowledgement.
        case(Rule::ShareRedelivered, (0, 1), |epoch| {
            let next = json!({"offset": 1, "id": 2, "digest": 0, "epoch": epoch, "count": 1});
            let next = with(deliver(1, 1), "/delivered/records/0", next);
            let again = with(deliver(2, 1), "/delivered/leader", ());
            json!([first(), reassign(), produce(2, at(1)), next, again])
        }),
        // The lane's own fetches name their leader, which is never a deposed one.
        case(Rule::ShareRedelivered, (json!([0, 9]), Json::Null), |leader| {
            json!([first(), reassign(), with(deliver(2, 1), "/delivered/leader", leader)])
        }),
        case(Rule::ShareSkipped, (1, 2), |members| {
            json!([group(members), produce(1, at(0)), start(1)])
        }),
    ]
}

pub(super) fn cases() -> Vec<Case> {
    let delivered = |events: Json| json!([group(0), produce(1, at(0)), deliver(1, 1), events]);
    let cases = delivery_cases()
        .into_iter()
        .map(|(rule, wrong, right)| (rule, delivered(wrong), delivered(right)));
    let others = [
        case(Rule::UncommittedRecord, (false, true), |commit| {
            json!([group(0), in_txn(1), end(commit, LOST), deliver(1, 1)])
        }),
        case(Rule::ShareSkipped, (DONE, LOST), |it| {
            json!([group(0), in_txn(1), end(true, it), start(1)])
        }),
        // A fetch that has a response cannot acquire a later record.
        case(Rule::ShareSkipped, ("FENCED_LEADER_EPOCH", "timeout"), |it| {
            json!([group(0), fail(it), fail(it), produce(1, at(0)), start(1)])
        }),
        case(
            Rule::ShareSkipped,
            ((true, "timeout"), (false, "TIMEOUT")),
            |(has_response, error)| {
                let content = json!({"partition": 0, "error": error, "has_response": has_response});
                let failed = share("fetch-failed", content);
                json!([group(0), failed, failed, produce(1, at(0)), start(1)])
            },
        ),
        case(Rule::ShareSkipped, ("read_uncommitted", "read_committed"), |level| {
            let mut group = group(0);
            group[1] = set("isolation.level", level);
            json!([group, in_txn(1), end(false, DONE), start(1)])
        }),
        case(Rule::VanishedRecord, (0, 1), |it| {
            json!([group(0), produce(1, LOST), deliver(1, 1), produce(2, at(it)), start(0)])
        }),
        case(
            Rule::ShareStuck,
            ("elapsed", "hard-limit"),
            |it| json!({"unmet": {"goal": "share-group", "expiry": it, "state": ""}}),
        ),
    ];
    cases.chain(library_cases()).chain(others).collect()
}

#[test]
fn share_group_is_valid_only_if_it_was_drained() {
    let valid = |last: Json| {
        let used = json!([group(1), produce(1, at(0)), deliver(1, 1), ack("accept", OK)]);
        judge_lanes(&history(&json!([used, "closing", last, read(&[1]), view(), "finished"])))[0]
            .valid
    };
    assert_eq!(valid(json!({"share": "drained"})), Validity::True);
    assert_eq!(valid(json!([])), Validity::Unknown);
    assert_eq!(valid(json!({"share": "unsupported"})), Validity::Unknown);
}

#[test]
fn group_that_a_permitted_loss_has_stalled_is_a_gap_of_the_test() {
    let unmet = json!({"unmet": {"goal": "share-group", "expiry": "elapsed", "state": ""}});
    let events = json!([group(0), start(0), power_off("n1"), "closing", unmet, view(), "finished"]);
    let lane = judge_lanes(&history(&events)).remove(0);
    assert_eq!((lane.valid, lane.gap.unwrap().origin), (Validity::Unknown, crate::GapOrigin::Test));
}

#[test]
fn signature_of_a_stuck_group_names_a_defect_only_with_its_trigger() {
    let deleted = share("reset", json!({"start": null, "error": null}));
    let fenced = json!({"node-log": {"node": "n1", "event": "fenced-share-state", "line": 7}});
    let tiering = |value| configure("remote.storage.enable", value, DONE);
    let compact = configure("cleanup.policy", "compact", DONE);
    let by_duration = set("auto.offset.reset", "by_duration:PT2S");
    let unmet = json!({"unmet": {"goal": "share-group", "expiry": "elapsed", "state": ""}});
    for (events, context) in [
        (json!([tiering("true"), by_duration]), Some("tiered-by-duration")),
        (json!([tiering("true"), tiering("false"), tiering("true")]), Some("tiered-again")),
        (json!([compact, fail("timeout")]), Some("compacted")),
        (compact, None),
        (fail("UNKNOWN_SERVER_ERROR"), Some("read-committed-error")),
        (tiering("true"), None),
        (by_duration, None),
        (json!([deleted, fenced]), Some("fenced-state")),
        (deleted, Some("state-deleted")),
        (fenced, None),
    ] {
        let found = signatures(&history(&json!([group(0), events, unmet])));
        assert_eq!(found[0].split('.').nth(2), context, "{events}");
    }
}
