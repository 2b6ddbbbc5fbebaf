//! Commands on stored runs, nights and benchmarks.

use std::fs;
use std::path::Path;
use std::process::Command;

use campaign::comparison::behavior::different_run;
use serde_json::Value;

use super::archive::{assert_contains, assert_same_result, read_json, stored_by};
use super::program::{highwater, primary_diagnosis, stdout_of};

#[test]
fn stored_runs_keep_their_verdicts() {
    for (commit, name, code) in [
        ("b35f487", "run", 0),
        ("c959a88d", "steps", 0),
        ("c959a88d", "loss", 1),
        ("97214b01", "spoof", 1),
        ("runs-2", "run", 0),
        ("runs-2", "loss", 1),
    ] {
        let directory = stored_by(commit);
        let run = directory.path().join(name);
        let mut then = read_json(&run.join("verdict.json"));
        // A later release may need fewer permissions for the same verdict.
        then.as_object_mut().expect("an object").remove("permissions");
        if name == "spoof" {
            // That release compared no sample of a follower during a loss.
            let evidence = &mut then["visibility"]["evidence"];
            (evidence["high_watermarks"], evidence["log_ends"]) = (57.into(), 63.into());
        }
        stdout_of(&["show"], &run, 0);
        let now = stdout_of(&["check", "--format", "json"], &run, code);
        assert_same_result(&format!("{name} of {commit}"), &now.parse().expect("JSON"), &then);
    }
}

