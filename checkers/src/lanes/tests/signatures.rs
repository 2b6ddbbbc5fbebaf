//! Tests that a signature of a known issue needs evidence of its mechanism.

use super::*;

fn ids(events: &Json) -> Vec<String> {
    signatures(&history(events))
}

/// A late commit of the transaction before [`txn`].
fn late_commit(epoch: i16, outcome: &str) -> Json {
    let earlier = json!({"number": 0, "producer": producer(epoch), "v2": false});
    with(with(end(true, outcome), "/late", true), "/request/txn/end/txn", earlier)
}

#[test]
fn late_end_txn_explains_only_a_transaction_of_its_epoch_that_was_open() {
    for (events, context) in [
        (json!([in_txn(1), late_commit(0, DONE)]), ".late-end-txn-v1"),
        (json!([late_commit(0, LOST), in_txn(1)]), ".late-end-txn-v1"),
        (json!([late_commit(0, DONE), in_txn(1)]), ""),
        (json!([in_txn(1), late_commit(1, DONE)]), ""),
        (json!([in_txn(1), late_commit(0, "INVALID_TXN_STATE")]), ""),
    ] {
        let found = ids(&json!([events, end(false, DONE), read(&[1])]));
        assert_eq!(found, [format!("lane.uncommitted-record{context}")], "{events}");
    }
}

/// Holds the messages of `api` from the controller to `node`.
fn holding(api: &str, node: &str) -> Json {
    let rule =
        json!({"action": "hold", "side": "requests", "api": api, "from": ["n4"], "to": [node]});
    json!([{"inject": {"id": 1, "phase": "done", "outcome": "installed", "effects": ["intercepted-requests"], "rule": rule}}, sleep(2)])
}

#[test]
fn late_batch_is_blamed_on_a_deposed_coordinator_only_if_its_broker_lacked_metadata() {
    let late = with(with(in_txn(1), "/late", true), "/sent_ns", 1_000_000_000);
    for (fault, context) in [
        (holding("quorum", "n1"), "deposed-coordinator"),
        (holding("quorum", "n2"), "late-produce-v1"),
        (holding("Fetch", "n1"), "late-produce-v1"),
    ] {
        let found = ids(&json!([fault, end(false, DONE), late, read(&[1])]));
        assert_eq!(found, [format!("lane.uncommitted-record.{context}")], "{fault}");
    }
}

#[test]
fn unknown_transactional_id_is_blamed_on_a_load_only_just_after_one_broker_led_and_followed() {
    let logged = |node, event, line, partition| json!({"node-log": {"node": node, "event": event, "line": line, "partition": partition}});
    let (own, other) = ("__transaction_state-0", "__transaction_state-1");
    let (elected, deposed) = (logged("n1", "election", 5, own), logged("n1", "following", 9, own));
    let of_data = [logged("n1", "election", 5, "t-0"), logged("n1", "following", 9, "t-0")];
    for (events, found, context) in [
        (json!([elected, deposed]), Json::Null, ".interrupted-load"),
        (json!([elected, deposed]), producer(0), ""),
        (json!([elected, sleep(6), deposed]), Json::Null, ""),
        (json!([logged("n1", "following", 2, own), elected]), Json::Null, ""),
        (json!([elected, logged("n2", "following", 9, own)]), Json::Null, ""),
        (json!([elected, logged("n1", "following", 9, other)]), Json::Null, ""),
        (json!(of_data), Json::Null, ""),
    ] {
        let kept = json!({"defaults": {"transactional.id.expiration.ms": "604800000"}});
        let found = ids(&json!([kept, init(1), events, {"transactional": {"producer": found}}]));
        assert_eq!(found, [format!("lane.epoch-regressed{context}")], "{events}");
    }
}

#[test]
fn hanging_transaction_is_blamed_on_a_recreation_only_if_a_broker_lacked_metadata_then() {
    let unmet = json!({"unmet": {"goal": "stable-log", "expiry": "elapsed", "state": ""}});
    for (events, context) in [
        (json!([holding("quorum", "n1"), recreate()]), ".recreated-unseen"),
        (json!([recreate(), holding("quorum", "n1")]), ""),
        (holding("quorum", "n1"), ""),
    ] {
        let healed = json!({"undo": {"id": 1, "phase": "done", "heals": ["intercepted-requests"], "outcome": "healed"}});
        let found = ids(&json!([events, healed, sleep(60), "closing", sleep(60), unmet]));
        assert_eq!(found, [format!("lane.hanging-transaction{context}")], "{events}");
    }
}

