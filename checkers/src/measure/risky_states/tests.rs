use history::risky_state::RiskyState as S;
use history::{Draft, Event, Function, Kind, MicroOp, Process, Value};
use serde_json::{Value as Json, json};

use super::*;
use crate::fixture::Fixture;

const ALL: &[i32] = &[1, 2, 3];

/// Builds a minimal case if its second argument is true, and otherwise a near miss.
type Case = fn(&mut Fixture, bool) -> &mut Fixture;

impl Fixture {
    /// Declares an application that writes to `t-0`, and has had an output.
    fn working(&mut self) -> &mut Self {
        self.declare("processor", "exactly-once").with("outputs", json!(["t-0"]));
        self.inputs(0..1).outputs(&[0]).offsets(1, "app1").wait_ms(600)
    }

    /// Intercepts `count` messages of `app1`, and kills `victim` meanwhile.
    fn intercepted(
        &mut self,
        [action, side, api]: [&str; 3],
        count: u64,
        victim: &str,
    ) -> &mut Self {
        let rule =
            json!({ "action": action, "side": side, "api": api, "from": ["app1"], "to": ["n1"] });
        self.working().fault("intercept-clients", "n1").with("rule", rule).fault("kill", victim);
        self.heal()
            .with("id", json!(1))
            .with("evidence", json!({ "clients": { "intercepted": count } }))
    }

    fn assigned(&mut self, leader: i32, epoch: i32, isr: &[i32], fenced: &[i32]) -> &mut Self {
        let names = |ids: &[i32]| ids.iter().map(|id| format!("n{id}")).collect::<Vec<_>>();
        let value = json!({
            "partition": "t-0", "leader": format!("n{leader}"), "leader_epoch": epoch,
            "replicas": names(ALL), "isr": names(isr), "fenced": names(fenced),
        });
        self.observe("assignment", value)
    }

    fn node_logs(&mut self, node: &str, event: &str) -> &mut Self {
        self.observe("node-log", json!({ "node": node, "event": event, "line": 1 }))
    }

    fn truncates(&mut self, node: &str, offset: i64) -> &mut Self {
        self.node_logs(node, "truncation")
            .with("partition", json!("t-0"))
            .with("offset", json!(offset))
    }

    fn isr_response(&mut self, answer: &str) -> &mut Self {
        let value = json!({
            "by": "n1", "controller": "n4", "topic_id": "a", "partition": 0, "isr": [],
            "builds_on": 0, "answer": answer, "partition_epoch": 1,
        });
        self.observe("isr-change", value)
    }

    fn isr_rule(&mut self, action: &str, has_matched: bool) -> &mut Self {
        let rule = json!({
            "action": action, "error": "X", "side": "requests", "api": "AlterPartition",
            "from": ["n1"], "to": ["n4"],
        });
        let evidence = json!({ "relays": { "stopped": u8::from(has_matched) } });
        self.fault("intercept", "n1").with("rule", rule).heal().with("evidence", evidence)
    }

    /// Sends a record that is pending while n2 is probed as a follower.
    fn slow_send(&mut self, offset: i64) -> &mut Self {
        self.push(7, "invoke", "send", json!([["send", "t-0", 7]])).wait_ms(100);
        self.follower(2, 0, 1, ALL).push(7, "ok", "send", json!([["send", "t-0", [offset, 7]]]))
    }

    /// Declares two brokers and all black-box aims, and has a write to `t-0` acknowledged.
    fn black_box(&mut self) -> &mut Self {
        let aims: Vec<_> = S::ALL.iter().filter(|it| it.is_black_box()).collect();
        self.observe("discovery", json!({ "brokers": { "n1": 0, "n2": 0 }, "aims": aims }));
        self.send(1, 11)
    }

    /// Has another write to `t-0` acknowledged, if `is_written`.
    fn written(&mut self, is_written: bool) -> &mut Self {
        if is_written { self.send(2, 12) } else { self }
    }

