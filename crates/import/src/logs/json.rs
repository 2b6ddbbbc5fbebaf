//! Reads JSON Lines, which may be mixed with other output, and JSON documents that contain a list
//! of log entries.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::cells::{Cells, Object, find_object};
use super::parser::{RowParser, skip};
use crate::error::{ImportError, ParseError, Parsed, check_depth};
use crate::source::{LineCounter, Lines};

/// The members under which the APIs of log platforms return their entries.
const LISTS: [&str; 6] = ["hits", "results", "events", "logEvents", "data", "logs"];

/// A cell of a `CloudWatch` Logs Insights result.
#[derive(Deserialize)]
struct InsightsCell {
    field: String,
    value: String,
}

/// Returns the list of entries in a log platform's response.
pub(crate) fn entries<'a>(object: &Object<'a>) -> Option<&'a str> {
    let is_list = |json: &&str| {
        json.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['{', '[']))
    };
    let nested = || Object::parse(object.get("hits")?).ok()?.0.get("hits");
    let list = LISTS.iter().filter_map(|name| object.get(name)).find(is_list).or_else(nested);
    list.filter(|_| object.get("topic").is_none())
}

pub(crate) fn read_lines(
    mut lines: Lines<'_>,
    parser: &mut RowParser<'_>,
) -> Result<(), ImportError> {
    let mut cells = Cells::default();
    while lines.advance()? {
        let (line, is_last) = (lines.number, lines.is_last());
        let mut next = find_object(&lines.text);
        if next.is_none() {
            parser.add_text(line, &lines.text);
        }
        while let Some(json) = next.take() {
            let prefix = lines.text[..lines.text.len() - json.len()].trim();
            match Object::parse(json) {
                Ok((object, rest)) => {
                    cells.clear();
                    push_entry(&mut cells, &object, prefix, lines.docker_time.as_deref())
                        .and_then(|()| parser.add(line, &cells))
                        .map_err(|error| lines.error(error))?;
                    next = find_object(rest);
                }
                Err(error) if error.is_eof() && is_last => {
                    skip(&mut parser.file, line, "truncated last line");
                }
                Err(error)
                    if prefix.is_empty()
                        || json.contains("\"topic")
                        || json.contains("\"name\"") =>
                {
                    return Err(lines.error(malformed(&error)));
                }
                Err(_) => parser.add_text(line, &lines.text),
            }
        }
    }
    Ok(())
}

fn push_entry(
    cells: &mut Cells,
    object: &Object<'_>,
    prefix: &str,
    docker_time: Option<&str>,
) -> Parsed<()> {
    cells.push_object(object)?;
    // `docker compose logs` prefixes each line with its container.
    if let Some(container) = prefix.strip_suffix('|').filter(|name| !name.trim().contains(' ')) {
        cells.push("container", container)?;
    } else if !prefix.is_empty() {
        // The prefix may name a host, so it counts as an unused column.
        cells.push("(prefix)", "")?;
    }
    // Add Docker's timestamp as `date`, which is used only if the entry has no timestamp of its
    // own.
    docker_time
        .filter(|_| object.get("date").is_none())
        .map_or(Ok(()), |time| cells.push("date", time))
}

pub(crate) fn read_document(text: &str, parser: &mut RowParser<'_>) -> Result<(), ImportError> {
    let mut document =
        Document { lines: LineCounter::new(text), line: 1, cells: Cells::default(), parser };
    for value in serde_json::Deserializer::from_str(text).into_iter::<&RawValue>() {
        let value = value.map_err(|error| {
            ImportError::new(&document.parser.file.name, error.line() as u64, malformed(&error).0)
        })?;
        let added = document.add(value.get(), 0);
        added.map_err(|error| error.at(&document.parser.file.name, document.line))?;
    }
    Ok(())
}

struct Document<'a, 'p> {
    lines: LineCounter<'a>,
    line: u32,
    cells: Cells,
    parser: &'a mut RowParser<'p>,
}

impl Document<'_, '_> {
    fn add(&mut self, json: &str, depth: usize) -> Parsed<()> {
        check_depth(depth)?;
        self.line = self.lines.line_of(json);
        self.cells.clear();
        if !json.starts_with('[') {
            let (object, _) = Object::parse(json).map_err(|error| malformed(&error))?;
            if let Some(list) = entries(&object).filter(|_| depth == 0) {
                return self.add(list, depth + 1);
            }
            self.cells.push_object(&object)?;
        } else if let Ok(row) = serde_json::from_str::<Vec<InsightsCell>>(json) {
            row.iter().try_for_each(|cell| self.cells.push(&cell.field, &cell.value))?;
        } else {
            let list: Vec<&RawValue> =
                serde_json::from_str(json).map_err(|error| malformed(&error))?;
            return list.iter().try_for_each(|entry| self.add(entry.get(), depth + 1));
        }
        self.parser.add(self.line, &self.cells)
    }
}

fn malformed(error: &serde_json::Error) -> ParseError {
    // Remove the position from serde's message, because it is relative to the parsed fragment
    // rather than the file.
    let message = error.to_string();
    let cause = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);
    ParseError(format!("expected a JSON object: {}", history::source::printable(cause)))
}
