//! Assembles the rows of an application's log into entries.
//!
//! A JSON object or a line of logfmt is a whole entry, unless its message is itself a line of a log.
//! A line of text starts an entry if it has a header. Any other line continues the open entry of its
//! source if it is indented, is an exception, or follows a warning or error. Otherwise it is an entry
//! without a header, such as the output of `print`. Of a continuation, only exceptions and their
//! messages are kept.

use std::mem;

use history::LogLevel;
use rustc_hash::FxHashMap;

use super::collector::{self, Collected};
use super::entry::Entry;
use super::exception::{Thrown, is_cause, is_panic};
use super::layout::Layout;
use super::{logfmt, timestamps};
use crate::container::cells::{Cells, Object, find_object};
use crate::container::lines::{close_object, plain};
use crate::container::members::{Members, Schemas};
use crate::container::rows::Row;

/// The lines of further sources count as those of the unnamed one.
const MAX_SOURCES: usize = 10_000;
const TRACEBACK: &str = "Traceback (most recent call last)";
/// Python prints these between the tracebacks of chained exceptions.
const CHAINS: [&str; 2] = ["During handling of the above", "The above exception was the direct"];

/// Where the next line of an entry belongs.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Text,
    /// The entry was structured, and so has all its lines.
    Complete,
    /// The next line without indentation is a Python exception.
    Traceback,
    /// That exception has been read. Python prints the root first, and its wrappers later.
    AfterTraceback,
    Chained,
}

#[derive(Default)]
struct Open {
    entry: Entry,
    state: State,
}

/// Receives each entry with the name of its source.
pub(in crate::broker) type Sink<'a> = dyn FnMut(&str, Entry) + 'a;

#[derive(Default)]
pub(in crate::broker) struct Assembly {
    open: FxHashMap<String, Open>,
    /// The words before the time of the last entry, which may also precede its other lines.
    prefix: String,
    schemas: Schemas,
    cells: Cells,
}

impl Assembly {
    pub(in crate::broker) fn add(&mut self, number: u32, row: Row<'_>, sink: &mut Sink<'_>) {
        match row {
            Row::Cells(cells) => self.add_cells(number, cells, Collected::default(), sink),
            Row::Text(line, time) => {
                let line = plain(line);
                let mut collected = collector::strip(&line);
                collected.time = collected.time.or(time);
                let mut cells = mem::take(&mut self.cells);
                match structured(collected.text, &mut cells) {
                    Some(prefix) => {
                        let source =
                            if prefix.source.is_empty() { collected.source } else { prefix.source };
                        let time = prefix.time.or(collected.time);
                        self.add_cells(
                            number,
                            &cells,
                            Collected { source, time, ..collected },
                            sink,
                        );
                    }
                    None => self.add_line(number, collected, sink),
                }
                self.cells = cells;
            }
        }
    }

    /// Passes on the entries that are still open, in the order of their lines.
    pub(in crate::broker) fn finish(self, sink: &mut Sink<'_>) {
        let mut open: Vec<_> = self.open.into_iter().collect();
        open.sort_by_key(|(_, open)| open.entry.line);
        for (source, open) in open {
            sink(&source, open.entry);
        }
    }

    fn add_cells(&mut self, number: u32, cells: &Cells, outer: Collected<'_>, sink: &mut Sink<'_>) {
        let mut schemas = mem::take(&mut self.schemas);
        let members = schemas.members(cells);
        // Go's loggers name a file and line as the source.
        let mut names = members.source();
        names.retain(|it| !it.contains(".go:"));
        let names = names.join(" ");
        let source = if outer.source.is_empty() { &names } else { outer.source };
        // A row with only a time may be a record or a measurement.
        let time = members
            .time()
            .filter(|_| members.named_message().is_some() || members.level().is_some());
        let outer = Collected { source, time: time.or(outer.time), ..outer };
        let message = plain(members.message());
        let mut lines = message.lines();
        let first = lines.next().unwrap_or_default();
        let inner = Layout::of(first);
        let is_wrapper = inner.time.is_some() && inner.level.is_some();
        if is_wrapper || (members.level().is_none() && members.error().is_none()) {
            for text in message.lines() {
                self.add_line(number, Collected { text, ..outer }, sink);
            }
        } else {
            let mut open = Open { entry: entry_of(members, first), state: State::Text };
            for line in lines.chain(members.trace().unwrap_or_default().lines()) {
                open.extend(line);
            }
            self.start(number, outer, Open { state: State::Complete, ..open }, sink);
        }
        self.schemas = schemas;
    }

    fn add_line(&mut self, number: u32, line: Collected<'_>, sink: &mut Sink<'_>) {
        let prefix = mem::take(&mut self.prefix);
        let mut line = line;
        if let Some(rest) = line.text.strip_prefix(&prefix).filter(|_| !prefix.is_empty())
            && let Some(text) = rest.strip_prefix(' ')
        {
            (line.source, line.text) = (&prefix, text);
        }
        let is_continuation = is_continuation(line.text);
        let layout = if is_continuation {
            Layout { message: line.text.trim(), ..Layout::default() }
        } else {
            Layout::of(line.text)
        };
        if !layout.source.is_empty() {
            line.source = layout.source;
        }
        let open = self.open.get_mut(line.source).filter(|_| !layout.has_header());
        if let Some(open) = open.filter(|open| open.accepts(line.text, is_continuation)) {
            open.extend(line.text);
        } else if !line.text.trim().is_empty() {
            let mut open = Open { entry: self.entry_of_text(layout), state: State::Text };
            if is_continuation || Thrown::parse(layout.message).is_some() {
                open.extend(if is_continuation { line.text } else { layout.message });
            }
            self.start(number, line, open, sink);
        }
        let named = (!layout.source.is_empty()).then(|| layout.source.to_owned());
        self.prefix = named.unwrap_or(prefix);
    }

