//! Per-test temporary directories that are kept for diagnosis if the test fails.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use serde_json::Value;
use tempfile::TempDir;

use crate::needs::failures;

/// Number of trailing lines printed from each log.
const LAST_LINES: usize = 15;

thread_local! {
    /// The current test's last command line. Cleared for each test, since tests reuse threads.
    static LAST_COMMAND: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Records a command line for the failure report.
pub(crate) fn started(program: &str, arguments: &[&str]) {
    let quoted = arguments.iter().map(|argument| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_=./:,+@".contains(c);
        if !argument.is_empty() && argument.chars().all(is_plain) {
            (*argument).to_owned()
        } else {
            format!("'{}'", argument.replace('\'', r"'\''"))
        }
    });
    let command = [program.to_owned()].into_iter().chain(quoted).collect::<Vec<_>>().join(" ");
    LAST_COMMAND.set(command);
}

/// A temporary directory that is deleted unless the test fails.
pub(crate) struct TestDir(Option<TempDir>);

impl TestDir {
    /// Creates an empty directory and clears the recorded command. Call at the start of a test.
    pub(crate) fn new() -> Self {
        LAST_COMMAND.take();
        Self(Some(tempfile::tempdir().expect("a directory")))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.as_ref().expect("the directory exists until drop").path()
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        if let Some(test_dir) = self.0.take().filter(|_| thread::panicking()) {
            let path = test_dir.keep();
            eprintln!("{}", printed(&path));
            for check in checks_not_passed(&path) {
                failures::note(&check);
            }
        }
    }
}

/// Formats the failure report: the directory, the tail of each log, the checks that the latest run
/// did not pass, and the command to rerun.
fn printed(test_dir: &Path) -> String {
    let mut text = format!("\nthe run is kept in {}", test_dir.display());
    let mut logs = Vec::new();
    find_logs(test_dir, &mut logs);
    for log in logs {
        let content = fs::read(&log).unwrap_or_default();
        let content = String::from_utf8_lossy(&content);
        let lines: Vec<&str> = content.lines().collect();
        let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
        let _ = write!(text, "\n--- {}\n{}", log.display(), last.join("\n"));
    }
    for check in checks_not_passed(test_dir) {
        let _ = write!(text, "\n--- {check}");
    }
    let command = LAST_COMMAND.with_borrow(Clone::clone);
    if !command.is_empty() {
        let _ = write!(text, "\nagain: {command}");
    }
    text
}

/// Describes the failed and the inconclusive checks of the latest run.
fn checks_not_passed(test_dir: &Path) -> Vec<String> {
    let verdict = fs::read(test_dir.join("latest/verdict.json")).unwrap_or_default();
    let verdict: Value = serde_json::from_slice(&verdict).unwrap_or_default();
    let checks = verdict["checks"].as_object().into_iter().flatten();
    checks
        .filter(|(_, check)| check["status"] == "failed" || check["status"] == "inconclusive")
        .map(|(id, check)| format!("{id}: {check}"))
        .collect()
}

/// Collects driver and node logs in path order. Skips symlinks such as `latest` to avoid
/// duplicates.
fn find_logs(test_dir: &Path, logs: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(test_dir).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    for path in paths {
        if path.is_symlink() {
            continue;
        }
        if path.is_dir() {
            find_logs(&path, logs);
        } else if path.ends_with("driver.log") || path.ends_with("logs/stdout.log") {
            logs.push(path);
        }
    }
}

/// A failing test keeps its directory, and a passing test does not.
pub(crate) fn a_failed_case_keeps_its_run() {
    let path = TestDir::new().path().to_owned();
    assert!(!path.exists());
    let (sender, receiver) = std::sync::mpsc::channel();
    let failed = thread::spawn(move || {
        let test_dir = TestDir::new();
        let logs = test_dir.path().join("run/n1/logs");
        fs::create_dir_all(&logs).expect("a directory");
        fs::write(logs.join("stdout.log"), "first\nlast words\n").expect("a log");
        sender.send(test_dir.path().to_owned()).expect("the receiver is alive");
        panic!("deliberate failure, to test that the run is kept");
    });
    assert!(failed.join().is_err());
    let path = receiver.recv().expect("the path was sent");
    started("highwater", &["test", "--name", "it's"]);
    let text = printed(&path);
    assert!(text.contains("last words") && text.contains(r"test --name 'it'\''s'"), "{text}");
    fs::remove_dir_all(&path).expect("the directory was kept");
}
