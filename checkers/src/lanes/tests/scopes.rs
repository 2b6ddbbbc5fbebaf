//! Tests the scope and the end of what a lane's own requests excuse: retries, deletions and acks=1.

use super::*;
use crate::judge;

fn compact() -> Json {
    configure("cleanup.policy", "compact", DONE)
}

/// The batch with this sequence number, whose record has the next ID.
fn sequenced(sequence: u32, outcome: impl Into<Json>) -> Json {
    with(
        produce(sequence + 1, outcome),
        "/request/produce/sequence",
        json!([producer(0), sequence]),
    )
}

pub(super) fn leader_only(id: u32, offset: i64) -> Json {
    with(produce(id, at(offset)), "/request/produce/acks", 1)
}

pub(super) fn in_epoch(epoch: i32, ids: &[u32]) -> Json {
    let mut event = read(ids);
    event["log"]["leader_epoch"] = epoch.into();
    event["log"]["requested_ns"] = 0.into();
    event
}

fn on_follower(ids: &[u32]) -> Json {
    with(read(ids), "/bounds", ())
}

fn starting_at(offset: i64, ids: &[u32]) -> Json {
    with(with(read(ids), "/log_start", offset), "/bounds/0", offset)
}

fn other_key(event: Json) -> Json {
    with(event, "/request/produce/records/0/key", 2)
}

fn waived(events: &Json) -> Vec<(String, String, u64)> {
    let permissions = judge(&history(events), &crate::Options::default()).permissions.into_iter();
    let rows = permissions.flat_map(|it| {
        assert!(it.until_ns.is_some() && it.scope == "t-0", "{it:?}");
        it.waived.into_iter().map(move |(what, count)| (it.permits.clone(), what, count))
    });
    rows.collect()
}

fn compaction_cases() -> Vec<Case> {
    let tombstone = |it| with(produce(2, it), "/request/produce/records/0/bytes", ());
    vec![
        // A retry of the record itself, or of an older one, leaves no key missing.
        case(Rule::LostRecord, ([0, 0], [0, 1]), |ids| {
            json!([compact(), produce(1, LOST), produce(1, at(0)), read(&ids)])
        }),
        case(Rule::LostRecord, ([0, 0, 0], [0, 2, 0]), |ids| {
            json!([compact(), produce(1, LOST), produce(2, at(1)), read(&ids)])
        }),
        case(Rule::DivergentFollower, (sequenced(0, at(0)), produce(1, at(0))), |it| {
            json!([compact(), with(it.clone(), "/outcome", LOST), it, on_follower(&[0])])
        }),
        // A follower may lack the successor, until the leader shows that there is none.
        case(Rule::DivergentFollower, (read(&[1, 3]), json!([])), |it| {
            let (failed, later) = (produce(2, "REQUEST_TIMED_OUT"), other_key(produce(3, at(1))));
            let later = if it == json!([]) { json!([]) } else { later };
            json!([compact(), produce(1, at(0)), failed, later, it, on_follower(&[0])])
        }),
        case(Rule::DivergentFollower, (json!("closing"), json!([])), |it| {
            json!([
                compact(),
                produce(1, at(0)),
                produce(2, LOST),
                it,
                read(&[1]),
                on_follower(&[0])
            ])
        }),
        case(Rule::LostRecord, ("60000", "0"), |ms| {
            let retention = configure("delete.retention.ms", ms, DONE);
            json!([compact(), retention, produce(1, at(0)), tombstone(LOST), read(&[0, 0])])
        }),
    ]
}

#[test]
fn former_config_excuses_only_the_records_before_the_second_survey() {
    for (name, former, current, last, rule) in [
        ("retention.ms", "1", "86400000", starting_at(1, &[0, 2]), Rule::DeletedEarly),
        ("cleanup.policy", "compact", "delete", read(&[0, 2]), Rule::LostRecord),
    ] {
        let survey = || with(view(), "/topic/configs", json!({name: current}));
        let writes = || json!([produce(1, at(0)), produce(2, at(1))]);
        let changes = json!([configure(name, former, DONE), configure(name, current, DONE)]);
        for (events, expected) in [
            (json!([survey(), survey(), writes()]), vec![rule]),
            (json!([survey(), writes(), survey()]), vec![]),
            (json!([survey(), survey(), writes(), configure(name, former, LOST)]), vec![]),
        ] {
            assert_eq!(rules(&json!([changes, events, last])), expected, "{name}: {events}");
        }
    }
}

