//! Detects a `--since`, `--until` or `--offsets` window that selects nothing. Such a window is
//! usually mistyped, and would hide every loss.

use super::row::{RowKind, Rows};
use crate::options::Options;

/// Returns a reason for an unknown verdict for each window without an acknowledged send.
pub(super) fn empty_windows(rows: &Rows, options: &Options) -> Vec<String> {
    let acknowledged = || rows.records.iter().filter(|row| row.kind == RowKind::Acknowledged);
    let mut reasons = Vec::new();
    let times = options.since_ns.unwrap_or(i64::MIN)..=options.until_ns.unwrap_or(i64::MAX);
    if options.since_ns.or(options.until_ns).is_some()
        && !acknowledged().any(|row| row.is_timed() && times.contains(&row.time_ns))
    {
        reasons.push(
            "--since and --until select no acknowledged send; give the date and time zone as in \
             the logs"
                .to_owned(),
        );
    }
    for range in &options.offsets {
        let partition = range.partition.split();
        if !acknowledged().any(|row| {
            range.offsets.contains(&row.offset)
                && partition == Some((rows.topics.get(row.topic), row.partition))
        }) {
            reasons.push(format!("--offsets selects no acknowledged send of {}", range.partition));
        }
    }
    reasons
}
