//! Tests that scenarios have their expected verdicts, and that power loss drops exactly the
//! unsynced data.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use libtest_mimic::Trial;
use serde_json::Value;

use crate::driver::{highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::shard::Shard;
use crate::needs::{Need, in_other_shard, trial};

/// First of the sequential values that `send` steps produce.
const FIRST_VALUE: i64 = 1_000_000;
/// Environment variable that lists the scenarios that every shard runs, separated by spaces.
const IN_EVERY_SHARD: &str = "HIGHWATER_TEST_SCENARIOS";

/// System, scenario name, and requirements in addition to namespaces. `highwater_all` runs the
/// whole library, but needs root.
const PLAYED: &[(&str, &str, &[Need])] = &[
    ("highwater", "lost-answers", &[]),
    ("highwater", "added-partitions", &[]),
    ("highwater", "crash-between-calls", &[]),
    ("highwater", "raised-min-isr", &[]),
    ("highwater", "compacted-epoch", &[]),
    ("highwater", "missed-tombstone", &[]),
    ("highwater", "missing-partition-directory", &[]),
    ("highwater", "max-timestamp", &[]),
    ("kafka", "moved-away-and-back", &[Need::Kafka]),
    ("kafka", "kip-966-last-replica-standing/elr-off", &[Need::Kafka, Need::Disks]),
    ("kafka", "kafka-17754-delayed-end-txn/version-1", &[Need::Kafka]),
    ("kafka", "spoofed-fetch", &[Need::Kafka]),
    ("kafka", "replaced-controller", &[Need::Kafka]),
    ("kafka", "moved-log-dir", &[Need::Kafka]),
    ("kafka", "remote-store-outage", &[Need::Kafka, Need::Maven]),
    ("kafka", "crash-between-calls", &[Need::Kafka]),
    ("kafka", "failed-calls", &[Need::Kafka]),
    ("kafka", "clock-jumps", &[Need::Kafka, Need::Faketime]),
];

/// The track-record scenarios whose steps on the in-repo broker wait only for conditions. The others
/// depend on timing, the Java client, or features that only Kafka has.
const TRACK_RECORD: [&str; 7] = [
    "kafka-14616",
    "kafka-14617",
    "kafka-15665",
    "kafka-16814",
    "kafka-17584",
    "kafka-19163",
    "kafka-19975",
];

pub(crate) fn trials() -> Vec<Trial> {
    let mut trials: Vec<Trial> = PLAYED
        .iter()
        .map(|(system, name, needs)| {
            let needs = [&[Need::Namespaces], *needs].concat();
            trial(&format!("scenarios::{system}_{name}"), &needs, || {
                has_expected_outcome(system, name);
            })
        })
        .collect();
    trials.push(trial(
        "scenarios::highwater_all",
        &[Need::Namespaces, Need::Disks, Need::SlowDisks, Need::TwoCores],
        library_has_expected_outcomes,
    ));
    trials.push(trial(
        "scenarios::highwater_track_record",
        &[Need::Namespaces, Need::Disks, Need::OneCore],
        highwater_has_none_of_the_fixed_kafka_bugs,
    ));
    trials.push(trial(
        "scenarios::power_loss_drops_exactly_what_was_not_synced",
        &[Need::Namespaces, Need::Disks],
        power_loss_drops_exactly_what_was_not_synced,
    ));
    trials.push(trial(
        "scenarios::the_active_controller_is_found_behind_relays",
        &[Need::Namespaces],
        the_active_controller_is_found_behind_relays,
    ));
    trials.push(trial(
        "scenarios::deleting_a_topic_is_not_data_loss",
        &[Need::Namespaces],
        deleting_a_topic_is_not_data_loss,
    ));
    trials.push(trial(
        "scenarios::expectations_are_reported_as_checks",
        &[Need::Namespaces],
        expectations_are_reported_as_checks,
    ));
    trials.push(trial(
        "scenarios::optional_wait_ends_when_its_node_crashes",
        &[Need::Namespaces],
        optional_wait_ends_when_its_node_crashes,
    ));
    trials.push(trial(
        "scenarios::full_disk_is_recorded_during_its_fault",
        &[Need::Namespaces],
        full_disk_is_recorded_during_its_fault,
    ));
    trials.push(trial(
        "scenarios::kafka_heal_restores_an_offline_log_directory",
        &[Need::Namespaces, Need::Kafka],
        kafka_heal_restores_an_offline_log_directory,
    ));
    trials.push(trial(
        "scenarios::transactional_workloads_are_valid",
        &[Need::Namespaces],
        transactional_workloads_are_valid,
    ));
    trials.push(trial(
        "scenarios::upgrade_replaces_the_executable_of_every_node",
        &[Need::Namespaces],
        upgrade_replaces_the_executable_of_every_node,
    ));
    trials.push(trial(
        "scenarios::kafka_14704_is_reproduced_and_its_fix_is_valid",
        &[Need::Namespaces, Need::Kafka],
        kafka_14704_is_reproduced_and_its_fix_is_valid,
    ));
    trials
}

fn upgrade_replaces_the_executable_of_every_node() {
    let test_dir = TestDir::new();
    let (newer, starts) = (test_dir.path().join("newer"), test_dir.path().join("starts"));
    let program = env!("CARGO_BIN_EXE_highwater");
    let log = starts.display();
    let script = format!("#!/bin/sh\necho \"$@\" >> '{log}'\nexec '{program}' \"$@\"\n");
    fs::write(&newer, script).expect("a script");
    fs::set_permissions(&newer, Permissions::from_mode(0o755)).expect("an executable");
    let [newer, results] = [&*newer, test_dir.path()].map(|path| path.display().to_string());
    let flags = ["--upgrade-to", &newer, "--seed", "9", "--results", &results];
    let output = highwater(&[&["scenario", "run", "rolling-upgrade"][..], &flags].concat());
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let starts = fs::read_to_string(starts).expect("the newer executable ran");
    for node in ["/n1/", "/n2/", "/n3/"] {
        assert!(starts.contains(node), "{starts}");
    }
}

fn kafka_14704_is_reproduced_and_its_fix_is_valid() {
    let test_dir = TestDir::new();
    let page = test_dir.path().join("page.md");
    let [file, results] = [&*page, test_dir.path()].map(|path| path.display().to_string());
    let flags = ["--runs", "1", "--seed", "1", "--page", &file, "--results", &results];
    let output = highwater(&[&["track-record", "KAFKA-14704"][..], &flags].concat());
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let page = fs::read_to_string(page).expect("the page");
    let cells = "| 3.4.0 | 3.4.1 | `truncation-below-hw` | 1 of 1 | 1 of 1 | a general checker |";
    assert!(page.contains(cells), "{page}");
}

/// Waits for an offset instead of a fixed time, so that a slow host completes as many transactions.
fn transactional_workloads_are_valid() {
    const SCENARIO: &str = r#"
        title = "Transactional load"
        about = ""
        steps = "load on\nawait hw of t-output-0 on n1 reaches 600 within 120s"
        cluster = { brokers = 1, controllers = 0 }
        load = { rate = 20.0, workloads = ["txn", "eos"] }
        topic.names = ["t", "t-output"]
    "#;
    let test_dir = TestDir::new();
    let file = test_dir.path().join("load.toml");
    fs::write(&file, SCENARIO).expect("a scenario");
    play("highwater", &file.display().to_string(), test_dir.path());
    let verdict = json(&test_dir.path().join("scenario-load"), "verdict.json");
    for outcome in ["committed", "aborted"] {
        assert!(verdict["ledger"]["transactions"][outcome].as_u64() > Some(0), "{verdict}");
    }
}

fn expectations_are_reported_as_checks() {
    let test_dir = TestDir::new();
    let steps = [
        "send 10 to t-0 acks=all",
        "expect hw of t-0 reaches end",
        "restart n1",
        "expect rejected: configure t-0 with min.insync.replicas=1",
    ];
    let file = written(&test_dir, &steps.join("\n"));
    let results = test_dir.path().display().to_string();
    let output = highwater(&["scenario", "run", &file, "--results", &results]);
    let verdict = json(&test_dir.path().join("scenario-steps"), "verdict.json");
    for (check, status) in [
        ("scenario.high-watermark", "passed"),
        ("recovery.rolling-restart", "passed"),
        ("scenario.rejected", "failed"),
        ("recovery.after-heal", "passed"),
    ] {
        assert_eq!(verdict["checks"][check]["status"], status, "{check}: {}", output_text(&output));
    }
}

fn optional_wait_ends_when_its_node_crashes() {
    let test_dir = TestDir::new();
    let crash = "track\nfail n1 create of t-0/*.log with EIO\ntrack\ndelete t\ncreate t\njoin";
    let steps = format!("{crash}\nawait n1 is fenced\ntry await n1 responds\nheal");
    let (file, results) = (written(&test_dir, &steps), test_dir.path().display().to_string());
    let output = highwater(&["scenario", "run", &file, "--results", &results]);
    let history = fs::read_to_string(test_dir.path().join("latest/history.jsonl")).unwrap();
    assert!(history.contains("n1 has exited with code"), "{}", output_text(&output));
}

/// At the end of a long run, the fault would no longer excuse it.
fn full_disk_is_recorded_during_its_fault() {
    let test_dir = TestDir::new();
    let crash = "track\nfail n1 create of t-0/*.log with ENOSPC\ntrack\ndelete t\ncreate t\njoin";
    let steps = format!("{crash}\nawait n1 is fenced\nsend 1 to t-0 acks=all\nheal");
    has_expected_outcome_in("highwater", &written(&test_dir, &steps), &test_dir);
    let history = fs::read_to_string(test_dir.path().join("latest/history.jsonl")).unwrap();
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert!(events.take_while(|it| it["f"] != "wait").any(|it| it["f"] == "shortage"));
}

/// A broker with another log directory survives the error, but needs a restart.
fn kafka_heal_restores_an_offline_log_directory() {
    const SCENARIO: &str = r#"
        title = "An I/O error in one of two log directories"
        about = ""
        steps = "send 1 to t-0 acks=all\nload on\nfail n1 sync of t-0/*.log with EIO\nheal"
        cluster = { brokers = 1, controllers = 0, log-dirs = 2 }
        topic.config = { "flush.messages" = "20" }
    "#;
    let test_dir = TestDir::new();
    let file = test_dir.path().join("offline.toml");
    fs::write(&file, SCENARIO).expect("a scenario");
    has_expected_outcome_in("kafka", &file.display().to_string(), &test_dir);
}

/// Deleting a topic on purpose is not reported as data loss.
fn deleting_a_topic_is_not_data_loss() {
    let ends_between =
        "send 10 to t-0 acks=all\nkill n1\ndelete t\nawait n1 responds within 1s\ncreate t";
    let records_of_the_next =
        "delete t\ncreate t\nsend 10 to t-0 acks=all\ndelete-records t-0 before 5\nread t-0";
    for (steps, valid) in
        [(ends_between, Value::from("unknown")), (records_of_the_next, Value::from(true))]
    {
        let test_dir = TestDir::new();
        let file = written(&test_dir, steps);
        let results = test_dir.path().display().to_string();
        let output = highwater(&["scenario", "run", &file, "--results", &results]);
        let verdict = json(&test_dir.path().join("scenario-steps"), "verdict.json");
        assert_eq!(verdict["valid"], valid, "{}", output_text(&output));
    }
}

/// Writes a scenario with these steps to `steps.toml` and returns its path.
fn written(test_dir: &TestDir, steps: &str) -> String {
    let file = test_dir.path().join("steps.toml");
    let text = format!("title = \"Steps\"\nabout = \"\"\nsteps = \"\"\"\n{steps}\n\"\"\"\n");
    fs::write(&file, text).expect("a scenario");
    file.display().to_string()
}

/// The driver can still query the controllers when their ports are proxied for message
/// interception.
fn the_active_controller_is_found_behind_relays() {
    let test_dir = TestDir::new();
    let steps = [
        "send 1 to t-0 acks=all",
        "let C = controller",
        "hold responses AlterPartition from controllers to n1",
        "let D = controller",
        "release",
        "send 10 to t-0 acks=all",
    ];
    let file = written(&test_dir, &steps.join("\n"));
    let lines = play("highwater", &file, test_dir.path());
    assert_eq!(lines[0]["outcome"], "as-expected", "{}", lines[0]);
}

fn has_expected_outcome(system: &str, name: &str) {
    has_expected_outcome_in(system, name, &TestDir::new());
}

fn has_expected_outcome_in(system: &str, name: &str, test_dir: &TestDir) {
    let lines = play(system, name, test_dir.path());
    assert!(!lines.is_empty(), "no scenario ran");
    for line in lines {
        assert_eq!(line["outcome"], "as-expected", "{line}");
    }
}

fn library_has_expected_outcomes() {
    let output = highwater(&["scenario", "list", "--format", "json"]);
    let listed: Vec<Value> = serde_json::from_slice(&output.stdout).expect("a list of scenarios");
    let library: Vec<&str> = listed.iter().map(|it| it["name"].as_str().expect("a name")).collect();
    let always = std::env::var(IN_EVERY_SHARD).unwrap_or_default();
    let always: Vec<&str> = always.split_whitespace().collect();
    let selected = Shard::from_environment().scenarios(&library, &always);
    for name in library.iter().filter(|name| !selected.contains(name)) {
        in_other_shard(&format!("scenario {name}"));
    }
    let test_dir = TestDir::new();
    let names = if selected == library { &["all"] } else { selected.as_slice() };
    let lines = play_all("highwater", names, "5", test_dir.path());
    let played: Vec<&Value> = lines.iter().map(|line| &line["scenario"]).collect();
    assert!(!played.is_empty(), "no scenario ran");
    assert_eq!(played, selected);
    // A unit test in `rig::scenario::support` lists the scenarios that may be unsupported.
    for line in lines.iter().filter(|line| line["expected"].get("unsupported").is_none()) {
        assert_eq!(line["outcome"], "as-expected", "{line}");
    }
}

fn highwater_has_none_of_the_fixed_kafka_bugs() {
    let test_dir = TestDir::new();
    let lines = play_all("highwater", &TRACK_RECORD, "3", test_dir.path());
    assert_eq!(lines.len(), TRACK_RECORD.len());
    for line in lines {
        assert_eq!(line["outcome"], "as-expected", "{line}");
    }
}

/// All nodes lose power after ten synced and ten unsynced records.
fn power_loss_drops_exactly_what_was_not_synced() {
    let test_dir = TestDir::new();
    let lines = play("highwater", "power-loss-of-all", test_dir.path());
    for (variant, survivors) in [("page-cache", 10), ("fsync", 20)] {
        let name = format!("power-loss-of-all/{variant}");
        let line = lines.iter().find(|line| line["scenario"] == name.as_str()).expect("it ran");
        assert_eq!(line["outcome"], "as-expected", "{line}");
        let run = Path::new(line["run"].as_str().expect("it is stored"));
        let expected: BTreeSet<i64> = (FIRST_VALUE..FIRST_VALUE + survivors).collect();
        let before: BTreeSet<i64> =
            read(run).into_iter().filter(|v| *v < FIRST_VALUE + 20).collect();
        assert_eq!(before, expected, "{variant}");
    }
}

/// Runs a scenario and returns one result per variant.
fn play(system: &str, name: &str, results: &Path) -> Vec<Value> {
    play_all(system, &[name], "1", results)
}

fn play_all(system: &str, names: &[&str], jobs: &str, results: &Path) -> Vec<Value> {
    let results = results.display().to_string();
    let how = ["--system", system, "--seed", "9", "--results", &results, "--format", "json"];
    let output = highwater(&[&["scenario", "run", "--jobs", jobs][..], names, &how].concat());
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Returns all values consumed by the run's successful polls.
fn read(run: &Path) -> BTreeSet<i64> {
    let history = fs::read_to_string(run.join("history.jsonl")).expect("a history");
    let mut values = BTreeSet::new();
    for line in history.lines() {
        let event: Value = serde_json::from_str(line).expect("JSON");
        if event["f"] != "poll" || event["type"] != "ok" {
            continue;
        }
        let polled = event["value"][0][1].as_object().into_iter().flatten();
        let pairs = polled.filter_map(|(_, pairs)| pairs.as_array()).flatten();
        values.extend(pairs.filter_map(|pair| pair[1].as_i64()));
    }
    values
}
