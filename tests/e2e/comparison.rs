//! Tests `compare --scenarios`.

use serde_json::Value;

use crate::driver::{highwater, output_text};
use crate::evidence::TestDir;

/// A system does not differ from itself, and stored runs are reused only for the same configs.
pub(crate) fn scenarios_are_compared_and_reused() {
    let test_dir = TestDir::new();
    let results = test_dir.path().to_string_lossy();
    let compare = |more: &[&str], exit: i32| -> Value {
        let common = "compare --scenarios stopped-follower --systems highwater,highwater --jobs 2";
        let mut args: Vec<&str> = common.split(' ').collect();
        args.extend(["--format", "json", "--results", &results]);
        let output = highwater(&[&args, more].concat());
        assert_eq!(output.status.code(), Some(exit), "{}", output_text(&output));
        serde_json::from_slice::<Value>(&output.stdout).expect("JSON")["scenarios"][0].take()
    };
    let played = compare(&[], 0);
    assert_eq!(played["outcome"], "same");
    assert_ne!(played["runs"][0], played["runs"][1]);
    assert!(played["steps"].to_string().contains("F,G,L"), "{played}");
    assert!(test_dir.path().join("behavior/latest/scenarios.html").exists());
    assert_eq!(compare(&["--resume"], 0), played);
    for (flag, value) in [("--system-config", "min.insync.replicas=1"), ("--client", "java")] {
        assert_eq!(compare(&["--stored", flag, value], 2)["outcome"], "incomplete", "{flag}");
    }
    let other = compare(&["--resume", "--system-config", "min.insync.replicas=1"], 0);
    assert_ne!(other["runs"], played["runs"]);
    assert_eq!(compare(&["--stored"], 0), played, "the runs with the first configs are kept");
}