    /// Intercepts `count` messages between n1 and a service.
    fn service_rule(
        &mut self,
        [action, side]: [&str; 2],
        count: u8,
        is_written: bool,
    ) -> &mut Self {
        let rule = json!({
            "action": action, "side": side, "api": "any", "from": ["n1"], "to": ["service-s3"],
        });
        self.black_box().fault("intercept", "n1").with("rule", rule).written(is_written);
        self.heal().with("evidence", json!({ "relays": { "stopped": count } }))
    }

    fn failover(&mut self) -> &mut Self {
        self.leader(2, 1, 1, &[2, 3])
    }
}

fn pick<T>(is_hit: bool, hit: T, miss: T) -> T {
    if is_hit { hit } else { miss }
}

/// Each case starts with n1 as leader and n4 as controller. Offset 0 is committed.
const CASES: &[(S, Case)] = &[
    (S::UncommittedTail, |run, hit| run.leader(1, 0, pick(hit, 2, 1), ALL).failover()),
    (S::UncommittedTail, |run, hit| {
        run.leader(1, 0, pick(hit, 2, 1), ALL).leader(1, 0, 2, ALL);
        run.leader(2, 1, 2, ALL).with("epochs", json!([[0, 0], [1, 2]]))
    }),
    (S::UncommittedTail, |run, hit| run.failover().truncates(pick(hit, "n1", "n3"), 1)),
    (S::DivergentReplica, |run, hit| run.failover().truncates("n1", pick(hit, 1, 0))),
    (S::DivergentReplica, |run, hit| {
        run.follower(3, 0, pick(hit, 2, 1), ALL).follower(3, 1, 1, ALL).failover()
    }),
    (S::DivergentReplica, |run, hit| {
        run.follower(3, 0, 2, ALL).failover().follower(3, pick(hit, 1, 0), 2, ALL)
    }),
    (S::DivergentReplica, |run, hit| {
        run.follower(3, 0, 2, ALL).with("topic_id", json!("a"));
        run.failover().with("topic_id", json!(pick(hit, "a", "b"))).follower(3, 1, 1, ALL)
    }),
    (S::RepeatedFailover, |run, hit| {
        run.failover().leader(2, 1, 1, pick(hit, &[2, 3], ALL)).leader(3, 2, 1, &[3])
    }),
    (S::EmptyEpoch, |run, hit| run.leader(2, 1, pick(hit, 1, 2), ALL).leader(3, 2, 1, ALL)),
    (S::EmptyEpoch, |run, hit| {
        run.follower(3, 0, 2, ALL).leader(2, 1, pick(hit, 1, 2), ALL).follower(3, 1, 1, ALL)
    }),
    (S::ElectedWithStaleHighWatermark, |run, hit| {
        run.failover().with("high_watermark", json!(pick(hit, 0, 1)))
    }),
    (S::ElectedWithStaleHighWatermark, |run, hit| {
        run.follower(2, 0, pick(hit, 2, 1), ALL).follower(2, 0, 2, ALL).leader(2, 1, 2, ALL);
        run.with("epochs", json!([[0, 0], [1, 2]])).with("high_watermark", json!(2))
    }),
    (S::ElectedAfterRestart, |run, hit| {
        run.fault(pick(hit, "kill", "pause"), "n2").heal().failover()
    }),
    (S::ElectedAfterRestart, |run, hit| {
        run.fault("kill", "n2")
            .heal()
            .follower(2, 0, 1, ALL)
            .wait_ms(pick(hit, 4_999, 5_000))
            .failover()
    }),
    (S::ElectedAfterJoining, |run, hit| {
        run.assigned(1, 0, &[1, 3], &[])
            .assigned(1, 0, ALL, &[])
            .wait_ms(pick(hit, 4_999, 5_000))
            .failover()
    }),
    (S::LaggingFollower, |run, hit| run.assigned(1, 0, &[1, 2], pick(hit, &[], &[3]))),
    (S::LaggingFollower, |run, hit| {
        run.fault(pick(hit, "slow", "stop"), "n3").assigned(1, 0, &[1, 2], &[])
    }),
    (S::FollowerCatchingUp, |run, hit| {
        run.assigned(1, 0, &[1, 2], &[]).follower(3, 0, pick(hit, 0, 1), ALL)
    }),
    (S::FollowerCatchingUp, |run, hit| {
        run.assigned(1, 0, &[1, 2], &[]).leader(1, 0, 2, &[1, 2]).with("high_watermark", json!(2));
        // The request precedes the leader's second response.
        run.follower(3, 0, pick(hit, 0, 1), ALL).with("asked_ns", json!(4_500_000))
    }),
    (S::FencedFollower, |run, hit| {
        run.assigned(1, 0, &[1, 2], pick(hit, &[3], &[])).follower(3, 0, 1, ALL)
    }),
    (S::IsrChangePending, |run, hit| run.isr_rule("hold", hit)),
    (S::IsrChangePending, |run, hit| {
        let link = pick(hit, "n1->n4:controllers", "n1->n4:brokers");
        run.fault("partition", link).node_logs("n1", "isr-shrink")
    }),
    (S::IsrChangeRejected, |run, hit| run.isr_rule("reject", hit)),
    (S::IsrChangeRejected, |run, hit| run.isr_response(pick(hit, "INVALID_REQUEST", "NONE"))),
    (S::IsrChangeLate, |run, hit| {
        run.isr_response(pick(hit, "INVALID_UPDATE_VERSION", "INVALID_REQUEST"))
    }),
    (S::BelowMinIsr, |run, hit| run.leader(1, 0, 1, pick(hit, &[1], &[1, 2]))),
    (S::BelowMinIsr, |run, hit| {
        run.leader(1, 0, 1, &[1]).with("key", json!(pick(hit, "t-1", "__consumer_offsets-0")))
    }),
    (S::OnlyOutOfSyncAlive, |run, hit| {
        run.leader(1, 0, 1, pick(hit, &[1], &[1, 2])).fault("kill", "n1").follower(3, 0, 1, ALL)
    }),
    (S::OnlyOutOfSyncAlive, |run, hit| {
        run.leader(1, 0, 1, &[1]).fault("partition", "n1->n4");
        run.with("outcome", json!(pick(hit, "installed", "indeterminate"))).follower(3, 0, 1, ALL)
    }),
    (S::DeposedLeader, |run, hit| {
        run.failover().leader(1, 0, 1, ALL);
        if hit { run } else { run.with("asked_ns", json!(0)) }
    }),
    (S::RetryOnNewLeader, |run, hit| run.slow_send(pick(hit, 1, 0)).failover()),
    (S::RetryOnNewLeader, |run, hit| {
        run.observe("run-config", json!({ "acks": "1" }));
        run.fault(pick(hit, "kill", "slow"), "n1").slow_send(1).failover()
    }),
    (S::SimultaneousFailures, |run, hit| {
        run.fault("kill", "n1").wait_ms(pick(hit, 499, 500)).fault("pause", "n2")
    }),
    (S::SimultaneousFailures, |run, hit| {
        run.fault("kill", "n1").with("nodes", json!(["n1", "n2"]));
        if hit { run } else { run.with("problems", json!({ "n2": "timed out" })) }
    }),
    (S::ControlledShutdown, |run, hit| run.fault("stop", pick(hit, "n1", "n3")).failover()),
    (S::ControllerFailover, |run, hit| {
        if hit {
            run.fault("kill", "n4");
        }
        run.node_logs("n5", "controller-election")
    }),
    (S::WritesHeld, |run, hit| {
        run.intercepted(["hold", "requests", "Produce"], 1, pick(hit, "app1", "app2"))
    }),
    (S::WritesHeld, |run, hit| {
        run.working().fault("partition", pick(hit, "app1->service-db", "app1->n1"));
        run.fault("kill", "app1").heal().with("id", json!(1))
    }),
    (S::CrashWhileCutOff, |run, hit| {
        run.black_box().fault("partition", "n1->n2").written(hit).fault("kill", "n1")
    }),
    (S::CrashWhileCutOff, |run, hit| {
        run.black_box()
            .fault("partition", "n1->n2")
            .written(true)
            .fault("kill", pick(hit, "n1", "n3"))
    }),
    (S::IsolatedBroker, |run, hit| {
        run.black_box().fault("partition", pick(hit, "n1->n2", "n1->n4")).written(true).heal()
    }),
    (S::Failback, |run, hit| run.black_box().fault("pause", "n1").written(hit).heal()),
    (S::ColdStart, |run, hit| {
        run.black_box().fault("kill", "n1").with("nodes", json!(["n1", pick(hit, "n2", "n4")]));
        run.heal().written(true)
    }),
    (S::ServiceCrash, |run, hit| run.black_box().fault("kill", "service-s3").heal().written(hit)),
    (S::ServicePause, |run, hit| {
        run.black_box().fault("pause", pick(hit, "service-s3", "n1")).heal().written(true)
    }),
    (S::ServiceCutOff, |run, hit| {
        run.black_box()
            .fault("partition", pick(hit, "n1->service-s3", "n1->n2"))
            .heal()
            .written(true)
    }),
    (S::ServiceRequestFailed, |run, hit| run.service_rule(["drop", "requests"], hit.into(), false)),
    (S::ServiceResponseLost, |run, hit| {
        run.service_rule(["drop", pick(hit, "responses", "requests")], 1, false)
    }),
    (S::ServiceRequestLate, |run, hit| run.service_rule(["hold", "requests"], 1, hit)),
    (S::WritesRejected, |run, hit| {
        run.intercepted(["drop", "requests", "Produce"], hit.into(), "n3")
    }),
    (S::WritesUnacknowledged, |run, hit| {
        run.intercepted(["drop", "responses", pick(hit, "Produce", "Fetch")], 1, "n3")
    }),
    (S::OutputLeaderFailure, |run, hit| {
        run.working().leader(1, 0, pick(hit, 2, 1), ALL).fault("kill", "n1").leader(
            2,
            1,
            1,
            &[2, 3],
        )
    }),
    (S::CrashBeforeCommit, |run, hit| {
        run.intercepted(["hold", "requests", "EndTxn"], hit.into(), "app1")
    }),
    (S::CrashBeforeCommit, |run, hit| {
        run.working().outputs(&[1]).offsets(pick(hit, 1, 2), "app1").fault("kill", "app1")
    }),
    (S::CrashAfterCommit, |run, hit| {
        run.intercepted(["hold", pick(hit, "responses", "requests"), "OffsetCommit"], 1, "app1")
    }),
    (S::CrashAfterCommit, |run, hit| {
        run.working().offsets(2, "app1").wait_ms(pick(hit, 400, 600)).fault("kill", "app1")
    }),
    (S::ZombieInstance, |run, hit| {
        run.working().fault("pause", "app1").offsets(1, pick(hit, "app2", "app1")).heal()
    }),
    (S::RollingDeploy, |run, hit| {
        run.working().fault("kill", "app1").heal().outputs(&[1]).with("is_final", json!(!hit));
        run.fault("stop", "app1")
    }),
    (S::AbortedInput, |run, hit| {
        run.working().inputs(1..2).with("result", json!({ "aborted": 1 }));
        run.wait_ms(pick(hit, 1_000, 100)).outputs(&[0])
    }),
];

