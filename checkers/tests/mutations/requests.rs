//! Wrong responses to the requests of the group, admin, conformance and restart workloads.

use serde_json::{Value as Json, json};

use crate::Expected::{Invalid, Unknown};
use crate::Violation;
use crate::trace::{Trace, int, list, merge, observer};

const GROUP: &str = "highwater-fenced";
const FENCED_INSTANCE_ID: i64 = 82;
const UNKNOWN_MEMBER_ID: i64 = 25;

pub(crate) const VIOLATIONS: &[Violation] = &[
    ("fenced-commit-accepted", Invalid("fenced-commit"), |trace| {
        trace.set_any("member", is_fenced_commit, |_| json!({"error": 0}))
    }),
    ("rejected-commit-takes-effect", Invalid("fenced-commit"), |trace| {
        let commit = trace.any("member", is_fenced_commit)?;
        let offset = trace.value(commit)["offset"].clone();
        trace.set_any("member", is_final_read, |_| json!({"offset": offset}))
    }),
    ("replaced-static-member-not-fenced", Invalid("unfenced-instance"), |trace| {
        let join = *trace.find("member", |it| it["did"] == "joined").first()?;
        let first = trace.value(join)["member"].clone();
        let commits = trace
            .find("member", |it| it["group"] == GROUP && it["error"] == 0 && it["member"] != first);
        let commit = trace.pick_if(commits, |trace, it| {
            trace.value(*it)["did"] == "committed"
                && trace.next(*it, &["member", "did", "error"]).is_some()
        })?;
        let heartbeat = json!({
            "did": "heartbeat", "group": GROUP, "member": first, "error": UNKNOWN_MEMBER_ID,
            "asked_ns": trace.time(commit) + 1,
        });
        trace.insert(commit + 1, observer("member", heartbeat));
        Some(())
    }),
    ("member-offset-lost", Invalid("offset-commit-lost"), |trace| {
        trace.set_any("member", is_final_read, |_| json!({"offset": -1}))
    }),
    ("member-offset-invented", Invalid("offset-commit-ahead"), |trace| {
        trace.set_any("member", is_final_read, |_| json!({"offset": 10_000}))
    }),
    ("assignment-changed", Invalid("wrong-assignment"), |trace| edit_rebalance(trace, "received")),
    ("subscription-changed", Invalid("wrong-assignment"), |trace| {
        edit_rebalance(trace, "subscription")
    }),
    ("last-member-gets-no-partitions", Invalid("stuck-group"), |trace| {
        time_out(trace, "group.last-member", &json!({"unassigned": ["orders-0"]}))
    }),
    ("producer-id-allocated-twice", Invalid("producer-id-twice"), |trace| {
        let event = trace.any("producer-id", |_| true)?;
        trace.insert(event + 1, trace[event].clone());
        Some(())
    }),
    ("topic-config-changed", Invalid("wrong-topic"), |trace| {
        misread(trace, "admin.topic.altered-config", json!({"configs": {"retention.bytes": "7"}}))
    }),
    ("other-topic-configs-lost", Invalid("wrong-topic"), |trace| {
        misread(trace, "admin.topic.other-configs", json!({"configs": {}}))
    }),
    ("replicas-changed", Invalid("wrong-topic"), |trace| {
        misread(trace, "admin.reassignment.replicas", json!({"replicas": [7]}))
    }),
    ("recreated-topic-lost", Invalid("wrong-topic"), |trace| {
        misread(trace, "admin.recreated-topic.exists", json!("absent"))
    }),
    ("credential-changed", Invalid("wrong-user"), |trace| {
        misread(trace, "admin.user.credential", json!({"iterations": 7}))
    }),
    ("config-never-read-back", Unknown("not read back"), |trace| {
        trace.remove_all(&trace.find("observation", |it| is_read(it, "admin.topic.altered-config")))
    }),
    ("reassignment-stuck", Invalid("stuck-reassignment"), |trace| {
        let state = json!({"topic": "t", "partition": 0, "adding": [1], "removing": [2]});
        time_out(trace, "admin.reassignment.completes", &json!({"reassignment": state}))
    }),
    ("retention-stuck", Invalid("wrong-deletion"), |trace| {
        time_out(
            trace,
            "log.retention",
            &json!({"retention": {"log_start": 0, "expired_before": 9}}),
        )
    }),
    ("resent-batch-appended-again", Invalid("wrong-answer"), |trace| {
        edit_samples(trace, "producer.resent-batch", &json!({"offset": 10_000}))
    }),
    ("oversized-record-accepted", Invalid("wrong-topic"), |trace| {
        edit_samples(trace, "log.limits.record-size", &json!({"error_code": 0}))
    }),
    ("waiting-fetch-not-woken", Invalid("late-fetch"), |trace| {
        edit_samples(trace, "log.fetch-wakes-up", &json!({"delay_ms": 5_000, "expiry": "elapsed"}))
    }),
    ("acks-zero-fails-silently", Invalid("silent-failure"), |trace| {
        edit_samples(trace, "producer.acks-zero-disconnects", &json!({"disconnected": false}))
    }),
    ("conformance-mismatch-confirmed", Invalid("wrong-answer"), |trace| {
        let attempt = last_attempt(trace, false)?;
        let next = int(&trace.value(attempt)["attempt"]) + 1;
        for (at, number) in (attempt + 1..).zip(next..next + 2) {
            trace.insert(at, trace[attempt].clone());
            trace.set(at, json!({"attempt": number}));
        }
        Some(())
    }),
    ("conformance-mismatch-unconfirmed", Unknown("inconclusive"), |trace| {
        last_attempt(trace, false).map(drop)
    }),
    ("state-differs-after-restart", Invalid("wrong-answer"), |trace| {
        last_attempt(trace, true).map(drop)
    }),
];

