mod applications;
mod blame;
mod late_requests;
mod recorded;
mod timelines;
mod transactions;

use std::ops::Range;

use checkers::{Anomaly, Example};
use serde_json::{Value, json};

use super::defects::incident::Incident;
use super::evidence::case::Case;
use super::evidence::losses::Loss;
use super::evidence::timeline::with_partitions;
use super::fixture::Fixture;
use super::recognizers::anomalies::patterns::{Located, Symptom};
use super::*;

/// Starts a history in which n1 leads and offset 0 is committed.
fn start(acks: &str, unclean: bool) -> Fixture {
    let mut fixture = Fixture::default();
    if acks == "all" {
        let topic = json!({ "replicas": 2, "min_isr": 1, "unclean": unclean });
        fixture.observe("promise", json!({ "topics": { "t": topic } }));
    } else if acks == "1" {
        fixture.observe("exempt", json!({ "key": "t-0", "first": 0, "last": 99 }));
    }
    fixture.send(0, 10).leader(1, 0, 1, &[1, 2]);
    fixture
}

impl Fixture {
    /// Writes offsets 1 and 2, and samples n1 with `isr`.
    fn write(&mut self, isr: &[i32]) -> &mut Self {
        self.send(1, 11).send(2, 12).leader(1, 0, 3, isr)
    }

    fn commit(&mut self, isr: &[i32]) -> &mut Self {
        self.write(isr).with("high_watermark", json!(3))
    }

    fn overwrite(&mut self) -> &mut Self {
        self.send(1, 21).send(2, 22).send(3, 23).read(&[10, 21, 22, 23])
    }

    /// Elects n2 at offset 1, and returns the primary diagnosis.
    fn fail_over(&mut self) -> Diagnosis {
        self.leader(2, 2, 1, &[2]).overwrite().diagnoses().remove(0)
    }

    fn diagnoses(&self) -> Vec<Diagnosis> {
        let history = self.history();
        diagnose(&history, &judge(&history, &Options::default()))
    }

    /// Returns the cause of `anomaly`, assuming that the last event proves it.
    fn cause_of(&self, anomaly: &str) -> String {
        self.cause_on("t-0", anomaly)
    }

    fn cause_on(&self, partition: &str, anomaly: &str) -> String {
        let history = self.history();
        let example = Example {
            key: Some(partition.into()),
            ops: vec![history.events - 1],
            ..Example::default()
        };
        let found =
            Anomaly { valid: Validity::False, examples: vec![example], ..Anomaly::default() };
        let verdict =
            Verdict { anomalies: [(anomaly.to_owned(), found)].into(), ..Verdict::default() };
        diagnose(&history, &verdict).remove(0).cause
    }

    fn wait(&mut self, observed: &Value) -> &mut Self {
        self.observe(
            "wait",
            json!({ "check": "c", "expectation": "recovered", "observed": observed }),
        )
    }

    fn reassign(&mut self, to: &[&str]) -> &mut Self {
        self.nemesis("reassign", json!({ "key": "t-0", "to": to }))
    }
}

#[test]
fn loss_on_isolated_leader_yields_one_diagnosis_with_range_and_consequences() {
    let mut fixture = start("1", false);
    let found = fixture.fault("partition", "n1->n2").write(&[1, 2]).heal().fail_over();
    assert_eq!((&*found.cause, found.basis), ("acks-1.isolated-leader", Basis::Observed));
    assert_eq!(found.extent(), "t-0, offsets 1-2: 2 writes lost (ids 11 to 12)");
    let unordered = Diagnosis { ids: Some(("84".into(), "82".into())), ..found.clone() };
    assert!(unordered.extent().ends_with("(first id 84, last id 82)"));
    assert!(found.summary.starts_with("The producer used acks=1: leader n1"), "{found:?}");
    assert!(found.summary.contains("n2 became leader in epoch 2 at offset 1"), "{found:?}");
    assert_eq!(found.consequences["inconsistent-offsets"], 2);
    assert_eq!(fixture.diagnoses().len(), 1);
}

#[test]
fn cause_of_acks_1_loss_depends_on_the_fault_and_its_target() {
    for (fault, target, cause) in [
        ("kill", "n1", "acks-1.failover-race"),
        ("partition", "n1->clients", "acks-1.failover-race"),
        ("partition", "n2->n3", "acks-1.failover-race"),
        ("pause", "n1", "acks-1.paused-leader"),
        ("pause", "n2", "acks-1.isolated-leader"),
    ] {
        let found = start("1", false).fault(fault, target).write(&[1, 2]).heal().fail_over();
        assert_eq!(found.cause, cause, "{fault} {target}");
    }
}

#[test]
fn election_from_empty_isr_is_not_diagnosed_as_unclean() {
    for acks in ["1", "unknown"] {
        let found = start(acks, false).write(&[1, 2]).follower(2, 1, 1, &[]).fail_over();
        assert!(
            found.summary.contains("acks=1") && !found.summary.contains("unclean"),
            "{found:?}"
        );
        assert_eq!(found.basis == Basis::Inferred, acks == "unknown");
    }
    let found = start("all", false).commit(&[1]).follower(2, 1, 1, &[]).fail_over();
    assert_eq!(found.cause, "election.no-eligible-replica");
}

#[test]
fn eligible_leader_is_blamed_only_for_records_that_were_committed() {
    // An unseen leader of epoch 1 can have acknowledged the records instead.
    for (epoch, cause) in [(1, "ack.not-committed"), (2, "isr.member-lacked-records")] {
        let mut fixture = start("all", false);
        fixture.write(&[1, 2]).leader(2, epoch, 1, &[2]).follower(1, epoch, 1, &[2]);
        assert_eq!(fixture.overwrite().diagnoses().remove(0).cause, cause);
    }
    assert_eq!(start("all", false).commit(&[1, 2]).fail_over().cause, "isr.member-lacked-records");
    let unsampled = start("all", false).send(1, 11).send(2, 12).fail_over();
    assert_eq!(unsampled.cause, "replication.lost-records");
    assert!(
        unsampled.summary.contains("without offsets 1-2, which had been acknowledged."),
        "{unsampled:?}"
    );
}

#[test]
fn elr_is_taken_from_an_earlier_sample_of_the_same_partition_epoch() {
    for (partition_epoch, standing) in
        [(7, "n2 was elected from the ELR"), (8, "n2 was in the ELR, but")]
    {
        let mut fixture = start("all", false);
        fixture.commit(&[1]).with("partition_epoch", json!(6));
        fixture.follower(3, 0, 1, &[1]).with("partition_epoch", json!(7)).with("elr", json!([2]));
        fixture.follower(2, 0, 1, &[1]).with("partition_epoch", json!(partition_epoch));
        fixture.leader(2, 2, 1, &[2]).with("partition_epoch", json!(partition_epoch + 1));
        let found = fixture.overwrite().diagnoses().remove(0);
        assert_eq!(found.cause, "isr.member-lacked-records");
        assert!(found.summary.starts_with(standing), "{found:?}");
    }
}

#[test]
fn leader_that_kept_an_older_record_at_the_offset_has_dropped_the_committed_one() {
    let mut fixture = start("all", false);
    fixture.leader(1, 1, 1, &[1, 2]).send(1, 11).send(2, 12).leader(1, 1, 3, &[1, 2]);
    fixture.with("high_watermark", json!(3)).leader(2, 2, 3, &[2]);
    let found = fixture.with("epochs", json!([[0, 0], [2, 3]])).overwrite().diagnoses().remove(0);
    assert_eq!(
        (&*found.cause, found.new_leader.as_deref()),
        ("isr.member-lacked-records", Some("n2"))
    );
}

#[test]
fn delayed_controller_message_explains_a_loss_only_with_its_trigger() {
    let other = "isr.member-lacked-records";
    for (action, api, from, min_isr, cause) in [
        ("hold", "quorum", "n1", 2, "elr.raised-min-isr-unseen"),
        ("hold", "quorum", "n1", 1, other),
        ("hold", "quorum", "n2", 2, other),
        ("detach", "AlterPartition", "n1", 1, "isr.delayed-expansion"),
        ("hold", "AlterPartition", "n1", 1, other),
    ] {
        let rule = json!({
            "action": action, "side": "requests", "api": api, "from": [from], "to": ["n3"],
        });
        let topic = json!({ "replicas": 2, "min_isr": min_isr, "unclean": false });
        let mut fixture = start("all", false);
        fixture.fault("intercept", from).with("rule", rule);
        fixture.observe("promise", json!({ "topics": { "t": topic } }));
        assert_eq!(fixture.commit(&[1, 2]).heal().fail_over().cause, cause, "{action} {api}");
    }
}

