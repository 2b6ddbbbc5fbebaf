//! Records the ids that the instances of a source print.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::PoisonError;

use cluster::INCOMPLETE_LINE;
use cluster::NodeName;
use history::application::ApplicationValue;

use super::{Application, MAX_EVENT_IDS};

/// The position after the last complete line of each instance's standard output.
pub(super) type Printed = BTreeMap<NodeName, u64>;

impl Application {
    pub(super) fn sample_printed(&self) {
        let Some(rule) = &self.spec.printed else { return };
        let mut positions = self.printed.lock().unwrap_or_else(PoisonError::into_inner);
        for node in self.instances() {
            // After an error, the next sample reads from the same position.
            let text = new_lines(&node.stdout_log(), positions.entry(node.name).or_default());
            let text = text.unwrap_or_default();
            let lines = text.lines().filter(|line| !line.ends_with(INCOMPLETE_LINE.trim()));
            let ids: Vec<String> = lines.flat_map(|line| rule.ids_in(line)).collect();
            for chunk in ids.chunks(MAX_EVENT_IDS) {
                let (instance, ids) = (node.name.to_string(), chunk.to_vec());
                self.record(ApplicationValue::Reported { instance, ids });
            }
            for id in &ids {
                self.tally().expect(id);
            }
        }
    }
}

/// Returns the complete lines from `position` on, and advances it past them.
fn new_lines(path: &Path, position: &mut u64) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(*position))?;
    file.read_to_end(&mut bytes)?;
    let length = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
    *position += length as u64;
    Ok(String::from_utf8_lossy(&bytes[..length]).into_owned())
}
