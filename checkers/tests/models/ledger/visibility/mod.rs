//! Tests the claims of each source against later samples, and the results for both guarantees.

use super::*;

pub(crate) const ALL: [i32; 3] = [1, 2, 3];

/// Returns three acknowledged writes to a partition with three replicas and a minimum ISR of two.
pub(crate) fn cluster() -> Script {
    let topics = json!({ "topics": { "t": { "replicas": 3, "min_isr": 2, "unclean": false } } });
    native(json!({ "acks": "all" })).observe("promise", topics)
}

impl Script {
    /// Records a probe of broker `id`. Epochs after the first start at offset 5.
    pub(crate) fn replica(
        self,
        id: i32,
        (leader, epoch): (i32, i32),
        isr: &[i32],
        (high_watermark, log_end): (i64, i64),
    ) -> Self {
        let epochs: Vec<_> =
            [(0, 0)].into_iter().chain((epoch > 0).then_some((epoch, log_end.min(5)))).collect();
        let probe = json!({
            "node": format!("n{id}"), "id": id, "key": "t-0", "asked_ns": self.now_ns(),
            "leads": id == leader, "leader_epoch": epoch, "isr": isr, "epochs": epochs,
            "partition_epoch": epoch * 10 + if epoch > 0 { leader } else { 0 },
            "log_start": 0, "high_watermark": high_watermark, "log_end": log_end,
        });
        self.observe("probe", probe)
    }

    fn followers(self, term: (i32, i32), ends: [i64; 2]) -> Self {
        self.replica(2, term, &ALL, (0, ends[0])).replica(3, term, &ALL, (0, ends[1]))
    }

    /// Replaces a field of every probe.
    fn probed_with(mut self, field: &str, value: &Json) -> Self {
        for event in self.0.iter_mut().filter(|event| event["f"] == "probe") {
            event["value"][field] = value.clone();
        }
        self
    }

    fn latest_offset(self, epoch: i32, high_watermark: i64) -> Self {
        let sample = json!({
            "partition": "t-0", "node": "n1", "leader_epoch": epoch, "requested_ns": self.now_ns(),
            "last_stable": 0, "high_watermark": high_watermark,
        });
        self.observe("lso", sample)
    }

    fn violations(self) -> String {
        self.close().read(&[0, 1, 2]).verdict().visibility.unwrap().anomalies.join(" ")
    }
}

fn with_acks_1() -> Script {
    native(json!({ "acks": "1" }))
}

#[test]
fn poll_or_acknowledgement_above_a_later_high_watermark_is_reported() {
    let then = |script: Script, high_watermark| {
        script.replica(1, (1, 0), &ALL, (high_watermark, 3)).followers((1, 0), [3, 3]).violations()
    };
    for script in [cluster(), with_acks_1().read(&[0, 1, 2])] {
        assert_eq!(then(script.clone(), 2), "hw-violation");
        assert_eq!(then(script, 3), "");
    }
    assert_eq!(then(with_acks_1().read(&[0, 1]), 2), "", "acks=1 claims nothing");
}

#[test]
fn leader_that_may_be_deposed_contradicts_no_claim() {
    let stale = cluster().replica(1, (1, 0), &ALL, (2, 3));
    assert_eq!(stale.clone().violations(), "", "no follower shows its epoch");
    assert_eq!(stale.clone().followers((2, 1), [3, 3]).violations(), "");
    let deposed_later = stale.followers((1, 0), [3, 3]).followers((2, 1), [3, 3]);
    assert_eq!(deposed_later.violations(), "hw-violation");
}

#[test]
fn new_leader_may_lag_except_in_list_offsets() {
    let elected = cluster().replica(1, (1, 1), &ALL, (2, 3)).followers((1, 1), [3, 3]);
    assert_eq!(elected.clone().latest_offset(1, 3).violations(), "");
    assert_eq!(elected.latest_offset(1, 2).violations(), "hw-regression");
}

#[test]
fn high_watermark_of_one_leader_does_not_decrease_between_apis() {
    let probed = cluster().replica(1, (1, 0), &ALL, (5, 5));
    assert_eq!(probed.clone().latest_offset(0, 5).violations(), "");
    assert_eq!(probed.latest_offset(0, 4).violations(), "hw-regression");
}

#[test]
fn new_leader_of_an_internal_topic_must_have_the_committed_records() {
    let elect = |log_end| {
        let script =
            cluster().replica(1, (1, 0), &ALL, (5, 5)).replica(2, (2, 1), &ALL, (4, log_end));
        script.probed_with("key", &json!("__consumer_offsets-0")).violations()
    };
    assert_eq!([elect(4), elect(5)], ["hw-regression", ""]);
}

#[test]
fn high_watermark_needs_the_minimum_isr_only_on_releases_with_elr() {
    let script = cluster().replica(1, (1, 0), &ALL, (5, 5)).followers((1, 0), [3, 3]);
    let script = script.probed_with("partition_epoch", &json!(-1));
    assert_eq!(script.clone().violations(), "", "KAFKA-15583");
    assert_eq!(script.probed_with("elr", &json!([])).violations(), "hw-violation");
}

