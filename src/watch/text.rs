//! Formats the status for terminals and logs.

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::time::Duration;

use chrono::{DateTime, Utc};
use history::Key;
use report::plain_text::sanitized;

use super::changes::names;
use super::status::{Outage, Partition, Status};

/// Maximum number of partitions in the live panel, which must fit on the screen.
const PANEL_ROWS: usize = 16;
/// Maximum number of outages in the terminal report.
const REPORT_OUTAGES: usize = 40;

pub(super) fn seconds(ns: u64) -> String {
    format!("{:.2} s", ns as f64 / 1e9)
}

/// Converts a time of the history to UTC, as broker logs show it.
pub(super) fn clock(started_at: DateTime<Utc>, ns: u64) -> String {
    (started_at + Duration::from_nanos(ns)).format("%m-%d %H:%M:%S%.3f").to_string()
}

/// Returns the partition's index. A watch has only one topic.
pub(super) fn index(key: &Key) -> i32 {
    key.split().map_or(-1, |(_, index)| index)
}

/// Formats the share of the time without an outage. Rounds down, so only no outage gives 100%.
pub(super) fn uptime(status: &Status, partition: &Partition) -> String {
    let share = 1.0 - partition.unavailable_ns as f64 / status.duration_ns.max(1) as f64;
    format!("{:.2}%", (share * 1e4).floor() / 100.0)
}

pub(super) fn by_index(status: &Status) -> Vec<(&Key, &Partition)> {
    let mut partitions: Vec<_> = status.partitions.iter().collect();
    partitions.sort_by_key(|(key, _)| index(key));
    partitions
}

/// Returns the `count` longest outages in time order.
pub(super) fn longest_outages(status: &Status, count: usize) -> Vec<&Outage> {
    let mut outages: Vec<_> = status.outages.iter().take(count).collect();
    outages.sort_by_key(|outage| outage.start_ns);
    outages
}

pub(super) fn remarks(outage: &Outage) -> String {
    let remarks = [outage.ongoing.then_some("ongoing"), outage.last_error.as_deref()];
    sanitized(&remarks.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

pub(super) fn summary(status: &Status) -> String {
    let partitions = status.partitions.len();
    format!(
        "{} of {partitions} partitions available, {} under-replicated; {} acknowledged, {} consumed",
        partitions - status.unavailable().count(),
        status.metadata.under_replicated(),
        status.total(|it| it.sends.ok),
        status.total(|it| it.consumed),
    )
}

pub(super) fn panel(status: &Status) -> String {
    let mut rows = by_index(status);
    let hidden = rows.len().saturating_sub(PANEL_ROWS);
    let mut footer = format!(
        "watching for {}; press Ctrl-C for the verdict",
        humantime::format_duration(Duration::from_secs(status.duration_ns / 1_000_000_000))
    );
    if hidden > 0 {
        rows.sort_by_key(|(_, it)| Reverse((it.down_for_ns, it.unavailable_ns)));
        rows.truncate(PANEL_ROWS);
        let _ = write!(footer, " ({hidden} partitions not shown)");
    }
    format!("\n{}\n{}{footer}", summary(status), table(status, &rows))
}

fn table(status: &Status, rows: &[(&Key, &Partition)]) -> String {
    let mut text =
        "  partition state leader ISR         outages  downtime longest stall available\n"
            .to_owned();
    for (key, partition) in rows {
        let view = status.metadata.partitions.get(*key).cloned().unwrap_or_default();
        let _ = writeln!(
            text,
            "  {:>9} {:<5} {:<6} {:<14} {:>4} {:>9} {:>13} {:>9}",
            index(key),
            if partition.down_for_ns.is_some() { "DOWN" } else { "up" },
            names(&view.leader),
            names(&view.isr),
            partition.outages,
            seconds(partition.unavailable_ns),
            seconds(partition.longest_gap_ns),
            uptime(status, partition),
        );
    }
    text
}

/// Formats the totals of the whole watch in one sentence.
pub(super) fn totals(status: &Status) -> String {
    format!(
        "in {}: {} outages of at least {}, {} leader changes, {} ISR changes",
        seconds(status.duration_ns),
        status.total(|it| it.outages),
        seconds(status.min_outage_ns),
        status.total(|it| it.leader_changes),
        status.total(|it| it.isr_changes),
    )
}

pub(super) fn report(status: &Status, started_at: DateTime<Utc>) -> String {
    let mut text = format!("\n  {}\n\n{}", totals(status), table(status, &by_index(status)));
    if !status.outages.is_empty() {
        text.push_str("\n  outage from (UTC)  partition  duration  leader before\n");
    }
    for outage in longest_outages(status, REPORT_OUTAGES) {
        let line = format!(
            "  {} {:>9} {:>9}  {:<6} {}",
            clock(started_at, outage.start_ns),
            index(&outage.partition),
            seconds(outage.duration_ns),
            names(&outage.leader),
            remarks(outage),
        );
        let _ = writeln!(text, "{}", line.trim_end());
    }
    if status.outages.len() > REPORT_OUTAGES {
        text.push_str("  availability.html lists shorter outages\n");
    }
    text
}