fn producer_cases() -> Vec<Case> {
    let two = || json!([sequenced(0, at(0)), sequenced(1, at(1))]);
    let delete =
        |before: i64| with(delete_records(at(before)), "/request/delete-records/before", before);
    let resent = |offset| with(sequenced(1, at(offset)), "/late", true);
    vec![
        case(Rule::DuplicateRecord, (1, 2), |it| json!([two(), delete(it), resent(2)])),
        // The next batch makes the producer known again.
        case(Rule::DuplicateRecord, (sequenced(2, at(2)), json!([])), |it| {
            json!([two(), delete(2), it, resent(3)])
        }),
        // A second copy of the last acknowledged batch does not restore a later one.
        case(Rule::DuplicateRecord, (json!([]), delete(3)), |it| {
            let copy = if it == json!([]) { at(1) } else { at(3) };
            let unacknowledged = json!([sequenced(2, LOST), read(&[1, 2, 3])]);
            json!([two(), unacknowledged, it, sequenced(1, copy), sequenced(2, at(4))])
        }),
        // A request in flight can have arrived before that batch.
        case(Rule::DuplicateRecord, (json!(at(1)), json!(LOST)), |it| {
            let later = json!([delete(2), sequenced(2, at(3)), starting_at(2, &[0, 0, 2, 3])]);
            json!([two(), with(sequenced(1, it), "/late", true), later])
        }),
        // An old record cannot be deleted while a current one precedes it.
        case(Rule::DuplicateRecord, (NOW_MS, 0), |time_ms| {
            let aged = |it, ms| with(it, "/request/produce/records/0/time_ms", ms);
            let (first, second) =
                (aged(sequenced(0, at(0)), time_ms), aged(sequenced(1, at(1)), 0));
            json!([configure("retention.ms", "5000", DONE), first, second, aged(resent(2), 0)])
        }),
        case(
            Rule::DuplicateRecord,
            ("5000", "0"),
            |ms| json!([{"defaults": {"producer.id.expiration.ms": ms}}, two(), resent(2)]),
        ),
        case(Rule::RejectedSequence, (1, 2), |it| {
            json!([two(), delete(it), sequenced(2, "OUT_OF_ORDER_SEQUENCE_NUMBER")])
        }),
        case(Rule::ForgottenProducer, (1, 2), |it| {
            let log = starting_at(it, &[0, if it == 1 { 2 } else { 0 }]);
            json!([two(), delete(it), with(log, "/producers", json!([]))])
        }),
        case(Rule::FencedBatch, (1, 2), |it| {
            let bumped = with(sequenced(1, at(1)), "/request/produce/sequence/0/epoch", 1);
            json!([sequenced(0, at(0)), bumped, delete(it), sequenced(2, at(2))])
        }),
        // A deletion does not cover a later record at one of its offsets.
        case(Rule::DeletedEarly, (at(1), json!(LOST)), |it| {
            json!([delete_records(it), produce(1, at(0)), starting_at(1, &[0])])
        }),
    ]
}

