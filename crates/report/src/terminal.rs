//! Formats a verdict for the terminal.

mod brief;
mod invalid;
mod rows;
mod stats;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use checkers::{Anomaly, CheckerReport, Example, LaneSignature, Validity};
use checkers::{HOST_CHECKERS, RIG, Verdict, counted};
use diagnosis::anomaly_order::rank;
use history::OMITTED_PREFIX;
use nemesis::FaultKind;
use rig::plan::text::drawn_text;
use rig::store::{RunDir, TestFile, near};

use self::brief::brief_report;
use self::invalid::invalid_summary;
use self::rows::{Named, coverage_rows};
use self::stats::stats_report;
use crate::Notices;
use crate::explain::{Diagnosis, diagnose_run, diagnosis_report};
use crate::fault_context::time_with_fault;
use crate::permissions::{example_text, occurrences};
use crate::plain_text::{sanitized, shell_path, wrapped, wrapped_with_log};
use crate::verdict_summary::summary_rows;

/// Maximum length of the report of a valid verdict, unless all details are requested.
const MAX_VALID_LINES: usize = 30;
/// The length beyond which the report of an invalid run is replaced by a summary.
const MAX_INVALID_LINES: usize = 40;
/// Number of examples shown per anomaly; `verdict.json` has more.
const EXAMPLES_SHOWN: usize = 2;

/// Maximum number of reasons shown for one checker; `verdict.json` has all.
const MAX_REASONS: usize = 8;

/// Selects how much of a verdict to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown<'a> {
    /// A summary of a valid verdict, or else the first examples of each anomaly. The value is the
    /// command or flag that shows the rest.
    FirstOf(&'a str),
    /// All stored examples, faults and stalled partitions.
    All,
}

/// Formats the report of a stored run, with every detail if `all` is set.
pub fn run_report(
    run: &RunDir,
    test: &TestFile,
    verdict: &Verdict,
    notices: &Notices,
    all: bool,
) -> String {
    let path = near(run.path());
    let argument = shell_path(&path);
    let show_all = format!("highwater show {argument} --all");
    let footer = |is_brief: bool| {
        let mut footer = format!("\nfiles    {}\n", path.display());
        if run.path().join("report.html").exists() {
            let _ = writeln!(footer, "report   {}/report.html", path.display());
        }
        if verdict.valid == Validity::False {
            let _ = writeln!(footer, "explain  highwater explain {argument}");
        }
        if is_brief {
            let _ = writeln!(footer, "details  {show_all}");
        }
        let _ = writeln!(footer, "recheck  highwater check {argument}");
        footer
    };
    if !all && verdict.valid == Validity::True {
        let (header, footer) = (run_header(test, verdict, true, all), footer(true));
        let body = valid_report(verdict, header.lines().count() + footer.lines().count());
        return header + &body + &footer;
    }
    let diagnoses = diagnose_run(run, verdict);
    let shown = if all { Shown::All } else { Shown::FirstOf(&show_all) };
    let body = verdict_report(verdict, &diagnoses, notices, shown);
    let report = run_header(test, verdict, false, all) + &body + &footer(false);
    if all || verdict.valid != Validity::False || report.lines().count() <= MAX_INVALID_LINES {
        return report;
    }
    run_header(test, verdict, true, all)
        + &invalid_summary(verdict, &diagnoses, notices)
        + &footer(true)
}

