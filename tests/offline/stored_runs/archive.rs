//! Extracts what a release stored, and compares it with what this build makes of it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

/// Extracts the results that the release `commit` stored, or the fixture of a format with that name.
pub(crate) fn stored_by(commit: &str) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    let archive = format!("{}/tests/stored/{commit}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let unpacked =
        Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(directory.path()).status();
    assert!(unpacked.expect("tar runs").success());
    directory
}

/// Lists the regular files below `directory`.
pub(crate) fn files_in(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let kind = entry.file_type().expect("a file type");
        if kind.is_dir() {
            files.extend(files_in(&entry.path()));
        } else if kind.is_file() {
            files.push(entry.path());
        }
    }
    files
}

pub(crate) fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("a file")).expect("JSON")
}

/// Asserts that `now` has every field of `then` with the same value. New fields are allowed.
pub(crate) fn assert_contains(of: &str, now: &Value, then: &Value) {
    compare(of, now, then, |of, now, then| assert_eq!(now, then, "{of}"));
}

/// Checkers whose anomalies `visibility` reports. The anomalies themselves are still compared.
const PARTS_OF_VISIBILITY: [&str; 4] =
    ["committed-prefix", "early-high-watermark", "final-high-watermark", "under-replicated"];

/// Like [`assert_contains`], but explanations may be reworded if they keep their numbers.
pub(crate) fn assert_same_result(of: &str, now: &Value, then: &Value) {
    let mut then = then.clone();
    for field in ["checkers", "checks"] {
        if let Some(Value::Object(results)) = then.get_mut(field) {
            results.retain(|name, _| !PARTS_OF_VISIBILITY.contains(&name.as_str()));
        }
    }
    compare(of, now, &then, |of, now, then| match (now.as_str(), then.as_str()) {
        (Some(now), Some(then)) if of.ends_with(", text") => {
            let digits = |text: &str| text.replace(|c: char| !c.is_ascii_digit(), "");
            assert_eq!(digits(now), digits(then), "{of}");
        }
        _ => assert_eq!(now, then, "{of}"),
    });
}

fn compare(of: &str, now: &Value, then: &Value, assert_leaf: fn(&str, &Value, &Value)) {
    match (now, then) {
        _ if now == then => {}
        (Value::Array(now), Value::Array(then)) => {
            assert_eq!(now.len(), then.len(), "{of}");
            now.iter().zip(then).for_each(|(now, then)| compare(of, now, then, assert_leaf));
        }
        (_, Value::Object(then)) => {
            for (name, then) in then {
                compare(&format!("{of}, {name}"), &now[name], then, assert_leaf);
            }
        }
        _ => assert_leaf(of, now, then),
    }
}
