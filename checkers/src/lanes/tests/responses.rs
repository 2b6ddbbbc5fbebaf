//! Tests the rules for the fields of a response that do not name a record.

use super::*;

fn stamped(id: u32, ms: i64) -> Json {
    let mut event = produce(id, at(0));
    event["write"]["append_time_ms"] = ms.into();
    event
}

fn read_of_type(is_append_time: bool) -> Json {
    let mut event = read(&[1]);
    event["log"]["records"][0]["append_time"] = is_append_time.into();
    event
}

pub(super) fn cases() -> Vec<Case> {
    let mismatch = json!({"api": "Fetch", "field": "entries", "expected": "[0]", "found": "[1]"});
    vec![
        case(Rule::MismatchedResponse, (json!({"mismatch": mismatch}), view()), |it| json!([it])),
        case(Rule::WrongTimestamp, (NOW_MS + 1, NOW_MS), |ms| {
            json!([stamped(1, ms), read_of_type(true)])
        }),
        case(Rule::WrongTimestamp, (json!([]), produce(1, LOST)), |earlier| {
            json!([earlier, stamped(1, NOW_MS + 1), read_of_type(true)])
        }),
        // Record 1 has epoch 2, so only an offset up to its own can be in epoch 1.
        case(Rule::WrongEpochEnd, (1, 0), |offset| {
            let lookups = json!([{"epoch": {"offset": offset, "epoch": 1}}]);
            let read = with(with(read(&[1]), "/lookups", lookups), "/records/0/epoch", 2);
            json!([produce(1, at(0)), read])
        }),
        case(Rule::UndeletedRecords, (2, 1), |low_watermark| {
            let read = with(with(read(&[0, 2]), "/bounds/0", 1), "/log_start", 1);
            json!([produce(1, at(0)), produce(2, at(1)), delete_records(at(low_watermark)), read])
        }),
    ]
}

#[test]
fn timestamp_has_the_only_type_that_its_topic_has_had() {
    let is_wrong = |default: Option<&str>, events: Json| {
        let mut defaults = json!({"cleanup.policy": "delete"});
        if let Some(value) = default {
            defaults["message.timestamp.type"] = value.into();
        }
        let failures = judge_lanes(&history_with_defaults(&defaults, &events)).remove(0).failures;
        failures.iter().any(|it| it.signature.rule == Rule::WrongTimestamp)
    };
    let (create, append) = (Some("CreateTime"), Some("LogAppendTime"));
    let unacknowledged = |is_append_time| json!([produce(1, LOST), read_of_type(is_append_time)]);
    for (default, is_append_time) in [(create, false), (append, true)] {
        assert!(!is_wrong(default, unacknowledged(is_append_time)));
        assert!(is_wrong(default, unacknowledged(!is_append_time)));
        assert_eq!(is_wrong(default, stamped(1, NOW_MS)), !is_append_time);
        assert_eq!(is_wrong(default, produce(1, at(0))), is_append_time);
    }
    assert!(!is_wrong(create, json!([produce(1, LOST), stamped(1, NOW_MS)])));
    for default in [create, None] {
        let change = configure("message.timestamp.type", "LogAppendTime", LOST);
        assert!(!is_wrong(default, json!([change, unacknowledged(true)])));
        assert!(!is_wrong(default, json!([change, unacknowledged(false)])));
    }
}

#[test]
fn only_a_restarted_broker_without_a_metadata_log_may_omit_partitions() {
    let is_wrong = |id: &str, omits_partitions: bool, seconds: u64| {
        let mismatch = json!({
            "api": "Metadata", "field": "entries", "expected": "[0]", "found": "[1]",
            "omits_partitions": omits_partitions,
        });
        let events = json!([
            {"started": {"topic": "t", "brokers": [1, 2]}},
            {"created": {"id": id}},
            while_down(&["n1", "n2"], json!([])),
            sleep(seconds),
            {"mismatch": mismatch},
        ]);
        rules(&events).contains(&Rule::MismatchedResponse)
    };
    let plain = "00000000-0000-0000-0000-000000000000";
    assert!(!is_wrong(plain, true, 1));
    assert!(is_wrong("a", true, 1), "Kafka's replication");
    assert!(is_wrong(plain, false, 1), "a repeated index");
    assert!(is_wrong(plain, true, 11), "after the permission");
}