#[test]
fn cached_isr_binds_a_leader_until_it_logs_a_shrink() {
    let shrink_at = |high_watermark: Option<i64>, has_users_logging: bool| {
        let pattern = json!({ "text": "x", "meaning": { "kind": "event", "event": "isr-shrink" } });
        let system = json!({
            "name": "x", "version": "1", "capabilities": ["replica-probes"], "log_patterns": [pattern],
        });
        let shrink = json!({
            "node": "n1", "event": "isr-shrink", "line": 1, "partition": "t-0", "offset": high_watermark,
        });
        let mut script = cluster().observe("system", system).replica(1, (1, 0), &ALL, (5, 5));
        if has_users_logging {
            script = script.observe("discovery", json!({ "brokers": {} }));
        }
        let script = script.replica(1, (1, 0), &ALL, (5, 5)).followers((1, 0), [5, 4]);
        script.observe("node-log", shrink).probed_with("partition_epoch", &json!(-1)).violations()
    };
    assert_eq!([Some(5), Some(4), None].map(|it| shrink_at(it, false)), ["isr-invalid", "", ""]);
    assert_eq!(shrink_at(Some(5), true), "");
}

#[test]
fn leader_must_be_in_its_own_isr() {
    let is_reported = |id| {
        cluster().replica(id, (1, 0), &[3], (3, 3)).verdict().anomalies.contains_key("isr-invalid")
    };
    assert_eq!([1, 2].map(is_reported), [true, false]);
}

#[test]
fn verdict_starts_with_both_guarantees_and_their_evidence() {
    let read = cluster().close().read(&[0, 1, 2]);
    let verdict = read.clone().replica(1, (1, 0), &ALL, (3, 3)).verdict();
    let expected = concat!(
        r#"{"format":2,"valid":true,"durability":{"valid":true,"acknowledged":3,"verified":3,"lost":0},"#,
        r#""visibility":{"valid":true,"evidence":{"polls":1,"acknowledgements":3,"#,
    );
    assert_eq!(serde_json::to_string(&verdict).unwrap()[..expected.len()], *expected);
    let unprobed = read.bounds(0..3, &[]).verdict();
    assert_eq!((unprobed.valid, unprobed.visibility.unwrap().valid), (True, Unknown));
    let accepted = cluster().close().read(&[0, 2]).allowing(&["safety"]);
    assert_eq!((accepted.valid, accepted.durability.unwrap().valid), (True, False));
}

#[test]
fn claim_for_which_a_sample_was_skipped_is_not_counted_as_checked() {
    let counts = |first| {
        let script =
            cluster().replica(1, (1, 0), &ALL, (first, 3)).replica(1, (1, 0), &ALL, (3, 3));
        let visibility = script.verdict().visibility.unwrap();
        (
            visibility.anomalies.len(),
            visibility.evidence.acknowledgements,
            visibility.evidence.uncompared,
        )
    };
    assert_eq!(counts(3), (0, 3, 0));
    assert_eq!(counts(2), (0, 0, 3));
}

#[test]
fn headline_names_a_group_that_received_no_record() {
    let script = cluster().observe("plan", json!({ "queue": { "consumer": { "group": "g" } } }));
    let script = ["invoke", "ok"]
        .iter()
        .fold(script, |it, kind| it.event(1, kind, "subscribe", json!(["t"])));
    let script = (0..5).fold(script, |it, _| it.poll(&[])).close();
    let script = script.event(2, "invoke", "assign", json!(["t-0"])).event(
        2,
        "ok",
        "assign",
        json!(["t-0"]),
    );
    let script = script.event(2, "invoke", "poll", json!([["poll"]]));
    let script =
        script.event(2, "ok", "poll", json!([["poll", {"t-0": [[0, 0], [1, 1], [2, 2]]}]]));
    assert_eq!(script.verdict().headline(), "no subscribed consumer of group g received a record");
    assert_eq!(script.allowing(&["liveness"]).valid, True);
}

#[test]
fn confirming_sample_does_not_hide_a_concurrent_one() {
    for (high_watermark, expected) in [(2, "hw-violation"), (3, "")] {
        let mut script = cluster().replica(1, (1, 0), &ALL, (high_watermark, 3));
        let asked_ns = script.0.last().unwrap()["value"]["asked_ns"].as_u64().unwrap();
        script.0.last_mut().unwrap()["value"]["asked_ns"] = (asked_ns - 1).into();
        // This one was requested first, and received last.
        let mut script = script.replica(1, (1, 0), &ALL, (3, 3));
        script.0.last_mut().unwrap()["value"]["asked_ns"] = (asked_ns - 2).into();
        assert_eq!(script.followers((1, 0), [3, 3]).violations(), expected);
    }
}
