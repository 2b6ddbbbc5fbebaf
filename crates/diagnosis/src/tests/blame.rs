//! A fault is the cause of a loss only if it took the records, and the cluster need not survive it.

use serde_json::json;

use super::{cause_of_deletion, start};
use crate::fixture::Fixture;

impl Fixture {
    fn lose_tail(&mut self, node: &str, from: i64) -> &mut Self {
        self.fault("lose-tail", node).with("effects", json!(["crash", "unsynced-data-loss"]));
        self.with("evidence", json!({ node: { "lost_from": { "t-0": from } } })).heal()
    }

    fn send_without_response(&mut self, value: i64) -> &mut Self {
        self.push(value, "invoke", "send", json!([["send", "t-0", value]]));
        self.push(value, "info", "send", json!([["send", "t-0", value]]))
    }
}

#[test]
fn torn_log_explains_no_record_below_the_tear() {
    for (from, cause) in [(1, "disk.unsynced-data-lost"), (3, "isr.member-lost-records")] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).follower(2, 0, 3, &[1, 2]).lose_tail("n2", from);
        assert_eq!(fixture.fail_over().cause, cause, "from offset {from}");
    }
}

#[test]
fn power_loss_is_no_cause_while_another_member_is_intact() {
    for (other_fault, cause) in
        [("kill", "disk.unsynced-data-lost"), ("pause", "leader.lacked-records")]
    {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).fault(other_fault, "n2");
        fixture.leader(1, 0, 3, &[1]).with("high_watermark", json!(3)).with("elr", json!([2]));
        fixture.lose_tail("n1", 1).leader(1, 2, 1, &[1]).overwrite();
        assert_eq!(fixture.diagnoses()[0].cause, cause, "{other_fault}");
    }
}

#[test]
fn record_that_only_some_members_have_is_blamed_on_the_one_that_did_not_truncate() {
    let mut fixture = start("all", false);
    fixture.send_without_response(11).leader(1, 0, 2, &[1, 2]).leader(2, 2, 1, &[2]);
    fixture.send_without_response(21).send(2, 22).read(&[10, 21, 22]);
    fixture.leader(2, 2, 3, &[1, 2]).with("high_watermark", json!(3));
    fixture.follower(1, 2, 3, &[1, 2]).with("epochs", json!([[0, 0], [2, 2]]));
    fixture
        .lose_tail("n2", 1)
        .leader(1, 3, 3, &[1])
        .with("epochs", json!([[0, 0], [2, 2], [3, 3]]));
    let found = fixture.send(3, 23).read_from_start(&[10, 11, 22, 23]).diagnoses();
    let vanished = found.iter().find(|it| it.anomaly == "read-uncommitted-hw");
    assert_eq!(vanished.map(|it| &*it.cause), Some("follower.not-truncated"), "{found:#?}");
}

#[test]
fn log_start_is_blamed_on_recovery_only_if_the_leader_had_lost_exactly_those_records() {
    let (recovery, other) = ("recovery.kept-hole", "log.start-offset-advanced");
    for (node, below, cause) in [("n1", 3, recovery), ("n1", 2, other), ("n2", 3, other)] {
        let mut fixture = start("all", false);
        fixture.commit(&[1, 2]).fault("spoil", node).with("effects", json!(["replica-corruption"]));
        fixture.with("evidence", json!({ node: { "removed_below": below } })).heal();
        assert_eq!(cause_of_deletion(&mut fixture), cause, "{node} below {below}");
    }
}

#[test]
fn damaged_batch_is_blamed_on_recovery_only_at_the_tear_of_that_replica() {
    let (kept, other) = ("recovery.kept-torn-batch", "damaged-batch.unexplained");
    for (node, from, cause) in [("n2", 2, kept), ("n2", 1, other), ("n1", 2, other)] {
        let mut fixture = start("all", false);
        let disk = json!({
            "node": "n2", "key": "t-0", "log_start": 0, "log_end": 3, "epochs": [],
            "torn_bytes": 0, "damaged": [2],
        });
        fixture.commit(&[1, 2]).lose_tail(node, from).observe("disk", disk);
        assert_eq!(fixture.cause_of("damaged-batch"), cause, "{node} from {from}");
    }
}

#[test]
fn outdated_isr_change_is_blamed_on_the_controller() {
    for (builds_on, expected) in [(5, vec![("isr.outdated-request-accepted", "n3")]), (7, vec![])] {
        let mut fixture = start("all", false);
        let change = json!({
            "by": "n1", "controller": "n3", "topic_id": "t", "partition": 0,
            "isr": [[1, 10], [2, 11]], "builds_on": builds_on, "answer": "NONE", "partition_epoch": 8,
        });
        let found = fixture.with("topic_id", json!("t")).observe("isr-change", change).diagnoses();
        let blamed = found.iter().map(|it| (&*it.cause, it.broken_by.as_deref().unwrap_or("")));
        assert_eq!(blamed.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn retry_is_blamed_only_if_its_response_follows_the_truncation_and_cannot_be_late() {
    for (elected, is_idempotent, is_held, is_blamed) in [
        ("n1", true, false, true),
        ("n2", true, false, false),
        ("n1", false, false, false),
        ("n1", true, true, false),
    ] {
        let mut fixture = start("all", false);
        let producer = json!({ "process": 11, "producer": 1, "max_in_flight": 5, "retries": true });
        fixture.observe("producer", producer).with("idempotent", json!(is_idempotent));
        if is_held {
            fixture.intercept("hold", "Produce");
        }
        fixture.push(11, "invoke", "send", json!([["send", "t-0", 11]])).leader(1, 0, 2, &[1, 2]);
        fixture.leader(2, 1, 1, &[2]).log("n1", "truncation", 1).send(1, 21);
        fixture.log(elected, "election", 2).push(
            11,
            "ok",
            "send",
            json!([["send", "t-0", [1, 11]]]),
        );
        let found = fixture.send(2, 22).read(&[10, 21, 22]).diagnoses().remove(0);
        assert_eq!(found.lost_writes, 1);
        assert_eq!(found.cause == "producer.state-not-truncated", is_blamed, "{found:#?}");
    }
}
