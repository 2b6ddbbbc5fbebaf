//! Tests the cause, scope, interval and size of each permission, and the verdict's list of them.

mod replicas;

use super::*;

const DAY_MS: u64 = 86_400_000;

impl Script {
    /// Records a fault as the nemesis does, and its heal unless it was skipped.
    fn inject(self, name: &str, outcome: &str, fields: &Json) -> Self {
        let id = self.0.len();
        let event = |phase: &str, outcome: Option<&str>| {
            let mut value = fields.clone();
            (value["id"], value["phase"], value["outcome"]) =
                (id.into(), phase.into(), json!(outcome));
            value
        };
        let script = self.event("nemesis", "info", name, event("asked", None));
        let script = script.event("nemesis", "info", name, event("done", Some(outcome)));
        if outcome == "skipped" {
            return script;
        }
        let healed = json!({ "id": id, "phase": "done", "outcome": "healed", "of": name });
        script.event("nemesis", "info", "undo", healed)
    }

    fn on(self, name: &str, node: &str) -> Self {
        self.inject(name, "installed", &json!({ "nodes": [node] }))
    }

    fn skew(self, offset_ms: i64) -> Self {
        self.inject("clock", "installed", &json!({ "nodes": ["n1"], "offset_ms": offset_ms }))
    }

    /// Records a probe of a leader whose log is `log`, all of it committed.
    fn probe(self, node: &str, epoch: i32, log: std::ops::Range<i64>) -> Self {
        let probe = json!({
            "node": node, "id": 1, "key": "t-0", "asked_ns": self.now_ns(), "leads": true,
            "leader_epoch": epoch, "partition_epoch": -1, "isr": [1], "log_start": log.start,
            "high_watermark": log.end, "log_end": log.end, "epochs": [],
        });
        self.observe("probe", probe)
    }

    fn exited(self, code: i32) -> Self {
        let found = format!("its process had exited with code {code}");
        self.event("nemesis", "info", "crashed", json!({ "node": "n1", "found": found }))
    }

    fn idle(self, seconds: usize) -> Self {
        (0..seconds).fold(self, |script, _| script.observe("custom.tick", Json::Null))
    }

    fn finish(self) -> Verdict {
        self.close().read(&[0, 1, 2]).verdict()
    }
}

/// Returns the result, and each permission as `CAUSE: ANOMALY x COUNT`.
fn waivers(verdict: &Verdict) -> (Validity, Vec<String>) {
    let waived = verdict.permissions.iter().flat_map(|permission| {
        let counts = permission.waived.iter().filter(|(what, _)| !what.starts_with("uncompared"));
        counts.map(|(what, count)| format!("{}: {what} x {count}", permission.cause))
    });
    (verdict.valid, waived.collect())
}

fn waived(text: &str) -> (Validity, Vec<String>) {
    (True, vec![text.to_owned()])
}

fn retaining(ms: u64) -> Script {
    native(json!({ "retention": { "ms": ms } }))
}

/// Ends a run in which the first two records are gone.
fn trimmed(script: Script) -> Verdict {
    script.close().bounds(2..3, &[]).read(&[2]).verdict()
}

#[test]
fn verdict_lists_a_used_permission_with_its_limits() {
    assert_eq!(retaining(1_000).finish().permissions, []);
    let expected = json!([{
        "permits": "remove-prefix", "cause": "retention.ms=1000", "scope": "all partitions",
        "from_ns": 0, "until_ns": null, "size": "older than 1000 ms",
        "open_end": "its cause was not observed to end",
        "waived": { "lost-write": 2, "poll-skip": 1 },
    }]);
    assert_eq!(json!(trimmed(retaining(1_000)).permissions), expected);
}