    /// Reads the members that zap and `NestJS` append to a line of text.
    fn entry_of_text(&mut self, layout: Layout<'_>) -> Entry {
        let json = find_object(layout.message).filter(|it| it.ends_with('}'));
        let split = json.map(|json| (&layout.message[..layout.message.len() - json.len()], json));
        let mut cells = Cells::default();
        let Some((message, _)) = split.filter(|(message, json)| {
            (message.ends_with('\t') || json.contains("\"logger\":"))
                && parse_object(json, &mut cells)
        }) else {
            return Entry::new(layout);
        };
        let members = self.schemas.members(&cells);
        let logger = members.logger().unwrap_or(layout.logger);
        let mut entry = Entry::new(Layout { message: message.trim_end(), logger, ..layout });
        entry.add_members(members);
        entry
    }

    fn start(&mut self, number: u32, outer: Collected<'_>, mut open: Open, sink: &mut Sink<'_>) {
        let entry = &mut open.entry;
        (entry.line, entry.pid) = (number, entry.pid.or(outer.pid));
        entry.time = timestamps::best(entry.time, outer.time);
        let has_room = self.open.len() < MAX_SOURCES || self.open.contains_key(outer.source);
        let source = if has_room { outer.source } else { "" };
        match self.open.get_mut(source) {
            Some(previous) => sink(source, mem::replace(previous, open).entry),
            None => drop(self.open.insert(source.to_owned(), open)),
        }
    }
}

fn entry_of(members: Members<'_>, message: &str) -> Entry {
    let logger = members.logger().unwrap_or_default();
    let level = members.level();
    let mut entry = Entry::new(Layout { level, logger, message, ..Layout::default() });
    entry.add_members(members);
    entry
}

fn parse_object(json: &str, cells: &mut Cells) -> bool {
    cells.clear();
    Object::parse(json).is_ok_and(|(object, _)| cells.push_object(&object).is_ok())
}

/// Fills `cells` if `line` is JSON or logfmt, and returns the pod or time that precedes it.
fn structured<'a>(line: &'a str, cells: &mut Cells) -> Option<Layout<'a>> {
    if logfmt::parse(line, cells) {
        return Some(Layout::default());
    }
    let json = find_object(line)?;
    let prefix = line[..line.len() - json.len()].trim();
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_. ".contains(c);
    let is_pod = prefix.chars().all(is_name) && prefix.contains('-') && !prefix.contains("  ");
    let layout = match Layout::of(prefix) {
        layout if layout.message.is_empty() && layout.level.is_none() => layout,
        layout if is_pod && !layout.has_header() => Layout { source: prefix, ..Layout::default() },
        _ => return None,
    };
    parse_object(close_object(json).as_deref().unwrap_or(json), cells).then_some(layout)
}

/// Returns true for a line of a stack trace or a config listing, whatever words it has.
fn is_continuation(line: &str) -> bool {
    let text = line.trim_start();
    ["at ", "... ", "File \"", TRACEBACK].iter().chain(&CHAINS).any(|it| text.starts_with(it))
        || text.split(' ').nth(1) == Some("=")
        || Thrown::parse(text).is_some()
}

impl Open {
    /// Returns true if `line`, which has no header, belongs to this entry.
    fn accepts(&self, line: &str, is_continuation: bool) -> bool {
        let (entry, text) = (&self.entry, line.trim());
        let is_problem = entry.level >= Some(LogLevel::Warn);
        if text.starts_with(TRACEBACK) {
            return self.state == State::Chained
                || (self.state == State::Text && is_problem && entry.causes.is_empty());
        }
        if self.state == State::Traceback || is_cause(text) || matches!(text, "}" | "]") {
            return true;
        }
        if is_panic(text) {
            return false;
        }
        if Thrown::parse(text).is_some() {
            // A second exception that is no cause, and one that a runtime prints, are uncaught.
            let is_uncaught = text.starts_with("Exception in ") || text.starts_with("Unhandled ");
            return self.state == State::Text && entry.causes.is_empty() && !is_uncaught;
        }
        is_continuation
            || line.starts_with([' ', '\t'])
            || (self.state == State::Text && is_problem)
    }

    fn extend(&mut self, line: &str) {
        let (text, is_indented) = (line.trim(), line.starts_with([' ', '\t']));
        if text.starts_with(TRACEBACK) {
            self.state = State::Traceback;
        } else if CHAINS.iter().any(|it| text.starts_with(it)) {
            self.state = State::Chained;
        } else if self.state == State::Traceback {
            if !is_indented && !text.is_empty() && !text.starts_with("File \"") {
                let before = self.entry.causes.len();
                self.entry.add_cause(Thrown::parse_any(text));
                self.entry.causes.rotate_right(usize::from(before > 0));
                self.state = State::AfterTraceback;
            }
        } else if let Some(thrown) = Thrown::parse(text) {
            self.entry.add_cause(thrown);
        } else if !is_indented && !is_continuation(text) && text.contains(' ') {
            self.entry.add_cause(Thrown { path: String::new(), message: text.to_owned() });
        }
    }
}
