//! Detects the format of a file from its first lines.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use history::Event;

use crate::broker::{self, FileKind, Survey};
use crate::container::cells::find_object;
use crate::container::document;
use crate::error::ImportError;
use crate::logs::reader::Layout;
use crate::logs::{console, table};
use crate::options::{Format, LogKind, Options};
use crate::source::{HEAD_BYTES, Source, file_error, head_lines, read_prefix};
use crate::text::normalize;
use crate::vocabulary::configs;
use crate::vocabulary::field::Field;

pub(crate) const UNKNOWN_TEXT: &str = "unrecognized format; expected a log with times or levels, a \
    header with columns for event, topic and value, JSON rows, a history, or console consumer output \
    with print.partition and print.offset (see docs/incidents.md); for any other log, use --from \
    client-log or --from broker-log";
/// The magic numbers of bzip2, xz, 7-Zip and LZ4.
const OTHER_COMPRESSIONS: [&[u8]; 4] = [b"BZh", b"\xfd7zXZ", b"7z\xbc\xaf", b"\x04\x22\x4d\x18"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detected {
    Jepsen,
    /// A file that may have a row for each send or read.
    ClientLog(ClientLog),
    /// The log of an application, without such rows.
    ClientText,
    /// The log of this server, which is not Kafka.
    OtherProduct(&'static str),
    Broker(FileKind),
    /// The file cannot be imported, for this reason.
    Unrelated(&'static str),
    /// The file has text in no known format.
    UnknownText,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClientLog {
    pub(crate) layout: Layout,
    pub(crate) records: Records,
    /// True if the file is an application's log, should it have no records.
    pub(crate) has_messages: bool,
    /// True if the file is part of a broker's log, should it have no records.
    pub(crate) is_excerpt: bool,
}

/// Whether the first rows of a file resemble records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Records {
    /// Skipping the file could change the verdict, so an error in it always stops the import.
    Likely,
    /// It is a log whose entries have offsets, as a framework may add to any of them.
    Possible,
    Unlikely,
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
    if file.open().is_err_and(|error| error.kind() == ErrorKind::Unsupported) {
        return Ok(Detected::Unrelated("not a regular file"));
    }
    let (bytes, _) = read_prefix(file, HEAD_BYTES as u64)?;
    let broker = broker::detect(file.name(), &bytes);
    // Skipping it like a binary file could hide a consumer's reads.
    if !matches!(broker, Some(FileKind::Segment | FileKind::Auxiliary)) && is_wide(&bytes) {
        let reason = "the file looks like UTF-16 without a byte order mark; save it as UTF-8";
        return Err(file_error(file, reason));
    }
    // Detect segments and their dumps first, because their record values may look like any other
    // format.
    if let Some(kind) = broker.filter(|kind| *kind != FileKind::ServerLog) {
        return Ok(Detected::Broker(kind));
    }
    if OTHER_COMPRESSIONS.iter().any(|magic| bytes.starts_with(magic)) {
        return Ok(Detected::Unrelated("unsupported compression; expected gzip, zstd or zip"));
    }
    if broker.is_none() && bytes.iter().take(512).any(|byte| *byte == 0) {
        return Ok(Detected::Unrelated("a binary file, but not a log segment"));
    }
    if file.is_discovered() && is_native(file, options)? {
        return Ok(Detected::Unrelated("a Highwater history, which must be passed on its own"));
    }
    match options.log_kind {
        Some(LogKind::Broker) => return Ok(Detected::Broker(FileKind::ServerLog)),
        Some(LogKind::Client) => return Ok(Detected::ClientText),
        None => {}
    }
    let head = head_lines(file)?;
    let layout = layout(&head, options, bytes.len() == HEAD_BYTES);
    let has_records = layout.is_ok_and(|layout| has_records(&head, layout));
    if options.format.is_none()
        && let Some(product) = broker::other_product(file, &bytes)?
        && !may_have_client(&bytes, &head)
    {
        return Ok(Detected::OtherProduct(product));
    }
    if let Some(kind) = broker {
        let is_table = layout.is_ok_and(|layout| names_topic(&head, layout, options));
        if !is_table && !head.iter().any(|line| is_client_event(line)) {
            return Ok(Detected::Broker(kind));
        }
    }
    let survey = Survey::of(&bytes);
    let may_be_log = options.format.is_none();
    let is_excerpt = !has_records && may_be_log && broker::is_excerpt(file, &bytes, survey);
    // Notes may quote an error too.
    let is_paste = survey.has_symptom && !has_records && !file.is_discovered();
    let has_messages =
        !is_excerpt && (survey.has_client || (may_be_log && (survey.is_log || is_paste)));
    let records = match layout {
        _ if !has_records => Records::Unlikely,
        Ok(Layout::Table(_) | Layout::Console) => Records::Likely,
        _ if has_messages => records_among_messages(&head, survey),
        _ => Records::Likely,
    };
    Ok(match layout {
        Ok(layout) => Detected::ClientLog(ClientLog { layout, records, has_messages, is_excerpt }),
        Err(Detected::UnknownText) if has_messages => Detected::ClientText,
        Err(Detected::UnknownText) if is_excerpt => Detected::Broker(FileKind::ServerLog),
        Err(other) => other,
    })
}

/// Returns true if a server's log may also have the entries or records of a client.
fn may_have_client(bytes: &[u8], head: &[String]) -> bool {
    let survey = Survey::of(bytes);
    survey.has_client || records_among_messages(head, survey) == Records::Likely
}

/// Returns true if most of the first pairs of bytes are an ASCII character and a zero.
fn is_wide(bytes: &[u8]) -> bool {
    let pairs = bytes[..bytes.len().min(64)].as_chunks::<2>().0;
    let is_text = |pair: &&[u8; 2]| matches!(pair, [b' '..=b'~', 0] | [0, b' '..=b'~']);
    pairs.iter().filter(is_text).count() * 4 > pairs.len() * 3
}

/// Returns the syntax of a file that may have records, or else what the file is.
fn layout(head: &[String], options: &Options, has_more: bool) -> Result<Layout, Detected> {
    let any = |test: fn(&str) -> bool| head.iter().any(|line| test(line));
    let mut content = head.iter().map(|line| line.trim()).filter(|line| !line.is_empty());
    let first = content.find(|line| !line.starts_with(';')).unwrap_or_default();
    if first.is_empty() {
        return Err(Detected::Unrelated("the file is empty"));
    }
    if is_jepsen_text(first) {
        return Err(Detected::Unrelated(
            "Jepsen's history.txt lacks times, seeks and rebalances; use the history.edn in the \
             same directory",
        ));
    }
    let start = [first, content.next().unwrap_or_default()].concat();
    let start: String = start.chars().filter(|c| !c.is_whitespace()).take(32).collect();
    let form = start.trim_start_matches(['[', '(']);
    if form.starts_with("{:") || form.starts_with("#jepsen") {
        Err(Detected::Jepsen)
    } else if document::is_document(head) {
        Ok(Layout::JsonDocument)
    } else if any(console::is_record) {
        Ok(Layout::Console)
    } else if start.starts_with("{\"") {
        Ok(Layout::JsonLines)
    } else if let Some(header) = table::find_header(head, options) {
        Ok(Layout::Table(header))
    } else if options.format == Some(Format::Jepsen) {
        Err(Detected::Jepsen)
    } else if any(|line| find_object(line).is_some() || configs::starts_block(line))
        || (options.format.is_some() && has_more)
    {
        Ok(Layout::JsonLines)
    } else {
        Err(Detected::UnknownText)
    }
}

fn header_of(head: &[String], layout: Layout) -> Option<impl Iterator<Item = String>> {
    let Layout::Table(header) = layout else { return None };
    let names = head.get(header.line as usize - 1)?.split(header.separator);
    Some(names.map(|name| normalize(name.rsplit('.').next().unwrap_or(name))))
}

/// Distinguishes a table of records that quotes a broker from an export of a broker's log.
fn names_topic(head: &[String], layout: Layout, options: &Options) -> bool {
    let fields = [Field::Topic, Field::TopicPartition];
    header_of(head, layout).is_some_and(|mut names| {
        names.any(|name| {
            let mut stated = options.map.iter().filter(|rule| fields.contains(&rule.field));
            fields.iter().any(|field| field.precedence(&name).is_some())
                || stated.any(|rule| normalize(&rule.text) == name)
        })
    })
}

/// Returns true if the column or member names at the start of a file suggest records.
fn has_records(head: &[String], layout: Layout) -> bool {
    let names: String = match header_of(head, layout) {
        Some(names) => names.collect(),
        None if layout == Layout::Console => return true,
        None => head.iter().filter(|line| line.contains("\":")).map(|it| normalize(it)).collect(),
    };
    let count = |words: &[&str]| words.iter().filter(|word| names.contains(**word)).count();
    count(&["topic", "partition"]).min(1) + count(&["offset", "value", "event"]) > 1
        && count(&["topic", "partition", "offset"]) > 0
}

/// Reconsiders an application's log, whose words say nothing about records. If its entries have
/// levels, only the names of their members do.
fn records_among_messages(head: &[String], survey: Survey) -> Records {
    let members = head.iter().flat_map(|line| {
        line.match_indices("\":").filter_map(|(at, _)| line[..at].rsplit(['"', '.']).next())
    });
    let members: BTreeSet<String> = members.map(normalize).collect();
    let has = |names: &[&str]| names.iter().any(|name| members.contains(*name));
    if !survey.has_levels || (has(&["value"]) && has(&["topic", "partition", "offset"])) {
        Records::Likely
    } else if has(&["offset"]) {
        Records::Possible
    } else {
        Records::Unlikely
    }
}

/// Distinguishes a client's log that happens to be called `server.log` from a broker's.
fn is_client_event(line: &str) -> bool {
    line.contains("\"topic\"") && ["\"name\"", "\"event\""].iter().any(|name| line.contains(name))
}

fn is_jepsen_text(line: &str) -> bool {
    matches!(line.split_whitespace().nth(1), Some(":invoke" | ":ok" | ":fail" | ":info"))
        && (line.starts_with(|c: char| c.is_ascii_digit()) || line.starts_with(":nemesis"))
}