fn build(case: Case, is_hit: bool) -> Fixture {
    let mut run = Fixture::default();
    let topic = json!({ "replicas": 3, "min_isr": 2, "unclean": false });
    run.observe("promise", json!({ "topics": { "t": topic, "__consumer_offsets": topic } }));
    case(run.node_logs("n4", "controller-election").leader(1, 0, 1, ALL), is_hit);
    run
}

/// Converts a line of a fixture to the event that a run would record.
fn event(line: &str) -> Event {
    let line: Json = serde_json::from_str(line).unwrap();
    let body = if let Some(process) = line["process"].as_u64() {
        let (key, value) = ("t-0".into(), 7);
        let (kind, op) = match line["value"][0][2][0].as_i64() {
            None => (Kind::Invoke, MicroOp::Send { key, value }),
            offset => (Kind::Ok, MicroOp::Sent { key, offset, value }),
        };
        Draft::new(Process::Client(process), kind, Function::Send, Value::Ops(vec![op]))
    } else {
        let process = pick(line["process"] == "nemesis", Process::Nemesis, Process::Observer);
        Draft::note(process, line["f"].as_str().unwrap(), line["value"].clone())
    };
    Event { index: line["index"].as_u64().unwrap(), time_ns: line["time"].as_u64().unwrap(), body }
}