#[test]
fn skipped_marker_explains_only_an_earlier_record_of_its_partition() {
    let skip = |partition| json!({"node-log": {"node": "n1", "event": "skipped-marker", "line": 7, "partition": partition}});
    let aborted = json!([sleep(1), sleep(1), in_txn(1), end(false, DONE)]);
    for (events, context) in [
        (json!([aborted, skip("t-0")]), ".skipped-marker"),
        (json!([aborted, skip("t-1")]), ""),
        (json!([aborted, skip("u-0")]), ""),
        (json!([skip("t-0"), aborted]), ""),
    ] {
        let found = ids(&json!([events, read(&[1])]));
        assert_eq!(found, [format!("lane.uncommitted-record{context}")], "{events}");
    }
}

#[test]
fn skipped_marker_explains_a_stuck_coordinator_only_in_the_offsets_topic_and_for_its_lane() {
    let skip = |partition: &str, id: &str| {
        let message = format!("transaction markers for {id}, these partitions are likely deleted");
        json!({"node-log": {"node": "n1", "event": "skipped-marker", "line": 7, "partition": partition, "message": message}})
    };
    let unmet = json!({"unmet": {"goal": "coordinators", "expiry": "elapsed", "state": ""}});
    for (logged, context) in [
        (skip("__consumer_offsets-1", "lane-x"), ".skipped-marker"),
        (skip("__consumer_offsets-1", "lane-y"), ""),
        (skip("t-0", "lane-x"), ""),
    ] {
        let found = ids(&json!([sleep(1), logged, unmet]));
        assert_eq!(found, [format!("lane.stuck-coordinator{context}")], "{logged}");
    }
}

#[test]
fn skipped_marker_explains_only_the_transaction_that_was_ending() {
    let skip = |id: &str| {
        let message = format!("transaction markers for {id}, these partitions are likely deleted");
        json!({"node-log": {"node": "n1", "event": "skipped-marker", "line": 7, "partition": "t-0", "message": message}})
    };
    for (events, context) in [
        (json!([sleep(5), skip("lane-x")]), ".skipped-marker"),
        (json!([init(1), sleep(1), skip("lane-x")]), ".skipped-marker"),
        (json!([init(1), sleep(5), skip("lane-x")]), ""),
        (skip("lane-y"), ""),
    ] {
        let found = ids(&json!([in_txn(1), end(true, DONE), events, read(&[0])]));
        assert_eq!(found, [format!("lane.hidden-record{context}")], "{events}");
    }
}

#[test]
fn reassignment_explains_wrong_replicas_only_if_it_replaced_one_in_progress() {
    let to =
        |it: Json| write(json!({"admin": {"reassign": {"partition": 0, "replicas": it}}}), DONE);
    let on = |it: Json| with(view(), "/topic/replicas/0", it);
    for (earlier, context) in [
        (to(json!([2])), "reassigned-again"),
        (json!([to(json!([1, 2])), on(json!([1, 2]))]), "reassigned-again"),
        (json!([to(json!([2])), on(json!([2]))]), "reassigned"),
        (json!([to(json!([2])), to(Json::Null)]), "reassigned"),
        (to(json!([1])), "reassigned"),
    ] {
        let found = ids(&json!([earlier, to(json!([2, 3])), "closing", on(json!([2]))]));
        assert_eq!(found, [format!("lane.wrong-replicas.{context}")], "{earlier}");
    }
}

#[test]
fn loss_after_a_known_failure_has_its_own_signature() {
    let known = json!([in_txn(1), late_commit(0, DONE), end(false, DONE), read(&[1])]);
    let found = ids(&json!([known, produce(2, at(1)), read(&[1, 0])]));
    assert_eq!(found, ["lane.uncommitted-record.late-end-txn-v1", "lane.lost-record"]);
}

#[test]
fn failure_is_attributed_only_to_the_loss_of_its_own_record() {
    let forgotten = |ids: &[u32]| with(read(ids), "/producers", json!([]));
    for (left, second) in [([0, 2], "lane.lost-record"), ([1, 0], "lane.forgotten-producer")] {
        let events = json!([idempotent(at(0)), produce(2, at(1)), forgotten(&left)]);
        assert_eq!(ids(&events), ["lane.lost-record", second]);
    }
}

