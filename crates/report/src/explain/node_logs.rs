//! Searches a run's node logs for a partition. The `import` crate parses the lines.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;

use import::{LogLine, lines_about};

/// The lines of one log file that concern a partition.
pub(super) struct Matches {
    pub(super) node: String,
    /// The path relative to the run directory.
    pub(super) file: String,
    pub(super) lines: Vec<LogLine>,
}

pub(super) fn search(run_dir: &Path, partition: &str) -> Vec<Matches> {
    let mut found = Vec::new();
    for node_dir in fs::read_dir(run_dir).into_iter().flatten().flatten() {
        let node = node_dir.file_name().to_string_lossy().into_owned();
        for entry in fs::read_dir(node_dir.path().join("logs")).into_iter().flatten().flatten() {
            let Ok(log) = File::open(entry.path()) else { continue };
            found.push(Matches {
                node: node.clone(),
                file: format!("{node}/logs/{}", entry.file_name().to_string_lossy()),
                lines: lines_about(&mut BufReader::new(log), partition),
            });
        }
    }
    found
}
