//! Reads a log in any container as lines with a time and a source.
//!
//! Memory use does not depend on the size of the file, except for a JSON document. The calling
//! thread decompresses and splits the file, and discards most rows that the caller's filter rejects.
//! A second thread unwraps the others, and a third passes them to the caller's parser, in order.

use std::borrow::Cow;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{mem, panic, thread};

use history::LogLevel;

use super::cells::{Cells, Object, find_object};
use super::csv::{self, Part};
use super::document;
use super::entries::{Entry, find_header};
use super::members::Schemas;
use super::prefix::{add_source, find_level, find_time, is_prefix, librdkafka_level, split};
use super::wrapped::Unwrapped;
use crate::error::{ImportError, ParseError, Parsed, check_depth};
use crate::source::{Lines, Source, head_lines};
use crate::times::{Timestamp, timestamp};

/// The amount of text that is handed to the next thread at once.
const BATCH_BYTES: usize = 256 << 10;
const BATCHES_AHEAD: usize = 4;
/// The number of rejected rows of a file that are all sampled.
const FULL_SAMPLE_ROWS: u64 = 20_000;
/// One of this many later rows is sampled. A prime avoids the period of a repeating sequence.
const SAMPLE_INTERVAL: u8 = 61;

/// Text that can hide a word from a filter: escapes, color codes and non-breaking spaces.
pub(crate) const DISGUISES: [&str; 3] = ["\\u00", "\x1b", "\u{a0}"];

/// One line as the logging program wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Line<'a> {
    /// The 1-based line of the file on which the row starts.
    pub(crate) number: u32,
    /// The pod, host, stream or file that the container names. Empty if it names none.
    pub(crate) source: &'a str,
    pub(crate) time: Option<Timestamp>,
    pub(crate) level: Option<LogLevel>,
    /// The text after the timestamp.
    pub(crate) text: &'a str,
    /// True if the file was truncated in what may be the middle of this line's last number.
    pub(crate) is_partial: bool,
    /// If the filter rejected the row, the number of such rows for which this sample stands.
    pub(crate) sample_of: Option<u8>,
}

/// The line on which a row starts, [`Line::is_partial`] and [`Line::sample_of`].
type Position = (u32, bool, Option<u8>);
type Batch = Vec<(Position, Entry)>;

