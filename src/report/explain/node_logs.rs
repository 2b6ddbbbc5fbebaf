//! Searches a run's node logs for a partition. The `import` crate parses the lines.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;

use import::lines_about;

use super::Moment;

/// Returns the lines about partition `key` in all node logs under `dir`. `begun_ns` is the run's
/// start in Unix nanoseconds.
pub(super) fn about(dir: &Path, key: &str, begun_ns: i64) -> Vec<Moment> {
    let mut found = Vec::new();
    for node in fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = node.file_name().to_string_lossy().into_owned();
        for file in fs::read_dir(node.path().join("logs")).into_iter().flatten().flatten() {
            let place = format!("{name}/logs/{}", file.file_name().to_string_lossy());
            let Ok(log) = File::open(file.path()) else { continue };
            found.extend(lines_about(&mut BufReader::new(log), key).into_iter().map(|line| {
                Moment {
                    time_ns: line.time_ns - begun_ns,
                    place: format!("{place}:{}", line.line),
                    who: name.clone(),
                    what: line.text,
                }
            }));
        }
    }
    found
}
