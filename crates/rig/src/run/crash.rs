//! Gives a verdict to a run whose driver has crashed.
//!
//! librdkafka runs in the rig, so a response that it cannot handle ends the whole sandbox. The
//! process outside survives. It finds the run by a marker with its own identity, and appends the
//! crash to the history as a failure of the client. The checkers then keep the safety violations that
//! the history proves, and otherwise return unknown.

use std::fs::{self, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use cluster::namespaces::sandbox;
use history::Event;
use history::ObserverEvent;
use history::client::ClientValue;
use serde::Deserialize;

use super::store::{self, RunDir};

const MARKER: &str = "driver.pid";
const ADVICE: &str = "A response that it cannot handle is the usual cause. For a system with a \
    system.toml, --client wire runs without it, and reports responses that are malformed.";

/// Marks a run as that of this sandbox, until it is dropped.
pub struct Marker(PathBuf);

impl Marker {
    /// Returns `None` outside a sandbox, or if the file cannot be written.
    pub fn create(run: &RunDir) -> Option<Self> {
        let owner = format!("{} {}", sandbox::outer_pid()?, sandbox::outer_start_ticks()?);
        let path = run.path().join(MARKER);
        fs::write(&path, owner).ok().map(|()| Self(path))
    }
}

impl Drop for Marker {
    fn drop(&mut self) {
        // A rejected run has lost its whole directory.
        let _ = fs::remove_file(&self.0);
    }
}

/// The process outside a sandbox.
pub struct Survivor(String);

impl Survivor {
    /// Call this before the sandbox replaces `/proc`.
    pub fn this_process() -> Self {
        let pid = std::process::id();
        Self(format!("{pid} {}", cluster::start_ticks(pid).unwrap_or_default()))
    }

    /// Records in the sandbox's run that its rig died of `signal`. Returns that run, unless it had
    /// no history yet.
    pub fn record_crash(&self, results: &Path, signal: &str) -> Option<RunDir> {
        let is_own = |run: &RunDir| {
            fs::read_to_string(run.path().join(MARKER)).is_ok_and(|owner| owner == self.0)
        };
        let run = store::list(results).ok()?.into_iter().rfind(is_own)?;
        drop(Marker(run.path().join(MARKER)));
        let reason = format!("crashed with {signal}, which ended the run");
        let log = OpenOptions::new().create(true).append(true).open(run.path().join("client.log"));
        writeln!(log.ok()?, "The process that contains librdkafka {reason}. {ADVICE}").ok()?;
        append_failure(&run.history(), reason).ok().map(|()| run)
    }
}

/// The fields of an event that the next one must continue.
#[derive(Deserialize)]
struct Position {
    index: u64,
    time: u64,
}

/// Replaces an incomplete last line of the history at `path` with the client's failure.
fn append_failure(path: &Path, reason: String) -> io::Result<()> {
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    let (mut reader, mut length) = (BufReader::new(&file), 0);
    let (mut line, mut last) = (Vec::new(), Vec::new());
    while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        length += line.len() as u64;
        last = std::mem::take(&mut line);
    }
    let Position { index, time } = serde_json::from_slice(&last)?;
    let body = ObserverEvent::Client(ClientValue::Failed { reason }).into();
    line.clear();
    Event { index: index + 1, time_ns: time, body }.write_line(&mut line)?;
    file.set_len(length)?;
    file.seek(SeekFrom::End(0))?;
    file.write_all(&line)
}

#[cfg(test)]
mod tests {
    use checkers::Validity;

    use super::*;
    use crate::run::judge::judge;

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
            append_failure(file.path(), "crashed".to_owned()).unwrap();
            let verdict = judge(file.path(), &[]).unwrap();
            assert_eq!(verdict.valid, expected);
            assert!(verdict.checkers["client-driver"].reasons[0].to_string().contains("crashed"));
        }
    }
}
