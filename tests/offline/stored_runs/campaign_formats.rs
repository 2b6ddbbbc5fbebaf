//! The files of campaigns in format 2, from `tests/stored/campaigns-2.tar.gz`, and what commands do with
//! a higher format. Never edit that archive. Its `making/` has the script that made it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use campaign::bisect::Bisection;
use campaign::findings::Register;
use campaign::migrate;
use campaign::night::{Entry, Manifest};
use campaign::prove::Proof;
use campaign::reporting::Report;
use history::format::Format;
use rig::store::build::Build;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::archive::{assert_contains, files_in, read_json, stored_by};
use super::runs::assert_all_metrics_compare;

const ARCHIVE: &str = "campaigns-2";

/// Asserts that `T` keeps all of the file, even after a release without formats has written it back.
fn read_whole<T: Serialize + DeserializeOwned>(format: Format, path: &Path) {
    let (of, mut then) = (path.to_string_lossy(), read_json(path));
    let numbered = then.clone();
    then.as_object_mut().expect("an object").remove("format");
    let [now, unnumbered] = [numbered, then.clone()]
        .map(|it| json!(format.read::<T>(it).unwrap_or_else(|error| panic!("{of}: {error}"))));
    assert_contains(&of, &now, &then);
    assert_eq!(now, unnumbered, "{of}");
}

#[test]
fn every_file_has_format_2_and_is_read_completely() {
    let (directory, mut names) = (stored_by(ARCHIVE), BTreeSet::new());
    let files = files_in(directory.path());
    for path in files.iter().filter(|it| it.extension().is_some_and(|it| it == "json")) {
        let stored = read_json(path);
        if path.ends_with("session/plan.json") {
            // The session has replaced its own file by the plan of a round, which has format 1.
            serde_json::from_value::<highwater::Plan>(stored).expect("a plan");
            continue;
        }
        assert_eq!(stored.get(0).unwrap_or(&stored)["format"], 2, "{}", path.display());
        let is_store = path.parent().is_some_and(|it| it.ends_with("experiments"));
        let name =
            if is_store { Some("store") } else { path.file_stem().and_then(|it| it.to_str()) };
        names.extend(name);
        match name.expect("a name") {
            "night" => read_whole::<Manifest>(migrate::NIGHT, path),
            "entry" => read_whole::<Entry>(migrate::ENTRY, path),
            "report" => read_whole::<Report>(migrate::REPORT, path),
            "findings" => read_whole::<Register>(migrate::FINDINGS, path),
            "bisect" => read_whole::<Bisection>(migrate::BISECTION, path),
            "proof" => read_whole::<Proof>(migrate::PROOF, path),
            "build" => read_whole::<Build>(migrate::COMPARED_BUILD, path),
            "bench" => assert_all_metrics_compare(path),
            // The types of these are private, or only written.
            "summary" => read_whole::<Value>(migrate::SUMMARY, path),
            "builds" => read_whole::<Value>(migrate::KEPT_BUILDS, path),
            "shrink" => read_whole::<Value>(migrate::SHRINK, path),
            "rounds" => read_whole::<Value>(migrate::SESSION_REPORT, path),
            "store" => read_whole::<Value>(migrate::ROUNDS_STORE, path),
            "scenarios" => read_whole::<Value>(migrate::COMPARED_SCENARIOS, path),
            "cluster" => read_whole::<Value>(migrate::CLUSTER_STATE, path),
            "hunt" | "comparison" | "availability" | "track-record" => {}
            other => panic!("{other} has no reader"),
        }
    }
    assert_eq!(names.len(), 19, "{names:?}");
}

fn run_in(root: &Path, command: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(command.split(' '))
        .current_dir(root)
        .env("XDG_CACHE_HOME", root.join("cache"))
        .env("XDG_STATE_HOME", root.join("state"))
        .output()
        .expect("the command runs")
}

/// Returns the JSON files below `root`, with their contents.
fn json_files(root: &Path) -> BTreeSet<(PathBuf, Vec<u8>)> {
    let files =
        files_in(root).into_iter().filter(|it| it.extension().is_some_and(|it| it == "json"));
    let files = files.filter(|it| !it.starts_with(root.join("cache")));
    files.map(|it| (it.clone(), fs::read(it).expect("a file"))).collect()
}

#[test]
fn command_that_needs_a_file_of_a_higher_format_names_it_and_changes_nothing() {
    const NIGHT: &str = "nightly making/suite.toml --budget 1s";
    const MERGE: &str = "nightly merge --results merged results";
    let directory = stored_by(ARCHIVE);
    let root = directory.path();
    for (dir, name, commands) in [
        ("results/nightly", "findings.json", &["findings list", "findings accept a", NIGHT][..]),
        ("results/nightly", "night.json", &[NIGHT, MERGE]),
        ("results/nightly", "entry.json", &[NIGHT, "compare nightly nightly"]),
        ("results/nightly", "summary.json", &[NIGHT]),
        ("results/nightly", "report.json", &[NIGHT, "show nightly", "explain nightly"]),
        ("results/nightly", "builds.json", &["nightly fetch making/suite.toml --results results"]),
        ("results/nightly-shard-1-of-1", "entry.json", &[MERGE]),
        ("results/nightly-shard-1-of-1", "summary.json", &[MERGE]),
        ("results/behavior", "scenarios.json", &["explain behavior"]),
        ("session", "plan.json", &["test --plan FILE"]),
        ("results/proof", "proof.json", &["prove --resume FILE"]),
        ("results/bench", "bench.json", &["bench --against FILE --compare FILE"]),
        ("state", "cluster.json", &["cluster status"]),
    ] {
        let files = files_in(&root.join(dir));
        let file = files.iter().find(|it| it.ends_with(name)).expect(name);
        let (intact, mut newer) = (fs::read(file).expect("a file"), read_json(file));
        newer["format"] = json!(99);
        fs::write(file, newer.to_string()).expect("a file");
        let before = json_files(root);
        for command in commands {
            let relative = file.strip_prefix(root).expect("a file of the archive");
            let output = run_in(root, &command.replace("FILE", &relative.to_string_lossy()));
            let error = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(65), "{name}, {command}: {error}");
            assert!(error.contains(name) && error.contains("has format 99"), "{command}: {error}");
            assert!(json_files(root) == before, "{command} has changed a file");
        }
        fs::write(file, intact).expect("a file");
    }
}
