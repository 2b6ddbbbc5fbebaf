//! Selects the lines of a node's log that a maintainer needs.

use std::collections::{BTreeMap, BTreeSet};

const MAX_PARTITION_LINES: usize = 200;
const MAX_ERRORS: usize = 10;
const MAX_TRACE_LINES: usize = 40;
const ERROR_MARKERS: [&str; 3] = [" ERROR ", " FATAL ", "panicked at"];

/// Returns the `cited` messages, the last errors and the last messages `about_partition`, each with
/// its stack trace. Line numbers start at 1.
pub(super) fn excerpt<'a>(
    log: &'a str,
    cited: &BTreeSet<u64>,
    about_partition: &BTreeSet<u64>,
) -> BTreeMap<u64, &'a str> {
    let lines: Vec<(u64, &str)> = (1..).zip(log.lines()).collect();
    let errors = lines.iter().filter(|(_, line)| ERROR_MARKERS.iter().any(|it| line.contains(it)));
    let errors = errors.rev().take(MAX_ERRORS).map(|(number, _)| number);
    let messages =
        about_partition.iter().rev().take(MAX_PARTITION_LINES).chain(cited).chain(errors);
    let mut selected = BTreeMap::new();
    for number in messages {
        let mut rest = lines[lines.partition_point(|(other, _)| other < number)..].iter().copied();
        selected.extend(rest.next());
        selected.extend(rest.take_while(|(_, line)| is_trace(line)).take(MAX_TRACE_LINES));
    }
    selected
}

/// Returns false for a new message, which starts with its time, and for a config dump.
fn is_trace(line: &str) -> bool {
    let is_message = line.starts_with(|first: char| first == '[' || first.is_ascii_digit());
    !(is_message || line.is_empty() || line.starts_with('\t') && line.contains(" = "))
}
