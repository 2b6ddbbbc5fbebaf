//! Tests the ledger, permissions, per-class results, `--allow` and the headline on minimal histories.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod cleanup_configs;
mod compaction;
mod permissions;
mod visibility;

use checkers::Validity::{False, True, Unknown};
use checkers::Verdict;
use checkers::{Class, Validity};
use history::History;
use serde_json::{Value as Json, json};

const SECOND_NS: usize = 1_000_000_000;

/// Builds a history of partition `t-0` with one event per second. Each value equals its offset.
#[derive(Clone, Default)]
struct Script(Vec<Json>);

impl Script {
    fn event(mut self, process: impl Into<Json>, kind: &str, f: &str, value: Json) -> Self {
        let mut event = json!({
            "index": self.0.len(), "time": self.now_ns(), "process": process.into(), "type": kind,
            "f": f, "seek-to-beginning": f == "assign",
        });
        event["value"] = value;
        self.0.push(event);
        self
    }

    fn now_ns(&self) -> usize {
        self.0.len() * SECOND_NS
    }

    fn observe(self, f: &str, value: Json) -> Self {
        self.event("observer", "info", f, value)
    }

    fn send(self, offsets: &[i64]) -> Self {
        offsets.iter().fold(self, |script, offset| {
            let script = script.event(0, "invoke", "send", json!([["send", "t-0", offset]]));
            script.event(0, "ok", "send", json!([["send", "t-0", [offset, offset]]]))
        })
    }

    fn poll(self, offsets: &[i64]) -> Self {
        let pairs: Vec<_> = offsets.iter().map(|offset| [offset, offset]).collect();
        let script = self.event(1, "invoke", "poll", json!([["poll"]]));
        script.event(1, "ok", "poll", json!([["poll", {"t-0": pairs}]]))
    }

    fn read(self, offsets: &[i64]) -> Self {
        let script = self.event(1, "invoke", "assign", json!(["t-0"]));
        script.event(1, "ok", "assign", json!(["t-0"])).poll(offsets)
    }

    fn fault(self) -> Self {
        self.event("nemesis", "info", "kill", Json::Null).event(
            "nemesis",
            "info",
            "start",
            Json::Null,
        )
    }

    fn close(self) -> Self {
        self.observe("closing", json!({}))
    }

    fn bounds(self, log: std::ops::Range<i64>, unreachable: &[&str]) -> Self {
        let bounds = json!({
            "partition": "t-0", "requested_ns": self.now_ns(), "leader": "n1", "leader_epoch": 1,
            "unreachable": unreachable, "log_start": log.start, "high_watermark": log.end,
            "log_end": log.end,
        });
        self.observe("log-bounds", bounds)
    }

    /// Records a write or a full read of the log workload that ends at offset 2.
    fn log_event(self, did: &str, offsets: &[i64], key: Option<i64>) -> Self {
        let record = |offset| json!({"offset": offset, "key": key, "value": offset, "time_ms": 1});
        let value = json!({
            "did": did, "partition": "x-0", "asked_ns": self.now_ns(), "from": "beginning",
            "log_start": 0, "high_watermark": 2,
            "records": offsets.iter().map(record).collect::<Vec<_>>(),
        });
        self.observe("extra", value)
    }

    fn allowing(&self, names: &[&str]) -> Verdict {
        let text: String = self.0.iter().map(|event| event.to_string() + "\n").collect();
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let options = checkers::Options { allow: &names, ..checkers::Options::default() };
        diagnosis::judge(&History::read(text.as_bytes()).unwrap(), &options)
    }

    fn verdict(&self) -> Verdict {
        self.allowing(&[])
    }

    /// Returns the result and the counts of read back, removed, lost and unverified records.
    fn states(&self) -> (Validity, [u64; 4]) {
        let verdict = self.verdict();
        let ledger = verdict.ledger.unwrap();
        (verdict.valid, [ledger.read_back, ledger.removed, ledger.lost, ledger.unverified])
    }
}

fn imported() -> Script {
    Script::default().send(&[0, 1, 2])
}

fn native(config: Json) -> Script {
    Script::default().observe("run-config", config).send(&[0, 1, 2])
}

#[test]
fn read_before_the_last_fault_does_not_verify_a_record() {
    let before = || imported().read(&[0, 1, 2]).fault();
    assert_eq!(before().read(&[0]).states(), (Unknown, [1, 0, 0, 2]));
    assert_eq!(before().read(&[0, 1, 2]).states(), (True, [3, 0, 0, 0]));
    assert_eq!(
        before().read(&[0]).verdict().headline(),
        "2 of 3 acknowledged writes could not be verified"
    );
}

