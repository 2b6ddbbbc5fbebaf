//! Tests that a lane's responses are claims on the timeline of its partition.

use super::excuses::placed_on;
use super::permissions::during;
use super::scopes::{in_epoch, leader_only};
use super::*;
use crate::judge;
use crate::verdict::names::VISIBILITY;

/// A probe of the leader of the topic that [`placed_on`] creates.
fn probe(isr: &[i32], high_watermark: i64, log_end: i64) -> Json {
    json!({"probe": {
        "node": "n1", "id": 1, "key": "t-0", "topic_id": "b", "asked_ns": 0, "leads": true,
        "leader_epoch": 0, "partition_epoch": 0, "isr": isr, "min_insync_replicas": 2,
        "high_watermark": high_watermark, "log_end": log_end, "log_start": 0, "epochs": [[0, 0]],
    }})
}

fn acknowledged() -> Json {
    with(produce(1, at(0)), "/sent_ns", JUST_NOW)
}

fn on_two_replicas() -> Json {
    let view = with(with(view(), "/topic/id", "b"), "/topic/replicas", json!([[1, 2]]));
    json!([placed_on(&[1, 2]), view])
}

/// Returns the anomalies of visibility, on two replicas with `min.insync.replicas=2`.
fn anomalies(events: &Json) -> Vec<String> {
    let defaults = json!({"min.insync.replicas": "2", "unclean.leader.election.enable": "false"});
    let history = history_with_defaults(&defaults, &json!([on_two_replicas(), events]));
    judge(&history, &crate::Options::default()).checkers[VISIBILITY].anomalies.clone()
}

#[test]
fn acknowledgement_or_read_must_be_below_the_next_probed_high_watermark() {
    let on_follower = with(with(read(&[1]), "/bounds", ()), "/broker", 2);
    let follower = with(with(with(probe(&[1, 2], 0, 1), "/leads", false), "/node", "n2"), "/id", 2);
    for claim in [acknowledged(), in_epoch(0, &[1]), on_follower] {
        let events = |high_watermark| json!([claim, probe(&[1, 2], high_watermark, 1), follower]);
        assert_eq!(anomalies(&events(0)), ["hw-violation"], "{claim}");
        assert_eq!(anomalies(&events(1)), [""; 0], "{claim}");
    }
    assert_eq!(anomalies(&json!([leader_only(1, 0), probe(&[1, 2], 0, 1)])), [""; 0]);
    let of_predecessor = with(probe(&[1, 2], 0, 1), "/topic_id", "a");
    assert_eq!(anomalies(&json!([acknowledged(), of_predecessor])), [""; 0]);
}

#[test]
fn restart_excuses_an_early_acknowledgement_of_a_retry_only_in_its_own_epoch() {
    for (epoch, expected) in [(1, &["hw-violation"][..]), (0, &[])] {
        let later = with(probe(&[1, 2], 0, 1), "/leader_epoch", epoch);
        let events = json!([
            with(produce(1, LOST), "/sent_ns", JUST_NOW),
            while_down(&["n1"], json!([])),
            probe(&[1, 2], 0, 0),
            with(with(later.clone(), "/log_end", 0), "/epochs", json!([[epoch, 0]])),
            acknowledged(),
            with(later, "/epochs", json!([[epoch, 0]])),
        ]);
        assert_eq!(anomalies(&events), expected, "epoch {epoch}");
    }
}

#[test]
fn acknowledgement_needs_the_minimum_isr_even_without_probes() {
    let paused = |node| {
        let mut events = during("pause", node, acknowledged());
        let heal = with(events[3].clone(), "/phase", "asked");
        events[2] = json!([events[2], heal]);
        events
    };
    assert_eq!(anomalies(&paused("n2")), ["ack-under-replicated"]);
    let moved = write(json!({"admin": {"reassign": {"partition": 0, "replicas": [1, 3]}}}), LOST);
    for near_miss in [
        paused("n3"),
        json!([with(produce(1, LOST), "/sent_ns", JUST_NOW), paused("n2")]),
        json!([configure("min.insync.replicas", "1", LOST), paused("n2")]),
        json!([moved, paused("n2")]),
    ] {
        assert_eq!(anomalies(&near_miss), [""; 0], "{near_miss}");
    }
}

#[test]
fn high_watermark_must_not_advance_below_the_minimum_isr() {
    let advance = |isr: &[i32]| json!([probe(isr, 0, 1), probe(isr, 1, 1)]);
    assert_eq!(anomalies(&advance(&[1])), ["hw-violation"]);
    assert_eq!(anomalies(&advance(&[1, 2])), [""; 0]);
}

#[test]
fn claim_is_counted_as_checked_only_if_a_probe_follows_it() {
    let (before, after) = (probe(&[1, 2], 0, 0), probe(&[1, 2], 1, 1));
    for (events, expected) in [
        (json!([acknowledged(), read(&[1])]), (0, 0, 2)),
        (json!([before, acknowledged()]), (0, 1, 0)),
        (json!([acknowledged(), after]), (1, 0, 0)),
    ] {
        let verdict =
            judge(&history(&json!([on_two_replicas(), events])), &crate::Options::default());
        let it = verdict.visibility.unwrap().evidence;
        assert_eq!((it.acknowledgements, it.uncompared, it.unprobed), expected, "{events}");
    }
}