/// Calls `parse` with the lines of each row whose raw text passes `filter`, which must accept
/// [`DISGUISES`]. In a text file it adds the first and last line, which bound the log's time, and
/// the line before an exception, which has its level. It also passes a sample of the other rows.
/// Returns the number of rows that are not blank.
pub(crate) fn read(
    file: &dyn Source,
    filter: impl Fn(&str) -> bool,
    mut parse: impl FnMut(Line<'_>) -> Parsed<()> + Send,
) -> Result<u64, ImportError> {
    let (sender, receiver) = sync_channel(BATCHES_AHEAD);
    let name = file.name();
    thread::scope(|scope| {
        let (line_sender, line_receiver) = sync_channel(BATCHES_AHEAD);
        let unwrapper = scope.spawn(move || unwrap_rows(name, &receiver, &line_sender));
        let parser =
            scope.spawn(move || line_receiver.iter().try_for_each(|it| it.parse(name, &mut parse)));
        let rows =
            split_rows(file, &filter, Batches { sender, batch: Vec::new(), bytes: 0, rejected: 0 });
        // The error of a later stage comes first, because it also stops the earlier ones.
        for stage in [parser, unwrapper] {
            stage.join().unwrap_or_else(|payload| panic::resume_unwind(payload))?;
        }
        rows
    })
}

/// Unwrapped lines that share one buffer.
#[derive(Default)]
struct LineBatch {
    buffer: String,
    /// Each line with the lengths of its source and text, which are in the buffer.
    lines: Vec<(Line<'static>, usize, usize)>,
}

impl LineBatch {
    fn push(&mut self, line: Line<'_>) {
        let Line { number, source, time, level, text, is_partial, sample_of } = line;
        self.buffer.extend([source, text]);
        let bare = Line { number, source: "", time, level, text: "", is_partial, sample_of };
        self.lines.push((bare, source.len(), text.len()));
    }

    fn parse(
        self,
        file: &str,
        parse: &mut impl FnMut(Line<'_>) -> Parsed<()>,
    ) -> Result<(), ImportError> {
        let mut rest = self.buffer.as_str();
        for (mut line, source_len, text_len) in self.lines {
            (line.source, rest) = rest.split_at(source_len);
            (line.text, rest) = rest.split_at(text_len);
            parse(line).map_err(|error| error.at(file, line.number))?;
        }
        Ok(())
    }
}

fn unwrap_rows(
    file: &str,
    rows: &Receiver<Batch>,
    lines: &SyncSender<LineBatch>,
) -> Result<(), ImportError> {
    let mut batch = LineBatch::default();
    let parse = |line: Line<'_>| {
        batch.push(line);
        if batch.buffer.len() + size_of_val(batch.lines.as_slice()) < BATCH_BYTES {
            return Ok(());
        }
        lines.send(mem::take(&mut batch)).map_err(|error| ParseError(error.to_string()))
    };
    let result =
        Unwrapper { parse, schemas: Schemas::default(), cells: Cells::default() }.run(file, rows);
    // This fails only if the parser has an error of its own to report.
    let _ = lines.send(batch);
    result
}

struct Batches {
    sender: SyncSender<Batch>,
    batch: Batch,
    bytes: usize,
    /// The number of rows that the filter has rejected.
    rejected: u64,
}

impl Batches {
    /// Returns the position with which a row is passed on, unless it is rejected and not sampled.
    fn admit(&mut self, number: u32, is_accepted: bool) -> Option<Position> {
        if is_accepted {
            return Some((number, false, None));
        }
        self.rejected += 1;
        let weight = if self.rejected <= FULL_SAMPLE_ROWS { 1 } else { SAMPLE_INTERVAL };
        self.rejected.is_multiple_of(weight.into()).then_some((number, false, Some(weight)))
    }

    fn push(&mut self, position: Position, entry: Entry) -> Parsed<()> {
        self.bytes += entry.text.len() + size_of::<Entry>();
        self.batch.push((position, entry));
        if self.bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Parsed<()> {
        self.bytes = 0;
        self.sender.send(mem::take(&mut self.batch)).map_err(|error| ParseError(error.to_string()))
    }
}

fn split_rows(
    file: &dyn Source,
    filter: &impl Fn(&str) -> bool,
    mut batches: Batches,
) -> Result<u64, ImportError> {
    let head = head_lines(file)?;
    let (mut schemas, mut rows) = (Schemas::default(), 0);
    if document::is_document(&head) {
        document::read(file, |number, cells| {
            rows += 1;
            let position = batches.admit(number, cells.texts().any(filter));
            position.map_or(Ok(()), |position| {
                batches.push(position, Entry::new(schemas.members(cells)))
            })
        })?;
    } else if let Some(header) = find_header(&head) {
        let mut cells = Cells::default();
        csv::read(Lines::open(file)?, header, |number, part| {
            rows += 1;
            let Part::Row(row) = part else { return Ok(()) };
            let Some(position) = batches.admit(number, filter(row.text())) else { return Ok(()) };
            match row.name_cells(&mut cells) {
                Ok(()) => batches.push(position, Entry::new(schemas.members(&cells))),
                Err(error) => position.2.map(drop).ok_or(error),
            }
        })?;
    } else {
        rows = split_text(Unwrapped::new(Lines::open(file)?, &head), &head, filter, &mut batches)?;
    }
    batches.flush().map_err(|error| error.at(file.name(), 1))?;
    Ok(rows)
}

fn split_text(
    mut input: Unwrapped<'_>,
    head: &[String],
    filter: &impl Fn(&str) -> bool,
    batches: &mut Batches,
) -> Result<u64, ImportError> {
    // Editors also omit the last terminator, but a layout that ends with `(LOGGER)` is evidence.
    let ends_with_logger = 2 * head.iter().filter(|it| it.ends_with(')')).count() >= head.len();
    // The previous line if the filter rejected it. The next one decides whether it is needed.
    let (mut rejected, mut rejected_at, mut rejected_time) = (String::new(), 0, None);
    let mut rows = 0;
    loop {
        let has_line = input.advance()?;
        if has_line && input.text.trim_start().is_empty() {
            continue;
        }
        rows += u64::from(has_line);
        let is_accepted = has_line && (filter(&input.text) || rows == 1 || input.is_last());
        let push = |batches: &mut Batches, position, text: &str, time: Option<&str>| {
            let time = time.and_then(|time| timestamp(time).ok());
            let entry = Entry { source: String::new(), time, text: text.to_owned() };
            batches.push(position, entry).map_err(|error| input.lines.error(error))
        };
        // Blank lines may follow the last one.
        let is_needed = !has_line || (is_accepted && input.text.contains("Exception"));
        if !rejected.is_empty()
            && let Some(position) = batches.admit(rejected_at, is_needed)
        {
            push(batches, position, &rejected, Option::<String>::as_deref(&rejected_time))?;
        }
        rejected.clear();
        if is_accepted {
            let position = (input.number, ends_with_logger && input.ends_within_number(), None);
            push(batches, position, &input.text, input.lines.docker_time.as_deref())?;
        } else if has_line {
            (rejected_at, rejected_time) = (input.number, input.lines.docker_time.take());
            mem::swap(&mut rejected, &mut input.text);
        } else {
            return Ok(rows);
        }
    }
}

struct Unwrapper<P> {
    parse: P,
    schemas: Schemas,
    cells: Cells,
}

impl<P: FnMut(Line<'_>) -> Parsed<()>> Unwrapper<P> {
    fn run(mut self, file: &str, batches: &Receiver<Batch>) -> Result<(), ImportError> {
        for (position, entry) in batches.iter().flatten() {
            let added = self.add(position, entry, 0);
            // A malformed row that has no known phrase does not stop the import.
            if position.2.is_none() {
                added.map_err(|error| error.at(file, position.0))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, position: Position, entry: Entry, depth: usize) -> Parsed<()> {
        check_depth(depth)?;
        let Entry { mut source, mut time, text } = entry;
        let (known, mut start) = (source.len(), 0);
        for end in memchr::memchr2_iter(b'\n', b'\r', text.as_bytes()).chain([text.len()]) {
            let line = plain(&text[start..end]);
            start = end + 1;
            source.truncate(known);
            let closed = close_object(&line);
            if let Some(inner) =
                self.unwrap_json(closed.as_deref().unwrap_or(&line), &mut source)?
            {
                let position = (position.0, position.1 || closed.is_some(), position.2);
                let entry = Entry { source: source.clone(), time: inner.time.or(time), ..inner };
                self.add(position, entry, depth + 1)?;
            } else if !line.is_empty() {
                let (own, text) = split(&line, time, &mut source);
                // The later lines of a message have the time of its first.
                time = own;
                let (number, is_partial, sample_of) = position;
                // Some layouts put the level before the time.
                let named = || find_level(text).or_else(|| find_level(&line)).map(|it| it.0);
                let (level, source) = (librdkafka_level(&line).or_else(named), &*source);
                (self.parse)(Line { number, source, time, level, text, is_partial, sample_of })?;
            }
        }
        Ok(())
    }

    /// Returns the entry in a line that is a JSON object, possibly after a prefix.
    fn unwrap_json(&mut self, line: &str, source: &mut String) -> Parsed<Option<Entry>> {
        let Some(json) =
            line.trim_end_matches([' ', ',']).ends_with('}').then(|| find_object(line)).flatten()
        else {
            return Ok(None);
        };
        let prefix = &line[..line.len() - json.len()];
        let Some((object, _)) = is_prefix(prefix).then(|| Object::parse(json).ok()).flatten()
        else {
            return Ok(None);
        };
        self.cells.clear();
        self.cells.push_object(&object)?;
        let entry = Entry::new(self.schemas.members(&self.cells));
        let (before, time, after) =
            find_time(prefix).map_or((prefix, None, ""), |(a, time, b)| (a, Some(time), b));
        for words in [before, after, &entry.source] {
            add_source(words, source);
        }
        Ok(Some(Entry { time: entry.time.or(time), ..entry }))
    }
}

/// Completes a JSON object that a size limit or the end of the file has cut within a string.
pub(crate) fn close_object(line: &str) -> Option<String> {
    if !line.starts_with("{\"") || line.trim_end_matches([' ', ',']).ends_with('}') {
        return None;
    }
    let whole_members = line.rfind("\",\"").map(|end| format!("{}\"}}", &line[..end]));
    let within_value = format!("{}…\"}}", line.trim_end_matches('\\'));
    [within_value].into_iter().chain(whole_members).find(|it| Object::parse(it).is_ok())
}

/// Removes the color codes and non-breaking spaces that terminals and tickets add, and the zeros
/// that a power loss leaves.
pub(crate) fn plain(line: &str) -> Cow<'_, str> {
    if memchr::memchr3(0x1b, 0, 0xa0, line.as_bytes()).is_none() {
        return line.into();
    }
    anstream::adapter::strip_str(&line.replace('\u{a0}', " ")).to_string().into()
}