#[test]
fn every_risky_state_is_reached_by_its_minimal_cases_but_not_by_their_near_misses() {
    for risky_state in S::ALL {
        assert!(CASES.iter().any(|(it, _)| it == risky_state), "{risky_state} has no case");
    }
    for (risky_state, case) in CASES {
        for is_hit in [true, false] {
            let run = build(*case, is_hit);
            let report = &crate::judge(&run.history(), &crate::Options::default()).situations
                [risky_state.name()];
            assert_eq!(report.reached, is_hit, "{risky_state}:\n{}", run.text());
        }
    }
}

#[test]
fn events_of_a_run_and_its_stored_history_give_the_same_reports() {
    for run in CASES.iter().flat_map(|(_, case)| [build(*case, true), build(*case, false)]) {
        let mut tracker = RiskyStateTracker::default();
        run.text().lines().for_each(|line| tracker.observe(&event(line)));
        let stored = risky_states(&run.history());
        for risky_state in S::ALL.iter().filter(|it| tracker.is_relevant(**it)) {
            assert_eq!(tracker.report(*risky_state), stored[risky_state.name()], "{}", run.text());
        }
    }
}

#[test]
fn isr_that_was_fenced_without_a_fault_has_failed() {
    for (fenced, is_reached) in [(1, true), (3, false)] {
        let mut run = Fixture::default();
        let topic = json!({ "replicas": 3, "min_isr": 1, "unclean": true });
        run.observe("promise", json!({ "topics": { "t": topic } }));
        run.leader(1, 0, 1, &[1]).assigned(1, 0, &[1], &[]).assigned(2, 1, &[2], &[fenced]);
        let risky_states = crate::judge(&run.history(), &crate::Options::default()).situations;
        assert_eq!(risky_states["only-out-of-sync-alive"].reached, is_reached);
    }
}

