//! Formats a verdict for the terminal.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use checkers::internal::diagnosis::anomaly_order::rank;
use checkers::internal::diagnosis::history_lines::by_line;
use checkers::{
    Anomaly, CheckerReport, Class, Example, FaultWindow, Latency, SHORTAGE, Stats, Validity,
    Verdict,
};
use nemesis::FaultKind;
use rig::internal::plan::text::drawn_text;
use rig::internal::run::store::{RunDir, TestFile, near};

use crate::explain::{Diagnosis, diagnose_run, diagnosis_report};
use crate::fault_context::time_with_fault;
use crate::plain_text::{sanitized, shell_path, wrapped};
use crate::verdict_summary::summary_rows;

/// Width of the column for a fault's name and target.
const FAULT_WIDTH: usize = 30;
/// Number of examples shown per anomaly; `verdict.json` has more.
const EXAMPLES_SHOWN: usize = 2;

/// Maximum number of reasons shown for one checker; `verdict.json` has all.
const MAX_REASONS: usize = 8;

/// Selects the examples to show for each anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown<'a> {
    /// The first few, followed by this command or flag for showing the rest.
    FirstOf(&'a str),
    /// All stored examples.
    All,
}

/// Formats the report of a stored run. Shows every example if `all` is set.
pub fn run_report(run: &RunDir, test: &TestFile, verdict: &Verdict, all: bool) -> String {
    let mut report = String::new();
    let plan = &test.plan;
    let cluster = &plan.cluster;
    let version = test.versions.get(cluster.system.name()).unwrap_or(&cluster.version);
    let system = match &cluster.existing {
        Some(existing) => {
            sanitized(&format!("{} ({})", cluster.label(), existing.security_protocol))
        }
        None => format!("{} {version} on {}", cluster.system, cluster.backend),
    };
    let _ = writeln!(
        report,
        "{system}, {} brokers{}, workload {}, seed {}",
        plan.cluster.brokers,
        match plan.cluster.controllers {
            0 => String::new(),
            count => format!(" + {count} controllers"),
        },
        plan.workload,
        plan.seed
    );
    if cluster.existing.is_some() {
        report
            .push_str("not observed: broker exits, logs and disks, and traffic between brokers\n");
    }
    if !plan.nemesis.left_out.is_empty() {
        let _ = writeln!(report, "{}", skipped_faults(&plan.nemesis.left_out));
    }
    report.push_str(&drawn_text(&plan.drawn));
    let path = near(run.path());
    let argument = shell_path(&path);
    let show_all = format!("highwater show {argument} --all");
    let shown = if all { Shown::All } else { Shown::FirstOf(&show_all) };
    report.push_str(&verdict_report(verdict, &diagnose_run(run, verdict), shown));
    let _ = writeln!(report, "\nfiles    {}", path.display());
    if run.path().join("report.html").exists() {
        let _ = writeln!(report, "report   {}/report.html", path.display());
    }
    if verdict.valid == Validity::False {
        let _ = writeln!(report, "explain  highwater explain {argument}");
    }
    let _ = writeln!(report, "recheck  highwater check {argument}");
    report
}

/// Formats the unavailable faults on one line, grouped by reason.
fn skipped_faults(faults: &BTreeMap<FaultKind, String>) -> String {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (fault, reason) in faults {
        by_reason.entry(reason).or_default().push(fault.spec().name);
    }
    let groups = by_reason
        .iter()
        .map(|(reason, names)| format!("{} ({})", names.join(", "), reason.trim_end_matches('.')));
    format!("skipped faults: {}", groups.collect::<Vec<_>>().join("; "))
}

