//! Splits CSV and other delimited tables into rows.
//!
//! Quoting is strict. Lenient parsers let an unclosed quote swallow the following rows, which can
//! hide a lost write.

use history::MAX_LINE_BYTES;
use history::source::printable;

use super::cells::Cells;
use crate::error::{ImportError, ParseError, Parsed};
use crate::source::Lines;

pub(crate) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
/// The number of lines searched for a table's header.
pub(crate) const HEADER_LINES: usize = 40;

/// The position and separator of a table's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) line: u32,
    pub(crate) separator: char,
}

/// A part of a table, other than its header and empty rows.
pub(crate) enum Part<'a> {
    /// A line above the header.
    Title(&'a str),
    RepeatedHeader,
    Row(Row<'a>),
}

pub(crate) struct Row<'a> {
    record: &'a Record,
    names: &'a [String],
}

impl Row<'_> {
    /// Returns the concatenated cells.
    pub(crate) fn text(&self) -> &str {
        &self.record.text
    }

    pub(crate) fn name_cells(&self, cells: &mut Cells) -> Parsed<()> {
        self.record.name_cells(self.names, cells)
    }
}

/// Calls `visit` with each part of a table and the number of its first line.
pub(crate) fn read(
    mut lines: Lines<'_>,
    header: Header,
    mut visit: impl FnMut(u32, Part<'_>) -> Parsed<()>,
) -> Result<(), ImportError> {
    let (mut names, mut record) = (Vec::<String>::new(), Record::default());
    while lines.advance()? {
        let line = lines.number;
        let part = if line < header.line {
            Part::Title(&lines.text)
        } else {
            record.read(&mut lines, header.separator)?;
            if names.is_empty() {
                names = record.cells().map(str::to_owned).collect();
                continue;
            } else if record.cells().all(str::is_empty) {
                continue;
            } else if record.cells().eq(&names) {
                Part::RepeatedHeader
            } else {
                Part::Row(Row { record: &record, names: &names })
            }
        };
        visit(line, part)
            .map_err(|error| ImportError { line: Some(line.into()), ..lines.error(error) })?;
    }
    Ok(())
}

/// A reusable buffer for the unquoted cells of a row.
#[derive(Default)]
struct Record {
    text: String,
    ends: Vec<usize>,
    /// The lowest number of cells in an earlier row, ignoring rows of one cell.
    min_cells: Option<usize>,
    /// The lowest number of cells in a line of this row, if its quotes are ignored.
    min_line_cells: usize,
}

impl Record {
    fn cells(&self) -> impl Iterator<Item = &str> {
        let starts = std::iter::once(&0).chain(&self.ends);
        starts.zip(&self.ends).map(|(start, end)| self.text[*start..*end].trim())
    }

    fn name_cells(&self, names: &[String], cells: &mut Cells) -> Result<(), ParseError> {
        cells.clear();
        let mut texts = self.cells();
        for name in names {
            cells.push(name, texts.next().unwrap_or_default())?;
        }
        texts.find(|text| !text.is_empty()).map_or(Ok(()), |extra| {
            Err(ParseError(format!(
                "unexpected cell `{}` after the last column; quote cells that contain the separator",
                printable(extra)
            )))
        })
    }

    /// Reads the row that starts on the current line.
    fn read(&mut self, lines: &mut Lines<'_>, separator: char) -> Result<(), ImportError> {
        let first = lines.number;
        self.min_line_cells = usize::MAX;
        self.read_cells(lines, separator)?;
        if lines.number > first {
            self.count_line(&lines.text, separator);
            // Two stray quotes are valid CSV, but turn the rows between them into one cell.
            if self.min_cells.is_some_and(|min| self.min_line_cells >= min) {
                let error = lines.error(format!(
                    "a quoted cell extends to line {}, but each of these lines looks like a \
                     complete row; remove the quotes or the line breaks",
                    lines.number
                ));
                return Err(ImportError { line: Some(first.into()), ..error });
            }
        } else if self.ends.len() > 1 {
            self.min_cells = Some(self.min_cells.unwrap_or(usize::MAX).min(self.ends.len()));
        }
        Ok(())
    }

    fn count_line(&mut self, line: &str, separator: char) {
        if !line.trim().is_empty() {
            self.min_line_cells = self.min_line_cells.min(line.split(separator).count());
        }
    }

    fn read_cells(&mut self, lines: &mut Lines<'_>, separator: char) -> Result<(), ImportError> {
        self.text.clear();
        self.ends.clear();
        let mut start = 0;
        loop {
            let rest = &lines.text[start..];
            if let Some(quoted) = rest.trim_start_matches(' ').strip_prefix('"') {
                let content = lines.text.len() - quoted.len();
                start = self.read_quoted(lines, content, separator)?;
            }
            let rest = &lines.text[start..];
            let length = rest.bytes().position(|byte| char::from(byte) == separator);
            self.text.push_str(&rest[..length.unwrap_or(rest.len())]);
            self.ends.push(self.text.len());
            let Some(length) = length else { return Ok(()) };
            start += length + 1;
        }
    }

    /// Reads a quoted cell, which may span lines. Returns the position after its closing quote.
    fn read_quoted(
        &mut self,
        lines: &mut Lines<'_>,
        mut start: usize,
        separator: char,
    ) -> Result<usize, ImportError> {
        let opened = lines.number;
        loop {
            let rest = &lines.text[start..];
            let Some((content, after)) = rest.split_once('"') else {
                self.text.extend([rest, "\n"]);
                self.count_line(&lines.text, separator);
                start = 0;
                if self.text.len() <= MAX_LINE_BYTES && lines.advance()? {
                    continue;
                }
                break;
            };
            self.text.push_str(content);
            start += content.len() + 1;
            if after.starts_with('"') {
                self.text.push('"');
                start += 1;
            } else if lines.number == opened
                || after.trim().is_empty()
                || after.starts_with(separator)
            {
                return Ok(start);
            } else {
                // This quote opens a cell of a later row, so the current cell was never closed.
                break;
            }
        }
        let error = lines.error("a quote opens on this line and is never closed");
        Err(ImportError { line: Some(opened.into()), ..error })
    }
}
