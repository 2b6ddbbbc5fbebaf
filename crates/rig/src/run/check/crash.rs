//! Finds and completes the history of a run whose rig has died.
//!
//! Until a run has ended, its directory has a marker. That names the *owner*, which is the process that
//! the user started, and the rig holds a lock on it. A process that survives the rig finds the run by its
//! owner, waits for the lock, and appends the death to the history. The checkers then keep the safety
//! violations that the history proves, and otherwise return unknown.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use cluster::namespaces::sandbox;
use history::{Event, ObserverEvent, RigFailureValue};
use nix::sys::signal::Signal;
use serde::Deserialize;

use crate::store::{self, RunDir};

const MARKER: &str = "driver.pid";

/// Returns the identity of this run's owner. Call it before a sandbox replaces `/proc`.
pub fn owner() -> String {
    let pid = std::process::id();
    match sandbox::outer_pid().zip(sandbox::outer_start_ticks()).filter(|_| sandbox::is_inside()) {
        Some((pid, ticks)) => format!("{pid} {ticks}"),
        None => format!("{pid} {}", cluster::start_ticks(pid).unwrap_or_default()),
    }
}

/// Marks a run as unfinished, until it is dropped other than by a panic.
pub struct Marker {
    path: PathBuf,
    _locked: File,
}

impl Marker {
    /// Returns `None` if the file cannot be written.
    pub fn create(run: &RunDir) -> Option<Self> {
        let path = run.path().join(MARKER);
        let mut file = File::create(&path).ok()?;
        // A file system without locks only loses the wait.
        let _ = file.lock();
        file.write_all(owner().as_bytes()).ok().map(|()| Self { path, _locked: file })
    }
}

impl Drop for Marker {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            // A rejected run has lost its whole directory.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Records in the unfinished run of `owner` that its rig has died, once that is gone. `status` is known
/// only to its parent. Returns that run, unless it has a verdict or no history.
pub fn record_death(status: Option<ExitStatus>, results: &Path, owner: &str) -> Option<RunDir> {
    let is_own =
        |run: &RunDir| fs::read_to_string(run.path().join(MARKER)).is_ok_and(|it| it == owner);
    let run = store::list(results).ok()?.into_iter().rfind(is_own)?;
    let marker = run.path().join(MARKER);
    let _ = File::open(&marker).ok()?.lock();
    fs::remove_file(marker).ok()?;
    run.remove_program();
    if !matches!(run.read_verdict(), Ok(None)) {
        return None;
    }
    let reason = match status.and_then(|it| Signal::try_from(it.signal()?).ok()) {
        Some(signal) => format!("the rig was ended by {signal}"),
        None => "the rig was killed or has crashed".to_owned(),
    };
    append(&run.history(), ObserverEvent::RigFailure(RigFailureValue { reason })).ok().map(|()| run)
}

/// The fields of an event that the next one must continue.
#[derive(Deserialize)]
struct Position {
    index: u64,
    time: u64,
}

/// Replaces an incomplete last line of the history at `path` with `event`.
fn append(path: &Path, event: ObserverEvent) -> io::Result<()> {
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    let (mut reader, mut length) = (BufReader::new(&file), 0);
    let (mut line, mut last) = (Vec::new(), Vec::new());
    while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        length += line.len() as u64;
        last = std::mem::take(&mut line);
    }
    let Position { index, time } = serde_json::from_slice(&last)?;
    line.clear();
    Event { index: index + 1, time_ns: time, body: event.into() }.write_line(&mut line)?;
    file.set_len(length)?;
    file.seek(SeekFrom::End(0))?;
    file.write_all(&line)
}

#[cfg(test)]
mod tests {
    use checkers::Validity;

    use super::*;
    use crate::run::check::judge::judge;

    #[test]
    fn crash_keeps_a_safety_violation_and_is_otherwise_unknown() {
        for (second_offset, expected) in [(0, Validity::False), (1, Validity::Unknown)] {
            let ops = [
                ("invoke", "1".to_owned()),
                ("ok", "[0,1]".to_owned()),
                ("invoke", "2".to_owned()),
                ("ok", format!("[{second_offset},2]")),
            ];
            let lines = ops.iter().enumerate().map(|(index, (kind, value))| {
                let fields =
                    format!(r#""index":{index},"time":{index},"process":0,"type":"{kind}""#);
                format!(r#"{{{fields},"f":"send","value":[["send","t-0",{value}]]}}"#) + "\n"
            });
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(file.path(), lines.collect::<String>() + r#"{"index":4,"ti"#).unwrap();
            let failure = RigFailureValue { reason: "crashed".to_owned() };
            append(file.path(), ObserverEvent::RigFailure(failure)).unwrap();
            let verdict = judge(file.path(), &[]).unwrap();
            assert_eq!(verdict.valid, expected);
            assert!(verdict.checkers["rig"].reasons[0].to_string().contains("crashed"));
        }
    }
}
