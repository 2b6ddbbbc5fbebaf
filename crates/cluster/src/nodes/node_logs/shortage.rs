//! Detects exhaustion of host resources: file descriptors, memory, disk space and threads.
//!
//! Concurrent runs can hit any of these limits, and the resulting failures are not bugs in the
//! cluster. The evidence comes from node logs and from externally killed processes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use history::{LogMeaning, LogPattern, Resource, ShortageValue};

use crate::nodes::node::NodeName;
use crate::nodes::node_logs::log_patterns;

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

/// Adds the excerpt of `line` to `excerpts`, if it is the first to report its resource.
pub(super) fn note_exhaustion(
    line: &str,
    patterns: &[LogPattern],
    excerpts: &mut BTreeMap<Resource, String>,
) {
    if let Some((resource, excerpt)) = match_line(line, patterns) {
        excerpts.entry(resource).or_insert(excerpt);
    }
}

/// Scans a log for resource exhaustion. Returns the first matching excerpt for each resource.
pub fn scan_log_for_exhaustion(path: &Path) -> io::Result<BTreeMap<Resource, String>> {
    scan(path, &log_patterns::all())
}

pub(crate) fn scan(path: &Path, patterns: &[LogPattern]) -> io::Result<BTreeMap<Resource, String>> {
    let mut excerpts = BTreeMap::new();
    for line in BufReader::new(File::open(path)?).split(b'\n') {
        note_exhaustion(&String::from_utf8_lossy(&line?), patterns, &mut excerpts);
    }
    Ok(excerpts)
}

/// Converts a node's excerpts to events. An external `kill` counts as a lack of memory.
pub(crate) fn shortage_values(
    node: NodeName,
    mut excerpts: BTreeMap<Resource, String>,
    kill: Option<String>,
) -> Vec<ShortageValue> {
    if let Some(kill) = kill {
        excerpts.entry(Resource::Memory).or_insert(kill);
    }
    let value = |(of, told_by)| ShortageValue { node: node.to_string(), of, told_by };
    excerpts.into_iter().map(value).collect()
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
        std::fs::write(&log, lines.join("\n")).unwrap();
        let excerpts = scan_log_for_exhaustion(&log).unwrap();
        let threads = "java.lang.OutOfMemoryError: unable to create native thread";
        let expected = [(Resource::OpenFiles, lines[2]), (Resource::Threads, threads)];
        assert_eq!(excerpts, expected.map(|(of, line)| (of, line.to_owned())).into());
    }
}