#[test]
fn unclean_elections_excuse_no_loss_unless_one_can_have_happened() {
    let unclean = configure("unclean.leader.election.enable", "true", DONE);
    let outage = json!([probe(&[1, 2], 1, 1), while_down(&["n1", "n2"], json!([]))]);
    let replica = |id: i32, leader: i32| {
        let probe = with(with(probe(&[leader], 1, 1), "/leader_epoch", 1), "/partition_epoch", 5);
        with(with(with(probe, "/id", id), "/node", format!("n{id}")), "/leads", id == leader)
    };
    let led_by = |leader| json!([in_epoch(1, &[0]), replica(1, leader), replica(2, leader)]);
    for (later, is_excused) in [
        (in_epoch(0, &[0]), false),
        (in_epoch(1, &[0]), true),
        (led_by(2), true),
        (led_by(1), false),
    ] {
        let events = json!([on_two_replicas(), unclean, produce(1, at(0)), outage, later]);
        assert_eq!(rules(&events).is_empty(), is_excused, "{later}");
    }
}

#[test]
fn record_of_the_controller_decides_whether_an_election_was_unclean() {
    let unclean = configure("unclean.leader.election.enable", "true", DONE);
    let state = |leader: i32, isr: &[i32]| {
        json!([{"partition": {
            "key": "t-0", "topic_id": "b", "replicas": [1, 2], "isr": isr, "leader": leader,
            "leader_epoch": leader - 1, "partition_epoch": leader - 1,
        }}])
    };
    for (isr, is_excused) in [(&[1][..], true), (&[1, 2], false)] {
        let start =
            json!({"decision": {"kind": "start", "controllers": [9], "changes": state(1, isr)}});
        let batch = json!({"kind": "batch", "number": 0, "offset": 1, "epoch": 1, "asked_ns": 0, "changes": state(2, &[2])});
        let outage = while_down(&["n1", "n2"], json!({"decision": batch}));
        let end = json!({"decision": {"kind": "end", "batches": 1, "asked_ns": 99}});
        let lost = json!([produce(1, at(0)), outage, in_epoch(1, &[0])]);
        let events = json!([on_two_replicas(), unclean, start, lost, end]);
        assert_eq!(rules(&events).is_empty(), is_excused, "{isr:?}");
    }
}

#[test]
fn election_of_a_damaged_replica_excuses_only_the_records_that_it_lacked() {
    let state = |epoch: i32| {
        json!([{"partition": {
            "key": "t-0", "topic_id": "a", "replicas": [1], "isr": [1], "leader": 1,
            "leader_epoch": epoch, "partition_epoch": epoch,
        }}])
    };
    let start = json!({"decision": {"kind": "start", "controllers": [9], "changes": state(0)}});
    let batch = json!({"kind": "batch", "number": 0, "offset": 1, "epoch": 1, "asked_ns": 0, "changes": state(1)});
    let end = json!({"decision": {"kind": "end", "batches": 1, "asked_ns": 99}});
    let mut damage = power_cycle("n1");
    damage[1]["power-off"]["evidence"] = json!({"n1": {"kept_below": {"t-0": 1}}});
    let written = json!([produce(1, at(0)), produce(2, at(1))]);
    for (offset, expected) in [(1, vec![]), (0, vec![Rule::LostRecord])] {
        let events =
            json!([start, written, damage, {"decision": batch}, produce(3, at(offset)), end]);
        assert_eq!(rules(&events), expected, "{offset}");
    }
}

#[test]
fn lost_record_does_not_convict_an_uncommitted_one_at_its_offset() {
    let reused = json!([produce(1, at(0)), in_epoch(1, &[]), leader_only(2, 0), in_epoch(1, &[])]);
    for survivor in [1, 2] {
        let verdict =
            judge(&history(&json!([reused, in_epoch(1, &[survivor])])), &crate::Options::default());
        assert_eq!(verdict.ledger.unwrap().lost, 1, "{survivor}");
    }
}

#[test]
fn diagnosis_of_a_loss_knows_the_config_of_its_lane() {
    let mut elected = probe(&[2], 0, 0);
    for (field, value) in [
        ("/node", json!("n2")),
        ("/id", json!(2)),
        ("/leader_epoch", json!(1)),
        ("/epochs", json!([[1, 0]])),
    ] {
        elected = with(elected, field, value);
    }
    let lost = json!([produce(1, at(0)), probe(&[1], 1, 1), elected, produce(2, at(0))]);
    for (value, cause) in [("true", "unclean-election"), ("false", "election.outside-isr")] {
        let config = configure("unclean.leader.election.enable", value, DONE);
        let history = history(&json!([on_two_replicas(), config, lost]));
        let found = diagnosis::diagnose(
            &history,
            &diagnosis::judge(&history, &diagnosis::Options::default()),
        );
        assert_eq!(found[0].cause, cause);
    }
}
