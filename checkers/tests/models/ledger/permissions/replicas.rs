//! Tests that a permission to lose replicated records covers one replica, and ends.

use super::*;
use crate::ledger::visibility::{ALL, cluster};

impl Script {
    fn assigned(self, replicas: &[&str]) -> Self {
        let value = json!({
            "partition": "t-0", "leader": "n1", "leader_epoch": 0, "replicas": replicas, "isr": replicas,
        });
        self.observe("assignment", value)
    }

    fn reassign(self, to: &[&str]) -> Self {
        self.event("nemesis", "info", "reassign", json!({ "key": "t-0", "to": to })).assigned(to)
    }

    fn hit(self, fault: &str, mut fields: Json) -> Self {
        fields["nodes"] = json!(["n2"]);
        self.inject(fault, "installed", &fields)
    }

    fn unclean(self) -> Self {
        let topic = json!({ "replicas": 3, "min_isr": 2, "unclean": true });
        self.observe("promise", json!({ "topics": { "t": topic } }))
    }

    /// Lets `leader` commit a record on all replicas, and every grace period pass.
    fn recover(self, leader: i32, epoch: i32) -> Self {
        let script = self.idle(61).replica(leader, (leader, epoch), &ALL, (5, 5));
        ALL.iter().fold(script, |it, id| it.replica(*id, (leader, epoch), &ALL, (6, 6))).idle(11)
    }

    pub(super) fn logs(self, id: i32, event: &str) -> Self {
        let value =
            json!({ "node": format!("n{id}"), "event": event, "line": 1, "partition": "t-0" });
        self.observe("node-log", value)
    }
}