#[test]
fn clock_fault_shortens_retention_only_by_its_skew() {
    let by_clock = ["the clock fault: lost-write x 2", "the clock fault: poll-skip x 1"];
    let by_clock = (True, by_clock.map(str::to_owned).to_vec());
    assert_eq!(trimmed(retaining(DAY_MS).skew(3_700)).valid, False);
    assert_eq!(trimmed(retaining(60_000).skew(30_000)).valid, False);
    assert_eq!(waivers(&trimmed(retaining(60_000).skew(59_000))), by_clock);
    assert_eq!(waivers(&trimmed(retaining(60_000).skew(-30_000).skew(30_000))), by_clock);
    let later = retaining(60_000).close().bounds(2..3, &[]).skew(59_000);
    assert_eq!(later.read(&[2]).verdict().valid, False);
}

#[test]
fn clock_fault_does_not_age_records_written_after_its_end() {
    let written_after = |seconds| {
        let script =
            Script::default().observe("run-config", json!({ "retention": { "ms": 60_000 } }));
        trimmed(script.skew(59_000).idle(seconds).send(&[0, 1, 2])).ledger.unwrap().lost
    };
    assert_eq!([0, 11].map(written_after), [0, 2]);
}

#[test]
fn clock_fault_shortens_offset_retention_only_by_its_skew() {
    let lose_commit = |skew_ms| {
        let commit =
            |phase| json!({ "id": 0, "group": "g", "phase": phase, "offsets": { "t-0": 3 } });
        let script = native(json!({ "offsets_retention_ms": 60_000 }));
        let script = script.observe("commit", commit("asked"));
        let script = script.observe("commit", commit("acknowledged")).skew(skew_ms);
        let fetched =
            json!({ "group": "g", "asked_ns": script.now_ns(), "offsets": { "t-0": null } });
        waivers(&script.observe("committed", fetched).finish())
    };
    assert_eq!(lose_commit(3_700).0, False);
    assert_eq!(lose_commit(59_000), waived("the clock fault: offset-commit-lost x 1"));
}

#[test]
fn retention_change_excuses_no_earlier_loss() {
    let change = json!({ "topic": "t", "retention": { "ms": 1 } });
    let earlier = native(json!({})).bounds(2..3, &[]).observe("retention", change.clone());
    assert_eq!(trimmed(earlier).valid, False);
    let watch = native(json!({})).close().bounds(2..3, &[]).read(&[2]);
    assert_eq!(watch.observe("retention", change).verdict().valid, True);
}

#[test]
fn retention_removes_only_a_prefix() {
    let hole = retaining(1_000).close().read(&[0, 2]).bounds(0..3, &[]).verdict();
    assert!(hole.broken().any(|name| name == "lost-write"), "{hole:?}");
    let skip = |log_start| {
        let script = retaining(1_000).read(&[0]).poll(&[2]).probe("n2", 0, log_start..3);
        waivers(&script.close().bounds(0..3, &[]).read(&[0, 1, 2]).verdict())
    };
    assert_eq!(skip(0).0, False);
    assert_eq!(skip(2), waived("retention.ms=1000: poll-skip x 1"), "another replica deleted it");
}

#[test]
fn only_a_destructive_fault_on_a_replica_excuses_a_shorter_log() {
    let regress = |fault: &dyn Fn(Script) -> Script| {
        let topics =
            json!({ "topics": { "t": { "replicas": 2, "min_isr": 1, "unclean": false } } });
        let script = native(json!({})).observe("promise", topics).on("pause", "n1");
        waivers(&fault(script.probe("n1", 0, 0..9)).probe("n2", 1, 0..3).finish())
    };
    let erase = |outcome, problem: &str| {
        let fields = json!({ "nodes": ["n2"], "drains": false, "problems": { "n2": problem } });
        regress(&|script| script.inject("replace-disk", outcome, &fields)).0
    };
    let reassign =
        |outcome, key| regress(&|it| it.inject("reassign", outcome, &json!({ "key": key })));
    let by_power_off = waived("the power-off fault: hw-regression x 1");
    assert_eq!(regress(&|script| script.on("power-off", "n2")), by_power_off);
    assert_eq!(regress(&|script| script.on("power-off", "n3")).0, False);
    assert_eq!(regress(&|script| script.on("kill", "n2")).0, False);
    assert_eq!(regress(&|script| script.inject("power-off", "skipped", &json!({}))).0, False);
    assert_eq!(erase("indeterminate", "its disk was kept: it is in an ISR"), False);
    assert_eq!(erase("indeterminate", "the disk could not be formatted"), True);
    assert_eq!(reassign("indeterminate", "t-0").0, False, "it must not lose committed records");
    assert_eq!(reassign("indeterminate", "t-1").0, False);
    assert_eq!(reassign("skipped", "t-0").0, False);
}