#[test]
fn possibly_prefetched_record_is_unverified() {
    assert_eq!(imported().read(&[0]).fault().poll(&[1, 2]).states(), (Unknown, [0, 0, 0, 3]));
}

#[test]
fn run_without_final_reads_is_unknown() {
    assert_eq!(native(json!({})).read(&[0, 1, 2]).states(), (Unknown, [0, 0, 0, 3]));
}

#[test]
fn missing_tail_is_lost_only_if_current_leader_reports_shorter_log() {
    let truncated = || native(json!({})).read(&[0, 1, 2]).fault().close().read(&[0]);
    assert_eq!(truncated().bounds(0..1, &[]).states(), (False, [1, 0, 2, 0]));
    assert_eq!(truncated().bounds(0..1, &["n2"]).states(), (Unknown, [1, 0, 0, 2]));
    assert_eq!(truncated().bounds(0..3, &[]).states(), (Unknown, [1, 0, 0, 2]));
}

#[test]
fn records_missing_from_log_start_are_lost_unless_retention_removed_them() {
    let run = |retention: Json| native(json!({"retention": retention, "max_record_bytes": 100}));
    let trimmed = |script: Script| script.close().read(&[2]).bounds(2..3, &[]).states();
    let (removed, lost) = ((True, [1, 2, 0, 0]), (False, [1, 0, 2, 0]));
    assert_eq!(trimmed(run(json!({"ms": 5_000}))), removed);
    assert_eq!(trimmed(run(json!({"ms": 60_000}))), lost);
    assert_eq!(trimmed(run(json!({"bytes": 100}))), removed);
    assert_eq!(trimmed(run(json!({"bytes": 300}))), lost);
    let changed = |topic| {
        run(json!({})).observe("retention", json!({"topic": topic, "retention": {"ms": 1}}))
    };
    assert_eq!(trimmed(changed("t")), removed);
    assert_eq!(trimmed(changed("other")), lost);
    let with_policy = |value| {
        let report =
            json!([{"name": "cleanup.policy", "nodes": ["n1"], "topics": ["t"], "value": value}]);
        run(json!({"ms": 5_000})).observe("reported-configs", report)
    };
    assert_eq!(trimmed(with_policy("compact,delete")), removed);
    assert_eq!(trimmed(with_policy("compact")), lost);
}

#[test]
fn verdict_is_unknown_if_all_writes_follow_last_fault() {
    let verdict = Script::default().fault().send(&[0]).read(&[0]).verdict();
    assert_eq!(verdict.valid, Unknown);
    assert_eq!(verdict.headline(), "nothing was tested (no write was exposed to a fault)");
    assert_eq!(Script::default().send(&[0]).fault().read(&[0]).verdict().valid, True);
}

#[test]
fn records_of_the_log_workload_are_in_the_ledger() {
    let written = |key| imported().log_event("wrote", &[0, 1], key).fault().read(&[0, 1, 2]);
    assert_eq!(written(None).states(), (Unknown, [3, 0, 0, 2]));
    assert_eq!(written(None).log_event("read", &[0, 1], None).states(), (True, [5, 0, 0, 0]));
    assert_eq!(written(Some(7)).log_event("read", &[1], Some(7)).states(), (True, [4, 1, 0, 0]));
    assert_eq!(written(Some(7)).log_event("read", &[0], Some(7)).states(), (False, [4, 0, 1, 0]));
    let deleted = written(None).observe("deleted", json!({"keys": ["x-0"]}));
    assert_eq!(deleted.states(), (True, [3, 2, 0, 0]));
}

#[test]
fn losses_from_two_checkers_add_up_and_each_counts_once() {
    let script = imported().read(&[0, 2]).log_event("wrote", &[0, 1], None);
    let verdict = script.log_event("read", &[1], None).log_event("read", &[1], None).verdict();
    assert_eq!(verdict.anomalies["lost-write"].count, 2);
    assert_eq!(verdict.headline(), "2 acknowledged writes lost");
}

fn rejecting_writes(error: &str, expiry: history::Expiry) -> Script {
    imported()
        .observe("closing", json!({"errors": {"t-0": error}, "expiry": expiry}))
        .read(&[0, 1, 2])
}

