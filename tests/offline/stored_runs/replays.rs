//! The steps that `replay` derives from stored runs.

use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;
use rig::scenario::Scenario;

use super::archive::stored_by;
use super::program::stdout_of;

/// Returns the only run with this name.
fn run_named(directory: &Path, name: &str) -> PathBuf {
    let runs = fs::read_dir(directory.join("results").join(name)).expect(name).flatten();
    runs.map(|it| it.path()).find(|it| !it.ends_with("latest")).expect("a run")
}

fn steps(scenario: &str) -> String {
    Scenario::parse("replay", scenario).expect("a scenario").steps
}

fn change_seed(run: &Path) {
    let (file, seed) = (run.join("test.json"), Regex::new(r#""seed": ?\d+"#).expect("a regex"));
    let text = fs::read_to_string(&file).expect("a plan");
    let changed = seed.replace_all(&text, r#""seed": 987654"#);
    assert_ne!(changed, text);
    fs::write(&file, changed.as_bytes()).expect("a plan");
}

#[test]
fn run_with_another_seed_is_replayed_with_the_same_steps() {
    for (commit, name, step) in [
        ("86e889a5", "steered", "try kill "),
        ("86e889a5", "scenario-acks-1-loss", "kill "),
        ("8f52f42c", "steered", "try kill "),
        ("8f52f42c", "upgrade", "ensure downgrade n1"),
        ("8f52f42c", "faults", "try decommission "),
        ("8f52f42c", "hooks", "try pause "),
    ] {
        let directory = stored_by(commit);
        let run = run_named(directory.path(), name);
        let replayed = || {
            ["condition", "time"]
                .map(|by| steps(&stdout_of(&["replay", "--print-scenario", "--by", by], &run, 0)))
        };
        let before = replayed();
        assert!(before.iter().all(|it| it.contains(step)), "{name} of {commit}: {before:?}");
        change_seed(&run);
        assert_eq!(replayed(), before, "{name} of {commit}");
    }
}

/// This history is of the default run on a Compose project, whose episodes no plan of a replay generates.
#[test]
fn run_on_a_compose_project_is_replayed_with_its_own_faults() {
    let history =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/compose-86e889a5.jsonl.zst");
    for by in ["condition", "time"] {
        let steps = steps(&stdout_of(&["replay", "--print-scenario", "--by", by], &history, 0));
        let program: nemesis::Program = steps.parse().expect("steps");
        let faults =
            program.steps.iter().filter(|it| it.fault().is_some()).map(|it| it.action.to_string());
        assert_eq!(faults.collect::<Vec<_>>(), ["partition L from n1,n2,n3", "kill L"], "{steps}");
    }
}