#[test]
fn tiering_explains_an_aborted_read_only_of_a_remote_record_on_a_new_replica() {
    let moved = write(json!({"admin": {"reassign": {"partition": 0, "replicas": [2]}}}), DONE);
    let start =
        json!([configure("remote.storage.enable", "true", DONE), in_txn(1), end(false, DONE)]);
    for (change, local_start, context) in
        [(&moved, 1, ".tiered"), (&moved, 0, ""), (&json!([]), 1, "")]
    {
        let tiers = json!({"storage": {"tiers": {"local_start": local_start}}});
        let found = ids(&json!([start, change, read(&[1]), tiers]));
        assert_eq!(found, [format!("lane.uncommitted-record{context}")], "{change}");
    }
}

#[test]
fn deleted_record_explains_only_a_lookup_that_it_matches_and_that_skips_a_remote_one() {
    for (deleted_ms, local_start, expected) in [
        (NOW_MS, 2, "lane.wrong-lookup.deleted-match"),
        (NOW_MS - 1, 2, "lane.wrong-lookup"),
        (NOW_MS, 1, "lane.wrong-lookup"),
    ] {
        let first = with(produce(1, at(0)), "/request/produce/records/0/time_ms", deleted_ms);
        let before = with(read(&[1, 2, 3]), "/records/0/time_ms", deleted_ms);
        let lookups = json!([{"time": {"time_ms": NOW_MS, "found": [2, NOW_MS]}}]);
        let after = with(with(read(&[0, 2, 3]), "/bounds/0", 1), "/log_start", 1);
        let found = ids(&json!([
            [first, produce(2, at(1)), produce(3, at(2)), before],
            delete_records(at(1)),
            with(after, "/lookups", lookups),
            {"storage": {"tiers": {"local_start": local_start}}},
        ]));
        assert_eq!(found, [expected], "{deleted_ms}, {local_start}");
    }
}

#[test]
fn enabling_remote_storage_again_explains_only_the_deletion_of_an_earlier_record() {
    let switch =
        json!(["true", "false", "true"].map(|it| configure("remote.storage.enable", it, DONE)));
    for (events, context) in [
        (json!([produce(1, at(0)), switch]), "tiered-again"),
        (json!([switch, produce(1, at(0))]), "tiered"),
    ] {
        let found = ids(&json!([events, with(read(&[0]), "/log_start", 1)]));
        assert_eq!(found, [format!("lane.deleted-early.{context}")]);
    }
}

#[test]
fn divergence_also_explains_what_a_share_group_has_seen_at_its_offset() {
    let tail = with(produce(1, at(0)), "/request/produce/acks", 1);
    let received = with(share::deliver(1, 1), "/delivered/records/0/id", 2);
    for (removal, context) in [(delete_records(LOST), ".deleted-divergence"), (json!([]), "")] {
        let divergent = json!([tail, produce(2, at(0)), received, removal, read(&[1, 0])]);
        let found = ids(&json!([share::group(0), divergent, share::start(0)]));
        // The group's failure has the ID of the earlier loss of its record.
        assert_eq!(found, [(); 2].map(|()| format!("lane.lost-record{context}")));
    }
}

#[test]
fn removal_explains_a_divergence_only_if_the_kept_record_was_uncommitted() {
    let tail = with(produce(1, at(0)), "/request/produce/acks", 1);
    let compact = json!([configure("cleanup.policy", "compact", DONE), produce(3, at(1))]);
    let (deleted, nothing) = (delete_records(LOST), json!([]));
    for (earlier, removal, expected) in [
        (tail.clone(), &deleted, "lane.lost-record.deleted-divergence"),
        (tail.clone(), &compact, "lane.lost-record.compacted-divergence"),
        (tail.clone(), &nothing, "lane.lost-record"),
        (json!([tail, read(&[1])]), &deleted, "lane.vanished-record"),
        (produce(1, at(0)), &deleted, "lane.lost-record"),
    ] {
        let found = ids(&json!([earlier, produce(2, at(0)), removal, read(&[1, 0])]));
        assert_eq!(found[0], expected, "{earlier} {removal}");
    }
}

#[test]
fn lost_credential_has_the_known_signature_only_after_a_restart() {
    let user = write(json!({"admin": {"set-user": {"mechanism": 1, "iterations": 5}}}), DONE);
    for (fault, context) in [(while_down(&["n1"], json!([])), ""), (json!([]), ".without-restart")]
    {
        assert_eq!(ids(&json!([user, fault, view()])), [format!("lane.lost-credential{context}")]);
    }
}

#[test]
fn hidden_record_explains_its_removal_only_by_the_cleaner() {
    let hidden = json!([in_txn(1), late_commit(0, DONE), end(true, DONE), read(&[0])]);
    let found = ids(&json!([hidden, with(read(&[0]), "/committed", false)]));
    assert_eq!(found, ["lane.hidden-record.late-end-txn-v1", "lane.lost-record"]);
}
