//! Tests the verdict's ledger of acknowledged writes on real runs.

use std::fs;

use libtest_mimic::Trial;
use serde_json::Value;

use crate::driver::{Running, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::{Need, trial};

pub(crate) fn trials() -> Vec<Trial> {
    let cases: [(&str, fn()); 3] = [
        ("lost_tail_is_found_without_a_closing_write", lost_tail_is_found_without_a_closing_write),
        ("closing_writes_alone_test_nothing", closing_writes_alone_test_nothing),
        ("retention_is_not_a_loss", retention_is_not_a_loss),
    ];
    cases.map(|(name, case)| trial(&format!("ledger::{name}"), &[Need::Namespaces], case)).into()
}

/// Plays `steps` on one broker and returns the verdict.
fn play(results: &TestDir, steps: &str) -> Value {
    let file = results.path().join("case.toml");
    let text =
        format!("title = 'case'\nabout = 'case'\nsteps = '''{steps}'''\n[cluster]\nbrokers = 1\n");
    fs::write(&file, text).unwrap();
    let (file, store) = (file.to_string_lossy(), results.path().to_string_lossy());
    let output = highwater(&["scenario", "run", &file, "--results", &store, "--recovery-limit=3s"]);
    assert!(matches!(output.status.code(), Some(0..=2)), "{}", output_text(&output));
    json(results.path(), "verdict.json")
}

fn lost_tail_is_found_without_a_closing_write() {
    let results = TestDir::new();
    let steps = "
        send 3 to t-0 acks=all
        send 1 to t-0 acks=all
        read t-0
        configure t-0 with max.message.bytes=20
        kill n1
        corrupt t-0 on n1 by truncate 20
        start n1
    ";
    let verdict = play(&results, steps);
    assert_eq!(verdict["valid"], false, "{verdict}");
    assert_eq!(verdict["anomalies"]["lost-write"]["count"], 1, "{verdict}");
    assert_eq!(verdict["ledger"]["read_back"], 3, "{verdict}");
    let run = results.path().join("latest");
    let allowed = highwater(&["check", &run.to_string_lossy(), "--allow", "safety,liveness"]);
    assert_eq!(allowed.status.code(), Some(0), "{}", output_text(&allowed));
}

fn closing_writes_alone_test_nothing() {
    let verdict = play(&TestDir::new(), "kill n1\nstart n1");
    assert_eq!(verdict["valid"], "unknown", "{verdict}");
    assert_eq!(verdict["checkers"]["exposure"]["valid"], "unknown", "{verdict}");
}

fn retention_is_not_a_loss() {
    let results = TestDir::new();
    let flags = [
        "--time-limit=4s",
        "--nemesis=none",
        "--partitions=1",
        // The values alone must exceed the retention: a busy host sends fewer batch headers.
        "--value-bytes=100",
        "--topic-config=retention.bytes=20000",
        "--topic-config=segment.bytes=5000",
        "--system-config=log.retention.check.interval.ms=200",
    ];
    let (code, output) = Running::start("highwater", results.path(), &flags).wait();
    assert_eq!(code, Some(0), "{output}");
    let ledger = &json(results.path(), "verdict.json")["ledger"];
    assert!(ledger["removed"].as_u64() > Some(0), "{ledger}");
}