#[test]
fn rejecting_closing_writes_is_liveness_violation() {
    use history::Expiry::{Elapsed, HardLimit};
    let verdict = rejecting_writes("not-enough-replicas", Elapsed).verdict();
    assert_eq!(verdict.headline(), "liveness violation (unavailable)");
    assert_eq!((verdict.classes[&Class::Safety], verdict.classes[&Class::Liveness]), (True, False));
    assert_eq!(rejecting_writes("message-size-too-large", Elapsed).verdict().valid, Unknown);
    let starved = rejecting_writes("not-enough-replicas", HardLimit);
    assert_eq!(starved.verdict().headline(), "liveness checks were inconclusive");
    assert_eq!(starved.allowing(&["liveness"]).valid, True);
}

#[test]
fn producer_failure_is_inconclusive_only_beside_a_rejected_record() {
    let valid = |one: &str, other: &str| {
        let closing = json!({"errors": {"t-0": one, "t-1": other}, "expiry": "elapsed"});
        imported().observe("closing", closing).read(&[0, 1, 2]).verdict().valid
    };
    assert_eq!(valid("fatal", "message-size-too-large"), Unknown);
    assert_eq!(valid("fatal", "purge-queue"), False);
    assert_eq!(valid("not-enough-replicas", "message-size-too-large"), False);
}

#[test]
fn failure_of_the_rig_excuses_liveness_but_not_safety() {
    let failed = |script: Script| {
        script.observe("rig-failure", json!({"reason": "the Docker engine stopped"})).verdict()
    };
    assert_eq!(failed(imported().read(&[0, 2])).valid, False);
    let outage = failed(rejecting_writes("timed-out", history::Expiry::Elapsed));
    assert_eq!(outage.valid, Unknown);
    assert!(outage.gaps.iter().all(|it| it.origin == checkers::GapOrigin::Host));
    assert_eq!(outage.headline(), "the rig lost control of the nodes");
}

#[test]
fn resource_exhaustion_excuses_liveness_but_not_safety() {
    let exhausted = |script: Script| {
        let shortage = json!({"node": "n2", "of": "open-files", "told_by": "Too many open files"});
        script.observe("shortage", shortage).verdict().valid
    };
    assert_eq!(exhausted(imported().read(&[0, 2])), False);
    assert_eq!(exhausted(rejecting_writes("timed-out", history::Expiry::Elapsed)), Unknown);
}

#[test]
fn loss_is_expected_with_acks_1_only_if_the_record_was_never_visible() {
    let run = |acks| native(json!({"acks": acks}));
    let headline =
        |script: Script| script.fault().close().read(&[0]).bounds(0..1, &[]).verdict().headline();
    assert_eq!(headline(run("1")), "2 acknowledged writes lost (expected with acks=1)");
    assert_eq!(
        headline(run("1").read(&[0, 1])),
        "2 acknowledged writes lost (1 expected with acks=1)"
    );
    assert_eq!(headline(run("all")), "2 acknowledged writes lost");
}

#[test]
fn allow_accepts_named_findings_but_never_missing_evidence() {
    let lossy = |config| native(config).close().read(&[0, 1]).bounds(0..2, &[]);
    for (name, valid) in
        [("lost-write", True), ("safety", True), ("liveness", False), ("duplicate", False)]
    {
        assert_eq!(lossy(json!({})).allowing(&[name]).valid, valid, "{name}");
    }
    let recorded = lossy(json!({"allow": ["lost-write"]})).verdict();
    assert_eq!(recorded.headline(), "1 acknowledged write lost, allowed by --allow");
    assert_eq!(imported().read(&[0]).allowing(&["safety", "unseen"]).valid, Unknown);
}

#[test]
fn compaction_excuses_only_superseded_records_and_expired_tombstones() {
    let states = |retention_ms: Option<u64>, tombstone: bool, read: &[i64]| {
        let keyed = |value, tombstones| json!({"partition": "t-0", "key": "a", "tombstones": tombstones, "values": [value]});
        let script = native(json!({"tombstone_retention_ms": retention_ms}))
            .observe("keyed-records", keyed(0, false))
            .observe("keyed-records", keyed(1, tombstone));
        script.fault().close().bounds(0..3, &[]).read(read).states()
    };
    assert_eq!(states(Some(0), false, &[1, 2]), (True, [2, 1, 0, 0]));
    assert_eq!(states(None, false, &[1, 2]), (False, [2, 0, 1, 0]));
    assert_eq!(states(Some(0), false, &[0, 2]), (False, [2, 0, 1, 0]));
    assert_eq!(states(Some(0), true, &[2]), (True, [1, 2, 0, 0]));
    assert_eq!(states(Some(3_600_000), true, &[2]), (False, [1, 1, 1, 0]));
}

