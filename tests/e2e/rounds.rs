//! Tests rounds and their lanes, mostly against a broker that loses data.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use rig::plan::options::patch::PlanPatch;
use rig::plan::options::rounds::draw_cluster;
use rig::plan::syntax::flag::GivenFlag;
use serde_json::{Value, json};

use crate::driver::{PROGRAM, highwater, json, output_text};
use crate::evidence::TestDir;

/// This seed draws a single node, so no replica can restore the records.
const SEED: u64 = 3;

/// Returns the path of a broker that runs `damage` in its data directory before each start.
fn lossy_broker(dir: &TestDir, damage: &str) -> String {
    let lossy = dir.path().join("lossy");
    let script =
        format!("#!/bin/sh\n(cd \"${{3%/*}}/../data\" && {damage})\nexec '{PROGRAM}' \"$@\"\n");
    fs::write(&lossy, script).expect("the directory is writable");
    fs::set_permissions(&lossy, fs::Permissions::from_mode(0o755)).expect("the file exists");
    lossy.to_string_lossy().into_owned()
}

pub(crate) fn session_ends_at_a_loss_of_an_earlier_rounds_records() {
    let dir = TestDir::new();
    // Round N has the topic tN.
    let damage = r#"[ -d t1-0 ] && for log in t0-*/*.log; do : > "$log"; done"#;
    let flags = [("program", &*lossy_broker(&dir, damage)), ("recovery-limit", "10s")]
        .map(|(name, value)| GivenFlag::new(name, value));
    let flags = PlanPatch::from_flags(&flags).expect("the flags are valid");
    // On a slow host, the budget of a hunt's session would allow only one round.
    let (job, budget) = (dir.path(), Duration::from_secs(600));
    let session = json!({
        "base": draw_cluster(&flags, SEED, false).expect("the flags are valid"),
        "goal": "all-findings", "budget": budget, "limit": budget, "attempts": {},
        "known": { "issues": [], "today": "2027-01-01" },
    });
    let file = job.join("plan.json");
    fs::write(&file, session.to_string()).expect("the directory is writable");
    let output = highwater(&[
        "test",
        "--plan",
        &file.to_string_lossy(),
        "--results",
        &job.to_string_lossy(),
    ]);
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    let (verdict, test) = (json(job, "verdict.json"), json(job, "test.json"));
    let examples = verdict["anomalies"]["lost-write"]["examples"].as_array().expect("examples");
    let is_of_first_round = |it: &Value| it["key"].as_str().is_some_and(|it| it.starts_with("t0-"));
    assert!(examples.iter().all(is_of_first_round), "{examples:?}");
    assert!(verdict["ledger"]["lost"].as_u64() > Some(0), "{verdict}");
    assert_ne!(test["plan"]["queue"]["topics"][0], "t0");
    // The file that held the session is left with the plan of that round, for a rerun.
    let left = fs::read(file).expect("the plan exists");
    let left: Value = serde_json::from_slice(&left).expect("JSON");
    assert_eq!(left["scenario"], test["plan"]["scenario"]);
}

pub(crate) fn failed_lane_is_shrunk_to_a_scenario_that_needs_the_bug() {
    let dir = TestDir::new();
    let damage = r#"for log in lane-s*/*.log; do [ -f "$log" ] && : > "$log"; done"#;
    let (lossy, results) = (lossy_broker(&dir, damage), dir.path().to_string_lossy());
    // The recovery limit also bounds the time for reductions, which a slow host would exceed.
    let hunt = format!(
        "hunt --seed={SEED} --jobs=1 --random-share=0 --stop-at=1 --recovery-limit=30s \
         --format=json"
    );
    let args = hunt.split(' ').chain(["--program", &lossy, "--results", &results]);
    let output = highwater(&args.collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    let found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let failed = found["experiments"]["lanes"]["failed"].as_object().expect("failed lanes");
    let mut reduced = failed.values().map(|it| &it["reduced"]);
    let small = reduced.find(|it| it["steps"].as_u64().is_some_and(|steps| steps <= 10));
    let file = small.and_then(|it| it["scenario"].as_str()).expect("a small scenario");
    // The probes' findings end the cluster. Their round stays its result, despite the reruns.
    let round = dir.path().join(format!("hunt/latest/{SEED}/round/latest"));
    let checked = highwater(&["check", "--format=json", &round.to_string_lossy()]);
    let verdict: Value = serde_json::from_slice(&checked.stdout).expect("JSON");
    assert_eq!(verdict["visibility"]["valid"], false, "{verdict}");
    assert_eq!(verdict["lanes"].as_array().map(Vec::len), Some(40));
    for (program, code) in [(&*lossy, 1), (PROGRAM, 0)] {
        let output =
            highwater(&["scenario", "run", file, "--program", program, "--results", &results]);
        assert_eq!(output.status.code(), Some(code), "{}", output_text(&output));
    }
}

pub(crate) fn request_that_overlaps_reaches_the_broker_beside_its_retry() {
    let dir = TestDir::new();
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/overlap.toml");
    let output =
        highwater(&["scenario", "run", scenario, "--results", &dir.path().to_string_lossy()]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    let history = fs::read_to_string(dir.path().join("latest/history.jsonl")).expect("a history");
    let mut log = BTreeMap::new();
    for line in history.lines() {
        let event: Value = serde_json::from_str(line).expect("JSON");
        let records = event["value"]["event"]["log"]["records"].as_array().into_iter().flatten();
        log.extend(records.map(|it| (it["offset"].as_u64(), it["id"].as_u64())));
    }
    let copies = [1, 2, 3].map(|id| log.values().filter(|it| **it == Some(id)).count());
    assert_eq!(copies, [2, 1, 1]);
}
