//! Tests `highwater hunt`, which executes many short runs with randomized configs.

use std::path::Path;

use serde_json::Value;

use crate::driver::{highwater, output_text};
use crate::evidence::TestDir;

/// All runs of a short hunt are valid, and their directories are removed.
pub(crate) fn correct_broker_has_no_findings() {
    let results = TestDir::new();
    let place = results.path().to_string_lossy();
    // Without a warm-up, a producer may get its producer ID only after the last fault of such a
    // short run, which makes the verdict unknown.
    let flags = ["--budget=30s", "--jobs=2", "--seed=1", "--time-limit=4s", "--warm-up=2s"];
    let hunt = [&["hunt", "--results", &place, "--format", "json"], &flags[..]].concat();
    let hunted = highwater(&hunt);
    assert_eq!(hunted.status.code(), Some(0), "{}", output_text(&hunted));
    let found: Value = serde_json::from_slice(&hunted.stdout).expect("JSON");
    assert!(found["valid"].as_u64() >= Some(2), "{found}");
    assert_eq!(found["valid"], found["runs"], "{found}");
    let kept = std::fs::read_dir(results.path().join("hunt/latest")).expect("the hunt's folder");
    let kept = kept.flatten().filter(|entry| entry.path().is_dir());
    assert_eq!(kept.count(), 0, "runs without a finding are kept");
}

/// Hunts one seed with a latency limit that no cluster can meet, and returns `hunt.json`.
fn hunt_with_impossible_slo(results: &TestDir, flags: &[&str], exit_code: i32) -> Value {
    let command = "hunt --format=json --seed=1 --jobs=1 --budget=4s --time-limit=4s \
                   --nemesis=none --slo=recovery<0ms";
    let results = results.path().to_string_lossy();
    let command: Vec<&str> = command.split(' ').chain(["--results", &results]).collect();
    let output = highwater(&[&command, flags].concat());
    assert_eq!(output.status.code(), Some(exit_code), "{}", output_text(&output));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

pub(crate) fn recurring_finding_is_confirmed_and_kept_compressed() {
    let results = TestDir::new();
    let found = hunt_with_impossible_slo(&results, &[], 1);
    assert_eq!([&found["runs"], &found["invalid_runs"]], [1, 1], "{found}");
    let group = &found["anomalies"]["sluggish"];
    assert_eq!(group["class"], "performance", "{found}");
    let run = Path::new(group["run"].as_str().expect("a path"));
    for dir in [run, &run.join("rerun")] {
        assert!(dir.join("latest/history.jsonl.zst").exists(), "{}", dir.display());
        assert!(!dir.join("latest/program").exists(), "{}", dir.display());
        for command in ["show", "explain"] {
            let output = output_text(&highwater(&[command, &dir.to_string_lossy()]));
            assert!(output.contains("sluggish"), "{command}: {output}");
        }
    }
}

/// The same seed generates the same plan, and explicit flags override random choices.
pub(crate) fn print_plan_starts_no_run() {
    let shown = |flags: &[&str]| {
        let shown =
            highwater(&[&["test", "--swarm", "--seed", "7", "--print-plan"], flags].concat());
        assert_eq!(shown.status.code(), Some(0), "{}", output_text(&shown));
        String::from_utf8(shown.stdout).expect("text")
    };
    let plan = shown(&[]);
    assert!(plan.contains("drawn from the seed") && plan.contains("--nemesis="), "{plan}");
    assert_eq!(plan, shown(&[]));
    assert!(shown(&["--nemesis", "none"]).contains("no faults"));
}
