//! A minimal case and a near miss for each state and each event. `t-0` is on brokers 1 to 3, and
//! broker 1 leads it in epoch 2. Broker 2 is the follower in question.

use serde_json::{Value, json};

use super::combinations;
use crate::fixture::Fixture;

struct Run {
    events: Fixture,
    isr: Vec<i32>,
    batches: u64,
}

fn partition(leader: i32, replicas: &[i32], isr: &[i32]) -> Value {
    json!({"partition": {
        "key": "t-0", "topic_id": "", "leader": leader, "leader_epoch": 1 + leader,
        "partition_epoch": 0, "replicas": replicas, "isr": isr,
    }})
}

fn broker(id: i32, fenced: bool) -> Value {
    json!({"broker": {"id": id, "epoch": 0, "fenced": fenced, "in_controlled_shutdown": false}})
}

impl Run {
    fn new(isr: &[i32], is_fenced: bool) -> Self {
        let brokers = [broker(1, false), broker(2, is_fenced), broker(3, false)];
        let changes = [&brokers[..], &[partition(1, &[1, 2, 3], isr)]].concat();
        let mut events = Fixture::default();
        events
            .observe("decision", json!({"kind": "start", "controllers": [4], "changes": changes}));
        Self { events, isr: isr.to_vec(), batches: 0 }
    }

    fn now_ns(&self) -> u64 {
        let last: Value = self.events.text().lines().last().unwrap().parse().unwrap();
        last["time"].as_u64().unwrap()
    }

    /// Probes the leader, which has 9 records and has committed 5, and `pause_ms` later broker 2.
    fn probe(mut self, pause_ms: u64, log_end: i64, epochs: &[(i32, i64)]) -> Self {
        let leader = self.events.leader(1, 2, 9, &self.isr).with("high_watermark", json!(5));
        leader.with("epochs", json!([[0, 0], [2, 5]])).wait_ms(pause_ms);
        self.events.follower(2, 2, log_end, &self.isr).with("epochs", json!(epochs));
        self
    }

    fn behind() -> Self {
        Self::new(&[1, 2, 3], false).probe(200, 5, &[(0, 0)])
    }

    fn hold_requests(mut self) -> Self {
        let rule = json!({
            "action": "hold", "side": "requests", "api": "AlterPartition", "from": ["n1"],
            "to": ["n4"],
        });
        self.events.fault("intercept", "n1").with("rule", rule);
        self
    }

    fn request(mut self, partition: i32, isr: &[(i32, i64)]) -> Self {
        let request = json!({
            "by": "n1", "controller": "n4", "topic_id": "", "partition": partition, "isr": isr,
            "builds_on": 0, "answer": "FENCED_LEADER_EPOCH", "partition_epoch": 0,
        });
        self.events.observe("isr-change", request);
        self
    }

    fn fault(mut self, name: &str, node: &str) -> Self {
        self.events.fault(name, node);
        self
    }

    fn release(mut self, stopped: u64) -> Self {
        let evidence = json!({"relays": {"stopped": stopped}});
        self.events.nemesis("heal", json!({"id": 1, "phase": "asked", "of": "intercept"}));
        self.events.heal().with("id", json!(1)).with("evidence", evidence);
        self
    }

    fn decide(mut self, changes: &[Value]) -> Self {
        let batch = json!({
            "kind": "batch", "number": self.batches, "offset": self.batches, "epoch": 1,
            "asked_ns": self.now_ns(), "changes": changes,
        });
        self.batches += 1;
        self.events.observe("decision", batch);
        self
    }

    fn covered(mut self) -> String {
        let end = json!({"kind": "end", "batches": self.batches, "asked_ns": self.now_ns()});
        let all = combinations(&self.events.observe("decision", end).history());
        assert_eq!(all.len(), 54);
        let covered: Vec<_> = all.into_iter().filter(|it| it.1.reached).map(|it| it.0).collect();
        covered.join(" ")
    }

    fn state(self) -> String {
        self.fault("kill", "n1").covered().replace("/leader-crash", "")
    }

