//! Counts the episodes that met a working application. An episode is a period in which some fault
//! is active. A fault cannot make an idle application lose a record, so it tests nothing.

use history::History;

use crate::measure::risky_states::shows_work;

/// Returns the number of episodes, and the number of those by whose end the application had had an
/// output since the previous one.
pub(crate) fn incidents(history: &History) -> (u64, u64) {
    let mut ends: Vec<u64> = Vec::new();
    for fault in history.all_faults().attempts.iter().filter(|fault| fault.is_verified()) {
        match ends.last_mut().filter(|end| fault.requested.index < **end) {
            Some(end) => *end = fault.end().index.max(*end),
            None => ends.push(fault.end().index),
        }
    }
    let outputs = history.application.iter().filter(|event| shows_work(&event.value));
    let following = outputs.map(|event| ends.partition_point(|end| *end < event.index));
    let mut met: Vec<usize> = following.filter(|incident| *incident < ends.len()).collect();
    met.dedup();
    (ends.len() as u64, met.len() as u64)
}
