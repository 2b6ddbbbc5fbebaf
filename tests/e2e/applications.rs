//! Tests both variants of `examples/apps/postgres-sink`, with steps that force their outcomes.

use std::{env, fs};

use libtest_mimic::Trial;
use serde_json::Value;

use crate::driver::{Running, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::Need::{Namespaces, Postgres, Python};
use crate::needs::machine::{postgres_dir, python_dir};
use crate::needs::trial;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/apps/postgres-sink");

pub(crate) fn trials() -> Vec<Trial> {
    let needs = [Namespaces, Python, Postgres];
    vec![
        trial("applications::auto_commit_loses_records", &needs, auto_commit_loses_records),
        trial("applications::commit_after_insert_is_valid", &needs, commit_after_insert_is_valid),
    ]
}

fn auto_commit_loses_records() {
    // The database stores nothing, while the instances commit more and more records.
    let steps = "pause service-db
        observe responses OffsetCommit from all to clients after 6
        await responses OffsetCommit from all to clients intercepted";
    let results = TestDir::new();
    let ledger =
        kill_after(steps, "auto-commit", r#"{ anomalies = ["missing-output"] }"#, &results);
    assert!(ledger["lost_by_application"].as_u64() > Some(0), "{ledger}");
    assert_eq!([&ledger["lost_by_cluster"], &ledger["lost_by_either"]], [0, 0], "{ledger}");
    let run = results.path().join("latest").display().to_string();
    let explanation = output_text(&highwater(&["explain", &run]));
    assert!(explanation.contains("application.commit-before-output"), "{explanation}");
}

fn commit_after_insert_is_valid() {
    // A batch is stored but never committed. Each instance's first batch may hold only probes.
    let steps = "drop requests OffsetCommit from clients to all after 2
        await requests OffsetCommit from clients to all intercepted";
    let ledger = kill_after(steps, "commit-after-insert", r#""valid""#, &TestDir::new());
    assert!(ledger["repeated"].as_u64() > Some(0), "{ledger}");
}

/// Kills all instances after `steps`, asserts the verdict, and returns the application's ledger.
fn kill_after(steps: &str, variant: &str, verdict: &str, results: &TestDir) -> Value {
    // Without consumers in the load, every OffsetCommit is the application's.
    let text = format!(
        "title = 'Crash'\nabout = 'All instances are killed.'\n\
         steps = '''\nload on\n{steps}\nkill app\nload off\n'''\n\
         cluster = {{ brokers = 1, controllers = 0 }}\nload = {{ consumers = 0 }}\n\
         expect.highwater = {verdict}\n"
    );
    let scenario = results.path().join("crash.toml");
    fs::write(&scenario, text).unwrap();
    let (python, postgres) = (python_dir().unwrap(), postgres_dir().unwrap());
    let inherited = env::var("PATH").unwrap();
    let path = format!("PATH={}:{}:{inherited}", python.display(), postgres.display());
    let app = format!("--app={EXAMPLE}/{variant}.toml");
    let arguments = ["scenario", "run", scenario.to_str().unwrap(), &app];
    let (code, output) = Running::spawn_in(&["env", &path], results.path(), &arguments).wait();
    assert_eq!(code, Some(0), "{output}");
    json(results.path(), "verdict.json")["ledger"]["application"].take()
}
