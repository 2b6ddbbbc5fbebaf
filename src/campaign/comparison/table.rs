//! Formats a comparison as text or Markdown.

use std::fmt::Write as _;

use super::{Comparison, Row};
use crate::report::plain_text::{sanitized, wrapped};
use crate::statistics::Interval;

/// Formats the comparison for a terminal.
pub(crate) fn text(comparison: &Comparison) -> String {
    let names = comparison.behaviour.iter().chain(&comparison.speed).map(|row| &row.name);
    let name_width = names.map(|name| name.chars().count()).max().unwrap_or(0);
    let width = comparison.columns.iter().map(|name| name.chars().count()).fold(8, usize::max);
    let mut text = String::new();
    for (title, rows, ms) in parts(comparison) {
        if rows.is_empty() {
            continue;
        }
        let _ = write!(text, "\n{title:<name_width$}");
        for name in &comparison.columns {
            let _ = write!(text, " {:>width$}  ", sanitized(name));
        }
        text.push_str(" runs\n");
        for row in rows {
            let _ = write!(text, "{:<name_width$}", sanitized(&row.name));
            for (column, value) in row.values.iter().enumerate() {
                let _ =
                    write!(text, " {:>width$}{:<2}", number(value.as_ref(), ms), mark(row, column));
            }
            let _ = writeln!(text, " {}", sample_sizes(row));
        }
    }
    text.push('\n');
    for note in notes(comparison) {
        let _ = writeln!(text, "{}", wrapped(&note, 0));
    }
    text
}

/// Formats the comparison as Markdown, with confidence intervals.
pub(crate) fn markdown(comparison: &Comparison) -> String {
    let mut text = String::new();
    for (title, rows, ms) in parts(comparison) {
        if rows.is_empty() {
            continue;
        }
        let _ = writeln!(text, "\n| {title} | {} | runs |", comparison.columns.join(" | "));
        let _ = writeln!(text, "|---|{}", "--:|".repeat(comparison.columns.len() + 1));
        for row in rows {
            let _ = write!(text, "| {} |", row.name.replace('|', "\\|"));
            for (column, value) in row.values.iter().enumerate() {
                let range = value
                    .filter(|value| value.low < value.high)
                    .map_or_else(String::new, |value| {
                        format!(" ({} to {})", rounded(value.low), rounded(value.high))
                    });
                let _ =
                    write!(text, " {}{range}{} |", number(value.as_ref(), ms), mark(row, column));
            }
            let _ = writeln!(text, " {} |", sample_sizes(row));
        }
    }
    text.push('\n');
    for note in notes(comparison) {
        let _ = writeln!(text, "- {}", sanitized(&note));
    }
    text
}

/// Returns the legend and the warnings.
fn notes(comparison: &Comparison) -> Vec<String> {
    let mut notes = vec![
        "Values are medians. ^ and v: significantly higher or lower than the first column, with a \
         5% chance of any false mark in the table."
            .to_owned(),
    ];
    let mut rows = comparison.behaviour.iter().chain(&comparison.speed);
    if rows.any(|row| row.too_few_samples.contains(&true)) {
        notes.push("?: too few runs to test; use at least 4 per column.".to_owned());
    }
    notes.extend(comparison.warnings.iter().map(|warning| format!("warning: {warning}")));
    notes
}

fn parts(comparison: &Comparison) -> [(&'static str, &[Row], bool); 2] {
    [("behaviour", &comparison.behaviour, false), ("speed", &comparison.speed, true)]
}

fn sample_sizes(row: &Row) -> String {
    row.samples.iter().map(usize::to_string).collect::<Vec<_>>().join("/")
}

fn number(value: Option<&Interval>, ms: bool) -> String {
    let unit = if ms { " ms" } else { "" };
    value.map_or_else(|| "-".to_owned(), |value| format!("{}{unit}", rounded(value.median)))
}

fn rounded(value: f64) -> String {
    if value < 10.0 && value.fract() > 1e-9 { format!("{value:.1}") } else { format!("{value:.0}") }
}

fn mark(row: &Row, column: usize) -> &'static str {
    match row.differences[column] {
        _ if row.too_few_samples[column] => " ?",
        1 => " ^",
        -1 => " v",
        _ => "",
    }
}
