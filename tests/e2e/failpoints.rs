//! Tests that failpoints act inside Apache Kafka, and that other systems reject them.

use std::fs;

use libtest_mimic::Trial;
use serde_json::{Value, json};

use crate::driver::{highwater, output_text};
use crate::evidence::TestDir;
use crate::needs::{Need, trial};

const SCENARIO: &str = r#"
    title = "Failpoints"
    about = ""
    cluster = { brokers = 1, controllers = 0 }
    load = { rate = 10.0, consumers = 1 }
    steps = """
    send 1 to t-0
    try hold-thread n1 at entry of Partition.makeLeadr
    try throw n1 at entry of Partition.makeLeader

    hold-thread n1 at entry of UnifiedLog.appendAsLeader from KafkaApis.handleProduceRequest
    track
    send 1 to t-0 within 60s
    track
    await n1 at entry of UnifiedLog.appendAsLeader from KafkaApis.handleProduceRequest intercepted
    release
    join

    load on
    halt n1 at exit of Partition.appendRecordsToLeader after 1
    await n1 at exit of Partition.appendRecordsToLeader intercepted within 60s
    start n1

    throw n1 at entry of FileRecords.append from ReplicaManager.appendToLocalLog
    await n1 at entry of FileRecords.append from ReplicaManager.appendToLocalLog intercepted within 90s
    start n1
    """
"#;

/// The follower's metadata cache has the new topic, while its log is still that of the deleted one.
const SLOW_RECREATION: &str = r#"
    title = "A follower is slow to replace the log of a recreated topic"
    about = ""
    steps = """
    let F,G = followers of t-0
    send 5 to t-0
    await hw of t-0 on F reaches 5
    hold responses Fetch from controllers to F
    sleep 1s
    delete t
    create t
    hold-thread F at entry of ReplicaManager.applyDelta
    release responses Fetch from controllers to F
    sleep 2s
    probe
    release
    expect recovery within 30s
    probe
    """
"#;

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial(
            "failpoints::kafka_is_held_halted_and_failed_at_methods",
            &[Need::Namespaces, Need::Kafka, Need::Maven],
            kafka_is_held_halted_and_failed_at_methods,
        ),
        trial(
            "failpoints::log_of_a_deleted_topic_is_not_probed_as_its_successor",
            &[Need::Namespaces, Need::Kafka, Need::Maven],
            log_of_a_deleted_topic_is_not_probed_as_its_successor,
        ),
        trial("failpoints::other_systems_reject_them", &[], other_systems_reject_them),
    ]
}

fn kafka_is_held_halted_and_failed_at_methods() {
    let test_dir = TestDir::new();
    let results = test_dir.path().display().to_string();
    let file = format!("{results}/failpoints.toml");
    fs::write(&file, SCENARIO).expect("a scenario");
    let flags = ["--system", "kafka", "--seed", "9", "--results", &results];
    let output = highwater(&[&["scenario", "run", &file][..], &flags].concat());
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));

    let history = test_dir.path().join("scenario-failpoints/latest/history.jsonl");
    let history = fs::read_to_string(history).expect("a history");
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let values: Vec<Value> = events.map(|mut event| event["value"].take()).collect();
    let outcomes = |outcome| values.iter().filter(move |it| it["outcome"] == json!(outcome));
    let problems: String = outcomes("skipped").map(|it| it["problems"].to_string()).collect();
    for error in ["similar names are `Partition.makeLeader`", "does not declare IOException"] {
        assert!(problems.contains(error), "{problems}");
    }
    let healed: Vec<&Value> = outcomes("healed").map(|it| &it["evidence"]["n1"]).collect();
    let [held, halted, thrown] = healed[..] else { panic!("expected three heals: {healed:?}") };
    assert!(held["reached"].as_u64() > Some(0), "{held}");
    assert_eq!((&halted["reached"], &halted["exit_code"]), (&json!(1), &json!(143)), "{halted}");
    assert_eq!(thrown["reached"], 1, "{thrown}");
}

fn log_of_a_deleted_topic_is_not_probed_as_its_successor() {
    let test_dir = TestDir::new();
    let results = test_dir.path().display().to_string();
    let file = format!("{results}/slow.toml");
    fs::write(&file, SLOW_RECREATION).expect("a scenario");
    let output = highwater(&["scenario", "run", &file, "--system", "kafka", "--results", &results]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
}

fn other_systems_reject_them() {
    let script = "1s halt n1 at exit of UnifiedLog.appendAsLeader";
    let output = highwater(&["test", "--system", "highwater", "--nemesis-script", script]);
    let text = output_text(&output);
    assert!(!output.status.success(), "{text}");
    assert!(text.contains("halt needs the capability failpoints"), "{text}");
}
