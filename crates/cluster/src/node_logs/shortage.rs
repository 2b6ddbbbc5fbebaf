//! Detects exhaustion of host resources: file descriptors, memory, disk space and threads.
//!
//! Concurrent runs can hit any of these limits, and the resulting failures are not bugs in the
//! cluster. The evidence comes from node logs and from externally killed processes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::PoisonError;

use history::{LogMeaning, LogPattern, Resource, ShortageValue};

use crate::cluster::Cluster;
use crate::node::NodeName;
use crate::node_logs::log_patterns;

/// Maximum length in characters of a log excerpt, which ends with the matched message.
const MAX_EXCERPT_CHARS: usize = 160;

/// Returns the exhausted resource that a log line reports, with an excerpt.
fn match_line(line: &str, patterns: &[LogPattern]) -> Option<(Resource, String)> {
    patterns.iter().find_map(|LogPattern { text, meaning }| {
        let LogMeaning::Exhausted { resource } = meaning else { return None };
        let prefix = &line[..line.find(text.as_str())? + text.len()];
        let excess = prefix.chars().count().saturating_sub(MAX_EXCERPT_CHARS);
        Some((*resource, prefix.chars().skip(excess).collect()))
    })
}

/// Scans a log for resource exhaustion. Returns the first matching excerpt for each resource.
pub fn scan_log_for_exhaustion(path: &Path) -> io::Result<BTreeMap<Resource, String>> {
    scan(path, &mut 0, &log_patterns::all())
}

/// Scans from `position`, and advances it past the complete lines.
fn scan(
    path: &Path,
    position: &mut u64,
    patterns: &[LogPattern],
) -> io::Result<BTreeMap<Resource, String>> {
    let (mut file, mut excerpts) = (BufReader::new(File::open(path)?), BTreeMap::new());
    file.seek(SeekFrom::Start(*position))?;
    loop {
        let mut line = Vec::new();
        file.read_until(b'\n', &mut line)?;
        if let Some((resource, excerpt)) = match_line(&String::from_utf8_lossy(&line), patterns) {
            excerpts.entry(resource).or_insert(excerpt);
        }
        if !line.ends_with(b"\n") {
            return Ok(excerpts);
        }
        *position += line.len() as u64;
    }
}

fn events(
    node: NodeName,
    excerpts: BTreeMap<Resource, String>,
) -> impl Iterator<Item = ShortageValue> {
    excerpts.into_iter().map(move |(of, told_by)| ShortageValue {
        node: node.to_string(),
        of,
        told_by,
    })
}

/// Returns the number of OOM kills since boot.
fn oom_kills() -> Option<u64> {
    let counters = fs::read_to_string("/proc/vmstat").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.trim().parse().ok())
}

impl Cluster {
    /// Records whether the node's last process was killed externally. The backend loses that
    /// information at the next start.
    pub(crate) async fn note_killed_by_others(&self, node: NodeName) {
        if let Ok(true) = self.backend().was_killed_by_others(node).await {
            let victims = oom_kills().map_or(String::new(), |killed| {
                format!("; the OOM killer has killed {killed} processes since boot")
            });
            self.killed_by_others().insert(node, format!("killed by an external SIGKILL{victims}"));
        }
    }

    /// Returns the shortages that were logged since the last call, and excludes them from
    /// [`Self::shortages`].
    #[doc(hidden)]
    pub fn take_logged_shortages(&self) -> Vec<ShortageValue> {
        let patterns = self.system().log_patterns();
        let mut positions = self.shortages_from.lock().unwrap_or_else(PoisonError::into_inner);
        let found = self.nodes().iter().flat_map(|node| {
            let position = positions.entry(node.name).or_default();
            events(node.name, scan(&node.stdout_log(), position, &patterns).unwrap_or_default())
        });
        found.collect()
    }

    /// Returns the resource exhaustion that the nodes have encountered so far.
    pub async fn shortages(&self) -> Vec<ShortageValue> {
        let patterns = self.system().log_patterns();
        let starts = self.shortages_from.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut found = Vec::new();
        for node in self.nodes() {
            self.note_killed_by_others(node.name).await;
            let killed = self.killed_by_others().get(&node.name).cloned();
            let mut from = starts.get(&node.name).copied().unwrap_or(0);
            // Treat an unreadable log as empty: a node that was never started has none.
            let mut excerpts = scan(&node.stdout_log(), &mut from, &patterns).unwrap_or_default();
            if let Some(killed) = killed {
                excerpts.entry(Resource::Memory).or_insert(killed);
            }
            found.extend(events(node.name, excerpts));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_log_line_is_reported_per_resource() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("stdout.log");
        let lines = [
            "INFO java -XX:+ExitOnOutOfMemoryError",
            "java.lang.OutOfMemoryError: Java heap space",
            "java.io.IOException: Too many open files",
            "ERROR broker::fatal: fatal error reason=\"t-0: Too many open files (os error 24)\"",
            "java.lang.OutOfMemoryError: unable to create native thread: possibly out of memory",
        ];
        fs::write(&log, lines.join("\n")).unwrap();
        let excerpts = scan_log_for_exhaustion(&log).unwrap();
        let threads = "java.lang.OutOfMemoryError: unable to create native thread";
        let expected = [(Resource::OpenFiles, lines[2]), (Resource::Threads, threads)];
        assert_eq!(excerpts, expected.map(|(of, line)| (of, line.to_owned())).into());
    }

    #[test]
    fn scan_resumes_after_the_last_complete_line() {
        let (log, mut position) = (tempfile::NamedTempFile::new().unwrap(), 0);
        for (end, expected) in [("", Resource::DiskSpace), (" files\n", Resource::OpenFiles)] {
            fs::write(&log, format!("No space left on device\nToo many open{end}")).unwrap();
            let found = scan(log.path(), &mut position, &log_patterns::all()).unwrap();
            assert_eq!(found.into_keys().collect::<Vec<_>>(), [expected]);
        }
    }
}
