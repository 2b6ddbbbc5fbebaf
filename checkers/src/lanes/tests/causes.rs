//! Tests that the diagnosis and the signature of a lane's failure name the same cause.

use diagnosis::{Cause, Options, diagnose, judge};

use super::*;
use crate::lanes::LaneSignature;

/// Returns the signature and the cause of each diagnosis of a lane.
fn causes(events: &Json) -> Vec<(String, Option<Cause>)> {
    let history = history(events);
    let diagnoses = diagnose(&history, &judge(&history, &Options::default()));
    diagnoses.iter().filter_map(|it| Some((it.lane.clone()?.signature, it.known_cause()))).collect()
}

#[test]
fn failure_of_a_lane_has_a_cause_only_with_its_evidence() {
    let skip = |partition| json!({"node-log": {"node": "n1", "event": "skipped-marker", "line": 7, "partition": partition}});
    let aborted = json!([in_txn(1), end(false, DONE)]);
    let written = produce(1, at(0));
    let switch =
        json!(["true", "false", "true"].map(|it| configure("remote.storage.enable", it, DONE)));
    let emptied = with(read(&[0]), "/log_start", 1);
    for (events, signature, cause) in [
        (
            json!([aborted, skip("t-0"), read(&[1])]),
            "lane.uncommitted-record.skipped-marker",
            Some(Cause::TransactionSkippedMarker),
        ),
        (json!([aborted, skip("t-1"), read(&[1])]), "lane.uncommitted-record", None),
        (
            json!([written, switch, emptied]),
            "lane.deleted-early.tiered-again",
            Some(Cause::TieredEnabledAgain),
        ),
        (json!([switch, written, emptied]), "lane.deleted-early.tiered", None),
    ] {
        assert_eq!(causes(&events), [(signature.to_owned(), cause)], "{events}");
    }
}

#[test]
fn revived_value_is_blamed_on_the_cleaner_only_if_a_replica_was_away() {
    let after = |node| {
        let step = |outcome| json!({"id": 1, "phase": "done", "nodes": [node], "outcome": outcome});
        let restart = json!([{"kill": step("installed")}, {"start": step("healed")}]);
        causes(&json!([presets::deleted_key("0"), restart, read(&[1, 0]), read(&[1, 0])]))
    };
    let known = "lane.revived-key.expired-while-away".to_owned();
    assert_eq!(after("n1"), [(known, Some(Cause::CleanerOvertookReplica))]);
    assert_eq!(after("n2"), [("lane.revived-key.compacted".to_owned(), None)]);
}

#[test]
fn revived_value_is_blamed_on_the_cleaner_only_if_the_outage_outlasted_the_tombstone() {
    for (away_s, cause) in [(70, Some(Cause::CleanerOvertookReplica)), (1, None)] {
        let step = |outcome| json!({"id": 1, "phase": "done", "nodes": ["n1"], "outcome": outcome});
        let found = causes(&json!([
            presets::deleted_key("60000"),
            {"kill": step("installed")},
            sleep(away_s),
            {"start": step("healed")},
            {"recovery": {}},
            sleep(70),
            read(&[1, 0]),
            read(&[1, 0]),
        ]));
        let revived = found.iter().find(|it| it.0.starts_with("lane.revived-key"));
        assert_eq!(revived.map(|it| it.1), Some(cause), "{away_s} s: {found:?}");
    }
}

#[test]
fn undated_deletion_needs_the_power_loss_of_the_node_that_logged_it() {
    let defaults = json!({"cleanup.policy": "delete", "retention.ms": "60000", "log.flush.interval.messages": "1"});
    for (node, expected) in
        [("n1", "lane.deleted-early.synced-power-loss"), ("n2", "lane.deleted-early")]
    {
        let deletion = with(undated("t-0", 0), "/node", node);
        let emptied = with(read(&[0]), "/log_start", 1);
        let events = json!([produce(1, at(0)), power_off("n1"), deletion, emptied]);
        assert_eq!(signatures(&history_with_defaults(&defaults, &events))[0], expected);
    }
}

#[test]
fn probes_explain_a_vanished_record_only_at_their_offset_in_its_compacted_topic() {
    let probes = |topic_id: &str, leader_epochs: &Json| {
        let epochs = [json!([[0, 0]]), json!([[1, 0]]), leader_epochs.clone()];
        let probe = |(id, epochs): (i32, Json)| {
            json!({"probe": {
                "node": format!("n{id}"), "id": id, "key": "t-0", "topic_id": topic_id,
                "asked_ns": 0, "leads": id == 3, "leader_epoch": 1, "partition_epoch": 0,
                "isr": [1, 2, 3], "min_insync_replicas": 2, "high_watermark": 2, "log_end": 2,
                "log_start": 0, "epochs": epochs,
            }})
        };
        (1..).zip(epochs).map(probe).collect::<Json>()
    };
    let (misplaced, right) = (json!([[0, 0], [1, 1]]), json!([[1, 0]]));
    for (policy, probes, context) in [
        ("compact", probes("a", &misplaced), ".compacted-divergence"),
        ("compact", probes("a", &right), ".compacted"),
        ("compact", probes("deleted", &misplaced), ".compacted"),
        ("delete", probes("a", &misplaced), ""),
    ] {
        let replaced = json!([produce(1, LOST), read(&[1]), produce(2, at(0)), read(&[2])]);
        let events = json!([configure("cleanup.policy", policy, DONE), probes, replaced]);
        let failures = signatures(&history(&events));
        let vanished = failures.iter().find(|it| it.starts_with("lane.vanished-record"));
        assert_eq!(*vanished.unwrap(), format!("lane.vanished-record{context}"), "{probes}");
    }
}

#[test]
fn each_alias_has_one_cause_and_each_cause_one_alias_per_rule() {
    let mut aliases = BTreeSet::new();
    for cause in Cause::ALL {
        let mut rules = BTreeSet::new();
        for alias in cause.spec().lanes {
            assert!(aliases.insert(alias), "{alias}");
            assert!(rules.insert(LaneSignature::parse(alias).unwrap().rule), "{alias}");
        }
    }
}