/// Formats a verdict without run metadata, as needed for a standalone history.
pub fn verdict_report(verdict: &Verdict, diagnoses: &[Diagnosis], shown: Shown) -> String {
    let mut text = format!("\n{}\n", headline(verdict));
    let open = verdict.checkers.iter().filter(|(_, result)| result.valid != Validity::True);
    let (first, rest): (Vec<_>, Vec<_>) = open.partition(|(name, _)| *name == SHORTAGE);
    let reasons = |checkers: Vec<(&String, &CheckerReport)>| -> String {
        let section = |(name, result): (&String, &CheckerReport)| {
            let paragraph =
                |reason: &String| wrapped(&format!("{name}: {}", by_line(reason)), 2) + "\n";
            let max = if shown == Shown::All { usize::MAX } else { MAX_REASONS };
            let mut lines: String = result.reasons.iter().take(max).map(paragraph).collect();
            if let (Shown::FirstOf(rest), more @ 1..) =
                (shown, result.reasons.len().saturating_sub(max))
            {
                let _ = writeln!(lines, "  {name}: {more} more: {rest}");
            }
            lines
        };
        checkers.into_iter().map(section).collect()
    };
    text.push_str(&reasons(first));
    text.push_str(&diagnosis_report(diagnoses, shown == Shown::All));
    text.push('\n');
    for (label, row) in summary_rows(verdict) {
        let _ = writeln!(text, "  {label:<12} {row}");
    }
    let mut anomalies: Vec<_> = verdict.anomalies.iter().collect();
    anomalies.sort_by_key(|(name, anomaly)| rank(name, anomaly));
    let is_consequence = |name: &String| {
        diagnoses.iter().any(|it| it.consequences.contains_key(name))
            && diagnoses.iter().all(|it| it.anomaly != *name)
    };
    anomalies.retain(|(name, _)| shown == Shown::All || !is_consequence(name));
    for (name, anomaly) in anomalies {
        text.push_str(&anomaly_report(name, anomaly, &verdict.stats.fault_windows, shown));
    }
    let rest = reasons(rest);
    if !rest.is_empty() {
        let _ = write!(text, "\n{rest}");
    }
    text.push_str(&warnings(verdict));
    if verdict.stats.operations > 0 || !verdict.stats.fault_windows.is_empty() {
        text.push_str(&stats_report(&verdict.stats));
    }
    text
}

/// Formats the headline with a colored verdict. Printing strips the color if it is unsupported.
pub fn headline(verdict: &Verdict) -> String {
    let (colour, label) = match verdict.valid {
        Validity::True => (32, "VALID"),
        Validity::False => (31, "INVALID"),
        Validity::Unknown => (33, "UNKNOWN"),
    };
    format!("\x1b[1;{colour}m{label}\x1b[0m: {}", verdict.headline())
}

/// Formats the verdict's warnings, one paragraph each.
pub fn warnings(verdict: &Verdict) -> String {
    let warnings = verdict.stats.warnings.iter();
    warnings.map(|warning| wrapped(&format!("warning: {}", by_line(warning)), 2) + "\n").collect()
}

fn anomaly_report(name: &str, anomaly: &Anomaly, faults: &[FaultWindow], shown: Shown) -> String {
    let class = anomaly.class.unwrap_or_else(|| Class::of(name));
    let label = match anomaly.valid {
        Validity::True => "allowed",
        Validity::False => class.name(),
        Validity::Unknown => "inconclusive",
    };
    let mut text = format!("\n  {name} x {} ({label})\n", anomaly.count);
    // By default, show only the count of an allowed anomaly.
    let limit = match shown {
        Shown::All => anomaly.examples.len(),
        Shown::FirstOf(_) if anomaly.valid == Validity::True => 0,
        Shown::FirstOf(_) => EXAMPLES_SHOWN,
    };
    for example in anomaly.examples.iter().take(limit) {
        let _ = writeln!(text, "{}", wrapped(&example_line(example, faults), 4));
    }
    if let Shown::FirstOf(rest) = shown
        && limit > 0
        && anomaly.examples.len() > limit
    {
        let _ = writeln!(text, "    {} more: {rest}", anomaly.examples.len() - limit);
    }
    text
}

fn example_line(example: &Example, faults: &[FaultWindow]) -> String {
    let text = by_line(&example.text);
    let lines: Vec<String> = example.ops.iter().map(|index| (index + 1).to_string()).collect();
    let when = example.time_ns.map(|time_ns| time_with_fault(time_ns, faults));
    let is_mentioned = |line: &String| text.contains(&format!("line {line}"));
    let lines = (example.sources.is_empty() && !lines.iter().all(is_mentioned))
        .then(|| format!("history lines {}", lines.join(", ")));
    let sources = example.sources.iter().filter(|source| !text.contains(*source)).cloned();
    let more: Vec<String> = when.into_iter().chain(lines).chain(sources).collect();
    if more.is_empty() { text } else { format!("{text} [{}]", more.join("; ")) }
}

