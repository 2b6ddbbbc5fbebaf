//! Compatibility with runs stored by earlier releases (CONTRIBUTING.md, "Promises").
#![allow(clippy::expect_used, reason = "tests panic on failure")]

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

fn highwater(arguments: &[&str], path: &Path) -> Output {
    let program = env!("CARGO_BIN_EXE_highwater");
    Command::new(program).args(arguments).arg(path).output().expect("the command runs")
}

/// Asserts that `now` has every field of `then` with the same value. New fields are allowed.
fn says_all(of: &str, now: &Value, then: &Value) {
    let Value::Object(then) = then else { return assert_eq!(now, then, "{of}") };
    then.iter().for_each(|(name, then)| says_all(&format!("{of}, {name}"), &now[name], then));
}

#[test]
fn run_stored_by_b35f487_keeps_its_verdict() {
    let folder = tempfile::tempdir().expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/b35f487.tar.gz");
    let unpacked =
        Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).status();
    assert!(unpacked.expect("tar runs").success());
    let run = folder.path().join("run");
    let then = fs::read(run.join("verdict.json")).expect("a verdict");
    let then: Value = serde_json::from_slice(&then).expect("JSON");
    let output = highwater(&["check", "--format", "json"], &run);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let now: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    says_all("the verdict", &now, &then);
    let shown = highwater(&["show"], &run);
    assert_eq!(shown.status.code(), Some(0), "{}", String::from_utf8_lossy(&shown.stderr));
}

#[test]
fn bench_stored_by_c163012_compares_all_metrics() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/bench-c163012.json");
    let old = path.to_string_lossy();
    let output = highwater(&["bench", "--format", "json", "--against", &old, "--compare"], &path);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let compared: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let then: Value = serde_json::from_slice(&fs::read(&path).expect("a file")).expect("JSON");
    let medians = |rows: &Value, side: fn(&Value) -> &Value| -> Vec<Value> {
        rows.as_array().expect("rows").iter().map(|row| side(row)["median"].clone()).collect()
    };
    assert_eq!(
        medians(&compared["changes"], |row| &row["new"]),
        medians(&then["summary"], |row| &row["systems"][0]["spread"])
    );
    for nothing in ["differences", "only_old", "only_new", "failures", "unknown_metrics"] {
        assert_eq!(compared[nothing], Value::Array(Vec::new()), "{nothing}");
    }
}