/// An anomaly, and a function that plants it on the broker with an id.
type Violation = (&'static str, fn(Script, i32) -> Script);

const SHORTER_LOG: Violation =
    ("isr-invalid", |script, id| script.replica(id, (1, 1), &[1], (0, 0)));
const SHORTER_LEADER: Violation =
    ("hw-regression", |script, id| script.replica(id, (id, 1), &[id], (3, 3)));
const TRUNCATION: Violation =
    ("truncation-below-hw", |script, id| script.logs(id, "truncation-below-high-watermark"));
const EXIT: Violation = ("fatal-fault", |script, id| script.logs(id, "fatal-fault"));
const VIOLATIONS: [Violation; 4] = [SHORTER_LOG, SHORTER_LEADER, TRUNCATION, EXIT];

/// The name of a fault on `n2`, its events, and the violations that it permits there.
type Grant = (&'static str, fn(Script) -> Script, &'static [Violation]);

const GRANTS: &[Grant] = &[
    ("kill", |it| it.on("kill", "n2"), &[]),
    ("power-off", |it| it.on("power-off", "n2"), &VIOLATIONS),
    ("disk-full", |it| it.on("disk-full", "n2"), &VIOLATIONS),
    ("disk-error", |it| it.on("disk-error", "n2"), &VIOLATIONS),
    ("corrupt", |it| it.hit("spoil", json!({ "key": "t-0" })), &VIOLATIONS),
    ("corrupt elsewhere", |it| it.hit("spoil", json!({ "key": "t-1" })), &[EXIT]),
    ("replace-disk", |it| it.on("replace-disk", "n2"), &[SHORTER_LOG, SHORTER_LEADER, TRUNCATION]),
    (
        "replace a drained disk",
        |it| it.hit("replace-disk", json!({ "drains": true })),
        &[SHORTER_LOG],
    ),
    ("throw", |it| it.hit("failpoint", json!({ "effects": ["io-exception"] })), &[EXIT]),
    (
        "log-dir-error",
        |it| it.hit("log-dir-error", json!({ "effects": ["log-dir-failure"] })),
        &[EXIT],
    ),
    ("reorder", |it| it.reassign(&["n1", "n3", "n2"]), &[]),
    (
        "move away and back",
        |it| it.reassign(&["n1", "n3"]).reassign(&["n1", "n2", "n3"]),
        &[SHORTER_LOG],
    ),
];

/// Returns a cluster whose replicas have all committed five records.
fn committed() -> Script {
    [1, 2, 3, 1].iter().fold(cluster(), |it, id| it.replica(*id, (1, 0), &ALL, (5, 5)))
}

fn reports(script: Script, (anomaly, plant): Violation, id: i32) -> bool {
    plant(script, id).finish().broken().any(|name| name == anomaly)
}

#[test]
fn fault_permits_only_its_violations_on_its_replica_until_it_ends() {
    for (name, inject, permitted) in GRANTS {
        let faulty = inject(committed());
        let recovered = [1, 1]
            .iter()
            .fold(faulty.clone().recover(1, 0), |it, id| it.replica(*id, (1, 0), &ALL, (6, 6)));
        for violation @ (anomaly, _) in VIOLATIONS {
            let is_permitted = permitted.iter().any(|(it, _)| *it == anomaly);
            assert_eq!(reports(faulty.clone(), violation, 2), !is_permitted, "{name}: {anomaly}");
            // `n2` is not the leader of the next epoch.
            let follows = faulty.clone().replica(2, (0, 1), &[1], (0, 5));
            assert!(reports(follows, violation, 3), "{name}: {anomaly} on another replica");
            assert!(reports(recovered.clone(), violation, 2), "{name}: {anomaly} after its end");
        }
    }
}

#[test]
fn loss_spreads_only_from_an_election_until_the_replicas_converge() {
    let spoofed = committed().inject("spoof", "installed", &json!({ "key": "t-0" }));
    for script in [committed().on("power-off", "n2"), committed().unclean(), spoofed] {
        assert!(reports(script.clone(), TRUNCATION, 3), "without an election");
        let elected = script.replica(2, (2, 1), &[2], (5, 5));
        assert!(!reports(elected.clone(), TRUNCATION, 3));
        assert!(reports(elected.recover(2, 1), TRUNCATION, 3), "after convergence");
    }
}

impl Script {
    fn in_mix(self, event: &Json) -> Self {
        self.observe("lane", json!({ "lane": "a", "wall_ms": 0, "event": event }))
    }

    /// Lets the lane send an admin request that gets no response.
    fn mix_requests(self, admin: &Json) -> Self {
        let request = json!({ "admin": admin });
        let write =
            json!({ "request": request, "outcome": "no-response", "broker": 1, "sent_ns": 0 });
        self.in_mix(&json!({ "write": write }))
    }

    fn mix_reassigns(self, replicas: Option<&[i32]>) -> Self {
        self.mix_requests(&json!({ "reassign": { "partition": 0, "replicas": replicas } }))
    }
}

/// Starts a run in which `t` is the topic of a lane of the mix.
fn mix(unclean: &str) -> Script {
    native(json!({ "acks": "all" }))
        .in_mix(&json!({ "started": { "topic": "t", "brokers": ALL, "preset": "mix" } }))
        .in_mix(&json!({ "defaults": { "unclean.leader.election.enable": unclean } }))
}

#[test]
fn topic_of_the_mix_is_excused_only_by_what_its_lane_recorded() {
    let mixed = |unclean: &str| {
        [1, 2, 3, 1].iter().fold(mix(unclean), |it, id| it.replica(*id, (1, 0), &ALL, (5, 5)))
    };
    assert!(reports(mixed("false"), SHORTER_LOG, 2));
    assert!(!reports(mixed("false").mix_reassigns(Some(&[1, 3])), SHORTER_LOG, 2));
    for (unclean, is_reported) in [("false", true), ("true", false)] {
        let elected = mixed(unclean).replica(2, (2, 1), &[2], (5, 5));
        assert_eq!(reports(elected, TRUNCATION, 3), is_reported, "unclean={unclean}");
    }
}

#[test]
fn cancelled_reassignment_of_a_lane_excuses_only_the_replica_that_it_was_adding() {
    let adding = |initial: &[i32]| {
        mix("false")
            .mix_requests(&json!({ "create": { "replicas": [initial], "configs": {} } }))
            .mix_reassigns(Some(&ALL))
            .replica(1, (1, 0), &[1], (5, 5))
            .replica(2, (1, 0), &[1], (5, 5))
    };
    let is_reported = |script: Script| {
        let script = script.replica(2, (1, 1), &[1], (0, 0));
        script.finish().broken().any(|name| name == "truncation-below-hw")
    };
    assert!(is_reported(adding(&[1, 3])));
    assert!(!is_reported(adding(&[1, 3]).mix_reassigns(None)));
    assert!(is_reported(adding(&[1, 2]).mix_reassigns(None)));
}

#[test]
fn election_from_the_isr_is_not_unclean() {
    let mut script = committed().unclean().replica(2, (2, 1), &[2, 3], (5, 5));
    script.0.last_mut().unwrap()["value"]["partition_epoch"] = 1.into();
    assert!(reports(script, TRUNCATION, 3));
}

#[test]
fn torn_batch_may_be_discarded_until_the_next_crash_recovery() {
    let restarted = committed().on("disk-error", "n2").recover(1, 0).on("kill", "n2");
    assert!(!reports(restarted.clone(), TRUNCATION, 2));
    assert!(reports(restarted.recover(1, 0).on("kill", "n2"), TRUNCATION, 2));
}

#[test]
fn smaller_replication_factor_lowers_the_minimum_isr_only_while_it_applies() {
    let is_reported = |script: Script| {
        let script =
            script.send(&[8]).replica(2, (1, 0), &ALL, (5, 6)).replica(3, (1, 0), &ALL, (5, 6));
        script.finish().anomalies.contains_key("ack-under-replicated")
    };
    let alone = committed().reassign(&["n1"]);
    assert!(!is_reported(alone.clone()));
    assert!(is_reported(alone.reassign(&["n1", "n2", "n3"]).recover(1, 0)));
    assert!(is_reported(committed().reassign(&["n1", "n3", "n2"])));
}
