//! Tests what `check`, `show` and `explain` print for recorded failures whose cause is known.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::archive::files_in;
use super::program::{highwater, stdout_of};

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn recorded(name: &str) -> PathBuf {
    in_repository(&format!("crates/diagnosis/tests/causes/{name}.jsonl.zst"))
}

/// Extracts the history of a known issue into `directory`, and renumbers its remaining events.
fn known_issue(name: &str, directory: &TempDir) -> PathBuf {
    let stored = in_repository(&format!("crates/campaign/src/known/recorded/{name}.tar.zst"));
    let [archive, path] = ["tar", "jsonl"].map(|it| directory.path().join(format!("{name}.{it}")));
    let bytes = zstd::decode_all(File::open(stored).expect("a file")).expect("an archive");
    fs::write(&archive, bytes).expect("a writable directory");
    let output = Command::new("tar").arg("-xOf").arg(archive).arg("./history.jsonl").output();
    let text = String::from_utf8(output.expect("tar runs").stdout).expect("UTF-8");
    let events = text.lines().enumerate().map(|(index, line)| {
        let mut event: Value = line.parse().expect("an event");
        event["index"] = index.into();
        event.to_string() + "\n"
    });
    fs::write(&path, events.collect::<String>()).expect("a writable directory");
    path
}

fn json_of(command: &str, path: &Path) -> Value {
    serde_json::from_slice(&highwater(&[command, "--format=json"], path).stdout).expect("JSON")
}

/// Returns the output of `explain` for one anomaly or cause.
fn explained(path: &Path, name: &str) -> String {
    stdout_of(&["explain", &path.to_string_lossy()], Path::new(name), 0)
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

#[test]
fn timeline_has_every_cited_event_and_no_variable_of_a_scenario() {
    let directory = tempfile::tempdir().unwrap();
    let mut paths = files_in(&in_repository("crates/diagnosis/tests/causes"));
    paths.retain(|it| it.extension().is_some_and(|it| it == "zst"));
    let issues = ["raised-min-isr-unseen", "rejected-expansion-arrives"];
    paths.extend(issues.map(|name| known_issue(name, &directory)));
    for path in paths {
        let explanations = json_of("explain", &path);
        let (main, name) = (&explanations[0], path.display());
        for index in items(&main["diagnoses"][0]["events"]) {
            let line = format!(":{}", index.as_u64().unwrap() + 1);
            let is_it = |it: &Value| it["place"].as_str().unwrap().ends_with(&line);
            assert!(items(&main["moments"]).any(is_it), "{name}{line} is missing");
        }
        for fault in items(&main["moments"]).filter(|it| it["who"] == "nemesis") {
            let mut words = fault["what"].as_str().unwrap().split([' ', ',', ':']);
            assert!(!words.any(|it| ["L", "F", "G"].contains(&it)), "{name}: {fault}");
        }
    }
}

#[test]
fn screen_shows_the_isr_that_an_election_replaced() {
    let text = stdout_of(&["explain"], &recorded("r29-ignore-topic"), 0);
    assert!(text.contains("from outside the ISR [n1]"), "{text}");
    assert!(text.contains("commits (leader 1 in epoch 0, ISR [1], "), "{text}");
}

#[test]
fn ranges_of_one_election_are_listed_under_their_most_specific_cause() {
    let path = recorded("r19-no-min-isr");
    let checked = stdout_of(&["check"], &path, 1);
    assert!(checked.contains("also t-0, offsets 10-14"), "{checked}");
    let regression = explained(&path, "hw-regression");
    assert!(regression.contains("Timeline of t-0@19, id 1000019"), "{regression}");
    for text in [checked, regression, stdout_of(&["explain"], &path, 0)] {
        let causes: Vec<_> = text.lines().filter(|it| it.starts_with("  cause")).collect();
        assert_eq!(causes, ["  cause: leader.committed-below-min-isr"], "{text}");
    }
    assert_eq!(json_of("check", &path)["diagnoses"][1]["cause"], "leader.did-not-wait");
}

#[test]
fn each_anomaly_of_a_cause_is_explained_by_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = known_issue("deleted-epoch", &directory);
    let screen = stdout_of(&["explain"], &path, 0);
    assert!(screen.contains("\n    also t-0: replica-divergence\n"), "{screen}");
    assert!(!screen.contains("more range"), "{screen}");
    let selected = explained(&path, "replica-divergence");
    assert!(selected.contains("cause: follower.divergence-below-log-start"), "{selected}");
}

#[test]
fn summary_of_a_broken_rule_starts_with_that_rule() {
    let verdict = json_of("check", &recorded("kafka-hw-skips-silent-follower"));
    let summary = verdict["diagnoses"][0]["summary"].as_str().unwrap();
    assert!(summary.starts_with("Leader n2 advanced its high watermark past"), "{summary}");
}

#[test]
fn json_names_the_known_issue_and_the_guarantee_that_a_lane_found_broken() {
    let directory = tempfile::tempdir().unwrap();
    let path = known_issue("delayed-end-txn-in-a-lane", &directory);
    let [checked, shown, explained] = ["check", "show", "explain"].map(|it| json_of(it, &path));
    for output in [&checked, &shown, &explained[0]] {
        let issues: Vec<_> = items(&output["known_issues"]).filter_map(Value::as_str).collect();
        assert!(matches!(issues[..], [it] if it.starts_with("transaction.delayed-end-txn also")));
    }
    assert_eq!(checked["visibility"]["valid"], false);
    assert_eq!(checked["visibility"]["anomalies"][0], "G1a");
}
