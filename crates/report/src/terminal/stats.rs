//! Formats the operations, faults and stalls of a run.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use checkers::{FaultWindow, Latency, Stats};
use cluster::NodeName;
use nemesis::display_name;

use crate::fault_context;
use crate::plain_text::sanitized;
use crate::table::{Format, Table};

/// The shortest stall of a partition that is counted.
const LONG_STALL_NS: u64 = 1_000_000_000;
/// A longer list would push the verdict off the screen.
const MAX_LISTED_FAULTS: usize = 12;

/// Formats every operation and fault. Unless `all` is set, many faults are grouped by kind, and the
/// stalled partitions are not listed.
pub(super) fn stats_report(stats: &Stats, all: bool) -> String {
    let mut text = operation_table(stats, |_| true);
    if !all && stats.fault_windows.len() > MAX_LISTED_FAULTS {
        text += &fault_table(&by_kind(&stats.fault_windows));
    } else if !stats.fault_windows.is_empty() {
        text.push_str("\n     from      to      ok  failed unknown  send p99  fault\n");
        text.extend(stats.fault_windows.iter().map(window_line));
    }
    text + &stalls(stats, all)
}

/// Formats the outcomes and latencies of the operations whose `f` is accepted by `is_shown`.
pub(super) fn operation_table(stats: &Stats, is_shown: fn(&str) -> bool) -> String {
    let mut text = String::new();
    for (f, function) in stats.by_f.iter().filter(|(f, _)| is_shown(f)) {
        let outcomes = &function.outcomes;
        let latency = function.latency.as_ref().map_or_default(quantiles);
        let (ok, fail, info) = (outcomes.ok, outcomes.fail, outcomes.info);
        let _ = writeln!(text, "  {f:<12} {ok:>9} {fail:>9} {info:>9}{latency}");
    }
    if text.is_empty() {
        return text;
    }
    format!("\n  operations          ok    failed   unknown       p50       p99       max\n{text}")
}

/// Formats the longest stall of the cluster and of a partition, which acknowledgements elsewhere
/// would hide, and the largest consumer lag.
pub(super) fn stalls(stats: &Stats, lists_partitions: bool) -> String {
    let mut text = String::new();
    if let Some(gap) = &stats.availability {
        let (length, start) = (duration(gap.longest_gap_ns), seconds(gap.start_ns));
        let _ = writeln!(text, "  longest stall of pending sends   {length} (from {start:.1} s)");
    }
    let all = &stats.partition_availability;
    let mut long: Vec<_> = all.iter().filter(|it| it.1.longest_gap_ns > LONG_STALL_NS).collect();
    long.sort_by_key(|(_, gap)| Reverse(gap.longest_gap_ns));
    if let Some((name, gap)) = stats.least_available().filter(|_| all.len() > 1) {
        let count = match long.len() {
            0 | 1 => String::new(),
            count => format!("; {count} of {} stalled for over 1 s", all.len()),
        };
        let _ = writeln!(
            text,
            "  longest stall of one partition   {} ({}, from {:.1} s){count}",
            duration(gap.longest_gap_ns),
            sanitized(name),
            seconds(gap.start_ns)
        );
    }
    if lists_partitions && long.len() > 1 {
        for (name, gap) in long {
            let (length, start) = (duration(gap.longest_gap_ns), seconds(gap.start_ns));
            let _ = writeln!(text, "    {:<30} {length} (from {start:.1} s)", sanitized(name));
        }
    }
    if let Some(lag) = &stats.realtime_lag {
        let (length, partition) = (duration(lag.max_ns), sanitized(&lag.key));
        let _ = writeln!(text, "  max consumer lag (time)          {length} ({partition})");
    }
    if text.is_empty() { text } else { format!("\n{text}") }
}

/// Groups the faults by name. Those on an application's instances are a kind of their own.
pub(super) fn by_kind(windows: &[FaultWindow]) -> BTreeMap<String, Vec<&FaultWindow>> {
    let is_instance =
        |word: &str| NodeName::try_from(word.to_owned()).is_ok_and(NodeName::is_instance);
    let mut kinds: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for window in windows {
        let target = window.target.as_deref().unwrap_or_default();
        let mut words = target.split(|letter: char| !letter.is_ascii_alphanumeric());
        let suffix = if words.any(is_instance) { " app" } else { "" };
        let name = sanitized(display_name(&window.fault));
        kinds.entry(format!("{name}{suffix}")).or_default().push(window);
    }
    kinds
}

/// Formats the outcomes of the operations that completed under each kind of fault.
pub(super) fn fault_table(faults: &BTreeMap<String, Vec<&FaultWindow>>) -> String {
    if faults.is_empty() {
        return String::new();
    }
    let numbers = ["ok", "failed", "unknown", "times", "worst send p99"];
    let mut table = Table::default().columns(["faults"]).numbers(numbers);
    for (kind, windows) in faults {
        let total =
            |count: fn(&FaultWindow) -> u64| windows.iter().map(|it| count(it)).sum::<u64>();
        let p99_ns = windows.iter().filter_map(|it| Some(it.latency.get("send")?.p99_ns)).max();
        table.row([
            kind.clone(),
            total(|it| it.outcomes.ok).to_string(),
            total(|it| it.outcomes.fail).to_string(),
            total(|it| it.outcomes.info).to_string(),
            windows.len().to_string(),
            p99_ns.map_or_default(millis),
        ]);
    }
    let mut text = String::from("\n");
    for line in table.lines(Format::Terminal) {
        let _ = writeln!(text, "  {line}");
    }
    text
}

/// Formats one fault. Its name comes last, because the list of its links can be long.
fn window_line(window: &FaultWindow) -> String {
    let until = format!("{:.1} s", seconds(window.end_ns));
    let until = if window.healed { until } else { "open".into() };
    let p99 = window.latency.get("send").map_or(String::new(), |latency| millis(latency.p99_ns));
    let outcomes = &window.outcomes;
    format!(
        "  {:>5.1} s {until:>7} {:>7} {:>7} {:>7} {p99:>9}  {}\n",
        seconds(window.start_ns),
        outcomes.ok,
        outcomes.fail,
        outcomes.info,
        sanitized(&fault_context::name(window))
    )
}

fn quantiles(latency: &Latency) -> String {
    let [p50, p99, max] = [latency.p50_ns, latency.p99_ns, latency.max_ns].map(millis);
    format!(" {p50:>9} {p99:>9} {max:>9}")
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// Formats a duration in milliseconds or seconds, depending on its size.
fn duration(ns: u64) -> String {
    if ns < 1_000_000_000 { millis(ns) } else { format!("{:.1} s", seconds(ns)) }
}

pub(super) fn millis(ns: u64) -> String {
    let ms = ns as f64 / 1e6;
    if ms < 10.0 { format!("{ms:.1} ms") } else { format!("{ms:.0} ms") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_faults_are_grouped_unless_all_are_requested() {
        let target = Some("lose answers Fetch from n1 to n2".to_owned());
        let window = FaultWindow { fault: "intercept".to_owned(), target, ..Default::default() };
        for (count, all, listed) in [(12, false, 12), (13, false, 0), (13, true, 13)] {
            let stats = Stats { fault_windows: vec![window.clone(); count], ..Stats::default() };
            let text = stats_report(&stats, all);
            assert_eq!(text.matches("  drop responses Fetch from n1 to n2").count(), listed);
            assert_eq!(text.contains("intercept"), listed == 0);
        }
    }
}
