//! Formats a comparison as text or Markdown.

use std::fmt::Write as _;

use super::bootstrap::Interval;
use super::{Comparison, Row};

/// Width of the metric name column on a terminal.
const NAME: usize = 46;

/// Formats the comparison for a terminal.
pub(crate) fn text(comparison: &Comparison) -> String {
    let width = comparison.columns.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let width = width.max(16) + 1;
    let mut text = String::new();
    for (title, rows, ms) in parts(comparison) {
        if rows.is_empty() {
            continue;
        }
        let _ = write!(text, "\n{title:<NAME$}");
        for name in &comparison.columns {
            let _ = write!(text, " {name:>width$}");
        }
        text.push('\n');
        for row in rows {
            let _ = write!(text, "{:<NAME$}", shortened(&row.name));
            for (value, difference) in row.values.iter().zip(&row.differences) {
                let cell = format!("{}{}", number(value.as_ref(), ms), sign(*difference));
                let _ = write!(text, " {cell:>width$}");
            }
            text.push('\n');
        }
    }
    let runs: Vec<String> = comparison.runs.iter().map(usize::to_string).collect();
    let _ = writeln!(
        text,
        "\nMedians over {} runs. ^ and v: higher or lower than the first column, beyond the noise.",
        runs.join(", ")
    );
    text
}

/// Formats the comparison as Markdown, with confidence intervals.
pub(crate) fn markdown(comparison: &Comparison) -> String {
    let mut text = String::new();
    for (title, rows, ms) in parts(comparison) {
        if rows.is_empty() {
            continue;
        }
        let _ = writeln!(text, "\n| {title} | {} |", comparison.columns.join(" | "));
        let _ = writeln!(text, "|---|{}", "--:|".repeat(comparison.columns.len()));
        for row in rows {
            let _ = write!(text, "| {} |", row.name.replace('|', "\\|"));
            for (value, difference) in row.values.iter().zip(&row.differences) {
                let range = value
                    .filter(|value| value.low < value.high)
                    .map_or_else(String::new, |value| {
                        format!(" ({} to {})", rounded(value.low), rounded(value.high))
                    });
                let _ =
                    write!(text, " {}{range}{} |", number(value.as_ref(), ms), sign(*difference));
            }
            text.push('\n');
        }
    }
    text
}

fn parts(comparison: &Comparison) -> [(&'static str, &[Row], bool); 2] {
    [("behaviour", &comparison.behaviour, false), ("speed", &comparison.speed, true)]
}

fn shortened(name: &str) -> String {
    if name.chars().count() <= NAME {
        return name.to_owned();
    }
    name.chars().take(NAME - 1).chain(['…']).collect()
}

fn number(value: Option<&Interval>, ms: bool) -> String {
    let unit = if ms { " ms" } else { "" };
    value.map_or_else(|| "-".to_owned(), |value| format!("{}{unit}", rounded(value.median)))
}

fn rounded(value: f64) -> String {
    if value < 10.0 && value.fract() > 0.0 { format!("{value:.1}") } else { format!("{value:.0}") }
}

const fn sign(difference: i8) -> &'static str {
    match difference {
        1 => " ^",
        -1 => " v",
        _ => "",
    }
}
