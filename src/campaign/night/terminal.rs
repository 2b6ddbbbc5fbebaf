//! Formats the summary of a night for a terminal.

use std::fmt::Write as _;

use super::news::News;
use super::summary::Summary;
use crate::campaign::known::statuses_text;
use crate::report::plain_text::{sanitized, shell_path, wrapped};

/// Formats the summary of a finished night.
pub(crate) fn text(summary: &Summary<'_>) -> String {
    let mut text = format!("{}\n", summary.headline());
    for note in summary.notes() {
        let _ = writeln!(text, "{}", sanitized(&note));
    }
    text.push_str(&findings(summary));
    text.push_str(&untested(summary, false));
    text.push_str(&statuses_text(&summary.known_issues));
    text.push_str(&table(summary));
    text + &untested(summary, true)
}

/// Formats the results so far of a night in progress.
pub(crate) fn progress(summary: &Summary<'_>) -> String {
    format!("{}\n{}", summary.headline(), table(summary))
}

fn findings(summary: &Summary<'_>) -> String {
    let mut text = String::new();
    if !summary.new_findings.0.is_empty() {
        text.push_str("\nnew findings\n");
    }
    for finding in &summary.new_findings.0 {
        let _ = write!(
            text,
            "  {}\n{}\n    why    {}\n    rerun  {}\n{}",
            sanitized(&finding.title()),
            wrapped(&finding.example, 4),
            finding.explain(),
            sanitized(&finding.command),
            finding.entry_text()
        );
    }
    if !summary.changes().is_empty() {
        text.push_str("\nchanges since earlier nights\n");
    }
    for News { change, detail, entry } in summary.changes() {
        let (cell, detail) = (sanitized(&entry.cell), wrapped(detail, 4));
        let _ = writeln!(text, "  {cell} {}\n{detail}", change.words());
        if !entry.is_skipped() {
            let run = shell_path(&summary.dir.join(entry.evidence()));
            let command = sanitized(&entry.command);
            let _ = writeln!(text, "    why    highwater explain {run}\n    rerun  {command}");
        }
    }
    if !summary.unconfirmed.is_empty() {
        text.push_str("\nunconfirmed: seen once, not reproduced by a rerun\n");
    }
    for (entry, finding) in summary.unconfirmed_findings() {
        let (cell, explain) = (sanitized(&entry.cell), summary.explain(entry, finding));
        let _ = writeln!(text, "  {cell}: {}\n    why    {explain}", finding.label());
    }
    text
}

/// Lists the optional or the required cells without a verdict, grouped by reason.
fn untested(summary: &Summary<'_>, optional: bool) -> String {
    let cells: Vec<_> = summary.untested.iter().filter(|it| it.cell.optional == optional).collect();
    if cells.is_empty() {
        return String::new();
    }
    let mut text =
        format!("\n{} cells not tested\n", if optional { "optional" } else { "required" });
    for group in cells.chunk_by(|a, b| a.describe() == b.describe()) {
        let _ = writeln!(text, "{}", wrapped(&group[0].describe(), 2));
        for it in group {
            let _ = writeln!(text, "    {} ({})", sanitized(&it.cell.name), it.last_result());
        }
    }
    text
}

fn table(summary: &Summary<'_>) -> String {
    let Some(width) = summary.started().map(|line| line.name.chars().count()).max() else {
        return String::new();
    };
    let mut text = format!("\n{:<width$}  passed  known  failed  unknown\n", "cell");
    for line in summary.started() {
        let why = line.problem();
        let row = format!(
            "{:<width$}  {:>6}  {:>5}  {:>6}  {:>7}  {why}",
            line.name, line.passed, line.known, line.failed, line.unknown
        );
        let _ = writeln!(text, "{}", sanitized(row.trim_end()));
    }
    text
}
