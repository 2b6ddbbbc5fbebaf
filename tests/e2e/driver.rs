//! Helpers for running the `highwater` binary as a user would.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::evidence::started;

/// The binary that cargo built.
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_highwater");

/// Returns the binary that tests with a relay measure. Their broker is always [`PROGRAM`].
pub(crate) fn rig_program() -> String {
    std::env::var("HIGHWATER_TEST_RIG").unwrap_or_else(|_| PROGRAM.to_owned())
}
/// Timeout for a run of a few seconds, allowing for a busy host.
pub(crate) const RUN_TIMEOUT: Duration = Duration::from_secs(300);
/// A run spends most of its time in waits.
const CONCURRENT_RUNS: usize = 3;

/// Runs `highwater` to completion.
pub(crate) fn highwater(arguments: &[&str]) -> Output {
    started(PROGRAM, arguments);
    Command::new(PROGRAM).args(arguments).stdin(Stdio::null()).output().expect("the command runs")
}

/// Writes another build of the broker to `dir`: a script that runs `command` before each start, with
/// the config file in `$3`. Returns the system's name.
pub(crate) fn wrapped_broker(dir: &Path, command: &str) -> String {
    let path = dir.join("wrapper");
    fs::write(&path, format!("#!/bin/sh\n{command}\nexec '{PROGRAM}' \"$@\"\n")).expect("a file");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("an executable");
    format!("highwater@{}", path.display())
}

/// Returns stdout followed by stderr.
pub(crate) fn output_text(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Applies `work`, which starts a run, to a few items at a time. The results keep their order.
pub(crate) fn concurrently<T: Send, R: Send>(
    items: Vec<T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let (items, results) = (Mutex::new(items.into_iter().enumerate()), Mutex::new(BTreeMap::new()));
    let next = || items.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..CONCURRENT_RUNS {
            scope.spawn(|| {
                while let Some((index, item)) = next() {
                    let result = work(item);
                    results.lock().unwrap().insert(index, result);
                }
            });
        }
    });
    results.into_inner().unwrap().into_values().collect()
}

/// A run in the background.
pub(crate) struct Running {
    child: Child,
    /// The results directory.
    pub(crate) results: PathBuf,
    stderr: thread::JoinHandle<String>,
}

impl Running {
    /// Starts `highwater test` of `system` with a short, gentle load and these arguments.
    pub(crate) fn start(system: &str, results: &Path, arguments: &[&str]) -> Self {
        let usual = ["test", "--system", system, "--rate", "300", "--seed", "5"];
        Self::spawn(results, &[&usual[..], arguments].concat())
    }

    /// Starts any command that stores a run.
    pub(crate) fn spawn(results: &Path, arguments: &[&str]) -> Self {
        Self::spawn_in(&[], results, arguments)
    }

    /// Like [`Self::spawn`], through a command such as `nohup` that executes its arguments.
    pub(crate) fn spawn_in(wrapper: &[&str], results: &Path, arguments: &[&str]) -> Self {
        let results_text = results.to_string_lossy();
        let words = [wrapper, &[PROGRAM], arguments, &["--results", &results_text]].concat();
        started(words[0], &words[1..]);
        let mut child = Command::new(words[0])
            .args(&words[1..])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the process starts");
        let mut stream = child.stderr.take().expect("the output is piped");
        let stderr = thread::spawn(move || {
            let mut text = String::new();
            let _ = stream.read_to_string(&mut text);
            text
        });
        Self { child, results: results.to_owned(), stderr }
    }

    /// Waits until `driver.log` contains `text`.
    pub(crate) fn await_log(&mut self, text: &str) {
        let begun = Instant::now();
        loop {
            let log = fs::read_to_string(self.results.join("latest/driver.log"));
            if log.is_ok_and(|log| log.contains(text)) {
                return;
            }
            let ended = self.child.try_wait().expect("the exit status is available");
            assert!(ended.is_none(), "the driver exited ({ended:?}) before logging `{text}`");
            assert!(
                begun.elapsed() < RUN_TIMEOUT,
                "the driver did not log `{text}` within {RUN_TIMEOUT:?}"
            );
            thread::sleep(Duration::from_millis(20));
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the top-level process.
    pub(crate) fn signal(&self, signal: Signal) {
        send(signal, &self.child);
    }

    /// Waits for exit and returns the exit code (`None` if killed by a signal) and stderr.
    pub(crate) fn wait(mut self) -> (Option<i32>, String) {
        let begun = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().expect("the exit status is available") {
                break status;
            }
            if begun.elapsed() > RUN_TIMEOUT {
                let _ = self.child.kill();
                panic!("the driver did not exit within {RUN_TIMEOUT:?}");
            }
            thread::sleep(Duration::from_millis(50));
        };
        (status.code(), self.stderr.join().expect("its output can be read"))
    }
}

/// Sends a signal to a child, which must not have been reaped.
pub(crate) fn send(signal: Signal, child: &Child) {
    let pid = Pid::from_raw(child.id().cast_signed());
    kill(pid, signal).unwrap_or_else(|error| panic!("{signal} cannot be sent to {pid}: {error}"));
}

/// Parses a JSON file of the latest run.
pub(crate) fn json(results: &Path, file: &str) -> Value {
    let path = results.join("latest").join(file);
    let text = fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    serde_json::from_str(&text).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Returns the history of the latest run, which may be compressed.
pub(crate) fn history_text(results: &Path) -> String {
    file_text(&rig::store::RunDir::open(results.join("latest")).history())
}

/// Reads a text file, which may be compressed.
pub(crate) fn file_text(path: &Path) -> String {
    let file = fs::File::open(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    std::io::read_to_string(history::decoded(file).expect("a readable file").0).expect("text")
}

/// Lists the processes whose command line contains `text`.
pub(crate) fn processes_naming(text: &str) -> Vec<String> {
    let entries = fs::read_dir("/proc").expect("/proc can be listed");
    entries
        .flatten()
        .filter(|entry| entry.file_name().to_string_lossy().chars().all(|c| c.is_ascii_digit()))
        .filter_map(|entry| {
            let line = fs::read(entry.path().join("cmdline")).ok()?;
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            line.contains(text).then(|| format!("{}: {line}", entry.file_name().display()))
        })
        .collect()
}

/// Polls until `holds` returns true. `awaited` describes the condition in the timeout panic.
pub(crate) fn eventually(awaited: &str, holds: impl FnMut() -> bool) {
    within(Duration::from_secs(30), awaited, holds);
}

pub(crate) fn within(timeout: Duration, awaited: &str, mut holds: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < timeout, "gave up waiting for {awaited}");
        thread::sleep(Duration::from_millis(50));
    }
}
