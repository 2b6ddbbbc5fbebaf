//! Splits a JSON array, or the response of a log platform's API, into its entries.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::cells::{Cells, Object};
use crate::error::{ImportError, ParseError, Parsed, check_depth};
use crate::source::{LineCounter, Source, read_text};

/// The members under which the APIs of log platforms return their entries.
const LISTS: [&str; 6] = ["hits", "results", "events", "logEvents", "data", "logs"];

/// A cell of a `CloudWatch` Logs Insights result.
#[derive(Deserialize)]
struct InsightsCell {
    field: String,
    value: String,
}

/// Returns the list of entries in a log platform's response.
fn entries<'a>(object: &Object<'a>) -> Option<&'a str> {
    let is_list = |json: &&str| {
        json.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['{', '[']))
    };
    let nested = || Object::parse(object.get("hits")?).ok()?.0.get("hits");
    let list = LISTS.iter().filter_map(|name| object.get(name)).find(is_list).or_else(nested);
    list.filter(|_| object.get("topic").is_none())
}

/// Returns true if a file that starts with `head` is a JSON array, an object that spans lines, or a
/// log platform's response.
pub(crate) fn is_document(head: &[String]) -> bool {
    let mut content = head.iter().map(|line| line.trim()).filter(|line| !line.is_empty());
    let first = content.next().unwrap_or_default();
    let start = first.chars().chain(content.next().unwrap_or_default().chars());
    let start: String = start.filter(|c| !c.is_whitespace()).take(2).collect();
    match start.as_str() {
        "[{" | "[[" | "[]" => true,
        "{\"" => match Object::parse(first) {
            Ok((object, _)) => entries(&object).is_some(),
            Err(_) => first.ends_with(['{', '[', ',']),
        },
        _ => false,
    }
}

/// Calls `visit` with each entry and the number of its first line.
pub(crate) fn read(
    file: &dyn Source,
    visit: impl FnMut(u32, &Cells) -> Parsed<()>,
) -> Result<(), ImportError> {
    let text = read_text(file)?;
    let mut document =
        Document { lines: LineCounter::new(&text), line: 1, cells: Cells::default(), visit };
    for value in serde_json::Deserializer::from_str(&text).into_iter::<&RawValue>() {
        let value = value.map_err(|error| {
            ImportError::new(file.name(), error.line() as u64, malformed(&error).0)
        })?;
        let added = document.add(value.get(), 0);
        added.map_err(|error| error.at(file.name(), document.line))?;
    }
    Ok(())
}

struct Document<'a, V> {
    lines: LineCounter<'a>,
    line: u32,
    cells: Cells,
    visit: V,
}

impl<V: FnMut(u32, &Cells) -> Parsed<()>> Document<'_, V> {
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
        (self.visit)(self.line, &self.cells)
    }
}

pub(crate) fn malformed(error: &serde_json::Error) -> ParseError {
    // Remove the position from serde's message, because it is relative to the parsed fragment
    // rather than the file.
    let message = error.to_string();
    let cause = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);
    ParseError(format!("expected a JSON object: {}", history::source::printable(cause)))
}
