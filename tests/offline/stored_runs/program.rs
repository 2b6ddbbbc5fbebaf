//! Runs `highwater` on a stored file.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

pub(crate) fn highwater(arguments: &[&str], path: &Path) -> Output {
    let program = env!("CARGO_BIN_EXE_highwater");
    Command::new(program).args(arguments).arg(path).output().expect("the command runs")
}

/// Returns the standard output of a command that must exit with `code`.
pub(crate) fn stdout_of(arguments: &[&str], path: &Path, code: i32) -> String {
    let Output { status, stdout, stderr } = highwater(arguments, path);
    assert_eq!(status.code(), Some(code), "{arguments:?}: {}", String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).expect("UTF-8")
}

pub(crate) fn primary_diagnosis(arguments: &[&str], path: &Path) -> Value {
    let output = highwater(&[&["check", "--format", "json"], arguments].concat(), path);
    let verdict: Value = serde_json::from_slice(&output.stdout).expect("a JSON verdict");
    verdict["diagnoses"][0].clone()
}