fn leader_only_cases() -> Vec<Case> {
    vec![
        case(Rule::LostRecord, (0, 1), |it| json!([leader_only(1, 0), in_epoch(it, &[0])])),
        case(Rule::LostRecord, (3, 4), |it| {
            json!([in_epoch(3, &[]), leader_only(1, 0), in_epoch(it, &[0])])
        }),
        case(Rule::LostRecord, ("n2", "n1"), |it| {
            json!([leader_only(1, 0), while_down(&[it], json!([])), in_epoch(0, &[0])])
        }),
        // It may be above the high watermark, until a later batch is committed.
        case(Rule::LostRecord, (produce(2, at(0)), produce(2, LOST)), |it| {
            let ids: &[u32] = if it == produce(2, LOST) { &[] } else { &[2] };
            json!([leader_only(1, 5), it, in_epoch(0, ids)])
        }),
        // Its leader gave the offset to another record, before any election.
        case(Rule::LostRecord, (0, 1), |epoch| {
            let last = with(in_epoch(1, &[2]), "/records/0/epoch", epoch);
            json!([leader_only(1, 0), leader_only(2, 0), last])
        }),
        // A record shows the epoch of a later write only if it was appended before that.
        case(Rule::LostRecord, (at(0), json!("NOT_ENOUGH_REPLICAS")), |first| {
            let retry = if first == at(0) { json!([]) } else { produce(2, at(0)) };
            let last = with(in_epoch(1, &[2, 0]), "/records/0/epoch", 1);
            json!([produce(2, first), leader_only(1, 1), retry, last])
        }),
        case(Rule::MisplacedRecord, (0, 1), |it| json!([leader_only(1, it), in_epoch(1, &[0, 1])])),
        // After its permitted loss, only another attempt can have appended it.
        case(Rule::MisplacedRecord, (json!([]), produce(1, LOST)), |it| {
            json!([it, leader_only(1, 0), in_epoch(1, &[0]), in_epoch(1, &[0, 1])])
        }),
    ]
}

fn traffic_cases() -> Vec<Case> {
    let ahead = |ids| with(read(ids), "/last_stable", 0);
    let plain = |id: u32| produce(id, at(i64::from(id) - 1));
    vec![
        case(Rule::RejectedBatch, (json!(1), Json::Null), |key| {
            with(produce(1, "CORRUPT_MESSAGE"), "/request/produce/records/0/key", key)
        }),
        case(Rule::UnstableRecord, (json!([]), end(false, DONE)), |it| {
            let init = with(init(0), "/request/txn/init/timeout_ms", 60_000);
            json!([init, in_txn(1), plain(2), it, ahead(&[0, 2])])
        }),
        case(Rule::UnstableRecord, (plain(1), in_txn(1)), |it| {
            json!([it, end(true, DONE), ahead(&[1])])
        }),
        case(Rule::UnstableRecord, (read(&[1]), json!([])), |it| {
            json!([in_txn(1), end(true, DONE), it, ahead(&[1])])
        }),
        // The next read shows that the offset had not advanced.
        case(Rule::StableRegressed, (0, 1), |it| {
            let [first, next] = [0, it].map(|it| with(in_epoch(0, &[1]), "/last_stable", it));
            json!([in_txn(1), end(true, DONE), first, with(next, "/committed", false)])
        }),
    ]
}

pub(super) fn cases() -> Vec<Case> {
    [compaction_cases(), producer_cases(), leader_only_cases(), traffic_cases()].concat()
}

#[test]
fn verdict_counts_what_a_rule_could_not_decide() {
    let row = |act: &str, what: &str| vec![(act.to_owned(), what.to_owned(), 1)];
    let retried = json!([sequenced(0, at(0)), delete_records(at(1)), sequenced(0, at(0))]);
    assert_eq!(waived(&retried), row("forget-producer", "unchecked-retries"));
    assert_eq!(
        judge(&history(&retried), &crate::Options::default()).lanes[0].excused,
        BTreeSet::from([1])
    );
    let unknown = json!([compact(), produce(1, at(0)), produce(2, LOST), on_follower(&[0])]);
    assert_eq!(waived(&unknown), row("compact", "unchecked-keys"));
    let elected = json!([leader_only(1, 0), in_epoch(1, &[0])]);
    assert_eq!(waived(&elected), row("lose-unreplicated", "lost-write"));
    let acknowledged = |it: &Json| {
        judge(&history(it), &crate::Options::default()).ledger.unwrap_or_default().acknowledged
    };
    let kept = json!([leader_only(1, 0), in_epoch(1, &[1])]);
    assert_eq!([&elected, &kept].map(acknowledged), [0, 1]);
    assert_eq!(waived(&json!([sequenced(0, at(0)), sequenced(0, at(0)), read(&[1])])), []);
}

