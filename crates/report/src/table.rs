//! A table of results, rendered as text, Markdown or HTML.
//!
//! Cells hold unescaped text, which may come from users' files or from brokers. Only the renderers
//! add syntax, so no cell can move the terminal's cursor, end its row or open an element.

use console::{Alignment, measure_text_width, pad_str};
use maud::{Markup, html};

use super::plain_text::sanitized;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Terminal,
    Markdown,
}

/// One line of text, and how to present it.
#[derive(Clone, Debug)]
pub enum Text {
    Plain(String),
    /// A command or an identifier.
    Code(String),
    /// A sentence in which pairs of backticks mark code.
    Prose(String),
    /// Text and its URL, which only HTML shows.
    Link(String, String),
}

impl<T: ToString> From<T> for Text {
    fn from(text: T) -> Self {
        Self::Plain(text.to_string())
    }
}

impl Text {
    pub(crate) fn render(&self, format: Format) -> String {
        let (Self::Plain(text) | Self::Code(text) | Self::Prose(text) | Self::Link(text, _)) = self;
        match (format, self) {
            (Format::Terminal, _) => sanitized(text),
            (_, Self::Code(_)) => markdown_code(text),
            (_, Self::Prose(_)) => spans(text).map(|span| span.render(format)).collect(),
            _ => markdown_plain(text),
        }
    }

    pub fn html(&self) -> Markup {
        html! { @match self {
            Self::Plain(text) => (text),
            Self::Code(text) => code { (text) },
            Self::Prose(text) => { @for span in spans(text) { (span.html()) } },
            Self::Link(text, url) => a href=(url) { (text) },
        } }
    }
}

/// Splits prose at its backticks. If one is unpaired, they are all ordinary characters.
fn spans(prose: &str) -> impl Iterator<Item = Text> {
    let max_spans = if prose.matches('`').count().is_multiple_of(2) { usize::MAX } else { 1 };
    let kinds = [Text::Plain, Text::Code].into_iter().cycle();
    prose.splitn(max_spans, '`').zip(kinds).map(|(span, kind)| kind(span.to_owned()))
}

fn markdown_plain(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in sanitized(text).chars() {
        match letter {
            '<' => escaped.push_str("&lt;"),
            '*' | '_' | '`' | '[' | ']' | '\\' | '#' | '&' | '~' => {
                escaped.extend(['\\', letter]);
            }
            other => escaped.push(other),
        }
    }
    escaped
}

/// Returns more backticks than `text` has in a row, because code has no escapes in Markdown.
pub(super) fn markdown_fence(text: &str, min_length: usize) -> String {
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(min_length.max(longest + 1))
}

fn markdown_code(text: &str) -> String {
    let fence = markdown_fence(text, 1);
    let padding = if text.contains('`') { " " } else { "" };
    if text.is_empty() {
        String::new()
    } else {
        format!("{fence}{padding}{}{padding}{fence}", sanitized(text))
    }
}

/// Columns and rows. Each row has one cell per column.
#[derive(Debug, Default)]
pub struct Table {
    header: Vec<Text>,
    alignments: Vec<Alignment>,
    rows: Vec<Vec<Text>>,
}

impl Table {
    /// Adds left-aligned columns.
    #[must_use]
    pub fn columns(self, titles: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        self.with(titles, Alignment::Left)
    }

    /// Adds right-aligned columns.
    #[must_use]
    pub fn numbers(self, titles: impl IntoIterator<Item = impl Into<Text>>) -> Self {
        self.with(titles, Alignment::Right)
    }

    fn with(mut self, titles: impl IntoIterator<Item = impl Into<Text>>, align: Alignment) -> Self {
        self.header.extend(titles.into_iter().map(Into::into));
        self.alignments.resize(self.header.len(), align);
        self
    }

    pub fn row(&mut self, cells: impl IntoIterator<Item = impl Into<Text>>) {
        let cells: Vec<Text> = cells.into_iter().map(Into::into).collect();
        debug_assert_eq!(cells.len(), self.header.len(), "{cells:?}");
        self.rows.push(cells);
    }

