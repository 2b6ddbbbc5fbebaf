//! Skews and reads the wall clocks of nodes.

use std::fs;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use tokio::time::sleep;

use crate::backend::{BackendError, Signal};
use crate::cluster::Cluster;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::nodes::system::ClockSource;
use crate::probe::admin_page;

/// Timeout for reading a node's clock.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Start of the line that follows the timestamp in a JVM thread dump.
const DUMP: &str = "Full thread dump";

/// Atomically writes the node's clock offset file.
fn write_offset(node: &NodeSpec, offset_ms: i64) -> io::Result<()> {
    let (path, new) = (node.clock_file(), node.dir.join("clock.new"));
    let sign = if offset_ms < 0 { '-' } else { '+' };
    let (seconds, rest) = (offset_ms.unsigned_abs() / 1_000, offset_ms.unsigned_abs() % 1_000);
    fs::write(&new, format!("{sign}{seconds}.{rest:03}\n"))?;
    fs::rename(new, path)
}

fn set(node: &NodeSpec, offset_ms: i64) -> Result<(), BackendError> {
    write_offset(node, offset_ms).map_err(|error| BackendError::Failed {
        context: format!("{}: cannot write {}", node.name, node.clock_file().display()),
        reason: error.to_string(),
    })
}

impl Cluster {
    /// Creates every node's clock offset file with an offset of zero. Call it before the first
    /// start, for a system configured with per-node clocks.
    ///
    /// # Errors
    /// Fails if the backend does not support clock skew or a file cannot be written.
    pub fn give_clocks(&self) -> Result<(), BackendError> {
        self.backend().local_nodes()?;
        self.nodes().iter().try_for_each(|node| set(node, 0))
    }

    /// Sets the offset of a node's wall clock.
    ///
    /// # Errors
    /// Fails if the node has no clock offset file or the file cannot be written.
    pub fn set_clock(&self, node: NodeName, offset_ms: i64) -> Result<(), BackendError> {
        let spec = self.spec(node)?;
        if !spec.clock_file().exists() {
            let reason = "the cluster was created without per-node clocks".to_owned();
            return Err(BackendError::State { node, action: "set its clock", reason });
        }
        set(spec, offset_ms)
    }

    /// Returns how far the node's self-reported wall clock is ahead of the rig's, in ms.
    ///
    /// The result is up to a second too low if the node reports only whole seconds. A JVM's time
    /// zone is unknown, so only differences between its readings are meaningful.
    ///
    /// # Errors
    /// Fails if the node does not report its time before the timeout.
    pub async fn clock_ahead_ms(&self, node: NodeName) -> Result<i64, BackendError> {
        let spec = self.spec(node)?;
        let node_ms = match self.system().clock() {
            ClockSource::Page => read_from_endpoint(spec).await,
            ClockSource::ThreadDump => {
                let end = fs::metadata(spec.stdout_log()).map_or(0, |file| file.len());
                self.backend().signal(node, Signal::Quit).await?;
                read_from_dump(&spec.stdout_log(), end).await
            }
        };
        let node_ms = node_ms.map_err(|reason| BackendError::Failed {
            context: format!("cannot read the clock of {node}"),
            reason,
        })?;
        let here = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(node_ms - i64::try_from(here.as_millis()).unwrap_or(i64::MAX))
    }
}

#[derive(Deserialize)]
struct Page {
    wall_ms: i64,
}

async fn read_from_endpoint(node: &NodeSpec) -> Result<i64, String> {
    let page = admin_page(node, "/v1/clock", READ_TIMEOUT).await;
    page.map(|page: Page| page.wall_ms).map_err(|error| error.to_string())
}

/// Waits for the first thread dump after byte position `end` in a JVM's log and returns its
/// timestamp.
async fn read_from_dump(log: &Path, end: u64) -> Result<i64, String> {
    let started_at = Instant::now();
    loop {
        let text = read_from(log, end).map_err(|error| error.to_string())?;
        if let Some(time) = time_of_dump(&text) {
            return Ok(time);
        }
        if started_at.elapsed() > READ_TIMEOUT {
            return Err(format!("no thread dump within {} ms", READ_TIMEOUT.as_millis()));
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn read_from(log: &Path, end: u64) -> io::Result<String> {
    let mut file = fs::File::open(log)?;
    file.seek(SeekFrom::Start(end))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Parses the timestamp on the line before a thread dump, such as `2026-12-04 22:00:00`.
fn time_of_dump(text: &str) -> Option<i64> {
    let mut before = "";
    for line in text.lines() {
        if line.starts_with(DUMP) {
            let time = humantime::parse_rfc3339_weak(before.trim()).ok()?;
            let since = time.duration_since(UNIX_EPOCH).ok()?;
            return i64::try_from(since.as_millis()).ok();
        }
        before = line;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_dump_timestamp_is_parsed() {
        let log = "INFO x\n2026-12-04 22:00:01\nFull thread dump OpenJDK 64-Bit Server VM\n";
        assert_eq!(time_of_dump(log), Some(1_796_421_601_000));
        assert_eq!(time_of_dump("2026-12-04 22:00:01\n"), None, "the dump is incomplete");
    }

    #[test]
    fn clock_offset_is_written_in_libfaketime_format() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        for (offset_ms, text) in [(12_050, "+12.050\n"), (-500, "-0.500\n"), (0, "+0.000\n")] {
            write_offset(&node, offset_ms).unwrap();
            assert_eq!(fs::read_to_string(node.clock_file()).unwrap(), text);
        }
    }
}