#[test]
fn unclean_election_needs_the_config_and_a_leader_outside_the_isr() {
    assert_eq!(start("all", true).commit(&[1]).fail_over().cause, "unclean-election");
    assert_eq!(start("all", false).commit(&[1]).fail_over().cause, "election.outside-isr");
    assert_eq!(start("all", true).commit(&[1, 2]).fail_over().cause, "isr.member-lacked-records");
}

#[test]
fn acks_1_does_not_explain_the_loss_of_committed_records() {
    assert_eq!(start("1", false).commit(&[1, 2]).fail_over().cause, "isr.member-lacked-records");
}

#[test]
fn follower_sample_supplies_the_elr_of_an_unsampled_leader() {
    for (to, cause) in
        [("n1", "elr.reassigned-replica-elected"), ("n2", "isr.member-lacked-records")]
    {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).reassign(&[to]).follower(2, 1, 1, &[3]).with("elr", json!([2]));
        assert_eq!(fixture.fail_over().cause, cause);
    }
}

#[test]
fn retry_that_a_later_epoch_committed_was_lost_by_the_election_after_that() {
    let mut fixture = start("all", true);
    fixture.push(11, "invoke", "send", json!([["send", "t-0", 11]]));
    fixture.leader(3, 0, 2, &[1, 3]);
    fixture.push(11, "ok", "send", json!([["send", "t-0", [1, 11]]]));
    fixture.leader(1, 1, 2, &[1]).with("high_watermark", json!(2));
    let diagnosis = fixture.fail_over();
    assert_eq!(diagnosis.cause, "unclean-election", "{}", diagnosis.summary);
}

#[test]
fn damaged_metadata_log_explains_only_the_election_of_a_replica_that_never_had_the_records() {
    for (key, log_end, cause) in [
        ("__cluster_metadata-0", 1, "quorum.damaged-log"),
        ("__cluster_metadata-0", 3, "isr.member-lost-records"),
        ("u-0", 1, "isr.member-lacked-records"),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).follower(2, 0, log_end, &[1, 2]);
        fixture.fault("spoil", "n3").with("key", json!(key));
        assert_eq!(fixture.fail_over().cause, cause, "{key}, {log_end}");
    }
}

#[test]
fn loss_on_the_only_replica_has_one_cause_whatever_the_probes_saw() {
    for (isr, is_sampled, elr, cause) in [
        (&[1][..], true, None, "isr.member-lost-records"),
        (&[1], false, None, "isr.member-lost-records"),
        (&[1], false, Some(json!([1])), "isr.member-lost-records"),
        (&[1], false, Some(json!([])), "isr.member-lost-records"),
        // An unseen leader can have replaced the record, if n1 was not the only replica.
        (&[1, 2], false, None, "replication.lost-records"),
    ] {
        let mut fixture = Fixture::default();
        let topic = json!({ "replicas": isr.len(), "min_isr": 1, "unclean": false });
        fixture.observe("promise", json!({ "topics": { "t": topic } }));
        fixture.send(0, 10).leader(1, 0, 1, isr).send(1, 11).send(2, 12);
        if is_sampled {
            fixture.leader(1, 0, 3, isr).with("high_watermark", json!(3));
        }
        if let Some(elr) = elr {
            fixture.follower(1, 1, 1, &[]).with("elr", elr);
        }
        let diagnosis = fixture.leader(1, 2, 1, &[1]).overwrite().diagnoses().remove(0);
        assert_eq!(diagnosis.cause, cause, "{isr:?}, {is_sampled}");
    }
}

#[test]
fn disk_fault_explains_a_loss_only_if_it_targeted_the_new_leader() {
    for (fault, node, cause) in [
        ("power-off", "n2", "disk.unsynced-data-lost"),
        ("replace-disk", "n2", "disk.replaced-or-corrupted"),
        ("disk-full", "n2", "recovery.truncated-after-io-error"),
        ("power-off", "n1", "isr.member-lost-records"),
        ("disk-full", "n1", "isr.member-lost-records"),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).follower(2, 0, 3, &[1, 2]).fault("kill", node).fault(fault, node);
        assert_eq!(fixture.fail_over().cause, cause, "{fault} {node}");
    }
}

#[test]
fn full_disk_that_is_healed_before_the_crash_explains_a_loss_only_with_a_boot() {
    for (action, cause) in
        [("boot", "recovery.truncated-after-io-error"), ("other", "isr.member-lost-records")]
    {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).follower(2, 0, 3, &[1, 2]).fault("kill", "n2");
        fixture.fault("disk-full", "n2");
        fixture.nemesis("step", json!({ "kind": { "action": action }, "result": "satisfied" }));
        fixture.heal().heal().with("id", json!(1));
        assert_eq!(fixture.fail_over().cause, cause, "{action}");
    }
}

#[test]
fn call_of_a_crashed_node_explains_a_loss_only_if_it_failed() {
    for (evidence, cause) in [
        (json!({ "at": {} }), "recovery.truncated-after-io-error"),
        (json!({ "at": {}, "late_ms": 5 }), "isr.member-lost-records"),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).follower(2, 0, 3, &[1, 2]).fault("kill", "n2");
        fixture.fault("io-error-at", "n2").with("evidence", json!({ "n2": evidence }));
        fixture.heal().heal().with("id", json!(1));
        assert_eq!(fixture.fail_over().cause, cause);
    }
}

#[test]
fn hole_explains_a_loss_only_on_the_faulted_replica_and_if_another_has_the_records() {
    for (faulted, holders, log_end, is_hole) in [
        ("n2", &["n1"][..], 3, true),
        ("n1", &["n1"], 3, false),
        ("n2", &["n1"], 1, false),
        ("n2", &["n1", "n2"], 3, false),
        ("n2", &[], 3, false),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).fault("power-off", faulted).heal();
        fixture.leader(2, 1, 3, &[2]).with("epochs", json!([[0, 0], [1, 3]]));
        fixture.read_at(&[(0, 10), (2, 12)]);
        let log = json!({ "key": "t-0", "nodes": holders, "batches": [[1, 1, 0, 7]] });
        let disk = json!({
            "node": "n2", "key": "t-0", "log_start": 0, "log_end": log_end, "epochs": [],
            "torn_bytes": 0, "damaged": [],
        });
        let cause = fixture.observe("log", log).observe("disk", disk).diagnoses().remove(0).cause;
        assert_eq!(cause == "recovery.kept-hole", is_hole, "{faulted} {holders:?} {log_end}");
    }
}

#[test]
fn hole_is_the_known_defect_only_if_the_power_failed_before_the_sync_was_due() {
    let (known, other) = ("recovery.kept-hole", "log.rolled-segment-not-synced");
    for (waited_ms, delay, expected) in
        [(1_000, None, known), (5_000, None, other), (5_000, Some("slow-disk"), known)]
    {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).follower(2, 0, 3, &[1, 2]);
        if let Some(fault) = delay {
            fixture.fault(fault, "n2");
        }
        fixture.wait_ms(waited_ms).fault("power-off", "n2").heal();
        fixture.leader(2, 1, 3, &[2]).with("epochs", json!([[0, 0], [1, 3]]));
        fixture.read_at(&[(0, 10), (2, 12)]);
        let log = json!({ "key": "t-0", "nodes": ["n1"], "batches": [[1, 1, 0, 7]] });
        let disk = json!({
            "node": "n2", "key": "t-0", "log_start": 0, "log_end": 3, "epochs": [],
            "torn_bytes": 0, "damaged": [],
        });
        let cause = fixture.observe("log", log).observe("disk", disk).diagnoses().remove(0).cause;
        assert_eq!(cause, expected, "{waited_ms} {delay:?}");
    }
}

#[test]
fn cause_is_inferred_from_client_records_only_if_a_fault_was_recorded() {
    let diagnose = |fixture: &mut Fixture| {
        fixture.send(0, 10).send(1, 11).heal().overwrite().diagnoses().remove(0)
    };
    let found = diagnose(Fixture::default().fault("partition", "n1->n2"));
    assert_eq!((&*found.cause, found.basis), ("acks-1.isolated-leader", Basis::Inferred));
    let found = diagnose(&mut Fixture::default());
    assert_eq!((&*found.cause, found.basis), ("failover.offsets-reused", Basis::Unknown));
    assert!(found.summary.contains("no broker logs or replica samples"), "{found:?}");
}

#[test]
fn separate_losses_are_separate_findings_with_the_largest_first() {
    let mut fixture = Fixture::default();
    fixture.send(0, 10).send(1, 11).send(1, 21).send(2, 22).wait_ms(9_000);
    fixture.send(3, 23).send(4, 24).send(3, 33).send(4, 34).read(&[10, 21, 22, 33, 34]);
    let ranges: Vec<_> = fixture.diagnoses().iter().map(|it| it.offsets).collect();
    assert_eq!(ranges, [Some((3, 4)), Some((1, 1))]);
}