/// Describes what was tested.
fn run_header(test: &TestFile, verdict: &Verdict, is_brief: bool, all: bool) -> String {
    let mut report = String::new();
    let plan = &test.plan;
    let cluster = &plan.cluster;
    let version = test.versions.get(cluster.system.name()).unwrap_or(&cluster.version);
    // A fork usually has the version of the release.
    let own = cluster.build.path().map_or_default(|path| format!(" from {}", path.display()));
    let system = sanitized(&match &cluster.existing {
        Some(existing) => format!("{} ({})", cluster.label(), existing.security_protocol),
        None => format!("{} {version}{own} on {}", cluster.system, cluster.backend),
    });
    let mut workloads: Vec<_> = plan.workload.names().collect();
    workloads.retain(|name| !verdict.checks.contains_key(&[OMITTED_PREFIX, name].concat()));
    let _ = writeln!(
        report,
        "{system}, {}{}, workload {}, seed {}",
        counted(plan.cluster.brokers.into(), "broker"),
        match plan.cluster.controllers {
            0 => String::new(),
            1 => " + 1 controller".to_owned(),
            count => format!(" + {count} controllers"),
        },
        workloads.join(","),
        plan.seed
    );
    if let Some(app) = &cluster.app {
        let _ = writeln!(report, "application {}", sanitized(&near(&app.file).to_string_lossy()));
    }
    if cluster.existing.as_ref().is_some_and(|it| !it.pods.is_empty() || it.project.is_some()) {
        let exits = if verdict.checks.contains_key("node-crash") { "exits and " } else { "" };
        let _ = writeln!(report, "not observed: broker {exits}disks, and traffic between brokers");
    } else if cluster.existing.is_some() {
        report
            .push_str("not observed: broker exits, logs and disks, and traffic between brokers\n");
    }
    let files = plan.config_files.iter().map(|it| if all { it.details() } else { it.summary() });
    for text in files.chain(plan.config_file_caveats()) {
        report.extend(text.lines().map(|line| sanitized(line) + "\n"));
    }
    if !plan.nemesis.left_out.is_empty() {
        let _ = writeln!(report, "{}", skipped_faults(&plan.nemesis.left_out));
    }
    if !is_brief {
        report.push_str(&drawn_text(&plan.drawn));
    } else if !plan.drawn.is_empty() {
        let _ = writeln!(report, "randomized options: {}", plan.drawn.len());
    }
    report
}

/// Summarizes a valid verdict in the lines that `other_lines` leave.
fn valid_report(verdict: &Verdict, other_lines: usize) -> String {
    let top = format!("\n{}\n\n", headline(verdict));
    let max_lines = MAX_VALID_LINES.saturating_sub(other_lines + top.lines().count());
    top + &brief_report(verdict, max_lines)
}

/// Formats the unavailable faults on one line, grouped by reason.
fn skipped_faults(faults: &BTreeMap<FaultKind, String>) -> String {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (fault, reason) in faults {
        by_reason.entry(reason).or_default().push(fault.to_string());
    }
    let groups = by_reason
        .iter()
        .map(|(reason, names)| format!("{} ({})", names.join(", "), reason.trim_end_matches('.')));
    format!("skipped faults: {}", groups.collect::<Vec<_>>().join("; "))
}

