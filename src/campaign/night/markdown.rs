//! Formats the summary of a night as Markdown for a CI job page.

use std::fmt::Write as _;

use super::news::News;
use super::summary::Summary;
use crate::campaign::Outcome;
use crate::report::plain_text::{sanitized, shell_path};

pub(crate) fn markdown(summary: &Summary<'_>) -> String {
    let mut text = format!(
        "# Night of {}\n\n{}.\n",
        summary.begun_at.replace('T', " ").split('.').next().unwrap_or_default(),
        summary.headline()
    );
    for note in summary.notes() {
        let _ = writeln!(text, "\n{}", plain(&note));
    }
    let untested_header = "| cell | reason | last result |\n|---|---|---|\n";
    let cells_header = "| cell | runs | passed | known | failed | unknown | findings | rerun |\n\
                        |---|--:|--:|--:|--:|--:|---|---|\n";
    let issues_header = "| system | signature | status | link |\n|---|---|---|---|\n";
    for (title, header, items) in [
        ("New findings", "", new_findings(summary)),
        ("Changes since earlier nights", "", changes(summary)),
        ("Unconfirmed", "Seen once, not reproduced by a rerun.\n\n", unconfirmed(summary)),
        ("Required cells not tested", untested_header, untested(summary, false)),
        ("Known issues", issues_header, known_issues(summary)),
        ("Cells", cells_header, cells(summary)),
        ("Optional cells not tested", untested_header, untested(summary, true)),
    ] {
        if !items.is_empty() {
            let _ = writeln!(text, "\n## {title}\n\n{header}{}", items.join("\n"));
        }
    }
    text
}

fn new_findings(summary: &Summary<'_>) -> Vec<String> {
    let items = summary.new_findings.0.iter().map(|finding| {
        let mut item = format!(
            "- **{}**: {}\n  {}\n  {}",
            plain(&finding.title()),
            plain(&finding.example),
            code(&finding.explain()),
            code(&finding.command)
        );
        if let Some(entry) = &finding.known_issue_entry {
            item.push_str("\n\n  To accept it, add this to a `--known-issues` file:\n\n");
            item.push_str(&textwrap::indent(&format!("```toml\n{entry}```"), "  "));
        }
        item
    });
    items.collect()
}

fn changes(summary: &Summary<'_>) -> Vec<String> {
    let items = summary.changes().iter().map(|News { change, detail, entry }| {
        let item = format!("- **{}** {}: {}", plain(&entry.cell), change.words(), plain(detail));
        if entry.is_skipped() {
            return item;
        }
        let run = shell_path(&summary.dir.join(entry.evidence()));
        format!(
            "{item}\n  {}\n  {}",
            code(&format!("highwater explain {run}")),
            code(&entry.command)
        )
    });
    items.collect()
}

fn unconfirmed(summary: &Summary<'_>) -> Vec<String> {
    let items = summary.unconfirmed_findings().map(|(entry, finding)| {
        let (cell, example) = (plain(&entry.cell), plain(&finding.example));
        let explain = code(&summary.explain(entry, finding));
        format!("- **{cell}** {}: {example}\n  {explain}", finding.label())
    });
    items.collect()
}

fn untested(summary: &Summary<'_>, optional: bool) -> Vec<String> {
    let cells = summary.untested.iter().filter(|it| it.cell.optional == optional);
    cells.map(|it| row(&[&it.cell.name, &it.describe(), &it.last_result()])).collect()
}

fn known_issues(summary: &Summary<'_>) -> Vec<String> {
    let issues = summary.known_issues.iter().map(|status| (&status.issue, status.describe()));
    issues.map(|(it, status)| row(&[&it.system, &it.signature, &status, &it.link])).collect()
}

fn cells(summary: &Summary<'_>) -> Vec<String> {
    let rows = summary.started().map(|line| {
        let counts = [line.started(), line.passed, line.known, line.failed, line.unknown];
        let counts = counts.map(|count| count.to_string()).join(" | ");
        let rerun = if line.outcome == Outcome::Passed {
            String::new()
        } else {
            code(&line.worst.command).replace('|', "\\|")
        };
        format!("| {} | {counts} | {} | {rerun} |", plain(line.name), plain(&line.problem()))
    });
    rows.collect()
}

fn row(columns: &[&str]) -> String {
    format!("| {} |", columns.iter().map(|text| plain(text)).collect::<Vec<_>>().join(" | "))
}

fn code(text: &str) -> String {
    format!("`{}`", sanitized(text).replace('`', "'"))
}

/// Escapes Markdown and HTML syntax, and replaces line breaks with spaces.
fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\n' | '\r' => plain.push(' '),
            '<' => plain.push_str("&lt;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '\\' | '#' => plain.extend(['\\', letter]),
            other => plain.push(other),
        }
    }
    plain
}