fn is_fenced_commit(value: &Json) -> bool {
    value["did"] == "committed" && value["error"] == FENCED_INSTANCE_ID
}

fn is_final_read(value: &Json) -> bool {
    value["settled"] == true && value["group"] == GROUP
}

fn is_read(value: &Json, check: &str) -> bool {
    value["check"] == check && value["read"].is_object()
}

fn edit_rebalance(trace: &mut Trace, field: &str) -> Option<()> {
    let event = trace.any("observation", |it| it["rebalance"][0]["received"].is_string())?;
    trace.edit_value(event)["rebalance"][0][field] = json!("something else");
    Some(())
}

fn misread(trace: &mut Trace, check: &str, value: Json) -> Option<()> {
    let event = trace.any("observation", |it| is_read(it, check))?;
    trace.edit_value(event)["read"]["value"] = value;
    Some(())
}

fn time_out(trace: &mut Trace, check: &str, pending: &Json) -> Option<()> {
    let waited = json!({"waited_ms": 60_000, "unmet": {"expiry": "elapsed", "pending": pending}});
    let event = trace.any("observation", |it| it["check"] == check)?;
    let subject = trace.value(event)["subject"].clone();
    *trace.edit_value(event) = json!({"check": check, "subject": subject, "waited": waited});
    Some(())
}

/// Replaces `fields` in all samples of `check` for one subject.
fn edit_samples(trace: &mut Trace, check: &str, fields: &Json) -> Option<()> {
    let is_sample = |it: &Json| it["check"] == check && it["sample"].is_object();
    let event = trace.any("observation", is_sample)?;
    let subject = trace.value(event)["subject"].clone();
    for event in trace.find("observation", |it| is_sample(it) && it["subject"] == subject) {
        let sample =
            trace.edit_value(event)["sample"]["sample"].as_object_mut()?.values_mut().next()?;
        merge(sample, fields.clone());
    }
    Some(())
}

/// Changes one response in the last attempt at a suite, and returns that attempt.
fn last_attempt(trace: &mut Trace, is_one_shot: bool) -> Option<usize> {
    let attempts = trace.find("conformance", |it| {
        it["one_shot"] == is_one_shot
            && it["disturbance"].is_null()
            && it["observations"][0].is_object()
    });
    let attempt =
        trace.pick_if(attempts, |trace, it| trace.next(*it, &["suite", "session"]).is_none())?;
    let at = trace.pick(0..list(&trace.value(attempt)["observations"]).len())?;
    trace.edit_value(attempt)["observations"][at]["actual"] = json!({"value": "something else"});
    Some(attempt)
}