#[test]
fn run_without_its_decisions_is_unknown() {
    let directory = stored_by("runs-2");
    let path = directory.path().join("run/history.jsonl");
    let history = fs::read_to_string(&path).expect("a history");
    let kept = history.lines().filter(|line| !line.contains(r#""f":"decision""#));
    let renumbered = kept.enumerate().map(|(index, line)| {
        format!("{{\"index\":{index},{}\n", line.split_once(',').expect("an index").1)
    });
    fs::write(&path, renumbered.collect::<Vec<_>>().concat()).expect("a history");
    assert!(stdout_of(&["check"], &path, 2).contains("the history has no metadata log"));
}

#[test]
fn run_stored_by_c959a88d_can_be_explained_and_replayed() {
    let directory = stored_by("c959a88d");
    let run = directory.path().join("loss");
    assert_eq!(primary_diagnosis(&[], &run)["cause"], "acks-1.isolated-leader");
    let scenario = stdout_of(&["replay", "--print-scenario"], &run, 0);
    assert!(scenario.contains("acks=1") && scenario.contains("lost-write"), "{scenario}");
}

#[test]
fn comparison_of_stored_runs_exits_with_their_worst_verdict() {
    let directory = stored_by("c959a88d");
    let [valid, invalid] = ["steps", "loss"].map(|name| directory.path().join(name));
    let compare = ["compare", &*valid.to_string_lossy()].map(str::to_owned);
    let compare = compare.each_ref().map(String::as_str);
    assert!(!stdout_of(&compare, &valid, 0).contains("These runs had different"));
    assert!(
        stdout_of(&compare, &invalid, 1).trim_start().starts_with("- These runs had different")
    );
    // A run that was killed at its start has no verdict.
    fs::remove_file(invalid.join("verdict.json")).expect("a verdict");
    let history = fs::read_to_string(invalid.join("history.jsonl")).expect("a history");
    let start: String = history.split_inclusive('\n').take(3).collect();
    fs::write(invalid.join("history.jsonl"), start).expect("a history");
    stdout_of(&compare, &invalid, 2);
}

#[test]
fn report_of_a_history_replaces_only_a_file_that_is_named() {
    let directory = stored_by("c959a88d");
    let [history, own] = ["h.jsonl", "h.html"].map(|name| directory.path().join(name));
    fs::copy(directory.path().join("loss/history.jsonl"), &history).expect("a history");
    fs::write(&own, "mine").expect("a file");
    let read = |path: &Path| fs::read_to_string(path).expect("a file");
    let written = stdout_of(&["report"], &history, 0);
    assert!(
        written.ends_with("h-2.html\n") && read(written.trim().as_ref()).contains("lost-write")
    );
    assert_eq!(read(&own), "mine");
    stdout_of(&["report", "--output", &own.to_string_lossy()], &history, 0);
    assert!(read(&own).contains("lost-write"));
}

#[test]
fn shard_stored_by_c959a88d_can_be_merged() {
    let directory = stored_by("c959a88d");
    let results = format!("--results={}/merged", directory.path().display());
    let arguments = ["nightly", "merge", "--format=json", &results];
    let summary: Value =
        stdout_of(&arguments, &directory.path().join("night"), 0).parse().expect("JSON");
    assert_eq!(summary["cells"][0]["name"], "highwater scenario calm");
    assert_eq!(summary["cells"][0]["passed"], 1);
}

#[test]
fn shards_stored_by_8f52f42c_merge_to_the_same_summary() {
    let directory = stored_by("8f52f42c");
    let root = directory.path().canonicalize().expect("a directory");
    let (stored, merged) = (root.join("results"), root.join("merged"));
    let results = format!("--results={}", merged.display());
    let first = stored.join("nightly-shard-1-of-2");
    let arguments = ["nightly", "merge", "--format=json", &results, &first.to_string_lossy()];
    let now = stdout_of(&arguments, &stored.join("nightly-shard-2-of-2"), 1);
    // Findings name the directory of the merged night.
    let night = |results: &Path| {
        let name = fs::read_link(results.join("nightly/latest")).expect("a link");
        format!("nightly/{}", name.display())
    };
    let now = now.replace(
        &format!("{}/{}", merged.display(), night(&merged)),
        &format!("results/{}", night(&stored)),
    );
    let mut then = read_json(&stored.join("nightly/latest/summary.json"));
    // This is the host that merges.
    then.as_object_mut().expect("an object").remove("host");
    assert_contains("summary", &now.parse().expect("JSON"), &then);
}

#[test]
fn shard_stored_by_c4ee98d0_merges_to_the_same_coverage() {
    let directory = stored_by("c4ee98d0");
    let stored = directory.path().join("covered");
    let results = format!("--results={}/merged", directory.path().display());
    let arguments = ["nightly", "merge", "--format=json", &results];
    let now: Value =
        stdout_of(&arguments, &stored.join("nightly-shard-1-of-1"), 0).parse().expect("JSON");
    let then = read_json(&stored.join("nightly/latest/summary.json"));
    assert!(then["coverage"].is_object());
    assert_contains("coverage", &now["coverage"], &then["coverage"]);
}

#[test]
fn comparison_stored_by_c4ee98d0_names_a_run_that_differed() {
    let directory = stored_by("c4ee98d0");
    let comparison = directory.path().join("results/behavior/20270103T160202.212Z");
    assert!(different_run(&comparison).expect("a comparison").is_some());
}

#[test]
fn runs_stored_by_8f52f42c_are_listed() {
    let directory = stored_by("8f52f42c");
    let results = directory.path().join("results");
    let listed = stdout_of(&["runs", "--format=json", "--results"], &results, 0);
    let listed: Vec<Value> = serde_json::from_str(&listed).expect("a JSON array");
    let names = fs::read_dir(&results).expect("a directory").flatten();
    assert_eq!(
        listed.len(),
        names.filter(|it| it.path().join("latest/test.json").exists()).count()
    );
    for row in listed {
        assert!(row["seed"].is_u64() && row["verdict"] != "broken", "{row}");
    }
}

#[test]
fn night_stored_by_8f52f42c_is_listed_and_shown() {
    let directory = stored_by("8f52f42c");
    let results = directory.path().join("results");
    let listed = stdout_of(&["runs", "--results"], &results, 0);
    let shown = stdout_of(&["show"], &results.join("nightly/latest/summary.json"), 0);
    for text in [&listed, &shown] {
        assert!(
            text.contains("FAILED: 1 new finding, no verdict for 1 required test case"),
            "{text}"
        );
    }
    assert!(shown.contains("disk.replaced-or-corrupted"), "{shown}");
    assert!(!shown.contains("highwater explain"), "the archive lacks that run: {shown}");
}

#[test]
fn night_stored_by_86e889a5_keeps_its_finding() {
    let directory = stored_by("86e889a5");
    let results = directory.path().join("results");
    let night = stdout_of(&["show"], &results.join("nightly/latest/summary.json"), 0);
    assert!(night.contains("FAILED: 1 new finding"), "{night}");
    assert!(night.contains("30 acknowledged, 25 exposed to faults, 25 lost"), "{night}");
    let shown = stdout_of(&["findings", "show", "cf02f6d8", "--results"], &results, 0);
    assert!(shown.contains("isr.member-lost-records"), "{shown}");
}

#[test]
fn finding_accepted_by_877d77e4_stays_accepted() {
    let directory = stored_by("877d77e4");
    let results = directory.path().join("results");
    let shown = stdout_of(&["findings", "show", "e120cc3a", "--results"], &results, 0);
    assert!(shown.contains("disk.replaced-or-corrupted"), "{shown}");
    assert!(shown.contains("accepted until 2099-01-01"), "{shown}");
    let night = stdout_of(&["show"], &results.join("nightly/latest/summary.json"), 0);
    assert!(night.contains("PASSED: 1 accepted finding, 1 known issue"), "{night}");
}

#[test]
fn fault_left_by_8f52f42c_would_be_healed() {
    let directory = stored_by("8f52f42c");
    let text = stdout_of(&["heal", "--dry-run", "--results"], &directory.path().join("results"), 0);
    assert_eq!(text.matches("would heal").count(), 1, "{text}");
    assert!(text.contains("would heal pause n1"), "{text}");
}

#[test]
fn cluster_started_by_8f52f42c_is_known_to_have_exited() {
    let directory = stored_by("8f52f42c");
    let mut status = Command::new(env!("CARGO_BIN_EXE_highwater"));
    status.args(["cluster", "status"]).env("XDG_STATE_HOME", directory.path().join("state"));
    let text = String::from_utf8(status.output().expect("it runs").stderr).expect("UTF-8");
    assert!(text.contains("no cluster is running"), "{text}");
}

#[test]
fn bench_stored_by_c163012_compares_all_metrics() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored");
    assert_all_metrics_compare(&stored.join("bench-c163012.json"));
}

/// Compares the benchmark at `path` with itself. Only the metrics in `unreported` may be omitted.
pub(crate) fn assert_all_metrics_compare(path: &Path) {
    let old = path.to_string_lossy();
    let output = highwater(&["bench", "--format", "json", "--against", &old, "--compare"], path);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let compared: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let then = read_json(path);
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

#[test]
fn stored_plan_of_a_default_run_stays_steered() {
    let plan = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/plan-c28249aa.json");
    assert!(stdout_of(&["test", "--print-plan", "--plan"], &plan, 0).contains(" aim "));
}

#[test]
fn newer_test_file_or_plan_is_rejected_with_its_format() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/plan-format-2.json");
    let run = tempfile::tempdir().expect("a directory");
    let file = run.path().join("test.json");
    for (pointer, expected) in
        [("/format", "test.json has format 99"), ("/plan/format", "the plan has format 99")]
    {
        let mut test = serde_json::json!({
            "format": 2, "plan": read_json(&stored), "started_at": "2027-01-01T00:00:00.000Z",
            "versions": {}, "settings": null, "effective_settings": null,
        });
        fs::write(&file, test.to_string()).expect("a file");
        assert!(stdout_of(&["test", "--print-plan", "--plan"], &file, 0).contains("throttle n1"));
        *test.pointer_mut(pointer).expect("a format") = 99.into();
        fs::write(&file, test.to_string()).expect("a file");
        for (command, path) in [(["test", "--plan"].as_slice(), &*file), (&["show"], run.path())] {
            let output = highwater(command, path);
            let message = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(65), "{command:?}: {message}");
            assert!(message.contains(expected), "{command:?}: {message}");
        }
    }
}

#[test]
fn stored_plan_and_scenario_still_await_their_cycle() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored");
    for (command, file) in [
        (["test", "--print-plan", "--plan"].as_slice(), "plan-e7104a59.json"),
        (&["scenario", "show"], "cycle-e7104a59.toml"),
    ] {
        let steps = stdout_of(command, &stored.join(file), 0);
        assert!(steps.contains("await cycle") && steps.contains("lose-tail"), "{steps}");
    }
}