    /// Returns the state, if the rule of [`Self::hold_requests`] has met `stopped` requests.
    fn state_after(self, stopped: u64) -> String {
        self.fault("kill", "n1").release(stopped).covered().replace("/leader-crash", "")
    }
}

#[test]
fn member_is_behind_only_if_it_lacks_records_that_are_not_new() {
    for (pause_ms, log_end, expected) in [(200, 5, "behind"), (50, 5, ""), (200, 9, "")] {
        let run = Run::new(&[1, 2, 3], false).probe(pause_ms, log_end, &[(0, 0), (2, 5)]);
        assert_eq!(run.state(), expected);
    }
    let mut outdated = Run::behind();
    outdated.events.wait_ms(6_000);
    assert_eq!(outdated.state(), "");
}

#[test]
fn member_is_leaving_only_while_a_request_for_its_partition_is_stopped() {
    for (partition, isr, expected) in [
        (0, [(1, 0), (3, 0)], "leaving/leader-crash"),
        (1, [(1, 0), (3, 0)], "behind/leader-crash"),
        (0, [(1, 0), (2, 0)], "behind/leader-crash"),
    ] {
        let run = Run::behind().hold_requests().fault("kill", "n1").release(1);
        assert_eq!(run.request(partition, &isr).covered(), expected);
    }
}

#[test]
fn follower_is_fenced_only_until_the_controller_unfences_it() {
    let run = Run::new(&[1, 3], true).decide(&[broker(2, false)]);
    assert_eq!(run.probe(200, 4, &[(0, 0)]).state(), "lagging");
}

#[test]
fn follower_outside_the_isr_is_fenced_joining_or_lagging() {
    for (isr, is_fenced, log_end, stopped, expected) in [
        (&[1, 3][..], true, 5, 1, "fenced"),
        (&[1, 3], false, 5, 1, "joining"),
        (&[1, 3], false, 4, 1, "lagging"),
        (&[1, 3], false, 5, 0, "lagging"),
        (&[1], true, 5, 1, "fenced-lone-leader"),
        (&[1], false, 5, 1, "joining-lone-leader"),
        (&[1], false, 4, 1, "lagging-lone-leader"),
    ] {
        let run = Run::new(isr, is_fenced).hold_requests().probe(200, log_end, &[(0, 0)]);
        assert_eq!(run.state_after(stopped), expected);
    }
}

#[test]
fn divergence_is_far_if_the_leader_never_had_its_epoch() {
    for (log_end, epochs, expected) in [
        (5, &[(0, 0)][..], "lagging"),
        (6, &[(0, 0)], "diverged"),
        (6, &[(0, 0), (1, 6)], "diverged"),
        (4, &[(0, 0), (1, 3)], "far-diverged"),
        (7, &[(0, 0), (1, 6)], "far-diverged"),
    ] {
        assert_eq!(Run::new(&[1, 3], false).probe(200, log_end, epochs).state(), expected);
    }
}

#[test]
fn each_change_of_the_leader_or_the_replicas_is_one_event() {
    let failover = || [partition(3, &[1, 2, 3], &[2, 3]), broker(1, true)];
    for (run, expected) in [
        (Run::behind().fault("kill", "n1").decide(&failover()), "behind/leader-crash"),
        (Run::behind().fault("stop", "n1").decide(&failover()), "behind/leader-shutdown"),
        (Run::behind().fault("pause", "n1").decide(&failover()), "behind/leader-fenced"),
        (Run::behind().decide(&[partition(3, &[1, 2, 3], &[1, 2, 3])]), "behind/election"),
        (Run::behind().decide(&[partition(1, &[1, 3], &[1, 3])]), "behind/reassignment"),
        (Run::behind().fault("kill", "n2"), "behind/follower-crash"),
        (Run::behind().decide(&[partition(1, &[3, 2, 1], &[1, 2, 3])]), ""),
        (Run::behind().fault("kill", "n3"), ""),
        (Run::behind().fault("stop", "n2"), ""),
    ] {
        assert_eq!(run.covered(), expected);
    }
}
