//! Tests `highwater hunt`, which executes many short runs with randomized configs.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::driver::{PROGRAM, RUN_TIMEOUT, eventually, highwater, output_text, processes_naming};
use crate::evidence::TestDir;

/// Returns the names of the directories in the latest hunt.
fn run_dirs(results: &TestDir) -> Vec<String> {
    let entries = std::fs::read_dir(results.path().join("hunt/latest")).into_iter().flatten();
    let dirs = entries.flatten().filter(|entry| entry.path().is_dir());
    dirs.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Keeps hunts from downloading the Java client, and from transactions, which need longer runs.
const PLAIN_CLIENTS: [&str; 2] = ["--client=librdkafka", "--workload=queue"];

/// A short hunt has no findings, and the directories of its valid runs are removed.
pub(crate) fn correct_broker_has_no_findings() {
    let results = TestDir::new();
    // Without a warm-up, a producer may get its producer ID only after the last fault of such a
    // short run, which makes the verdict unknown.
    let flags = "hunt --format=json --budget=1h --jobs=1 --seed=1 --time-limit=4s --warm-up=2s";
    let hunt = Command::new(PROGRAM)
        .args(flags.split(' '))
        .args(PLAIN_CLIENTS)
        .arg("--results")
        .arg(results.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the process starts");
    // The third run starts only after two have ended.
    let begun = Instant::now();
    let is_third = |name: &String| name.parse::<u64>().is_ok_and(|seed| seed >= 3);
    while !run_dirs(&results).iter().any(is_third) && begun.elapsed() < RUN_TIMEOUT {
        std::thread::sleep(Duration::from_millis(50));
    }
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        kill(Pid::from_raw(hunt.id().cast_signed()), signal).expect("it has not been reaped");
    }
    let hunted = hunt.wait_with_output().expect("it ends");
    assert_eq!(hunted.status.code(), Some(0), "{}", output_text(&hunted));
    let found: Value = serde_json::from_slice(&hunted.stdout).expect("JSON");
    // Exit code 0 needs a valid run and no finding. A busy host can make other runs unknown.
    assert_eq!(found["unknown_runs"], run_dirs(&results).len(), "only unknown runs are kept");
}

/// The workload alone takes the whole budget, so the run cannot finish.
pub(crate) fn budget_stops_a_run_and_leaves_nothing_behind() {
    let results = TestDir::new();
    let place = results.path().to_string_lossy();
    let flags = "hunt --format=json --budget=4s --time-limit=4s --jobs=1 --seed=1 --results";
    let hunted =
        highwater(&flags.split(' ').chain([&*place]).chain(PLAIN_CLIENTS).collect::<Vec<_>>());
    assert_eq!(hunted.status.code(), Some(2), "{}", output_text(&hunted));
    let found: Value = serde_json::from_slice(&hunted.stdout).expect("JSON");
    assert_eq!([&found["runs"], &found["stopped_runs"]], [0, 1], "{found}");
    assert!(found["omitted"].to_string().contains("rounds cannot take --"), "{found}");
    assert_eq!(run_dirs(&results), [""; 0]);
    eventually("its processes to be gone", || processes_naming(&place).is_empty());
}

/// Hunts until a latency limit that no cluster can meet is reported, and returns `hunt.json`.
fn hunt_with_impossible_slo(results: &TestDir, flags: &[&str], exit_code: i32) -> Value {
    let command = "hunt --format=json --seed=1 --jobs=1 --budget=20m --stop-at=1 --time-limit=4s \
                   --nemesis=none --slo=recovery<0ms";
    let results = results.path().to_string_lossy();
    let command: Vec<&str> = command.split(' ').chain(["--results", &results]).collect();
    let output = highwater(&[&command, flags, &PLAIN_CLIENTS].concat());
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
    assert!(plan.contains("randomized options") && plan.contains("--nemesis="), "{plan}");
    assert_eq!(plan, shown(&[]));
    assert!(shown(&["--nemesis", "none"]).contains("no faults"));
}