#[test]
fn power_loss_excuses_nothing_that_happens_after_the_replicas_have_converged() {
    let replica = |script: Script, node: &str, epoch: i32, end: i64| {
        let probe = json!({
            "node": node, "id": 1, "key": "t-0", "asked_ns": script.now_ns(), "leads": node == "n1",
            "leader_epoch": epoch, "partition_epoch": -1, "isr": [1], "log_start": 0,
            "high_watermark": end, "log_end": end, "epochs": [[0, 0], [epoch, 3]],
        });
        script.observe("probe", probe)
    };
    let broken = |fault, follower_end| {
        let topics =
            json!({ "topics": { "t": { "replicas": 2, "min_isr": 2, "unclean": false } } });
        let script = native(json!({})).observe("promise", topics).on(fault, "n2");
        let script =
            replica(replica(replica(script, "n1", 1, 4), "n1", 1, 5), "n2", 1, follower_end);
        let script = replica(script, "n1", 1, 9).send(&[8]).probe("n2", 2, 0..5);
        let verdict = script.close().read(&[0, 1, 2, 8]).verdict();
        verdict.broken().map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(broken("power-off", 5), ["ack-under-replicated", "hw-regression"]);
    // The follower has not caught up since the heal, but the fault cannot have taken a later record.
    assert_eq!(broken("power-off", 3), ["ack-under-replicated", "hw-regression"]);
}

#[test]
fn consumed_record_that_is_missing_after_a_recovery_is_reported_although_a_retry_restores_it() {
    let audited = |end| native(json!({})).read(&[0, 1, 2]).fault().bounds(0..end, &[]).finish();
    assert_eq!(audited(2).broken().collect::<Vec<_>>(), ["hw-regression"]);
    assert_eq!(audited(3).valid, True);
}

#[test]
fn high_watermark_may_fall_within_an_epoch_only_if_its_leader_restarts() {
    let lower = |script: Script| {
        let mut script = script.probe("n1", 0, 0..3);
        script.0.last_mut().unwrap()["value"]["high_watermark"] = 2.into();
        script
    };
    let after = |name, node| native(json!({})).probe("n1", 0, 0..3).on(name, node);
    let fall = |name, node| waivers(&lower(lower(after(name, node))).finish());
    assert_eq!(fall("kill", "n1"), waived("the kill fault: hw-regression x 1"));
    assert_eq!(fall("kill", "n2").0, False);
    assert_eq!(fall("pause", "n1").0, False);
    let earlier = native(json!({})).on("kill", "n1").probe("n1", 0, 0..3);
    assert_eq!(lower(earlier).finish().valid, False);
    let truncated = after("kill", "n1").probe("n1", 0, 0..2).finish();
    assert_eq!(truncated.broken().collect::<Vec<_>>(), ["truncation-below-hw"]);
}

#[test]
fn permitted_truncation_that_is_logged_and_probed_counts_once() {
    let script = native(json!({})).probe("n1", 0, 0..3).on("power-off", "n1").probe("n1", 0, 0..2);
    let verdict = script.logs(1, "truncation-below-high-watermark").finish();
    let waived = verdict.permissions.iter().filter_map(|it| it.waived.get("truncation-below-hw"));
    assert_eq!(waived.sum::<u64>(), 1);
}

#[test]
fn node_may_exit_only_soon_after_its_own_disk_failed() {
    let run = || native(json!({}));
    assert_eq!(run().exited(134).finish().headline(), "liveness violation (node-crash)");
    assert_eq!(run().exited(137).finish().valid, Unknown, "something else killed it");
    let by_disk = waived("the disk-full fault: node-crash x 1");
    assert_eq!(waivers(&run().on("disk-full", "n1").exited(1).finish()), by_disk);
    assert_eq!(run().on("disk-full", "n2").exited(1).finish().valid, False);
    assert_eq!(run().on("slow-disk", "n1").exited(1).finish().valid, False);
    let much_later = run().on("disk-full", "n1").idle(61).probe("n1", 0, 0..3);
    assert_eq!(much_later.exited(1).finish().valid, False);
}

#[test]
fn node_may_exit_after_a_failpoint_only_if_it_threw_an_exception() {
    let exit_after = |effect: &str, reached: u64| {
        let script = native(json!({}));
        let heal = json!({
            "id": script.0.len(), "phase": "done", "outcome": "healed", "of": "failpoint",
            "evidence": { "n1": { "reached": reached } },
        });
        let fields = json!({ "nodes": ["n1"], "effects": [effect] });
        let mut script = script.inject("failpoint", "installed", &fields);
        script.0.pop();
        script.event("nemesis", "info", "undo", heal).exited(1).finish()
    };
    let by_exception = waived("the failpoint fault: node-crash x 1");
    assert_eq!(waivers(&exit_after("io-exception", 1)), by_exception);
    assert_eq!(exit_after("io-exception", 0).valid, False);
    assert_eq!(exit_after("thread-pause", 1).valid, False);
}

#[test]
fn fault_that_finds_its_node_dead_reveals_a_crash() {
    let kill = |code| {
        let fields = json!({ "nodes": ["n1"], "evidence": { "n1": { "code": code } } });
        native(json!({})).inject("kill", "installed", &fields).finish().valid
    };
    assert_eq!((kill(137), kill(134)), (True, False));
}

#[test]
fn only_verified_faults_count_as_exposure() {
    let exposed = |outcome| {
        let verdict = native(json!({})).inject("kill", outcome, &json!({})).finish();
        (verdict.valid, verdict.ledger.unwrap().exposed_to_faults)
    };
    assert_eq!(exposed("installed"), (True, 3));
    assert_eq!(exposed("indeterminate"), (Unknown, 0));
    assert_eq!(exposed("skipped"), (Unknown, 0));
}

#[test]
fn unknown_event_makes_only_a_recorded_run_unknown() {
    for process in ["observer", "nemesis"] {
        let with_event =
            |script: Script| script.event(process, "info", "quake", json!({})).finish();
        let verdict = with_event(native(json!({})));
        assert_eq!(verdict.valid, Unknown);
        assert!(verdict.reasons()[0].contains("`quake` (index 7)"), "{:?}", verdict.reasons());
        assert_eq!(with_event(imported()).valid, True);
    }
}

#[test]
fn acks_1_explains_a_loss_on_a_leader_that_was_deposed_before_the_heal() {
    let script = native(json!({ "acks": "1" })).on("partition", "n1").send(&[3, 4]);
    let script = script.event(2, "invoke", "send", json!([["send", "t-0", 9]]));
    let script = script.event(2, "ok", "send", json!([["send", "t-0", [3, 9]]])).close();
    let script = script.event(1, "invoke", "poll", json!([["poll"]]));
    let records = json!([["poll", { "t-0": [[0, 0], [1, 1], [2, 2], [3, 9]] }]]);
    let verdict = script.event(1, "ok", "poll", records).verdict();
    assert_eq!(verdict.headline(), "2 acknowledged writes lost (expected with acks=1)");
}