#[test]
fn each_repeated_kind_must_succeed_after_the_last_fault() {
    let kind =
        |producer| json!({"batch": {"producer": producer, "codec": "none", "is_large": false}});
    let small = configure("max.message.bytes", "512", DONE);
    let limited = with(view(), "/topic/configs", json!({"max.message.bytes": "512"}));
    for (before, after, producer, is_valid) in [
        (json!([]), json!([produce(1, at(0)), read(&[1]), view()]), "plain", true),
        (produce(1, at(0)), json!([read(&[1]), view()]), "plain", false),
        (json!([]), json!([produce(1, at(0)), read(&[1]), view()]), "idempotent", false),
        (json!([]), json!([in_txn(1), end(true, DONE), read(&[1]), view()]), "transactional", true),
        (json!([]), json!([in_txn(1), end(false, DONE), view()]), "transactional", false),
        (json!([]), json!([produce(1, "MESSAGE_TOO_LARGE"), view()]), "plain", false),
        (small, json!([produce(1, "MESSAGE_TOO_LARGE"), limited]), "plain", true),
    ] {
        let events = json!([before, "closing", after, {"repeated": [kind(producer)]}, "finished"]);
        let lane = judge_lanes(&history(&events)).remove(0);
        let expected = if is_valid { Validity::True } else { Validity::Unknown };
        assert_eq!(lane.valid, expected, "{events}");
    }
}

#[test]
fn mix_without_a_list_of_its_traffic_needs_a_success_of_each_frequent_kind() {
    let gap = |count: u32| {
        let started = json!({"started": {"topic": "t", "brokers": [1], "preset": "mix"}});
        let failed: Vec<_> = (1..=count).map(|id| produce(id, "UNKNOWN_SERVER_ERROR")).collect();
        let events = json!([started, failed, "closing", view(), "finished"]);
        judge_lanes(&history(&events)).remove(0).gap.map(|it| it.reason)
    };
    let reason = "no non-idempotent write succeeded; the last one got UNKNOWN_SERVER_ERROR";
    assert_eq!([4, 5].map(gap), [None, Some(reason.to_owned())]);
}

#[test]
fn lane_needs_the_list_of_its_traffic_unless_the_history_omits_such_lists() {
    for (list, is_omitted, expected) in [
        (json!([]), false, Validity::Unknown),
        (json!([]), true, Validity::True),
        (json!({"repeated": []}), false, Validity::True),
    ] {
        let events = json!(["closing", produce(1, at(0)), read(&[1]), list, view(), "finished"]);
        let mut history = history(&events);
        history.unrecorded.retain(|_| is_omitted);
        assert_eq!(judge_lanes(&history).remove(0).valid, expected, "{events}");
    }
}

#[test]
fn retention_excuses_a_second_copy_only_if_the_log_start_may_have_moved() {
    let small = configure("retention.bytes", "1", DONE);
    let twice = json!([sequenced(0, at(0)), with(sequenced(0, at(1)), "/late", true)]);
    let elsewhere = with(read(&[1, 1]), "/broker", 2);
    for (later, is_excused) in [
        (read(&[1, 1]), false),
        (json!([while_down(&["n1"], json!([])), read(&[1, 1])]), false),
        (elsewhere.clone(), false),
        (json!([while_down(&["n2"], json!([])), elsewhere]), true),
        (starting_at(1, &[0, 1]), true),
    ] {
        let found = rules(&json!([excuses::placed_on(&[1, 2]), small, twice, later]));
        assert_eq!(found, if is_excused { vec![] } else { vec![Rule::DuplicateRecord] }, "{later}");
    }
}

#[test]
fn record_from_two_epochs_is_a_divergence_only_if_it_was_sent_twice() {
    let reads = json!([read(&[1]), with(read(&[1]), "/records/0/epoch", 1)]);
    let retried = json!([sequenced(0, LOST), sequenced(0, at(0)), reads]);
    assert_eq!(rules(&retried), [Rule::DivergentFollower]);
    assert_eq!(rules(&json!([sequenced(0, at(0)), reads])), [Rule::AlteredRecord]);
}