#[test]
fn record_fate_reports_survival_divergence_and_missing_samples() {
    let fate = |fixture: &Fixture| {
        record_fate(&fixture.history(), "t-0", 1, Some(11)).map(|it| it.summary)
    };
    assert_eq!(fate(Fixture::default().send(1, 11)), None);
    let kept = "Offset 1 has a record of leader epoch 0 on n1, the last leader.";
    assert_eq!(fate(start("1", false).write(&[1])).unwrap(), kept);
    let replaced = "Offset 1 has a record of leader epoch 2 on n2, the last leader. That has \
                    replaced one of leader epoch 0, which n1 had.";
    assert_eq!(fate(start("1", false).write(&[1]).leader(2, 2, 3, &[2])).unwrap(), replaced);
    for (high_watermark, expected) in [(3, "n1 did not truncate"), (1, "n2 became leader")] {
        let mut fixture = start("1", false);
        fixture.write(&[1, 2]).send(1, 21).leader(2, 2, 3, &[1, 2]);
        fixture.with("high_watermark", json!(high_watermark)).follower(1, 2, 3, &[1, 2]);
        assert!(fate(&fixture).unwrap().starts_with(expected), "{:?}", fate(&fixture));
    }
    let mut fixture = start("1", false);
    fixture.write(&[1]).send(1, 21).leader(3, 4, 3, &[3]).with("epochs", json!([[2, 1], [4, 2]]));
    assert!(fate(&fixture).unwrap().starts_with("An unidentified leader started epoch 2"));
}

#[test]
fn stuck_replica_is_explained_only_if_fault_and_state_match_a_known_defect() {
    let cause = |fixture: &mut Fixture, replicas: &[&str]| {
        let state = json!({ "partitions": { "t-0": { "replicas": replicas, "isr": ["n1"] } } });
        fixture.wait(&state).cause_of("stuck-replica")
    };
    let (new, both, unexplained) = (Fixture::default, &["n1", "n2"], "stuck-replica.unexplained");
    assert_eq!(
        cause(new().reassign(&["n2"]).reassign(&["n1"]), both),
        "reassignment.replaced-never-completes"
    );
    assert_eq!(
        cause(new().reassign(&["n1"]).reassign(both), &["n1"]),
        "reassignment.replaced-drops-replica"
    );
    assert_eq!(cause(new().reassign(&["n1"]).reassign(both), both), unexplained);
    assert_eq!(cause(new().fault("disk-full", "n2"), both), "follower.stopped-after-disk-full");
    assert_eq!(cause(new().fault("disk-full", "n1"), both), unexplained);
    assert_eq!(cause(new().fault("disk-full", "n2").fault("kill", "n2"), both), unexplained);
    assert_eq!(cause(new().fault("io-error-at", "n2"), both), unexplained);
    for (node, events, expected) in [
        ("n2", ["follower-io-error"].as_slice(), "follower.stopped-after-io-error"),
        ("n2", &["follower-io-error", "following"], unexplained),
        ("n1", &["follower-io-error"], unexplained),
    ] {
        let mut fixture = new();
        fixture.fault("io-error-at", node);
        for event in events {
            fixture.log("n2", event, 0);
        }
        assert_eq!(cause(&mut fixture, both), expected, "{node} {events:?}");
    }
    for (action, sender, expected) in [
        ("detach", "n2", "broker.late-registration"),
        ("detach", "n1", unexplained),
        ("drop", "n2", unexplained),
    ] {
        let rule = json!({
            "action": action, "side": "requests", "api": "BrokerRegistration",
            "from": [sender], "to": ["n4"],
        });
        assert_eq!(cause(new().fault("intercept", sender).with("rule", rule), both), expected);
    }
}

#[test]
fn stopped_leader_needs_its_own_error_during_a_fault_of_its_disk() {
    let (stopped, other) = ("leader.stopped-after-io-error", "stuck-hw.unexplained");
    let error = ["topic-change-error"].as_slice();
    for (fault, node, delay_ms, events, high_watermarks, expected) in [
        ("io-error-at", "n1", 0, error, json!({}), stopped),
        ("io-error-at", "n2", 0, error, json!({}), other),
        ("pause", "n1", 0, error, json!({}), other),
        ("io-error-at", "n1", 5_000, error, json!({}), other),
        ("io-error-at", "n1", 0, &[], json!({}), other),
        ("io-error-at", "n1", 0, &["topic-change-error", "election"], json!({}), other),
        ("io-error-at", "n1", 0, error, json!({ "n1": 0 }), other),
    ] {
        let mut fixture = Fixture::default();
        fixture.fault(fault, node).heal().wait_ms(delay_ms);
        for event in events {
            fixture.log("n1", event, 0);
        }
        let state = json!({ "leader": "n1", "high_watermarks": high_watermarks });
        let cause = fixture.wait(&json!({ "partitions": { "t-0": state } })).cause_of("stuck-hw");
        assert_eq!(cause, expected, "{fault} {node} {delay_ms} {events:?} {state}");
        // The closing write fails later, and names the topic's incarnation.
        let cause = fixture.send(0, 10).cause_on("t.2-0", "unavailable");
        assert_eq!(cause == stopped, expected == stopped, "{cause}");
    }
}

#[test]
fn known_defects_are_diagnosed_only_with_matching_fault_and_response() {
    let after = |fault| Fixture::default().fault(fault, "n1").heal().cause_of("sequence-refused");
    assert_eq!(after("kill"), "producer.retry-rejected-after-restart");
    assert_eq!(after("pause"), "sequence-refused.unexplained");
    for (offset, cause) in
        [(-1, "list-offsets.empty-after-delete-records"), (3, "wrong-lookup.unexplained")]
    {
        let mut fixture = Fixture::default();
        fixture.nemesis("step", json!({ "phase": "done", "step": "delete-records t-0 before 9" }));
        assert_eq!(
            fixture.wait(&json!({ "response": { "offset": offset } })).cause_of("wrong-lookup"),
            cause
        );
    }
}

#[test]
fn deletion_explains_an_empty_lookup_only_if_it_succeeded_on_that_partition() {
    for (step, result, cause) in [
        (
            "then try delete-records t-0 before 9",
            "satisfied",
            "list-offsets.empty-after-delete-records",
        ),
        ("try delete-records t-0 before 9", "unsatisfied", "wrong-lookup.unexplained"),
        ("delete-records t-1 before 9", "satisfied", "wrong-lookup.unexplained"),
    ] {
        let mut fixture = Fixture::default();
        fixture.nemesis("step", json!({ "phase": "done", "step": step, "result": result }));
        fixture.wait(&json!({ "response": { "offset": -1 } }));
        assert_eq!(fixture.cause_of("wrong-lookup"), cause, "{step}");
    }
}

#[test]
fn missing_leader_epoch_is_explained_only_by_a_move_on_that_leader() {
    for (effect, node, cause) in [
        ("log-dir-move", "n1", "leader.epoch-lost-in-move"),
        ("log-dir-move", "n2", "missing-leader-epoch.unexplained"),
        ("shutdown", "n1", "missing-leader-epoch.unexplained"),
    ] {
        let mut fixture = Fixture::default();
        fixture.fault("move-log-dir", node).with("effects", json!([effect]));
        fixture.leader(1, 2, 1, &[1]).with("epochs", json!([[0, 0]]));
        assert_eq!(fixture.cause_of("missing-leader-epoch"), cause, "{effect} {node}");
    }
}

#[test]
fn lost_time_index_needs_a_power_loss_and_a_late_but_intact_record() {
    let record = |value| json!([{ "offset": 8, "value": value, "time_ms": 70 }]);
    for (fault, from, value, cause) in [
        ("power-off", json!({ "time": 60 }), 1, "list-offsets.time-index-lost"),
        ("kill", json!({ "time": 60 }), 1, "wrong-lookup.unexplained"),
        ("power-off", json!({ "time": 80 }), 1, "wrong-lookup.unexplained"),
        ("power-off", json!({ "offset": 5 }), 1, "wrong-lookup.unexplained"),
        ("power-off", json!({ "time": 60 }), 2, "wrong-lookup.unexplained"),
    ] {
        let mut fixture = Fixture::default();
        fixture
            .observe("extra", json!({ "did": "wrote", "partition": "t-0", "records": record(1) }));
        let read = json!({
            "did": "read", "partition": "t-0", "asked_ns": 0, "from": from, "log_start": 0,
            "high_watermark": 9, "records": record(value),
        });
        fixture.fault(fault, "n1").heal().observe("extra", read);
        assert_eq!(fixture.cause_of("wrong-lookup"), cause, "{fault} {from} {value}");
    }
}

