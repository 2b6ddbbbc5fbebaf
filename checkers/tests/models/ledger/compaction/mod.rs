//! Tests what compaction may and must remove from the records of transactions.

use super::*;

impl Script {
    fn keyed(self, key: &str, tombstones: bool, value: i64) -> Self {
        let keyed =
            json!({"partition": "t-0", "key": key, "tombstones": tombstones, "values": [value]});
        self.observe("keyed-records", keyed)
    }

    /// Records a transaction that writes offsets 3 and 4, and runs `meanwhile` before it ends.
    fn transact(self, outcome: &str, meanwhile: impl FnOnce(Self) -> Self) -> Self {
        let init = json!({"producer": 2, "transactional_id": "A", "requested_ns": self.now_ns()});
        let script = meanwhile(self.observe("txn-init", init).event(2, "invoke", "txn", json!([])));
        let end = json!({"process": 2, "producer": 2, "commit": outcome != "fail"});
        let sends = json!([["send", "t-0", [3, 3]], ["send", "t-0", [4, 4]]]);
        script.observe("txn-end", end).event(2, outcome, "txn", sends)
    }

    /// Sends offset 6, reads `offsets` back, and returns the anomalies.
    fn broken_after(self, offsets: &[i64]) -> Vec<String> {
        let script = self.send(&[6]).close().bounds(0..7, &[]).read(offsets);
        script.verdict().broken().map(ToString::to_string).collect()
    }
}

/// Key `a` has a value at offset 1, and a value or a tombstone at offset 3.
fn compacted(is_deleted: bool, tombstone_ms: u64) -> Script {
    let script = native(json!({"compacted_topics": {"t": tombstone_ms}}));
    script.keyed("a", false, 1).keyed("a", is_deleted, 3).keyed("b", false, 4)
}

fn has(broken: &[String], anomaly: &str) -> bool {
    broken.iter().any(|it| it == anomaly)
}

#[test]
fn only_a_committed_transaction_supersedes_a_value() {
    for (outcome, read, is_lost) in [
        ("ok", &[0, 2, 3, 4, 6][..], false),
        ("info", &[0, 2, 3, 4, 6], false),
        ("info", &[0, 2, 6], true),
        ("fail", &[0, 2, 6], true),
        ("fail", &[0, 1, 2, 6], false),
    ] {
        let broken = compacted(false, 0).transact(outcome, |it| it).broken_after(read);
        assert_eq!(
            (has(&broken, "lost-write"), broken.is_empty()),
            (is_lost, !is_lost),
            "{read:?}"
        );
    }
}

#[test]
fn open_transaction_supersedes_nothing() {
    let script = compacted(false, 0).transact("ok", |it| it.read(&[0, 2]));
    assert!(has(&script.broken_after(&[0, 2, 3, 4, 6]), "lost-write"));
}

#[test]
fn records_of_one_transaction_are_compacted_separately() {
    let after = |read| compacted(true, 0).transact("ok", |it| it).broken_after(read);
    assert_eq!(after(&[0, 2, 4, 6]), [""; 0]);
    assert!(has(&after(&[0, 2, 3, 6]), "lost-write"));
}

#[test]
fn tombstone_of_a_transaction_deletes_only_if_it_commits() {
    let after =
        |outcome, ms, read| compacted(true, ms).transact(outcome, |it| it).broken_after(read);
    assert_eq!(after("ok", 5_000, &[0, 1, 2, 4, 6]), ["wrong-compaction"]);
    assert_eq!(after("fail", 5_000, &[0, 1, 2, 6]), [""; 0]);
    assert!(has(&after("ok", 60_000, &[0, 2, 4, 6]), "lost-write"), "the tombstone is young");
}