#[test]
fn election_outside_a_failed_isr_shows_an_out_of_sync_replica_only_if_it_may_be_unclean() {
    for unclean in [true, false] {
        let mut run = Fixture::default();
        let topic = json!({ "replicas": 3, "min_isr": 1, "unclean": unclean });
        run.observe("promise", json!({ "topics": { "t": topic } }));
        run.leader(1, 0, 1, &[1]).fault("kill", "n1").leader(2, 1, 1, &[2]);
        assert_eq!(
            crate::judge(&run.history(), &crate::Options::default()).situations["only-out-of-sync-alive"].reached,
            unclean
        );
    }
}

#[test]
fn calm_run_reaches_nothing_and_history_without_probes_lists_nothing() {
    let calm = build(|run, _| run.slow_send(1).leader(1, 0, 2, ALL).assigned(1, 0, ALL, &[]), true);
    assert!(risky_states(&calm.history()).values().all(|report| !report.reached));
    assert!(risky_states(&Fixture::default().send(0, 1).history()).is_empty());
}

#[test]
fn stored_report_cites_the_first_evidence() {
    let run = build(|run, _| run.leader(1, 0, 1, &[1]).leader(1, 0, 1, &[1]), true);
    let stored = r#"{"reached":true,"index":3,"time_ns":4000000,"partition":"t-0"}"#;
    let stored: SituationReport = serde_json::from_str(stored).unwrap();
    assert_eq!(risky_states(&run.history())["below-min-isr"], stored);
}
