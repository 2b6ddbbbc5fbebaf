//! Tests that the rig does not take a broken feature for a missing one.

use std::fs;

use kafka_protocol::messages::ApiKey;
use serde_json::Value;

use super::manifest;
use super::relay::Removal;
use crate::driver::{highwater, json, output_text};
use crate::evidence::TestDir;

const TRANSACTION: &str = r#"
title = "A lane commits a transaction"
about = "Its record must be read back."
plain-lanes = true
steps = "send 3 to t-0\nlanes 0"
cluster = { brokers = 1, controllers = 0 }

[[lane]]
name = "a"
phases = [[
    { op = "create", replicas = [[0]], configs = {} },
    { op = "produce", partition = 0, producer = "transactional", records = [{ key = 1, bytes = 1 }] },
    { op = "end-transaction", commit = true },
]]
"#;

/// Returns the verdict and the output of a command that must end with `exit`.
fn run(dir: &TestDir, removal: Removal, arguments: &[&str], exit: i32) -> (Value, String) {
    fs::write(dir.path().join("system.toml"), manifest(removal)).unwrap();
    let places = ["--system", "--results"].map(|flag| format!("{flag}={}", dir.path().display()));
    let output = highwater(&[arguments, &["--seed=1", &places[0], &places[1]]].concat());
    let text = output_text(&output);
    assert_eq!(output.status.code(), Some(exit), "{removal}: {text}");
    (json(dir.path(), "verdict.json"), text)
}

pub(super) fn write_lost_in_the_trial_is_reported() {
    let (dir, flags) =
        (TestDir::new(), ["test", "--time-limit=8s", "--rate=30", "--recovery-limit=5s"]);
    let (verdict, text) = run(&dir, Removal::PlainBatches, &flags, 1);
    let lanes = verdict["lanes"].as_array().unwrap();
    let trial = lanes.iter().find(|it| it["name"] == "startup_trial").expect(&text);
    let failures = trial["failures"].as_array().expect(&text);
    assert!(failures.iter().any(|it| it["anomaly"] == "lost-write"), "{trial}");
    assert!(lanes.len() > 1 && !text.contains("turned off the rig's own client"), "{text}");
}

pub(super) fn scenario_passes_only_if_its_steps_ran() {
    for (removal, recovery_s, exit, expected) in [
        (Removal::TransactionalBatches, 3, 1, "CORRUPT_MESSAGE"),
        (Removal::Api(ApiKey::EndTxn), 20, 2, "the scenario is incomplete"),
        (Removal::Api(ApiKey::DeleteRecords), 20, 0, "as expected"),
    ] {
        let dir = TestDir::new();
        let file = dir.path().join("transaction.toml");
        fs::write(&file, format!("{TRANSACTION}\n[options]\nrecovery-limit = '{recovery_s}s'"))
            .unwrap();
        let (_, text) = run(&dir, removal, &["scenario", "run", file.to_str().unwrap()], exit);
        assert!(text.contains(expected), "{removal}: {text}");
    }
}