#[test]
fn divergence_is_reported_at_first_differing_batch_but_not_for_shorter_log() {
    let compare = |other: Value| {
        let mut fixture = Fixture::default();
        for (node, batches) in [("a", json!([[0, 2, 0, 7], [3, 4, 1, 8]])), ("b", other)] {
            let change = json!({ "kind": "contents", "batches": batches, "damaged": [] });
            fixture.observe(
                "broker-event",
                json!({ "node": node, "file": node, "partition": "t-0", "change": change }),
            );
        }
        fixture.diagnoses().pop().map(|found| found.summary)
    };
    let summary = compare(json!([[0, 2, 0, 7], [3, 5, 0, 9]])).unwrap();
    assert!(
        summary.contains("from offset 3: a has leader epoch 1, b has leader epoch 0"),
        "{summary}"
    );
    assert!(compare(json!([[0, 2, 0, 6]])).unwrap().contains("Compaction"));
    assert_eq!(compare(json!([[0, 2, 0, 7]])), None);
    assert_eq!(compare(json!([[3, 4, 1, 8]])), None);
}

#[test]
fn logged_election_explains_only_the_next_truncation() {
    let mut fixture = Fixture::default();
    for change in [
        json!({ "kind": "elected", "leader": 2, "epoch": 1, "election": "unclean" }),
        json!({ "kind": "truncated", "offset": 5 }),
        json!({ "kind": "truncated", "offset": 9 }),
    ] {
        let event =
            json!({ "node": "n1", "file": "server.log", "partition": "t-0", "change": change });
        fixture.observe("broker-event", event);
    }
    let causes: Vec<_> = fixture.diagnoses().into_iter().map(|it| it.cause).collect();
    assert_eq!(causes, ["unclean-election", "log.truncated"]);
}

fn signatures_of(fixture: &Fixture) -> BTreeSet<Option<String>> {
    diagnosed_violations(&fixture.history(), &Verdict::default(), |_, _| None)
        .into_iter()
        .map(|violation| violation.signature.map(String::from))
        .collect()
}

#[test]
fn loss_and_its_consequences_have_a_signature_only_if_the_cause_is_known() {
    let mut diagnosed = start("1", false);
    diagnosed.write(&[1, 2]).fail_over();
    assert_eq!(signatures_of(&diagnosed), [Some("acks-1.failover-race".into())].into());
    let mut unexplained = Fixture::default();
    unexplained.send(0, 10).send(1, 11).overwrite();
    assert_eq!(signatures_of(&unexplained), [None].into());
}

#[test]
fn example_of_a_loss_gives_the_total_of_several_ranges() {
    for (pause_ms, expected) in [(3_000, Some("The run lost 3 writes in 2 such ranges")), (0, None)]
    {
        let mut fixture = Fixture::default();
        fixture.send(0, 10).send(1, 11).send(2, 12).wait_ms(pause_ms);
        fixture.send(3, 13).send(4, 14).send(5, 15).read_at(&[(0, 10), (2, 12), (5, 15)]);
        let found = diagnosed_violations(&fixture.history(), &Verdict::default(), |_, _| None);
        let example = &found.iter().find(|it| it.anomaly == "lost-write").unwrap().example;
        assert_eq!(
            example.split(". ").find(|it| it.contains("such ranges")),
            expected,
            "{example}"
        );
    }
}

/// Builds a history in which each (check, before, after) differs across a restart.
fn restart_changes(changes: &[(&str, &str, &str)]) -> Fixture {
    let observations = changes.iter().map(|(check, before, after)| {
        json!({ "check": check, "expected": { "value": before }, "actual": { "value": after } })
    });
    let mut fixture = Fixture::default();
    fixture
        .observe("conformance", json!({ "suite": "restart", "attempt": 1, "one_shot": true }))
        .with("observations", observations.collect());
    fixture
}

#[test]
fn signatures_include_occurrences_beyond_the_examples_of_a_verdict() {
    let mut changes = vec![("scram-users", "a", "b"); checkers::MAX_EXAMPLES];
    changes.push(("topic-id", "a", "b"));
    let expected = ["scram-users", "topic-id"].map(|id| Some(format!("conformance.restart.{id}")));
    assert_eq!(signatures_of(&restart_changes(&changes)), expected.into());
}

#[test]
fn occurrences_beyond_the_limit_have_no_signature() {
    let example = Example { check: Some("a.b".into()), ..Example::default() };
    let examples = vec![example; checkers::MAX_OCCURRENCES];
    let anomaly = Anomaly { valid: Validity::False, examples, ..Anomaly::default() };
    let verdict =
        Verdict { anomalies: [("stuck-hw".into(), anomaly)].into(), ..Verdict::default() };
    let found = defects::signatures::of_verdict(&History::default(), &verdict, |_, _| None);
    assert_eq!(
        found.iter().map(|it| it.signature.as_deref()).collect::<Vec<_>>(),
        [Some("a.b"), None]
    );
}

#[test]
fn restart_inherits_configs_only_if_no_override_is_lost_or_changed() {
    for (before, after, expected) in [
        ("none", "a=1", "topic.inherited-configs"),
        ("b=2", "a=1, b=2", "topic.inherited-configs"),
        ("a=1", "none", "conformance.restart.topic-configs"),
        ("a=1", "a=2", "conformance.restart.topic-configs"),
    ] {
        let fixture = restart_changes(&[("topic-configs", before, after)]);
        assert_eq!(signatures_of(&fixture), [Some(expected.into())].into(), "{after}");
    }
}

#[test]
fn wrong_replicas_are_attributed_only_to_overlapping_reassignments() {
    let to = |ids: &[i32]| ("write", json!({ "value": { "replicas": ids }, "outcome": "ok" }));
    let (idle, cancel) = (|| ("not-reassigning", json!({})), || ("cancel", json!("ok")));
    for (requests, actual, expected) in [
        (vec![to(&[2]), to(&[3]), cancel()], vec![1, 2], "never-completes"),
        (vec![to(&[2]), to(&[3]), cancel()], vec![1, 3], "unexplained"),
        (vec![to(&[2]), idle(), to(&[3]), cancel()], vec![1, 2], "unexplained"),
        (vec![to(&[2]), to(&[1, 2]), idle(), to(&[3]), cancel()], vec![2], "drops-replica"),
        (vec![to(&[2]), to(&[1, 2]), idle(), to(&[3])], vec![2], "unexplained"),
        (vec![to(&[2]), to(&[3])], vec![2], "unexplained"),
    ] {
        let read = json!({ "broker": "b", "as_of_ns": 0, "value": { "replicas": actual } });
        let mut fixture = Fixture::default();
        for (kind, value) in requests.into_iter().chain([("read", read)]) {
            let event = json!({ "check": "admin.reassignment.replicas", "subject": "t" });
            fixture.observe("observation", event).with(kind, value);
        }
        let cause = fixture.cause_of("wrong-topic");
        assert!(cause.ends_with(expected), "{cause}");
    }
}

#[test]
fn crash_is_an_index_overflow_only_with_that_error() {
    for (log, expected) in [
        ("Attempt to append to a full time index (size = 7).", "follower.index-overflow"),
        ("OutOfMemoryError", "c"),
    ] {
        let mut fixture = Fixture::default();
        fixture.wait(&json!({ "exited": { "n2": log } }));
        assert_eq!(signatures_of(&fixture), [Some(expected.into())].into());
    }
}

#[test]
fn crash_is_a_failed_registration_only_after_that_nodes_unclean_stop() {
    for (fault, node, event, expected) in [
        ("kill", "n2", "registration-fault", "elr.stale-index"),
        ("kill", "n1", "registration-fault", "c"),
        ("stop", "n2", "registration-fault", "c"),
        ("kill", "n2", "snapshot", "c"),
    ] {
        let mut fixture = Fixture::default();
        fixture.fault(fault, node).heal();
        fixture.observe("node-log", json!({ "node": "n3", "event": event, "line": 7 }));
        fixture.wait(&json!({ "exited": { "n2": "CancellationException" } }));
        // Without a deleted topic, the controller's own fault has no cause.
        let of_controller = (event == "registration-fault").then_some(None);
        let expected = [Some(expected.into())].into_iter().chain(of_controller).collect();
        assert_eq!(signatures_of(&fixture), expected, "{fault} {node}");
    }
}

#[test]
fn shutdown_that_did_not_complete_can_precede_a_failed_registration() {
    let mut fixture = Fixture::default();
    fixture.fault("stop", "n2").with("outcome", json!("indeterminate")).heal();
    fixture.log("n3", "registration-fault", 0);
    fixture.wait(&json!({ "exited": { "n2": "CancellationException" } }));
    assert_eq!(signatures_of(&fixture), [None, Some("elr.stale-index".into())].into());
}

#[test]
fn only_a_fatal_fault_of_the_same_start_rules_out_a_failed_registration() {
    for (when, is_registration) in [("earlier", true), ("same", false), ("later", true)] {
        let start = |fixture: &mut Fixture, name| {
            if name == when {
                fixture.log("n2", "fatal-fault", 0);
            }
        };
        let mut fixture = Fixture::default();
        start(&mut fixture, "earlier");
        fixture.fault("kill", "n2").heal().log("n3", "registration-fault", 0);
        start(&mut fixture, "same");
        fixture.wait(&json!({ "exited": { "n2": "CancellationException" } }));
        start(&mut fixture, "later");
        let found = signatures_of(&fixture);
        assert_eq!(found.contains(&Some("elr.stale-index".into())), is_registration, "{when}");
    }
}

