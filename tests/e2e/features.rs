//! One short run for each feature that no other test uses on a real cluster.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use libtest_mimic::Trial;
use serde_json::Value;

use crate::driver::{PROGRAM, highwater, json, output_text, wrapped_broker};
use crate::evidence::TestDir;
use crate::needs::Need::{Kafka, Maven, Namespaces, OneCore};
use crate::needs::trial;

pub(crate) fn trials() -> Vec<Trial> {
    let kafka = [Namespaces, Kafka, Maven];
    vec![
        trial("features::shrink_removes_irrelevant_steps", &[Namespaces, OneCore], shrink),
        trial(
            "features::build_with_another_default_is_explained_and_sliced",
            &[Namespaces, OneCore],
            other_default,
        ),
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
    let [own, file] = ["scenario.toml", "scenario-2.toml"].map(|name| dir.path().join(name));
    fs::write(&own, "mine").expect("a file");
    let flags = ["--anomaly=lost-write", "--attempts=1", "--confirm=1", "--results=."];
    let mut command = Command::new(PROGRAM);
    let output = command.current_dir(dir.path()).args(["shrink", &failed]).args(flags).output();
    let output = output.expect("the command runs");
    let is_named = output.stdout.ends_with(b"\nscenario-2.toml\n");
    assert!(output.status.success() && is_named, "{}", output_text(&output));
    assert_eq!(fs::read_to_string(own).expect("a file"), "mine");
    let file = file.display().to_string();
    let small = fs::read_to_string(&file).expect("a scenario");
    assert!(small.contains("replace-disk") && !small.contains("pause"), "{small}");
    assert_eq!(run(&dir, &["scenario", "run", &file], 0)[0]["outcome"], "as-expected");

    let (results, test) = (dir.path().display().to_string(), format!("{file}.test"));
    let flags = ["--budget=1ms", "--results", &results, "-o", &file, "--regression-test", &test];
    let output = output_text(&highwater(&[&["shrink", &failed][..], &flags].concat()));
    assert!(output.contains("scenario-2.toml.test was not written"), "{output}");
}

fn other_default() {
    let dir = TestDir::new();
    let lax = r#"[ -f "$3" ] && sed -i -e '/^unclean.leader/d' -e '1i unclean.leader.election.enable=true' "$3""#;
    let system = wrapped_broker(dir.path(), lax);
    let flags = "test --controllers=1 --time-limit=12s --rate=100 --partitions=3 --seed=1 \
                 --topic-config=min.insync.replicas=1 --system";
    let script = "--nemesis-script=1s stop n2+n3 as f; 6s kill n1 as k; 7s heal f; 11s heal k";
    run(&dir, &flags.split_whitespace().chain([&system, script]).collect::<Vec<_>>(), 1);
    let history = dir.path().join("latest/history.jsonl").display().to_string();

    let explained = output_text(&highwater(&["explain", &history]));
    assert!(
        explained.lines().count() <= 50 && explained.contains("Next: highwater shrink"),
        "{explained}"
    );
    let words = explained.split_whitespace().collect::<Vec<_>>().join(" ");
    let reported = "n1, n2, n3 reported unclean.leader.election.enable=true for orders, payments, but \
                    the plan has false";
    assert_eq!(words.matches(reported).count(), 2, "in the cause and as a warning: {explained}");

    let file = dir.path().join("slice.toml").display().to_string();
    fs::write(&file, highwater(&["shrink", &history, "--print-scenario"]).stdout).expect("a file");
    let result = run(&dir, &["scenario", "run", &file, "--system", &system], 0);
    assert_eq!(result[0]["outcome"], "as-expected", "{result}");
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
