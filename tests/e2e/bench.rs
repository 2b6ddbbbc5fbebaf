//! Tests the output of `highwater bench`. No test asserts on performance.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::driver::{
    PROGRAM, RUN_TIMEOUT, eventually, highwater, output_text, processes_naming, send,
};
use crate::evidence::TestDir;

/// A minimal benchmark of one system reports every measurement.
pub(crate) fn records_all_metrics() {
    let test_dir = TestDir::new();
    let results = test_dir.path().canonicalize().expect("a path").display().to_string();
    let out = format!("{results}/out.json");
    let output = highwater(&[
        "bench",
        "--systems",
        "highwater",
        "--rounds",
        "1",
        "--sizes",
        "100B,1KiB",
        "--kills",
        "2",
        "--duration",
        "1s",
        "--warm-up",
        "500ms",
        "--seed",
        "5",
        "--results",
        &results,
        "--out",
        &out,
        "--format",
        "json",
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let text = fs::read_to_string(&out).expect("--out was written");
    let written: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(printed, written, "standard output and --out differ");
    assert_eq!(written["plan"]["seed"], 5);
    assert!(written["machine"]["cores"].as_u64().expect("a number") > 0);
    assert_eq!(written["systems"]["highwater"]["settings"]["n1"]["min.insync.replicas"], "2");
    every_case_has_numbers(&written);
    every_metric_is_summarized(&written);
    assert!(processes_naming(&results).is_empty(), "a process leaked");
}

/// Asserts that the single trial has every expected case, each with positive values.
fn every_case_has_numbers(written: &Value) {
    let turns = written["turns"].as_array().expect("turns");
    assert_eq!(turns.len(), 1);
    let measurements = turns[0]["measurements"].as_array().expect("measurements");
    let mut cases = BTreeSet::new();
    for one in measurements {
        assert_eq!(one["result"], "measured", "{one}");
        let values = one["values"].as_object().expect("values");
        assert!(!values.is_empty(), "{one}");
        for (name, value) in values {
            assert!(value.as_f64().is_some_and(|value| value > 0.0), "{name} of {one}");
        }
        let words = [&one["measure"], &one["case"]].map(|word| word.as_str().expect("a word"));
        cases.insert(words.join(" "));
    }
    let expected = [
        "start cold",
        "memory idle",
        "memory after produce",
        "produce 100B",
        "produce 1KiB",
        "consume 100B",
        "consume 1KiB",
        "fetch 100B",
        "fetch 1KiB",
        "latency 500/s",
        "transactions 60x100B",
        "failover leader",
        "failover leader and controller",
    ];
    assert_eq!(cases, expected.map(str::to_owned).into());
}

fn every_metric_is_summarized(written: &Value) {
    for row in written["summary"].as_array().expect("rows") {
        let system = &row["systems"][0];
        assert_eq!(system["system"], "highwater");
        assert_eq!(system["failed_rounds"], 0);
        assert_eq!(system["spread"]["values"], 1, "{row}");
        assert!(
            row["ratios"].as_array().expect("ratios").is_empty(),
            "a single system has no ratios"
        );
    }
}

/// If a cluster fails to start, its measurements are reported as failed, with the reason.
pub(crate) fn failed_measurement_reports_its_reason() {
    let test_dir = TestDir::new();
    let results = test_dir.path().canonicalize().expect("a path").display().to_string();
    let old = format!("{results}/old.json");
    fs::write(&old, starts(&[300], 1000)).expect("a file");
    let output = highwater(&[
        "bench",
        "--systems",
        "highwater",
        "--rounds",
        "1",
        "--only",
        "start,latency",
        "--system-config",
        "process.roles=nonsense",
        "--results",
        &results,
        "--against",
        &old,
    ]);
    assert_eq!(output.status.code(), Some(2), "{}", output_text(&output));
    let table = String::from_utf8_lossy(&output.stdout);
    assert!(table.contains("round 1, highwater, start cold: "), "{table}");
    assert!(
        table.contains("round 1, highwater, latency 500/s: the cluster was not ready"),
        "{table}"
    );
    assert!(table.contains("highwater start cold: 0 in old and 1 in new"), "{table}");
    let log = String::from_utf8_lossy(&output.stderr);
    let (printed, begun) = (log.find("machine.cores: 1000 -> "), log.find("round 1/1"));
    assert!(printed.is_some() && printed < begun, "the differences were not reported first: {log}");
}

/// SIGINT stops the benchmark, keeps the results so far, and leaves no processes running.
pub(crate) fn an_interrupt_leaves_nothing_behind() {
    let test_dir = TestDir::new();
    let results = test_dir.path().canonicalize().expect("a path");
    let log = results.join("stderr.log");
    let child = Command::new(PROGRAM)
        .args(["bench", "--systems", "highwater", "--rounds", "2", "--sizes", "1KiB"])
        .args(["--only", "start,produce", "--duration", "60s", "--results"])
        .arg(&results)
        .stdin(Stdio::null())
        .stdout(fs::File::create(results.join("stdout.log")).expect("a file"))
        .stderr(fs::File::create(&log).expect("a file"))
        .spawn()
        .expect("the process starts");
    let begun = Instant::now();
    while !fs::read_to_string(&log).is_ok_and(|text| text.contains("start cold: ")) {
        assert!(begun.elapsed() < RUN_TIMEOUT, "the cluster was not up within {RUN_TIMEOUT:?}");
        thread::sleep(Duration::from_millis(50));
    }
    send(Signal::SIGINT, &child);
    let output = child.wait_with_output().expect("it ends");
    let printed = fs::read_to_string(&log).expect("its log");
    assert_eq!(output.status.code(), Some(2), "{printed}");
    let table = fs::read_to_string(results.join("stdout.log")).expect("its output");
    assert!(table.contains("round 1, highwater, produce 1KiB: interrupted"), "{table}");
    assert!(table.contains("first process to acks=all write"), "{table}");
    eventually("every process of the bench to be gone", || {
        processes_naming(&results.display().to_string()).is_empty()
    });
}

/// Builds a minimal `bench.json` with one cold start time per round.
fn starts(cold_start_ms: &[u32], cores: u32) -> String {
    let turns = (1..).zip(cold_start_ms).map(|(round, ms)| {
        json!({
            "round": round,
            "system": "highwater",
            "measurements": [
                { "measure": "start", "case": "cold", "values": { "cold_start_ms": ms } },
            ],
        })
    });
    let turns: Vec<Value> = turns.collect();
    json!({ "machine": { "cores": cores }, "turns": turns }).to_string()
}

/// Stored benchmarks can be compared without a cluster, in any supported encoding. A regression
/// affects the exit code only with `--fail-if-worse`.
pub(crate) fn stored_benches_are_compared() {
    let test_dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| test_dir.path().join(name).to_string_lossy().into_owned();
    let (old, new, broken) = (path("old.json"), path("bench.json"), path("broken.json"));
    let marked: Vec<u8> = format!("\u{feff}{}\r\n", starts(&[299, 300, 301], 2))
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    fs::write(&old, marked).expect("a file");
    fs::write(&new, starts(&[359, 360, 361], 4)).expect("a file");
    fs::write(&broken, &starts(&[1], 2)[..40]).expect("a file");
    let stored = test_dir.path().to_string_lossy();
    let compare = |more: &[&str]| {
        highwater(&[&["bench", "--compare", &stored, "--against", &old], more].concat())
    };
    let output = compare(&[]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    let (cores, row) = (text.find("machine.cores: 2 -> 4"), text.find("300  360  +20.0%  worse"));
    assert!(cores.is_some() && cores < row, "{text}");
    assert_eq!(compare(&["--fail-if-worse", "25%"]).status.code(), Some(0));
    let output = compare(&["--fail-if-worse", "5", "--format", "json"]);
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(printed["changes"][0]["finding"], "worse");

    // An invalid baseline is rejected before the results directory is created.
    let results = path("results");
    let output = highwater(&["bench", "--against", &broken, "--results", &results]);
    assert_eq!(output.status.code(), Some(65), "{}", output_text(&output));
    assert!(
        output_text(&output).contains("broken.json: it is not JSON"),
        "{}",
        output_text(&output)
    );
    assert!(!test_dir.path().join("results").exists(), "a benchmark was started");
}