/// Formats a verdict without run metadata, as needed for a standalone history.
pub fn verdict_report(
    verdict: &Verdict,
    diagnoses: &[Diagnosis],
    notices: &Notices,
    shown: Shown,
) -> String {
    // Imported broker logs can have findings although the clients' records are valid.
    if let (Shown::FirstOf(rest), Validity::True, []) = (shown, verdict.valid, diagnoses) {
        return format!("{}\n  more details: {rest}\n", valid_report(verdict, 2));
    }
    let mut text = format!("\n{}\n{}", headline(verdict), notice_lines(notices));
    let open = verdict.checkers.iter().filter(|(_, result)| result.valid != Validity::True);
    let (first, rest): (Vec<_>, Vec<_>) =
        open.partition(|(name, _)| HOST_CHECKERS.contains(&name.as_str()));
    let has_rig_failed = first.iter().any(|(name, _)| *name == RIG);
    let reasons = |checkers: Vec<(&String, &CheckerReport)>| -> String {
        let section = |(name, result): (&String, &CheckerReport)| {
            let paragraph = |reason: &checkers::Sentence| {
                wrapped(&format!("{name}: {}", reason.with_lines()), 2) + "\n"
            };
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
    // A warning such as a truncated file can be the reason for all the missing evidence below.
    let (early, late) = match verdict.valid {
        Validity::Unknown => (warnings(verdict), String::new()),
        _ => (String::new(), warnings(verdict)),
    };
    // The headline names a problem of the host, so its remedy comes before any warning.
    text.push_str(&reasons(first));
    text.push_str(&early);
    text.push_str(&diagnosis_report(diagnoses, shown == Shown::All));
    text.push('\n');
    for (label, row) in summary_rows(verdict) {
        let _ = writeln!(text, "  {label:<12} {row}");
    }
    text += &coverage_rows(verdict, if shown == Shown::All { Named::All } else { Named::Fewer });
    let mut anomalies: Vec<_> = verdict.anomalies.iter().collect();
    anomalies.sort_by_key(|(name, anomaly)| rank(name, anomaly));
    let is_consequence = |name: &String| {
        diagnoses.iter().any(|it| it.consequences.contains_key(name))
            && diagnoses.iter().all(|it| it.anomaly != *name)
    };
    anomalies.retain(|(name, _)| shown == Shown::All || !is_consequence(name));
    for (name, anomaly) in anomalies {
        text.push_str(&anomaly_report(name, anomaly, verdict, shown));
    }
    // After a failure of the rig, the other checkers only lack the final reads.
    let rest = if has_rig_failed && shown != Shown::All { String::new() } else { reasons(rest) };
    if !rest.is_empty() {
        let _ = write!(text, "\n{rest}");
    }
    text.push_str(&late);
    if verdict.stats.operations > 0 || !verdict.stats.fault_windows.is_empty() {
        text.push_str(&stats_report(&verdict.stats, shown == Shown::All));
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

/// Formats the lines that follow the headline. The command is never wrapped, so that it can be copied.
pub fn notice_lines(Notices { known_issues, not_known, next }: &Notices) -> String {
    let known = known_issues.iter().map(|it| format!("known issue: {it}"));
    let sentences = known.chain(not_known.iter().map(|it| format!("not known: {it}")));
    let lines = sentences.map(|it| wrapped(&it, 2));
    lines.chain(next.iter().map(|it| format!("  next: {it}"))).map(|it| it + "\n").collect()
}

/// Formats the verdict's warnings, one paragraph each.
pub fn warnings(verdict: &Verdict) -> String {
    let warnings = verdict.warnings_with_lines().into_iter();
    warnings.map(|warning| wrapped(&format!("warning: {warning}"), 2) + "\n").collect()
}

fn anomaly_report(name: &str, anomaly: &Anomaly, verdict: &Verdict, shown: Shown) -> String {
    let label = match anomaly.valid {
        Validity::True => "allowed",
        Validity::False => anomaly.class.name(),
        Validity::Unknown => "inconclusive",
    };
    let count = occurrences(name, anomaly, &verdict.permissions);
    // Elsewhere, `lost-write` counts writes.
    let mut checks = anomaly.examples.iter().filter_map(|it| it.check.as_deref());
    let has_lanes = checks.any(|it| it.starts_with(LaneSignature::PREFIX));
    let unit =
        if has_lanes && name == "lost-write" { "; a lane counts failures, not writes" } else { "" };
    let mut text = format!("\n  {name} x {count} ({label}{unit})\n");
    // By default, show only the count of an allowed anomaly.
    let limit = match shown {
        Shown::All => anomaly.examples.len(),
        Shown::FirstOf(_) if anomaly.valid == Validity::True => 0,
        Shown::FirstOf(_) => EXAMPLES_SHOWN,
    };
    for example in anomaly.examples.iter().take(limit) {
        let _ = writeln!(text, "{}", wrapped_with_log(&example_line(example, verdict), 4));
    }
    if let Shown::FirstOf(rest) = shown
        && limit > 0
        && anomaly.examples.len() > limit
    {
        let _ = writeln!(text, "    more examples ({}): {rest}", anomaly.examples.len() - limit);
    }
    text
}

fn example_line(example: &Example, verdict: &Verdict) -> String {
    let (text, faults) =
        (example_text(example, &verdict.permissions), &verdict.stats.fault_windows);
    let lines: Vec<String> = example.ops.iter().map(|index| (index + 1).to_string()).collect();
    let when = example.time_ns.map(|time_ns| time_with_fault(time_ns, faults));
    let is_mentioned = |line: &String| text.contains(&format!("line {line}"));
    let lines = (example.sources.is_empty() && !lines.iter().all(is_mentioned))
        .then(|| format!("history lines {}", lines.join(", ")));
    let sources = example.sources.iter().filter(|source| !text.contains(*source)).cloned();
    let more: Vec<String> = when.into_iter().chain(lines).chain(sources).collect();
    if more.is_empty() { text } else { format!("{text} [{}]", more.join("; ")) }
}
