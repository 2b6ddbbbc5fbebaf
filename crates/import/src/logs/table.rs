//! Reads CSV and other delimited tables.
//!
//! Quoting is strict. Lenient parsers let an unclosed quote swallow the following rows, which can
//! hide a lost write.

use history::MAX_LINE_BYTES;
use history::source::printable;

use super::cells::Cells;
use super::event_names::normalize;
use super::field::Field;
use super::mapping::is_named;
use super::parser::{RowParser, skip};
use crate::error::{ImportError, ParseError};
use crate::options::Options;
use crate::source::Lines;

/// The position and separator of a table's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    line: u32,
    separator: char,
}

/// Returns the line with the most recognized column names. Titles and notes may precede it.
pub(crate) fn find_header(lines: &[String], options: &Options) -> Option<Header> {
    let is_known = |cell: &&str| {
        let cell = cell.trim().trim_matches('"');
        let name = normalize(cell.rsplit('.').next().unwrap_or(cell));
        let is_field = Field::ALL.iter().any(|field| field.precedence(&name).is_some());
        options.map.iter().any(|rule| is_named(cell, &rule.text))
            || ((is_field || name == "raw" || name == "content") && !cell.contains([':', '{', '[']))
    };
    let mut best = (1, None);
    for (line, text) in (1..).zip(lines).filter(|(_, text)| !text.contains("\":")) {
        for separator in [',', ';', '\t', '|'] {
            let known = text.split(separator).filter(is_known).count();
            if known > best.0 {
                best = (known, Some(Header { line, separator }));
            }
        }
    }
    best.1
}

pub(crate) fn read(
    mut lines: Lines<'_>,
    header: Header,
    parser: &mut RowParser<'_>,
) -> Result<(), ImportError> {
    let mut names: Vec<String> = Vec::new();
    let (mut record, mut cells) = (Record::default(), Cells::default());
    while lines.advance()? {
        let line = lines.number;
        if line < header.line {
            parser.add_text(line, &lines.text);
            continue;
        }
        record.read(&mut lines, header.separator)?;
        if names.is_empty() {
            names = record.cells().map(str::to_owned).collect();
        } else if record.cells().eq(&names) {
            skip(&mut parser.file, line, "repeated header");
        } else if !record.cells().all(str::is_empty) {
            let added =
                record.name_cells(&names, &mut cells).and_then(|()| parser.add(line, &cells));
            added.map_err(|error| error.at(&parser.file.name, line))?;
        }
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
