//! Commands on the follow-ups and kept builds that `c4ee98d0` stored for a fork. Its builds are the
//! scripts `v1` to `v4`, and `v3` introduced the finding.

use std::fs;
use std::path::Path;
use std::process::Command;

use campaign::findings::Register;
use rig::store::build::Build;
use serde::Deserialize as _;
use serde_json::json;

use super::archive::{assert_contains, files_in, read_json, stored_by};
use super::program::stdout_of;

const FINDING: &str = "cf02f6d8";

fn show_finding(results: &Path) -> String {
    stdout_of(&["findings", "show", FINDING, "--results"], results, 0)
}

#[test]
fn stored_follow_up_keeps_its_conclusions_and_its_test() {
    let directory = stored_by("c4ee98d0");
    let results = directory.path().join("results");
    let night = stdout_of(&["show"], &results.join("nightly/latest/summary.json"), 0);
    // A summary keeps its words. Kept builds need not be consecutive, so a finding now gives a range.
    let ranges = ["after v2, at or before v3", "first bad v3, last good v2"];
    for (text, range) in [show_finding(&results), night].into_iter().zip(ranges) {
        for conclusion in ["only in this build", range, "a test of 2 steps"] {
            assert!(text.contains(conclusion), "{conclusion}: {text}");
        }
    }
    let register = Register::read(&results).expect("a register");
    assert!(register.find(FINDING).expect("a finding").regression_test(&results).is_some());
    let explained = stdout_of(&["explain", FINDING, "--results"], &results, 0);
    assert!(explained.contains("isr.member-lost-records"), "{explained}");
}

#[test]
fn finding_accepted_for_a_stored_baseline_stays_accepted() {
    let directory = stored_by("c4ee98d0");
    let results = directory.path().join("inherited");
    let file = results.join("nightly/findings.json");
    let mut register = read_json(&file);
    // The stored acceptance ends after 90 days.
    register["findings"][0]["acceptance"]["until"] = json!("2099-01-01");
    fs::write(file, register.to_string()).expect("a file");
    let shown = show_finding(&results);
    for expected in ["accepted until 2099-01-01", "also in the baseline:"] {
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
    // A night withdraws the acceptance if its baseline has another identity.
    let finding = &register["findings"][0];
    let baseline = Build::deserialize(&finding["follow_up"]["baseline"]["build"]).expect("a build");
    assert_eq!(baseline.identity(), finding["acceptance"]["baseline"]["build"]);
}

#[test]
fn stored_builds_stay_when_another_is_kept() {
    let directory = stored_by("c4ee98d0");
    let root = directory.path();
    let (builds, fork) = (root.join("results/nightly/builds"), root.join("fork"));
    let (files, then) = (files_in(&builds), read_json(&builds.join("builds.json")));
    // Copying makes it executable.
    fs::copy(files.iter().find(|it| it.ends_with("build")).expect("a build"), &fork)
        .expect("a copy");
    fs::write(fork, "#!/bin/sh\n").expect("a file");
    let output = Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(["nightly", "fetch", "making/fork.toml", "--results=results", "--build-label=v5"])
        .current_dir(root)
        .env("XDG_CACHE_HOME", root.join("cache"))
        .output()
        .expect("the command runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut now = read_json(&builds.join("builds.json"));
    let added = now["builds"].as_array_mut().and_then(Vec::pop).expect("a build");
    assert_eq!(added["build"]["label"], "v5");
    assert_contains("builds.json", &now, &then);
    for file in files {
        assert!(file.exists(), "{} was removed", file.display());
    }
}