#[test]
fn client_driver_must_work_to_the_end_for_a_valid_verdict() {
    let check = |end: Option<Json>, read: &[i64]| {
        let started = json!({"phase": "started", "name": "acme 1"});
        let script = Script::default().observe("client", started).send(&[0, 1]).close().read(read);
        let script = end.into_iter().fold(script, |script, end| script.observe("client", end));
        let text: String = script.0.iter().map(|event| event.to_string() + "\n").collect();
        diagnosis::judge(&History::read(text.as_bytes()).unwrap(), &checkers::Options::default())
    };
    let stopped = |successful: u64, without_offset: u64, records: u64| {
        Some(json!({
            "phase": "stopped", "sends": 2, "successful_sends": successful,
            "acks_without_offset": without_offset, "consumers": 1, "records": records,
        }))
    };
    let failed = Some(json!({"phase": "failed", "reason": "exited"}));
    assert_eq!(check(stopped(2, 1, 1), &[0, 1]).valid, True);
    for end in [None, failed.clone(), stopped(0, 0, 1), stopped(2, 2, 1), stopped(2, 0, 0)] {
        let verdict = check(end, &[0, 1]);
        assert_eq!(verdict.valid, Unknown);
        assert!(verdict.headline().contains("client driver"));
    }
    let loss = check(failed, &[1]);
    assert_eq!(loss.valid, False);
    assert!(loss.headline().ends_with("or by the client (acme 1)"));
}

#[test]
fn compaction_of_one_topic_does_not_excuse_a_loss_in_another() {
    let states = |compacted: &str| {
        let keyed = json!({"partition": "t-0", "key": "a", "tombstones": false, "values": [0, 1]});
        let script =
            native(json!({"compacted_topics": {compacted: 0}})).observe("keyed-records", keyed);
        script.fault().close().bounds(0..3, &[]).read(&[1, 2]).states()
    };
    assert_eq!(states("t"), (True, [2, 1, 0, 0]));
    assert_eq!(states("u"), (False, [2, 0, 1, 0]));
}

#[test]
fn leader_must_not_exclude_records_even_if_they_return() {
    let excluded = |ms: u64| native(json!({"retention": {"ms": ms}})).fault().bounds(2..3, &[]);
    let broken = |script: Script| script.verdict().broken().collect::<Vec<_>>().join(", ");
    let returns = |ms| broken(excluded(ms).close().bounds(0..3, &[]).read(&[0, 1, 2]));
    assert_eq!(returns(60_000), "wrong-deletion");
    assert_eq!(returns(5_000), "");
    assert!(!broken(excluded(60_000).close().read(&[2])).contains("wrong-deletion"), "it is lost");
}

#[test]
fn recreated_topic_may_hold_only_values_that_were_in_flight_to_an_earlier_incarnation() {
    let record = |offset: i64, value: i64| json!({"offset": offset, "value": value, "time_ms": 1});
    let writes = [("x.1-0", 10), ("x.1-1", 11), ("x.2-0", 13), ("x.3-0", 14)];
    let script = writes.iter().fold(imported().read(&[0, 1, 2]), |script, (partition, value)| {
        let records = [record(1, *value)];
        let write =
            json!({"did": "wrote", "partition": partition, "records": records, "resent": true});
        script.observe("extra", write).observe("deleted", json!({"keys": [partition]}))
    });
    let valid = |offset: i64, value: i64| {
        let mut records = [record(1, 13), record(offset, value)];
        records.sort_by_key(|record| record["offset"].as_i64());
        let read = json!({
            "did": "read", "partition": "x.2-0", "asked_ns": script.now_ns(), "from": "beginning",
            "log_start": 0, "high_watermark": 3, "records": records,
        });
        script.clone().observe("extra", read).verdict().valid
    };
    assert_eq!(valid(2, 10), True, "a retry");
    assert_eq!(valid(2, 12), True, "a batch that was never acknowledged");
    assert_eq!(valid(2, 11), False, "a retry to another partition");
    assert_eq!(valid(0, 14), False, "a retry to a later incarnation");
    assert_eq!([valid(2, 3), valid(0, 3)], [Unknown; 2], "a value before the first known one");
}