    pub const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the lines of the header and then one line per row.
    pub fn lines(&self, format: Format) -> Vec<String> {
        let render = |cell: &Text| cell.render(format);
        let rows = std::iter::once(&self.header).chain(&self.rows);
        let rows: Vec<Vec<String>> = rows.map(|row| row.iter().map(render).collect()).collect();
        match format {
            Format::Terminal => self.padded(&rows),
            Format::Markdown => {
                // A pipe ends a cell even inside code, so it is escaped last.
                let line = |row: &Vec<String>| {
                    let cells: Vec<_> = row.iter().map(|cell| cell.replace('|', "\\|")).collect();
                    format!("| {} |", cells.join(" | "))
                };
                let mut lines: Vec<_> = rows.iter().map(line).collect();
                let rule =
                    |align: &Alignment| if *align == Alignment::Left { "---|" } else { "--:|" };
                lines.insert(
                    1,
                    format!("|{}", self.alignments.iter().map(rule).collect::<String>()),
                );
                lines
            }
        }
    }

    fn padded(&self, rows: &[Vec<String>]) -> Vec<String> {
        let width = |column: usize| {
            rows.iter()
                .filter_map(|row| Some(measure_text_width(row.get(column)?)))
                .max()
                .unwrap_or(0)
        };
        let widths: Vec<usize> = (0..self.header.len()).map(width).collect();
        let line = |row: &Vec<String>| {
            let cells = row.iter().zip(&widths).zip(&self.alignments);
            let cells = cells.map(|((cell, &width), align)| pad_str(cell, width, *align, None));
            cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
        };
        rows.iter().map(line).collect()
    }

    /// Returns a `table` element, in which right-aligned cells have the class `number`.
    pub fn html(&self) -> Markup {
        let cells = |row: &[Text]| -> Vec<_> {
            let is_number = self.alignments.iter().map(|align| *align == Alignment::Right);
            row.iter().map(Text::html).zip(is_number).collect()
        };
        html! { div.scroll { table {
            thead { tr { @for (cell, is_number) in cells(&self.header) { th.number[is_number] { (cell) } } } }
            tbody { @for row in &self.rows { tr {
                @for (cell, is_number) in cells(row) { td.number[is_number] { (cell) } }
            } } }
        } } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rows: [[Text; 2]; 2]) -> Table {
        let mut table = Table::default().columns(["name"]).numbers(["runs"]);
        for row in rows {
            table.row(row);
        }
        table
    }

    #[test]
    fn columns_are_aligned_in_every_format() {
        let table = table([["é".into(), 12_345.into()], ["longer".into(), 1.into()]]);
        assert_eq!(
            table.lines(Format::Terminal),
            ["name     runs", "é       12345", "longer      1"]
        );
        assert_eq!(
            table.lines(Format::Markdown),
            ["| name | runs |", "|---|--:|", "| é | 12345 |", "| longer | 1 |"]
        );
        assert!(table.html().0.contains(r#"<td class="number">12345</td>"#));
    }

    #[test]
    fn wide_characters_take_two_columns() {
        let table = table([["注文".into(), 1.into()], ["orders".into(), 2.into()]]);
        assert_eq!(table.lines(Format::Terminal)[1..], ["注文       1", "orders     2"]);
    }

    #[test]
    fn cells_cannot_add_syntax_in_any_format() {
        let text = "<b>|`x`\n\x1b[2J&lt;".to_owned();
        let table = table([
            [Text::Plain(text.clone()), Text::Code(text.clone())],
            [Text::Link(text.clone(), "\"><b>".to_owned()), Text::Prose(text)],
        ]);
        assert!(!table.lines(Format::Terminal).concat().contains(char::is_control));
        let plain = "&lt;b>\\|\\`x\\` \u{fffd}\\[2J\\&lt;";
        let code = "`` <b>\\|`x` \u{fffd}[2J&lt; ``";
        assert_eq!(
            table.lines(Format::Markdown)[2..],
            [
                format!("| {plain} | {code} |"),
                format!("| {plain} | {} |", plain.replace("\\`", "`"))
            ]
        );
        let html = table.html().into_string();
        assert!(!html.contains("<b>") && html.matches("&amp;lt;").count() == 4, "{html}");
    }

    #[test]
    fn only_paired_backticks_mark_code_in_prose() {
        let prose = |text: &str| Text::Prose(text.to_owned());
        assert_eq!(prose("a_b is `<c_d>`").render(Format::Markdown), r"a\_b is `<c_d>`");
        assert_eq!(prose("is `<c>`").html().0, "is <code>&lt;c&gt;</code>");
        assert_eq!(prose("a ` <b>").render(Format::Markdown), r"a \` &lt;b>");
    }
}