#[test]
fn only_a_long_unfinished_remote_deletion_blocks_a_replica() {
    for (node, next, killed, ms, is_blocked) in [
        ("n1", "snapshot", "n2", 20_000, true),
        ("n3", "snapshot", "n2", 20_000, false),
        ("n1", "remote-stop", "n2", 20_000, false),
        ("n1", "election", "n2", 20_000, false),
        ("n1", "snapshot", "n1", 20_000, false),
        ("n1", "snapshot", "n2", 1_000, false),
    ] {
        let mut fixture = Fixture::default();
        fixture.log(node, "remote-deletion", 0).log(node, next, 0).fault("kill", killed).heal();
        let state = json!({ "leader": "n1", "replicas": ["n1", "n2"], "isr": ["n1"] });
        fixture.wait_ms(ms).wait(&json!({ "partitions": { "t-0": state } }));
        let is_found = fixture.cause_of("stuck-replica") == "broker.blocked-by-remote-deletion";
        assert_eq!(is_found, is_blocked, "{node} {next} {killed} {ms}");
    }
}

#[test]
fn fatal_fault_shares_the_index_overflow_of_its_own_node_only() {
    for (node, is_explained) in [("n2", true), ("n1", false)] {
        let mut fixture = Fixture::default();
        fixture.observe("node-log", json!({ "node": node, "event": "fatal-fault", "line": 7 }));
        fixture.wait(&json!({ "exited": { "n2": "Attempt to append to a full index" } }));
        assert_eq!(signatures_of(&fixture).contains(&None), !is_explained);
    }
}

#[test]
fn exit_found_by_the_nemesis_shares_the_index_overflow_unless_the_node_was_restarted() {
    let crashed = json!({ "node": "n2", "exit_code": 1, "found": "" });
    for (restarted, cause) in [("n1", "follower.index-overflow"), ("n2", "node-crash.unexplained")]
    {
        let mut fixture = Fixture::default();
        fixture.wait(&json!({ "exited": { "n2": "Attempt to append to a full index" } }));
        fixture.fault("kill", restarted).heal().nemesis("crashed", crashed.clone());
        assert_eq!(fixture.cause_on("n2", "node-crash"), cause, "{restarted}");
    }
}

#[test]
fn election_that_drops_committed_offsets_has_its_cause_without_a_lost_write() {
    for (start_offset, expected) in [(1, vec![Some("election.outside-isr")]), (3, vec![])] {
        let mut fixture = start("all", false);
        fixture.leader(1, 0, 3, &[1]).with("high_watermark", json!(3));
        fixture.leader(2, 1, start_offset, &[2]).with("epochs", json!([[0, 0], [1, start_offset]]));
        let history = fixture.history();
        let found = diagnosed_violations(&history, &Verdict::default(), |_, _| None);
        let causes: BTreeSet<_> = found.iter().map(|it| it.cause.as_deref()).collect();
        assert_eq!(Vec::from_iter(causes), expected, "{found:?}");
    }
}

#[test]
fn stale_leader_replaces_the_records_from_the_first_epoch_that_it_missed() {
    for (offset, is_explained) in [(2, true), (1, false)] {
        let mut fixture = start("all", false);
        fixture.leader(1, 1, 5, &[1]).with("high_watermark", json!(5));
        fixture.with("epochs", json!([[0, 0], [1, 2]]));
        fixture.leader(2, 2, 3, &[2]).with("epochs", json!([[0, 0], [2, 3]]));
        let history = fixture.history();
        let (logs, verdict) = (BrokerLogs::new(&history), judge(&history, &Options::default()));
        let cut = Diagnosed::new(&history, &logs, &verdict).incidents.remove(0);
        let example = Example {
            key: Some("t-0".into()),
            offsets: vec![offset],
            ops: vec![0, 99],
            ..Example::default()
        };
        assert_eq!(cut.explains("replica-divergence", &example), is_explained, "{offset}");
    }
}

#[test]
fn truncation_below_the_high_watermark_shares_the_cause_of_the_loss_that_it_made() {
    for (offset, is_explained) in [(0, true), (99, false)] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).fail_over();
        let event = json!({ "node": "n1", "event": "truncation-below-high-watermark", "line": 7 });
        fixture.observe("node-log", event).with("partition", json!("t-0"));
        let found = diagnosed_violations(
            &fixture.with("offset", json!(offset)).history(),
            &Verdict::default(),
            |_, _| None,
        );
        let truncation = found.iter().find(|it| it.anomaly == "truncation-below-hw").unwrap();
        assert_eq!(truncation.signature.is_some(), is_explained);
    }
}

impl Fixture {
    fn log(&mut self, node: &str, event: &str, offset: i64) -> &mut Self {
        let message = json!({ "node": node, "event": event, "line": 7, "partition": "t-0" });
        self.observe("node-log", message).with("offset", json!(offset))
    }
}

#[test]
fn early_retention_needs_an_undated_segment_and_its_trigger_on_the_same_node() {
    for (faults, node, base, cause) in [
        (["power-off"].as_slice(), "n1", 0, "retention.time-index-lost"),
        (&["stop", "disk-error"], "n1", 0, "retention.index-not-closed"),
        (&["power-off"], "n2", 0, "log.start-offset-advanced"),
        (&["power-off"], "n1", 3, "log.start-offset-advanced"),
        (&["kill", "disk-error"], "n1", 0, "log.start-offset-advanced"),
        (&["stop"], "n1", 0, "log.start-offset-advanced"),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]);
        for fault in faults {
            fixture.fault(fault, "n1");
        }
        fixture.heal().log(node, "undated-segment-deletion", base);
        assert_eq!(cause_of_deletion(&mut fixture), cause, "{faults:?} {node} {base}");
    }
}

#[test]
fn consumed_record_below_a_lost_write_has_its_own_cause() {
    let (undated, advanced) = ("retention.time-index-lost", "log.start-offset-advanced");
    for (base, cause) in [(0, undated), (1, advanced)] {
        let mut fixture = Fixture::default();
        fixture.observe("run-config", json!({}));
        for kind in ["invoke", "info"] {
            fixture.push(10, kind, "send", json!([["send", "t-0", 10]]));
        }
        fixture.send(1, 11).leader(1, 0, 2, &[1]).with("high_watermark", json!(2)).read(&[10, 11]);
        fixture.fault("power-off", "n1").heal().log("n1", "undated-segment-deletion", base);
        fixture.send(2, 12).leader(1, 0, 3, &[1]).with("high_watermark", json!(3));
        fixture.with("log_start", json!(2)).observe("closing", json!({}));
        fixture.seek_to_start().read_at(&[(2, 12)]);
        let found = fixture.diagnoses();
        let at = |offset| found.iter().find(|it| it.offsets == Some((offset, offset))).unwrap();
        assert_eq!([&at(0).anomaly, &at(1).anomaly], ["read-uncommitted-hw", "lost-write"]);
        assert_eq!([&at(0).cause, &at(1).cause], [cause, undated]);
    }
}

#[test]
fn reused_offsets_imply_a_failover_only_with_a_fault_and_another_broker() {
    let (one, two) = (json!({ "n1": 1 }), json!({ "n1": 1, "n2": 2 }));
    for (brokers, has_fault, expected) in
        [(&two, true, true), (&two, false, false), (&one, true, false)]
    {
        let mut fixture = Fixture::default();
        fixture.observe("discovery", json!({ "brokers": brokers })).send(0, 1);
        if has_fault {
            fixture.fault("kill", "n1").heal();
        }
        let history = fixture.send(0, 2).read(&[2]).history();
        let (logs, faults) = (BrokerLogs::new(&history), faults(&history));
        let loss = Loss { partition: "t-0", ..Loss::default() };
        assert_eq!(
            Case::new(&history, &logs, &faults, &loss, None).may_have_failed_over(),
            expected
        );
    }
}

/// Advances the log start offset to 3, and diagnoses the loss of the records below it.
fn cause_of_deletion(fixture: &mut Fixture) -> String {
    fixture.send(3, 13).leader(1, 0, 4, &[1, 2]).with("log_start", json!(3));
    let history = fixture.history();
    cause_of_loss(&history, &Loss { partition: "t-0", offsets: Some((0, 2)), ..Loss::default() })
}

fn cause_of_loss(history: &History, loss: &Loss<'_>) -> String {
    let (logs, faults) = (BrokerLogs::new(history), faults(history));
    with_partitions(history, |all| {
        let case = Case::new(history, &logs, &faults, loss, all.of_clients(loss.partition));
        Incident::new(&case).diagnosis.cause
    })
}

