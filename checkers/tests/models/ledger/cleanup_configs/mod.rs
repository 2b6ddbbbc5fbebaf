//! Tests that retention and compaction stop excusing losses once their config has been replaced.

use history::CleanupConfig;

use super::*;

const SHORT: (&str, &str) = ("retention.ms", "200");
const UNLIMITED: (&str, &str) = ("retention.ms", "-1");

fn configs(values: &[(&str, &str)]) -> Vec<CleanupConfig> {
    values.iter().flat_map(|(name, value)| CleanupConfig::parse(name, value)).collect()
}

impl Script {
    /// Records a `configure` step with `result`, during which `request` records its event.
    fn configure_with(self, result: &str, request: impl FnOnce(Self) -> Self) -> Self {
        let kind = json!({"action": "configure", "partition": "t-0", "name": "any"});
        let mut step = json!({"number": self.0.len(), "kind": kind, "phase": "begun"});
        let script = request(self.event("nemesis", "info", "step", step.clone()));
        (step["phase"], step["result"]) = (json!("done"), json!(result));
        script.event("nemesis", "info", "step", step)
    }

    fn request(self, value: (&str, &str)) -> Self {
        configs(&[value]).iter().fold(self, |script, config| {
            let request = json!({"phase": "requested", "topic": "t", "config": config});
            script.observe("cleanup-config", request)
        })
    }

    fn initially(self, values: &[(&str, &str)]) -> Self {
        let initial = json!({"phase": "initial", "topic": "t", "configs": configs(values)});
        self.observe("cleanup-config", initial)
    }

    fn configure(self, value: (&str, &str)) -> Self {
        self.configure_with("satisfied", |script| script.request(value))
    }

    fn report(self, values: &[(&str, &str)]) -> Self {
        let configs = configs(values);
        let report = json!({
            "phase": "reported", "topic": "t", "requested_ns": self.now_ns(), "configs": configs,
        });
        self.observe("cleanup-config", report)
    }

    fn apply(self, value: (&str, &str)) -> Self {
        self.configure(value).report(&[value]).report(&[value])
    }

    fn restart(self, node: &str) -> Self {
        let mut kill =
            json!({"id": self.0.len(), "phase": "done", "nodes": [node], "outcome": "installed"});
        let script = self.event("nemesis", "info", "kill", kill.clone());
        kill["outcome"] = json!("healed");
        let state = json!({"leader": "n1", "isr": ["n1", "n2"], "replicas": ["n1", "n2"]});
        let wait = json!({
            "check": "recovery", "expectation": "recovered", "observed": {"partitions": {"t-0": state}},
        });
        script.event("nemesis", "info", "start", kill).observe("wait", wait)
    }

    /// Sends offsets 3 and 4, deletes all before 4, and returns the number of lost records.
    fn lost_by_deletion(self) -> u64 {
        self.send(&[3, 4]).close().bounds(4..5, &[]).read(&[4]).states().1[2]
    }
}

fn shortened() -> Script {
    native(json!({})).configure(SHORT)
}

#[test]
fn retention_ends_when_every_broker_has_reported_another_for_a_while() {
    assert_eq!(shortened().apply(UNLIMITED).lost_by_deletion(), 1);
    let once = || shortened().configure(UNLIMITED).report(&[UNLIMITED]);
    let starved = json!({"since_ns": once().now_ns(), "lost_ms": 1_500});
    let rejected = shortened().configure_with("unsatisfied", |it| it.request(UNLIMITED));
    for (case, script) in [
        ("one report", once()),
        ("a lagging broker", once().report(&[SHORT, UNLIMITED])),
        ("no value", once().report(&[])),
        ("a fault", once().restart("n1").report(&[UNLIMITED])),
        ("starvation", once().observe("starved", starved).report(&[UNLIMITED])),
        ("a failed request", rejected.report(&[UNLIMITED]).report(&[UNLIMITED])),
        ("another config", shortened().apply(("retention.bytes", "-1"))),
        ("set again", shortened().apply(UNLIMITED).configure(SHORT)),
    ] {
        assert_eq!(script.lost_by_deletion(), 0, "{case}");
    }
}

#[test]
fn initial_retention_ends_too() {
    let run = |limits: Json| native(json!({"retention": limits, "max_record_bytes": 100}));
    assert_eq!(run(json!({"ms": 200})).apply(UNLIMITED).lost_by_deletion(), 1);
    // Offset 2 was still too young, or the last in the log.
    assert_eq!(run(json!({"ms": 7_000})).apply(UNLIMITED).lost_by_deletion(), 2);
    assert_eq!(run(json!({"bytes": 100})).apply(("retention.bytes", "-1")).lost_by_deletion(), 2);
    assert_eq!(run(json!({"bytes": 100})).lost_by_deletion(), 0);
}

#[test]
fn old_retention_may_return_only_if_its_request_may_have_been_delayed() {
    let lost = |script: Script| script.apply(UNLIMITED).report(&[SHORT]).lost_by_deletion();
    let run = || native(json!({}));
    assert_eq!(lost(shortened()), 1);
    assert_eq!(lost(run().configure_with("unsatisfied", |it| it.request(SHORT))), 0);
    assert_eq!(lost(run().configure_with("satisfied", |it| it.request(SHORT).restart("n1"))), 0);
}

#[test]
fn retention_ends_when_every_replica_has_restarted() {
    // Earlier releases recorded only this event.
    let set = |script: Script, ms: u64| {
        let change = json!({"topic": "t", "retention": {"ms": ms}});
        script.configure_with("satisfied", |script| script.observe("retention", change))
    };
    let short = || set(native(json!({})), 200);
    assert_eq!(set(short(), 600_000).restart("n1").restart("n2").lost_by_deletion(), 1);
    assert_eq!(set(short().restart("n1"), 600_000).restart("n2").lost_by_deletion(), 0);
}

#[test]
fn compaction_and_tombstone_retention_end_like_retention() {
    let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", "0")];
    let keyed = |tombstones, values: &[i64]| json!({"partition": "t-0", "key": "a", "tombstones": tombstones, "values": values});
    let compacted = native(json!({"compacted_topics": {"t": 0}}))
        .initially(&configs)
        .observe("keyed-records", keyed(false, &[0, 1, 2]))
        .observe("keyed-records", keyed(true, &[3]));
    let lost = |it: Script| it.send(&[3, 4]).close().bounds(0..5, &[]).read(&[4]).states().1[2];
    assert_eq!(lost(compacted.clone().configure(("cleanup.policy", "delete"))), 0);
    assert_eq!(lost(compacted.clone().apply(("cleanup.policy", "delete"))), 2);
    assert_eq!(lost(compacted.apply(("delete.retention.ms", "600000"))), 1);
}

#[test]
fn retention_applies_only_while_the_policy_includes_delete() {
    let policy = |value| ("cleanup.policy", value);
    let run = |initial| native(json!({"retention": {"ms": 200}})).initially(&[policy(initial)]);
    assert_eq!(run("delete").apply(policy("compact")).lost_by_deletion(), 1);
    assert_eq!(run("compact,delete").apply(policy("compact")).lost_by_deletion(), 1);
    assert_eq!(run("compact").apply(policy("compact")).lost_by_deletion(), 4);
    assert_eq!(run("compact").configure(SHORT).lost_by_deletion(), 4);
    for script in [
        run("delete").configure(policy("compact")),
        run("delete").apply(policy("compact,delete")),
        run("compact").configure(policy("delete")),
        run("delete").apply(policy("compact")).configure(policy("delete")),
    ] {
        assert_eq!(script.lost_by_deletion(), 0);
    }
}
