//! Detects the format of a file from its first lines.

use history::Event;

use crate::broker::{self, FileKind};
use crate::error::ImportError;
use crate::logs::cells::{Object, find_object};
use crate::logs::reader::Layout;
use crate::logs::{configs, console, json, table};
use crate::options::{Format, Options};
use crate::source::{Lines, Source, file_error, read_prefix};

/// The amount of a file that is inspected.
const HEAD_BYTES: usize = 256 << 10;
/// The number of lines searched for a table's header.
const HEADER_LINES: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detected {
    Jepsen,
    ClientLog(Layout),
    Broker(FileKind),
}

/// Returns true if `file` is a Highwater history, possibly a damaged one.
pub fn is_native(file: &dyn Source, options: &Options) -> Result<bool, ImportError> {
    let (head, _) = read_prefix(file, HEAD_BYTES as u64)?;
    let first = head.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    let text = String::from_utf8_lossy(first);
    let has = |field: &&str| text.contains(&format!("\"{field}\":"));
    let is_history = text.starts_with('{') && ["index", "process", "f"].iter().all(has);
    let name = file.name().rsplit('/').next().unwrap_or_default();
    // An empty or unrecognizable file counts only if its name suggests a history.
    let is_named =
        name.starts_with("history.jsonl") || (first.is_empty() && name.contains(".jsonl"));
    Ok(Event::from_line(first).is_ok() || (options.format.is_none() && (is_history || is_named)))
}

pub(crate) fn detect(file: &dyn Source, options: &Options) -> Result<Detected, ImportError> {
    let (bytes, _) = read_prefix(file, HEAD_BYTES as u64)?;
    let broker = broker::detect(file.name(), &bytes);
    // Detect segments and their dumps first, because their record values may look like any other
    // format.
    if let Some(kind) = broker.filter(|kind| *kind != FileKind::ServerLog) {
        return Ok(Detected::Broker(kind));
    }
    let head = head_lines(file)?;
    let any = |test: fn(&str) -> bool| head.iter().any(|line| test(line));
    let mut content = head.iter().map(|line| line.trim()).filter(|line| !line.is_empty());
    let first = content.find(|line| !line.starts_with(';')).unwrap_or_default();
    if let Some(kind) = broker.filter(|_| !any(is_client_event)) {
        return Ok(Detected::Broker(kind));
    }
    if first.is_empty() {
        return Err(file_error(file, "the file is empty"));
    }
    if is_jepsen_text(first) {
        let reason = "Jepsen's history.txt lacks times, seeks and rebalances; use the history.edn \
                      in the same directory";
        return Err(file_error(file, reason));
    }
    let start = [first, content.next().unwrap_or_default()].concat();
    let start: String = start.chars().filter(|c| !c.is_whitespace()).take(32).collect();
    let form = start.trim_start_matches(['[', '(']);
    let layout = if form.starts_with("{:") || form.starts_with("#jepsen") {
        return Ok(Detected::Jepsen);
    } else if is_json_document(&start, first) {
        Layout::JsonDocument
    } else if any(console::is_record) {
        Layout::Console
    } else if start.starts_with("{\"") {
        Layout::JsonLines
    } else if let Some(header) = table::find_header(&head[..head.len().min(HEADER_LINES)], options)
    {
        Layout::Table(header)
    } else if options.format == Some(Format::Jepsen) {
        return Ok(Detected::Jepsen);
    } else if any(|line| find_object(line).is_some() || configs::starts_block(line))
        || (options.format.is_some() && bytes.len() == HEAD_BYTES)
    {
        Layout::JsonLines
    } else {
        let reason = "unrecognized format; expected a header with columns for event, topic and \
                      value, JSON rows, a history, a broker log, or console consumer output with \
                      print.partition and print.offset (see docs/import.md)";
        return Err(file_error(file, reason));
    };
    Ok(Detected::ClientLog(layout))
}

fn head_lines(file: &dyn Source) -> Result<Vec<String>, ImportError> {
    let (mut lines, mut head, mut bytes) = (Lines::open(file)?, Vec::new(), 0);
    while bytes < HEAD_BYTES && lines.advance()? {
        bytes += lines.text.len() + 1;
        head.push(std::mem::take(&mut lines.text));
    }
    Ok(head)
}

/// Distinguishes a client's log that happens to be called `server.log` from a broker's.
fn is_client_event(line: &str) -> bool {
    line.contains("\"topic\"") && ["\"name\"", "\"event\""].iter().any(|name| line.contains(name))
}

fn is_jepsen_text(line: &str) -> bool {
    matches!(line.split_whitespace().nth(1), Some(":invoke" | ":ok" | ":fail" | ":info"))
        && (line.starts_with(|c: char| c.is_ascii_digit()) || line.starts_with(":nemesis"))
}

/// Returns true for a JSON array, an object that spans lines, or a log platform's response.
fn is_json_document(start: &str, first_line: &str) -> bool {
    if ["[{", "[[", "[]"].iter().any(|array| start.starts_with(array)) {
        return true;
    }
    start.starts_with("{\"")
        && match Object::parse(first_line) {
            Ok((object, _)) => json::entries(&object).is_some(),
            Err(_) => first_line.ends_with(['{', '[', ',']),
        }
}
