//! Tests that a killed nightly run resumes and reports all its results, and that shards merge.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::driver::{PROGRAM, eventually, highwater, output_text, processes_naming, within};
use crate::evidence::TestDir;

const SUITE: &str = r#"
systems = ["highwater"]
flags = "--warm-up 2s --time-limit 4s --recovery-limit 10s --rate 100 --nemesis-interval 1500ms"
scenarios = ["calm"]
[faults]
kill = "--nemesis kill"
pause = "--nemesis pause"
"#;

/// Returns the test case, seed and end time of each completed run.
fn entries(night: &Path) -> BTreeSet<(String, u64, u64)> {
    let runs = fs::read_dir(night.join("runs")).into_iter().flatten().flatten();
    let entries = runs.filter_map(|run| fs::read_to_string(run.path().join("entry.json")).ok());
    entries
        .map(|text| {
            let entry: Value = serde_json::from_str(&text).expect("an entry");
            let number = |name: &str| entry[name].as_u64().expect("a number");
            (entry["cell"].as_str().expect("a name").to_owned(), number("seed"), number("ended_ms"))
        })
        .collect()
}

/// After SIGKILL and a restart, completed runs are not repeated and the summary includes them.
pub(crate) fn killed_nightly_resumes() {
    let test_dir = TestDir::new();
    let suite = test_dir.path().join("suite.toml");
    fs::write(&suite, SUITE).expect("a suite");
    let results = test_dir.path().join("results");
    let (suite, stored) = (suite.to_string_lossy(), results.to_string_lossy());
    // The scenario's estimated duration must still fit if the other test cases ran one after the other.
    let night =
        ["nightly", &suite, "--results", &stored, "--budget", "95s", "--jobs", "2", "--seed", "7"];
    let mut child = Command::new(PROGRAM)
        .args(night)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the process starts");
    let dir = || -> Option<PathBuf> { results.join("nightly/latest").canonicalize().ok() };
    // That leaves 35 s of the budget to the scenario.
    within(Duration::from_secs(60), "two runs to have ended", || {
        dir().is_some_and(|dir| entries(&dir).len() >= 2)
    });
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    eventually("its runs to be gone", || processes_naming(&stored).is_empty());
    let dir = dir().expect("a night");
    let before = entries(&dir);
    assert!(!dir.join("summary.json").exists());

    let ended = highwater(&night);
    assert_eq!(ended.status.code(), Some(0), "{}", output_text(&ended));
    assert!(output_text(&ended).contains("resuming"), "{}", output_text(&ended));
    let after = entries(&dir);
    assert!(after.is_superset(&before), "a completed run was repeated: {before:?} {after:?}");
    let summary: Value =
        serde_json::from_str(&fs::read_to_string(dir.join("summary.json")).expect("a summary"))
            .expect("JSON");
    let cases = summary["cells"].as_array().expect("cells");
    let runs: u64 = cases.iter().filter_map(|case| case["passed"].as_u64()).sum();
    assert_eq!((cases.len(), runs), (3, after.len() as u64), "{summary}");

    // Comparing a nightly run with itself keeps the test cases separate and finds no differences.
    let night = dir.to_string_lossy();
    let compared = highwater(&["compare", &night, &night, "--format", "json"]);
    assert_eq!(compared.status.code(), Some(0), "{}", output_text(&compared));
    let compared: Value = serde_json::from_slice(&compared.stdout).expect("JSON");
    let compared = compared.as_object().expect("an object of cells");
    // Scenario test cases have no metrics.
    let cases: Vec<&String> = compared.keys().collect();
    assert_eq!(cases, ["highwater kill", "highwater pause"]);
    for comparison in compared.values() {
        let rows = ["behaviour", "speed"].map(|part| comparison[part].as_array().expect("rows"));
        let mut rows = rows.into_iter().flatten();
        assert!(rows.all(|row| row["differences"] == serde_json::json!([0, 0])), "{comparison}");
    }
    assert_eq!(summary["classes"]["safety"], true, "{summary}");
    let junit = fs::read_to_string(dir.join("junit.xml")).expect("a file");
    assert!(
        junit.contains(r#"tests="3""#) && junit.contains(r#"failures="0" errors="0""#),
        "{junit}"
    );
}

/// Shards that test nothing merge into a night that names the missing shard and each test case.
pub(crate) fn untested_shards_do_not_merge_into_a_passing_night() {
    let test_dir = TestDir::new();
    fs::write(test_dir.path().join("suite.toml"), SUITE).expect("a suite");
    let nightly = |args: &str, exit_code| {
        let mut command = Command::new(PROGRAM);
        command.current_dir(test_dir.path()).arg("nightly").args(args.split(' '));
        let output = command.output().expect("the process starts");
        assert_eq!(output.status.code(), Some(exit_code), "{}", output_text(&output));
        output_text(&output)
    };
    let preview = nightly("suite.toml --budget=1s --shard=2/2 --dry-run", 0);
    assert!(
        preview.contains("highwater pause (required)") && !preview.contains("kill"),
        "{preview}"
    );
    assert!(
        preview.contains(
            "runs: 0, test cases: 0, time with --jobs 1: 0s, test cases that would not run: 1"
        ),
        "{preview}"
    );
    nightly("suite.toml --budget=1s --seed=7 --shard=1/2 --results=a", 2);
    assert!(nightly("merge a b", 2).contains("shard 2/2 is missing"));
    nightly("suite.toml --budget=1s --seed=7 --shard=2/2 --results=b", 2);
    assert!(nightly("merge a b", 2).contains("not completed: did not fit the budget"));
    nightly("merge a b --seed=8", 65);
    let junit = fs::read_to_string(test_dir.path().join("results/nightly/latest/junit.xml"));
    let junit = junit.expect("a file");
    assert!(junit.contains(r#"failures="0" errors="3""#) && junit.contains(r#"tests="5""#));
}

/// A scenario runs the suite's program instead of the built-in broker, and the summary names it.
pub(crate) fn scenario_tests_the_program_of_the_suite() {
    let test_dir = TestDir::new();
    let suite = "systems = ['highwater']\nflags = '--program /bin/false'\nscenarios = ['calm']\n\
                 [[without]]\nfaults = 'default'";
    fs::write(test_dir.path().join("suite.toml"), suite).expect("a suite");
    let mut command = Command::new(PROGRAM);
    let output = command.current_dir(test_dir.path()).args(["nightly", "suite.toml"]).output();
    let output = output.expect("the process starts");
    let text = output_text(&output);
    assert_eq!(output.status.code(), Some(69), "{text}");
    assert!(text.contains("sha256:") && text.contains("--program=/bin/false"), "{text}");
}