fn stats_report(stats: &Stats) -> String {
    let mut text = String::from(
        "\n  operations          ok      fail      info       p50       p99       max\n",
    );
    for (f, function) in &stats.by_f {
        let outcomes = &function.outcomes;
        let _ =
            write!(text, "  {f:<12} {:>9} {:>9} {:>9}", outcomes.ok, outcomes.fail, outcomes.info);
        let _ = match &function.latency {
            Some(latency) => writeln!(text, " {}", quantiles(latency)),
            None => writeln!(text),
        };
    }
    if !stats.fault_windows.is_empty() {
        let _ = writeln!(
            text,
            "\n  {:<30} {:>7} {:>7} {:>6} {:>5} {:>6} {:>9}",
            "faults", "from", "to", "ok", "fail", "info", "send p99"
        );
        for window in &stats.fault_windows {
            text.push_str(&window_line(window));
        }
    }
    if let Some(gap) = &stats.availability {
        let _ = writeln!(
            text,
            "\n  longest stall of pending sends   {} (from {:.1} s)",
            duration(gap.longest_gap_ns),
            seconds(gap.start_ns)
        );
    }
    text.push_str(&partition_stalls(stats));
    if let Some(lag) = &stats.realtime_lag {
        let _ = writeln!(
            text,
            "  max consumer lag (time)          {} ({})",
            duration(lag.max_ns),
            sanitized(&lag.key)
        );
    }
    text
}

/// Formats the longest stalls of single partitions, which acknowledgements elsewhere would hide.
fn partition_stalls(stats: &Stats) -> String {
    const LONG_NS: u64 = 1_000_000_000;
    const MAX_LISTED: usize = 8;
    let all = &stats.partition_availability;
    let Some((name, gap)) = stats.least_available().filter(|_| all.len() > 1) else {
        return String::new();
    };
    let mut text = format!(
        "  longest stall of one partition   {} ({}, from {:.1} s)\n",
        duration(gap.longest_gap_ns),
        sanitized(name),
        seconds(gap.start_ns)
    );
    let mut long: Vec<_> = all.iter().filter(|(_, gap)| gap.longest_gap_ns > LONG_NS).collect();
    long.sort_by_key(|(_, gap)| std::cmp::Reverse(gap.longest_gap_ns));
    if long.len() > 1 {
        let _ =
            writeln!(text, "  partitions stalled for over 1 s  {} of {}", long.len(), all.len());
        for (name, gap) in long.iter().take(MAX_LISTED) {
            let (length, start) = (duration(gap.longest_gap_ns), seconds(gap.start_ns));
            let _ = writeln!(text, "    {:<30} {length} (from {start:.1} s)", sanitized(name));
        }
        if long.len() > MAX_LISTED {
            let _ = writeln!(text, "    {} more with --format json", long.len() - MAX_LISTED);
        }
    }
    text
}

fn window_line(window: &FaultWindow) -> String {
    let mut name = match &window.target {
        Some(target) => format!("{} {target}", window.fault),
        None => window.fault.clone(),
    };
    name = sanitized(&name);
    if name.chars().count() > FAULT_WIDTH {
        name = name.chars().take(FAULT_WIDTH - 1).chain(['…']).collect();
    }
    let until = format!("{:.1} s", seconds(window.end_ns));
    let until = if window.healed { until } else { "open".into() };
    let p99 = window.latency.get("send").map_or(String::new(), |latency| millis(latency.p99_ns));
    let outcomes = &window.outcomes;
    format!(
        "  {name:<FAULT_WIDTH$} {:>5.1} s {until:>7} {:>6} {:>5} {:>6} {p99:>9}\n",
        seconds(window.start_ns),
        outcomes.ok,
        outcomes.fail,
        outcomes.info
    )
}

fn quantiles(latency: &Latency) -> String {
    let [p50, p99, max] = [latency.p50_ns, latency.p99_ns, latency.max_ns].map(millis);
    format!("{p50:>9} {p99:>9} {max:>9}")
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// Formats a duration in milliseconds or seconds, depending on its size.
fn duration(ns: u64) -> String {
    if ns < 1_000_000_000 { millis(ns) } else { format!("{:.1} s", seconds(ns)) }
}

fn millis(ns: u64) -> String {
    let ms = ns as f64 / 1e6;
    if ms < 10.0 { format!("{ms:.1} ms") } else { format!("{ms:.0} ms") }
}
