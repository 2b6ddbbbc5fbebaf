//! Formats a comparison as text, Markdown or HTML.

use maud::html;
use report::document::Document;
use report::table::{Format, Table};

use super::{Comparison, Row};
use crate::reporting::standalone;

pub fn text(comparison: &Comparison) -> String {
    render(comparison, Format::Terminal)
}

pub fn markdown(comparison: &Comparison) -> String {
    render(comparison, Format::Markdown)
}

fn render(comparison: &Comparison, format: Format) -> String {
    let mut document = Document::new(format);
    for sentence in &comparison.conclusion {
        document.bullet(sentence.clone());
    }
    for table in tables(comparison, format) {
        document.table(&table);
    }
    for note in notes(comparison) {
        document.bullet(note);
    }
    format!("\n{}", document.finish())
}

pub fn page(comparison: &Comparison) -> String {
    let title = format!("Comparison of {}", comparison.columns.join(" and "));
    let tables = tables(comparison, Format::Markdown);
    let body = html! {
        h1 { (title) }
        @for sentence in &comparison.conclusion { p { b { (sentence) } } }
        @for table in tables.iter().filter(|it| !it.is_empty()) { (table.html()) }
        ul { @for note in notes(comparison) { li { (note) } } }
    };
    standalone(&title, &body)
}

fn tables(comparison: &Comparison, format: Format) -> [Table; 2] {
    let table = |(title, rows, unit): (&str, &[Row], &str)| {
        let mut table =
            Table::default().columns([title]).numbers(&comparison.columns).numbers(["runs"]);
        for row in rows {
            let mut cells = vec![row.label.clone()];
            cells.extend((0..row.values.len()).map(|column| cell(row, column, unit, format)));
            cells.push(row.samples.iter().map(usize::to_string).collect::<Vec<_>>().join("/"));
            table.row(cells);
        }
        table
    };
    [("behavior", &comparison.behaviour[..], ""), ("speed", &comparison.speed, " ms")].map(table)
}

/// Returns the legend and the warnings.
fn notes(comparison: &Comparison) -> Vec<String> {
    let mut notes = vec![
        "Values are medians. ^ and v: significantly higher or lower than the first column, with a \
         5% chance of any false mark in the table."
            .to_owned(),
        "The column \"runs\" counts each system's runs with a value. A row that starts with a fault \
         covers only such faults; \"intercept\" delays or drops single requests."
            .to_owned(),
        "In a write outage, sends are pending and none is acknowledged. The total counts those of \
         1 s or more. A client error names the client's call and Kafka's or librdkafka's error."
            .to_owned(),
    ];
    let mut rows = comparison.behaviour.iter().chain(&comparison.speed);
    if rows.any(|row| row.too_few_samples.contains(&true)) {
        notes.push("?: too few runs had a value; a test needs 4 per column.".to_owned());
    }
    notes.extend(comparison.warnings.iter().map(|warning| format!("warning: {warning}")));
    notes
}

/// Formats a median and its mark. Markdown also has room for the confidence interval.
fn cell(row: &Row, column: usize, unit: &str, format: Format) -> String {
    let (value, mark) = (row.values[column], mark(row, column));
    let (runs, percent) = (row.samples[column], if row.is_share { "%" } else { "" });
    let median = value.map_or("-".to_owned(), |it| {
        if row.is_share {
            format!("{:.0} of {runs}", it.median * runs as f64 / 100.0)
        } else {
            format!("{}{unit}", rounded(it.median))
        }
    });
    match value.filter(|it| it.low < it.high) {
        // Pad the mark, so that the digits line up.
        _ if format == Format::Terminal => format!("{median}{mark:<2}"),
        Some(it) => {
            format!("{median} ({} to {}{percent}){mark}", rounded(it.low), rounded(it.high))
        }
        None => median + mark,
    }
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