#[test]
fn power_loss_in_an_earlier_run_explains_an_undated_segment_on_that_node_only() {
    for (node, cause) in [("n1", "retention.time-index-lost"), ("n2", "log.start-offset-advanced")]
    {
        let mut fixture = start("all", false);
        fixture.observe("earlier-power-loss", json!(node)).commit(&[1, 2]);
        assert_eq!(cause_of_deletion(fixture.log("n1", "undated-segment-deletion", 0)), cause);
    }
}

#[test]
fn early_deletion_in_the_log_workload_needs_an_undated_segment_below_its_log_start() {
    for (fault, base, cause) in [
        ("power-off", 0, "retention.time-index-lost"),
        ("power-off", 3, "wrong-deletion.unexplained"),
        ("kill", 0, "wrong-deletion.unexplained"),
    ] {
        let read = json!({
            "did": "read", "partition": "t-0", "asked_ns": 0, "from": "beginning",
            "log_start": 3, "high_watermark": 3, "records": [],
        });
        let mut fixture = Fixture::default();
        fixture.fault(fault, "n1").heal().log("n1", "undated-segment-deletion", base);
        assert_eq!(
            fixture.observe("extra", read).cause_of("wrong-deletion"),
            cause,
            "{fault} {base}"
        );
    }
}

#[test]
fn early_deletion_on_a_follower_needs_an_undated_segment_on_that_node() {
    for (node, cause) in [("n2", "retention.time-index-lost"), ("n3", "wrong-deletion.unexplained")]
    {
        let mut fixture = Fixture::default();
        fixture.observe("run-config", json!({})).observe("earlier-power-loss", json!(node));
        fixture.send(0, 1).send(1, 2).log(node, "undated-segment-deletion", 0);
        fixture
            .follower(2, 0, 2, &[1, 2])
            .with("log_start", json!(1))
            .with("high_watermark", json!(2));
        let history = fixture.observe("closing", json!({})).read(&[1, 2]).history();
        let found = diagnose(&history, &judge(&history, &Options::default()));
        assert_eq!(found.iter().map(|it| it.cause.as_str()).collect::<Vec<_>>(), [cause], "{node}");
    }
}

#[test]
fn lookup_after_truncation_must_be_empty_and_follow_a_clean_restart_of_that_node() {
    let record = json!([{ "offset": 8, "value": 1, "time_ms": 70 }]);
    for (fault, node, records, cause) in [
        ("stop", "n1", json!([]), "list-offsets.timestamp-lost-in-truncation"),
        ("kill", "n1", json!([]), "wrong-lookup.unexplained"),
        ("stop", "n2", json!([]), "wrong-lookup.unexplained"),
        ("stop", "n1", record, "wrong-lookup.unexplained"),
    ] {
        let read = json!({
            "did": "read", "partition": "t-0", "asked_ns": 0, "from": { "time": 60 },
            "log_start": 0, "high_watermark": 9, "records": records,
        });
        let mut fixture = Fixture::default();
        fixture.fault(fault, "n1").heal().log(node, "truncation", 3).observe("extra", read);
        assert_eq!(fixture.cause_of("wrong-lookup"), cause, "{fault} {node} {records}");
    }
}

#[test]
fn largest_timestamp_is_regained_only_below_a_truncation_after_a_clean_restart() {
    let other = "conformance.restart.max-timestamp-offset";
    for (fault, before, after, cause) in [
        ("stop", "3", "8", "list-offsets.timestamp-lost-in-truncation"),
        ("kill", "3", "8", other),
        ("stop", "8", "3", other),
        ("stop", "3", "9", other),
    ] {
        let change = json!([{
            "check": "max-timestamp-offset", "subject": "t-0",
            "expected": { "value": before }, "actual": { "value": after },
        }]);
        let mut fixture = Fixture::default();
        fixture.fault(fault, "n1").heal().log("n1", "truncation", 9);
        fixture
            .observe("conformance", json!({ "suite": "restart", "attempt": 1, "one_shot": true }))
            .with("observations", change);
        assert_eq!(signatures_of(&fixture), [Some(cause.into())].into(), "{fault} {after}");
    }
}

#[test]
fn high_watermark_is_adopted_only_if_the_replica_had_not_committed_the_records() {
    let (adopted, other) =
        ("follower.hw-adopted-before-truncation", "truncation-below-hw.unexplained");
    for (sampled, logged, role, cause) in [
        (Some(1), None, "following", adopted),
        (Some(3), None, "following", other),
        (Some(1), None, "election", other),
        (None, Some(1), "following", adopted),
        (Some(1), Some(3), "following", other),
    ] {
        let mut fixture = start("all", false);
        if let Some(high_watermark) = sampled {
            fixture.write(&[1, 2]).with("high_watermark", json!(high_watermark));
        }
        fixture.log("n1", role, 0).with("offset", json!(logged)).log("n1", "truncation", 1);
        fixture.log("n1", "high-watermark-decrease", 1);
        assert_eq!(fixture.cause_of("truncation-below-hw"), cause, "{sampled:?} {logged:?} {role}");
    }
}

#[test]
fn high_watermark_is_inherited_only_from_a_longer_log_of_a_deleted_topic() {
    for (deleted, deleted_end, committed, fault, loaded, is_inherited) in [
        ("old", 9, 1, "kill", 3, true),
        ("new", 9, 1, "kill", 3, false),
        ("old", 2, 1, "kill", 3, false),
        ("old", 9, 3, "kill", 3, false),
        ("old", 9, 1, "pause", 3, false),
        ("old", 9, 1, "kill", 1, false),
    ] {
        let mut fixture = start("all", false);
        fixture.leader(1, 0, deleted_end, &[1, 2]).with("topic_id", json!(deleted));
        fixture.leader(1, 0, 3, &[1, 2]).with("topic_id", json!("new"));
        fixture.with("high_watermark", json!(committed)).fault(fault, "n1").heal();
        fixture.log("n1", "following", loaded);
        fixture.follower(1, 1, 3, &[2]).with("topic_id", json!("new"));
        let cause = fixture.with("high_watermark", json!(3)).cause_of("hw-regression");
        let case = format!("{deleted} {deleted_end} {committed} {fault} {loaded}: {cause}");
        assert_eq!(cause == "topic.inherited-high-watermark", is_inherited, "{case}");
    }
}

#[test]
fn later_sample_of_the_leader_replaces_those_before_the_crash() {
    for (of_leader, is_inherited) in [(1, true), (3, false)] {
        let mut fixture = start("all", false);
        fixture.leader(1, 0, 9, &[1, 2]).with("topic_id", json!("old"));
        fixture.fault("kill", "n1").heal();
        fixture.leader(2, 1, 3, &[2]).with("topic_id", json!("new"));
        fixture.with("high_watermark", json!(of_leader)).log("n1", "following", 3);
        fixture.follower(1, 1, 3, &[2]).with("topic_id", json!("new"));
        let cause = fixture.with("high_watermark", json!(3)).cause_of("hw-regression");
        assert_eq!(cause == "topic.inherited-high-watermark", is_inherited, "{cause}");
    }
}

#[test]
fn loss_explains_reordering_and_lost_positions_only_at_its_own_offsets() {
    let loss = incident(start("all", false).commit(&[1, 2]));
    assert_eq!(loss.diagnosis.offsets, Some((1, 2)));
    for (anomaly, offsets, is_explained) in [
        ("producer-reorder", vec![2, 1], true),
        ("producer-reorder", vec![8, 7], false),
        ("false-out-of-range", vec![3], true),
        ("false-out-of-range", vec![4], false),
        ("corrupt-record", vec![1], false),
        ("foreign-record", vec![1], false),
    ] {
        let example = Example { key: Some("t-0".into()), offsets, ..Example::default() };
        assert_eq!(loss.explains(anomaly, &example), is_explained, "{anomaly} {example:?}");
    }
}

#[test]
fn reuse_of_deleted_offsets_needs_an_emptied_log_and_a_crash_of_the_next_leader() {
    for (log_start, fault, node, is_explained) in [
        (3, "kill", "n2", true),
        (2, "kill", "n2", false),
        (3, "kill", "n1", false),
        (3, "power-off", "n2", false),
    ] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).with("log_start", json!(3));
        fixture.follower(2, 0, 3, &[1, 2]).with("high_watermark", json!(3));
        fixture.with("log_start", json!(log_start)).fault(fault, node);
        let cause = fixture.fail_over().cause;
        let case = format!("{log_start} {fault} {node}: {cause}");
        assert_eq!(cause == "follower.emptied-log-truncated", is_explained, "{case}");
    }
}

