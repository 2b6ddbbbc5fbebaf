//! Reads tables of sends and reads.

use super::mapping::is_named;
use super::parser::{RowParser, skip};
use crate::container::cells::Cells;
use crate::container::csv::{self, HEADER_LINES, Header, Part, SEPARATORS};
use crate::error::ImportError;
use crate::options::Options;
use crate::source::Lines;
use crate::text::normalize;
use crate::vocabulary::field::Field;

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
    for (line, text) in
        (1..).zip(lines).take(HEADER_LINES).filter(|(_, text)| !text.contains("\":"))
    {
        for separator in SEPARATORS {
            let known = text.split(separator).filter(is_known).count();
            if known > best.0 {
                best = (known, Some(Header { line, separator }));
            }
        }
    }
    best.1
}

pub(crate) fn read(
    lines: Lines<'_>,
    header: Header,
    parser: &mut RowParser<'_>,
) -> Result<(), ImportError> {
    let mut cells = Cells::default();
    csv::read(lines, header, |line, part| {
        match part {
            Part::Title(text) => parser.add_text(line, text),
            Part::RepeatedHeader => skip(&mut parser.file, line, "repeated header"),
            Part::Row(row) => {
                row.name_cells(&mut cells)?;
                parser.add(line, &cells)?;
            }
        }
        Ok(())
    })
}
