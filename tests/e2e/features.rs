//! One short run for each feature that no other test uses on a real cluster.

use std::fs;
use std::path::PathBuf;

use libtest_mimic::Trial;
use serde_json::Value;

use crate::driver::{highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::Need::{Kafka, Maven, Namespaces, OneCore};
use crate::needs::trial;

pub(crate) fn trials() -> Vec<Trial> {
    let kafka = [Namespaces, Kafka, Maven];
    vec![
        trial("features::shrink_removes_irrelevant_steps", &[Namespaces, OneCore], shrink),
        trial("features::kafka_serves_records_from_remote_storage", &kafka, tiered_storage),
        trial("features::kafka_survives_a_failed_log_directory", &kafka, log_directories),
        trial("features::kafka_keeps_records_across_an_upgrade", &kafka, upgrade),
    ]
}

fn run(dir: &TestDir, arguments: &[&str], exit: i32) -> Value {
    let results = dir.path().display().to_string();
    let output = highwater(&[arguments, &["--format=json", "--results", &results]].concat());
    assert_eq!(output.status.code(), Some(exit), "{}", output_text(&output));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Plays a scenario, which must end as it expects, and returns its run directory.
fn play(dir: &TestDir, steps: &[&str], tables: &str, flags: &[&str]) -> PathBuf {
    let file = dir.path().join("feature.toml").display().to_string();
    let steps = steps.join("\n");
    let text =
        format!("title = \"Feature\"\nabout = \"\"\nsteps = \"\"\"\n{steps}\n\"\"\"\n{tables}");
    fs::write(&file, text).expect("a scenario");
    let results = run(dir, &[&["scenario", "run", &file, "--seed=1"], flags].concat(), 0);
    assert_eq!(results[0]["outcome"], "as-expected", "{results}");
    results[0]["run"].as_str().expect("a run").into()
}

fn shrink() {
    let dir = TestDir::new();
    let steps = [
        "send 10 to t-0 acks=all",
        "pause n1",
        "resume n1",
        "replace-disk n1",
        "start n1",
        "send 20 to t-0 acks=all",
    ];
    let tables = "cluster = { brokers = 1, controllers = 1 }\n\
                  expect.highwater.anomalies = [\"lost-write\"]";
    let failed = play(&dir, &steps, tables, &[]).display().to_string();
    let file = dir.path().join("small.toml").display().to_string();
    let flags = ["--anomaly=lost-write", "--attempts=1", "--confirm=1", "-o", &file];
    run(&dir, &[&["shrink", &failed][..], &flags].concat(), 0);
    let small = fs::read_to_string(&file).expect("a scenario");
    assert!(small.contains("replace-disk") && !small.contains("pause"), "{small}");
    assert_eq!(run(&dir, &["scenario", "run", &file], 0)[0]["outcome"], "as-expected");
}

fn tiered_storage() {
    let dir = TestDir::new();
    let flags = "test --system=kafka --brokers=1 --tiered-storage --nemesis=none --rate=100 \
                 --time-limit=12s --seed=1";
    run(&dir, &flags.split_whitespace().collect::<Vec<_>>(), 0);
    let verdict = json(dir.path(), "verdict.json");
    assert_eq!(
        verdict["checks"]["tiered-storage.segments-offloaded"]["status"], "passed",
        "{verdict}"
    );
}

fn log_directories() {
    let steps = [
        "send 10 to t-0 acks=all",
        "let L = leader of t-0",
        "let F = followers of t-0",
        "fail-log-dir L of t-0",
        "await leader of t-0 is F within 60s",
        "send 10 to t-0 acks=all",
        "repair-log-dir L",
        "await isr of t-0 is L,F within 60s",
    ];
    let tables = "cluster = { brokers = 2, log-dirs = 2 }\n\
                  topic.config = { \"min.insync.replicas\" = \"1\" }";
    play(&TestDir::new(), &steps, tables, &["--system=kafka"]);
}

fn upgrade() {
    let dir = TestDir::new();
    let send = "send 10 to t-0 acks=all within 60s";
    let steps = [send, "upgrade all", send, "finalize-upgrade", send];
    let tables = "cluster = { brokers = 1, controllers = 0 }";
    let run = play(&dir, &steps, tables, &["--system=kafka:3.4.1", "--upgrade-to=kafka:4.4.0"]);
    let logs = fs::read_dir(run.join("n1/logs")).expect("logs").flatten();
    let log: String = logs.filter_map(|file| fs::read_to_string(file.path()).ok()).collect();
    for version in ["3.4.1", "4.4.0"] {
        assert!(log.contains(&format!("Kafka version: {version}")), "{version} did not start");
    }
}