#[test]
fn offset_that_every_send_receives_has_a_short_example_and_few_diagnoses() {
    let mut fixture = start("all", false);
    for value in 11..110 {
        fixture.send(0, value);
    }
    assert_eq!(fixture.diagnoses().iter().filter(|it| it.ids.is_some()).count(), 16);
    let verdict = judge(&fixture.history(), &Options::default());
    let example = &verdict.anomalies["inconsistent-offsets"].examples[0];
    assert_eq!(example.values, [10, 11, 12, 13, 14, 15, 16, 17]);
    assert!(example.text.ends_with(") and 92 more."), "{}", example.text);
}

/// Fails over, and returns the loss.
fn incident(fixture: &mut Fixture) -> Incident {
    fixture.fail_over();
    let history = fixture.history();
    let (logs, verdict) = (BrokerLogs::new(&history), judge(&history, &Options::default()));
    Diagnosed::new(&history, &logs, &verdict).incidents.remove(0)
}

#[test]
fn visibility_anomaly_shares_the_cause_only_of_a_committed_loss_in_the_same_incident() {
    let committed = incident(start("all", false).commit(&[1, 2]));
    let uncommitted = incident(start("1", false).write(&[1, 2]));
    for anomaly in ["ack-under-replicated", "hw-regression", "hw-violation", "read-uncommitted-hw"]
    {
        for (key, offsets, ops, is_explained) in [
            ("t-0", vec![2], vec![8, 9], true),
            ("t-0", vec![5], vec![8, 99], true),
            ("t-0", vec![], vec![8, 99], true),
            ("t-1", vec![2], vec![8, 9], false),
            ("t-0", vec![0], vec![8, 9], false),
            ("t-0", vec![5], vec![98, 99], false),
            ("t-0", vec![], vec![2, 3], false),
        ] {
            let example = Example { key: Some(key.into()), offsets, ops, ..Example::default() };
            assert_eq!(committed.explains(anomaly, &example), is_explained, "{example:?}");
            assert!(!uncommitted.explains(anomaly, &example), "{anomaly} {example:?}");
        }
    }
}

#[test]
fn committed_loss_explains_conflicting_epoch_caches_but_no_divergence_on_disk() {
    let loss = incident(start("all", false).commit(&[1, 2]));
    for (offsets, is_explained) in [(vec![1, 2], true), (vec![], false)] {
        let example =
            Example { key: Some("t-0".into()), offsets, ops: vec![8, 99], ..Example::default() };
        assert_eq!(loss.explains("replica-divergence", &example), is_explained);
    }
}

#[test]
fn reassignment_does_not_explain_an_elr_member_that_had_rejoined_the_isr() {
    for (isr, cause) in
        [(&[1][..], "elr.reassigned-replica-elected"), (&[1, 2], "isr.member-lacked-records")]
    {
        let mut fixture = start("all", false);
        fixture.reassign(&["n1"]).reassign(&["n1", "n2"]).commit(isr);
        fixture.follower(2, 1, 1, &[3]).with("elr", json!([2]));
        assert_eq!(fixture.fail_over().cause, cause);
    }
}

#[test]
fn fault_explains_no_loss_on_another_partition_or_after_its_heal() {
    for (fault, cause) in [("spoof", "isr.spoofed-fetch"), ("spoil", "disk.replaced-or-corrupted")]
    {
        for key in ["t-0", "u-0"] {
            let mut fixture = start("all", false);
            fixture.fault(fault, "n2").with("key", json!(key)).commit(&[1, 2]);
            assert_eq!(fixture.fail_over().cause == cause, key == "t-0", "{fault} {key}");
        }
    }
    let mut fixture = start("all", false);
    fixture.commit(&[1, 2]).fault("kill", "n2").fault("disk-full", "n2").heal();
    assert_eq!(fixture.heal().with("id", json!(1)).fail_over().cause, "isr.member-lacked-records");
}

#[test]
fn acks_1_does_not_explain_a_loss_without_a_leader_change() {
    let mut fixture = start("1", false);
    fixture.fault("pause", "n2").commit(&[1, 2]).heal().read_at(&[(0, 10), (2, 12)]);
    assert_eq!(fixture.diagnoses()[0].cause, "lost-write.unexplained");
}

#[test]
fn inherited_retention_must_be_that_of_the_deleted_topic_and_short_enough() {
    for (topic, ms, is_inherited) in [("t", 100, true), ("u", 100, false), ("t", 60_000, false)] {
        let mut fixture = Fixture::default();
        fixture.observe("retention", json!({ "topic": topic, "retention": { "ms": ms } }));
        fixture.observe("deleted", json!({ "keys": ["t-0"] })).wait_ms(1_000).fault("kill", "n1");
        let history = fixture.heal().leader(1, 0, 4, &[1]).with("log_start", json!(3)).history();
        let (partition, offsets, first_sent_ns) = ("t.2-0", Some((0, 2)), 5_000_000);
        let loss = Loss { partition, offsets, first_sent_ns, ..Loss::default() };
        let cause = cause_of_loss(&history, &loss);
        assert_eq!(cause == "topic.inherited-configs", is_inherited, "{topic} {ms}");
    }
}

#[test]
fn restart_explains_a_rejected_retry_only_on_a_replica_of_the_partition() {
    for node in ["n1", "n4"] {
        let cause = start("all", false).fault("kill", node).heal().cause_of("sequence-refused");
        assert_eq!(cause == "producer.retry-rejected-after-restart", node == "n1");
    }
}

#[test]
fn restart_explains_a_rejected_retry_only_with_several_batches_in_flight() {
    for batches in [1, 2] {
        let producer = json!({
            "process": 11, "producer": 0, "idempotent": true, "max_in_flight": batches, "retries": true,
        });
        let mut fixture = start("all", false);
        fixture.observe("producer", producer).fault("kill", "n1").heal();
        for kind in ["invoke", "info"] {
            fixture.push(11, kind, "send", json!([["send", "t-0", 11]]));
        }
        let cause = fixture.cause_of("sequence-refused");
        assert_eq!(cause == "producer.retry-rejected-after-restart", batches > 1);
    }
}

#[test]
fn disk_error_counts_as_a_restart_only_if_its_node_exited() {
    for has_exited in [true, false] {
        let mut fixture = start("all", false);
        let evidence = json!({ "n1": { "ended_by_itself": has_exited } });
        fixture.fault("disk-error", "n1").heal().with("evidence", evidence);
        let cause = fixture.cause_of("sequence-refused");
        assert_eq!(cause == "producer.retry-rejected-after-restart", has_exited);
    }
}

#[test]
fn full_disk_does_not_explain_a_follower_that_stays_behind_after_an_election() {
    let state = json!({ "partitions": { "t-0": { "replicas": ["n1", "n2"], "isr": ["n1"] } } });
    for epoch in [0, 1] {
        let mut fixture = Fixture::default();
        fixture.fault("disk-full", "n2").heal().leader(1, 0, 1, &[1]).leader(1, epoch, 1, &[1]);
        let cause = fixture.wait(&state).cause_of("stuck-replica");
        assert_eq!(cause == "follower.stopped-after-disk-full", epoch == 0);
    }
}

#[test]
fn restart_loses_users_only_if_no_credential_is_new_or_changed() {
    let (lost, other) = ("scram.user-lost-after-restart", "conformance.restart.scram-users");
    for (after, expected) in [
        ("{}", lost),
        (r#"{"b": {2: 8192}}"#, lost),
        (r#"{"a": {1: 5000}}"#, other),
        (r#"{"c": {1: 4096}}"#, other),
    ] {
        let before = r#"{"a": {1: 4096}, "b": {1: 4096, 2: 8192}}"#;
        let fixture = restart_changes(&[("scram-users", before, after)]);
        assert_eq!(signatures_of(&fixture), [Some(expected.into())].into(), "{after}");
    }
}

impl Fixture {
    /// Samples the only member of an ISR, which has the offsets in `log` and this epoch cache.
    fn replica(
        &mut self,
        id: i32,
        leads: bool,
        log: Range<i64>,
        epochs: &[(i32, i64)],
    ) -> &mut Self {
        self.leader(id, epochs.last().unwrap().0, log.end, &[id])
            .with("leads", json!(leads))
            .with("log_start", json!(log.start))
            .with("epochs", json!(epochs))
    }

    /// Like [`Self::cause_of`], for an anomaly at `offset`.
    fn cause_at(&self, anomaly: &str, offset: i64) -> Option<Cause> {
        let (history, key) = (self.history(), Some("t-0".into()));
        let (offsets, ops) = (vec![offset], vec![history.events - 1]);
        let example = &Located { key, offsets, ops, ..Located::default() };
        let conclusion = Symptom { history: &history, faults: &[], example }.conclude(anomaly)?;
        conclusion.into_diagnosis(anomaly, None).known_cause()
    }
}

#[test]
fn compaction_explains_only_an_offset_that_a_leader_assigns_to_the_previous_epoch() {
    for (topic, epoch_start, offset, is_found) in
        [("t", 3, 1, true), ("u", 3, 1, false), ("t", 1, 1, false), ("t", 3, 3, false)]
    {
        let mut fixture = Fixture::default();
        fixture.observe("run-config", json!({ "compacted_topics": { topic: 1 } }));
        fixture.replica(1, true, 0..2, &[(0, 0)]).replica(2, true, 0..4, &[(0, 0), (1, 1)]);
        fixture.replica(3, true, 0..4, &[(0, 0), (1, epoch_start), (2, 4)]);
        let cause = fixture.cause_at("inconsistent-offsets", offset);
        assert_eq!(cause == Some(Cause::EpochStartCompacted), is_found, "{topic} {epoch_start}");
    }
}

#[test]
fn deleted_divergence_explains_only_symptoms_of_the_replica_that_had_it() {
    // n1 has epoch 0 up to `log_end`. n2 starts epoch 1 at offset 1, and deletes up to offset 5.
    let diverged = |log_end| {
        let mut fixture = Fixture::default();
        fixture.replica(1, true, 0..log_end, &[(0, 0)]).replica(2, true, 0..5, &[(0, 0), (1, 1)]);
        fixture.replica(2, true, 5..9, &[(1, 5)]);
        fixture
    };
    let (kept, replaced) = (&[(0, 0), (2, 5)][..], &[(0, 0), (1, 1), (2, 5)][..]);
    for (anomaly, offset, log_end, (leader, log, epochs), is_found) in [
        ("inconsistent-offsets", 1, 9, (1, 0..5, kept), true),
        ("read-uncommitted-hw", 4, 9, (1, 0..5, kept), true),
        ("replica-divergence", 5, 9, (1, 0..9, kept), false),
        ("inconsistent-offsets", 0, 9, (1, 0..5, kept), false),
        ("inconsistent-offsets", 1, 9, (1, 0..5, replaced), false),
        ("hanging-txn", 5, 9, (1, 5..9, &[(2, 5)]), true),
        ("hanging-txn", 6, 9, (1, 5..9, &[(2, 5)]), false),
        ("hanging-txn", 5, 9, (3, 5..9, &[(2, 5)]), false),
        ("hanging-txn", 5, 4, (1, 5..9, &[(2, 5)]), false),
    ] {
        let cause = diverged(log_end).replica(leader, true, log, epochs).cause_at(anomaly, offset);
        assert_eq!(
            cause == Some(Cause::DivergenceDeleted),
            is_found,
            "{anomaly} {offset} {leader}"
        );
    }
    let state = json!({ "partitions": { "t-0": { "replicas": ["n1", "n2"], "isr": ["n2"] } } });
    for log_end in [5, 9] {
        let mut fixture = diverged(9);
        fixture.replica(1, false, 0..log_end, &[(0, 0)]).wait(&state);
        let is_found = fixture.cause_at("stuck-replica", 0) == Some(Cause::DivergenceDeleted);
        assert_eq!(is_found, log_end == 5);
    }
}

impl Fixture {
    /// Injects a fault on `node`, with the request that precedes its result.
    fn inject(&mut self, f: &str, node: &str, id: u64) -> &mut Self {
        self.nemesis(f, json!({ "id": id, "phase": "asked", "nodes": [node] }));
        self.nemesis(
            f,
            json!({ "id": id, "phase": "done", "outcome": "installed", "nodes": [node] }),
        )
    }

    fn restart(&mut self, id: u64) -> &mut Self {
        self.nemesis("start", json!({ "id": id, "phase": "asked" }));
        self.nemesis("start", json!({ "id": id, "phase": "done", "outcome": "healed" }))
    }

    /// Elects n2 with an empty log, and returns the cause of the loss.
    fn elect_empty(&mut self) -> String {
        self.leader(2, 2, 0, &[2]).with("epochs", json!([[2, 0]])).with("high_watermark", json!(0));
        self.send(0, 20).send(1, 21).read(&[20, 21]).diagnoses().remove(0).cause
    }
}

/// Starts a history in which `fault` has moved n1 to the ELR.
fn with_elr_member(fault: &str) -> Fixture {
    let mut fixture = start("all", false);
    fixture.inject(fault, "n1", 1).leader(2, 1, 1, &[2]).with("elr", json!([1]));
    fixture
}

#[test]
fn epoch_that_only_an_empty_follower_begins_to_list_has_no_leader() {
    for (before, leader) in [(json!([]), Some("n2")), (json!([[1, 0]]), None)] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).leader(2, 2, 0, &[2]).with("epochs", json!([[2, 0]]));
        fixture.follower(3, 2, 0, &[2]).with("epochs", before.clone());
        fixture.follower(3, 2, 0, &[2]).with("epochs", json!([[1, 0]]));
        let found = fixture.send(0, 20).send(1, 21).read(&[20, 21]).diagnoses().remove(0);
        assert_eq!(found.new_leader.as_deref(), leader, "{before}");
    }
}

#[test]
fn missing_log_explains_a_loss_only_after_clean_shutdowns() {
    for (member, leader, removes_log, is_found) in [
        ("stop", "stop", true, true),
        ("kill", "stop", true, false),
        ("stop", "kill", true, false),
        ("stop", "stop", false, false),
    ] {
        let mut fixture = with_elr_member(member);
        fixture.inject(leader, "n2", 2).nemesis("spoil", json!({ "id": 3, "phase": "asked" }));
        fixture.with("nodes", json!(["n2"])).with("removes_log", json!(removes_log));
        fixture.nemesis("spoil", json!({ "id": 3, "phase": "done", "outcome": "installed" }));
        let cause = fixture.elect_empty();
        assert_eq!(cause == "elr.missing-log-elected", is_found, "{member} {leader}: {cause}");
    }
}

#[test]
fn epoch_without_a_leader_is_not_the_one_that_dropped_records() {
    for (isr, has_leader, new_leader) in [
        (&[][..], false, "n2 became leader in epoch 2"),
        (&[], true, "n1 became leader in epoch 1"),
        (&[1], false, "started epoch 1"),
    ] {
        let mut fixture = start("all", false);
        fixture.follower(2, 1, 0, isr).with("epochs", json!([[1, 0]]));
        if has_leader {
            fixture.leader(1, 1, 0, &[1]).with("epochs", json!([[1, 0]]));
            fixture.with("high_watermark", json!(0));
        }
        fixture.elect_empty();
        let found = fixture.diagnoses().remove(0).summary;
        assert!(found.contains(new_leader), "{found}");
    }
}

#[test]
fn interrupted_start_explains_a_loss_only_if_the_member_was_stopped_before_it_served() {
    for (second, has_served, is_found) in
        [("stop", false, true), ("stop", true, false), ("kill", false, false)]
    {
        let mut fixture = with_elr_member("stop");
        fixture.restart(1);
        if has_served {
            fixture.follower(1, 1, 1, &[2]);
        }
        let cause = fixture.inject(second, "n1", 2).inject("replace-disk", "n2", 3).elect_empty();
        assert_eq!(cause == "elr.interrupted-start", is_found, "{second} {has_served}: {cause}");
    }
}

#[test]
fn consumed_record_is_diagnosed_from_its_read_although_a_retry_is_acknowledged_later() {
    for (high_watermark, cause) in
        [(1, "fetch.above-high-watermark"), (2, "isr.member-lacked-records")]
    {
        let mut fixture = start("all", false);
        fixture.push(11, "invoke", "send", json!([["send", "t-0", 11]])).read(&[10, 11]);
        fixture.leader(1, 0, 2, &[1, 2]).with("high_watermark", json!(high_watermark));
        fixture.leader(2, 1, 1, &[2]).follower(1, 1, 1, &[2]).send(1, 21);
        fixture.push(11, "ok", "send", json!([["send", "t-0", [2, 11]]]));
        let history = fixture.history();
        let key = Some("t-0".to_owned());
        let example =
            Example { key, offsets: vec![1], values: vec![11], ops: vec![6], ..Example::default() };
        let found =
            Anomaly { valid: Validity::False, examples: vec![example], ..Anomaly::default() };
        let anomalies = [("read-uncommitted-hw".to_owned(), found)].into();
        let found = diagnose(&history, &Verdict { anomalies, ..Verdict::default() }).remove(0);
        assert_eq!(found.cause, cause);
        assert!(found.summary.contains("offset 1 of leader epoch 0"), "{found:?}");
    }
}

#[test]
fn unsampled_record_has_an_epoch_only_if_no_other_is_possible() {
    for (has_follower, elected, is_known) in
        [(true, 1, true), (true, 2, false), (false, 1, true), (false, 2, false)]
    {
        let mut fixture = start("1", false);
        if has_follower {
            fixture.follower(2, 0, 1, &[1, 2]);
        }
        fixture.send(1, 11).send(2, 12).leader(2, elected, 1, &[2]);
        let found = fixture.overwrite().diagnoses().remove(0);
        assert_eq!(found.summary.contains("of leader epoch 0"), is_known, "{found:?}");
    }
}
