//! Extracts events from the lines of log files, along with the evidence of who wrote them.
//!
//! A line with a level starts an entry, and the exceptions that follow in its stream are its stack
//! trace. An exception without such a line is an error of its own. A line without a time has that of
//! the previous line of its stream.

use std::collections::BTreeMap;
use std::{io, mem};

use history::broker::{BrokerChange as Change, Election};
use history::source::{SkippedRows, SourceFile};
use history::{LogLevel, LogMessages};
use history::{NameId, Names};
use rustc_hash::{FxHashMap, FxHashSet};

use super::client_log::{Embedded, has_context};
use super::entry_text::{Exception, abridged, message, without_logger};
use super::ledger::{Ledger, MAX_TEXT_BYTES, OpenEntry};
use super::messages::{self, Meaning, configs, levels, node, symptoms};
use super::other_lines::Tally;
use super::recurrences::is_waiting;
use super::spool::{Place, Spool, Weight};
use super::stream::Stream;
use crate::container::lines::{self, Line};
use crate::container::prefix::starts_with_level;
use crate::error::{ImportError, ParseError, Parsed};
use crate::source::{Source, file_error};
use crate::times::{DAY_NS, SECOND_NS, Timestamp};

/// The reasons for skipping a line.
pub(super) const IRRELEVANT: &str = "not about replication";
pub(super) const UNRECOGNIZED: &str = "relevant words in an unknown message";
pub(super) const PARTIAL: &str = "an incomplete message at the end of the file";

/// The maximum number of sources in one file.
const MAX_SOURCES: usize = 10_000;
/// The longest pause between two messages about the same log recovery.
const MAX_RECOVERY_PAUSE_NS: u64 = 600 * SECOND_NS.unsigned_abs();

/// What wrote a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    Broker,
    /// An application that logs its records. Only the lines of its client count.
    RecordLogger,
}

/// The events and streams of all log files.
#[derive(Default)]
pub(super) struct Logs {
    pub(super) streams: Vec<Stream>,
    pub(super) spool: Spool,
    /// Partitions, directories and client ids.
    pub(super) names: Names,
    /// The number of used lines without a time, and the first of them.
    pub(super) undated: Option<(u64, Place)>,
    pub(super) other_lines: Tally,
    pub(super) ledger: Ledger,
}

/// The state of a stream while its file is read.
#[derive(Default)]
struct Cursor {
    stream: usize,
    /// The time of the last event.
    last_ns: Option<i64>,
    /// The time of the last line that had one.
    time: Option<Timestamp>,
    /// The level of the last line that had one.
    level: Option<LogLevel>,
    entry: OpenEntry,
    /// The last topic ID of each node's replicas.
    topic_ids: FxHashMap<(Option<i32>, Option<NameId>), String>,
    /// The header of the config listing that is being read, and its lines so far.
    listing: Option<(u32, Timestamp)>,
    listed: BTreeMap<&'static str, (u32, String)>,
    /// The releases and broker configs that each node has stated.
    stated: FxHashSet<(Option<i32>, Change)>,
    /// The time of the last recovery message for each log directory, since the last start.
    recovering: FxHashMap<Option<NameId>, i64>,
    /// The number of messages that began or completed a startup.
    starts: u32,
}

struct Scanner<'a> {
    logs: &'a mut Logs,
    file: SourceFile,
    last_used: u32,
    writer: Writer,
    /// The position of each source's cursor.
    sources: FxHashMap<String, usize>,
    /// The cursor of the last line with a level.
    last_cursor: usize,
}

impl Logs {
    /// Reads one file, and returns its summary without a format.
    pub(super) fn read(
        &mut self,
        file: &dyn Source,
        writer: Writer,
    ) -> Result<SourceFile, ImportError> {
        let summary = SourceFile { name: file.name().to_owned(), ..SourceFile::default() };
        let (sources, mut cursors) = (FxHashMap::default(), Vec::new());
        let mut scanner =
            Scanner { logs: self, file: summary, last_used: 0, writer, sources, last_cursor: 0 };
        let rows = lines::read(file, messages::may_matter, |line| scanner.add(line, &mut cursors))?;
        scanner.finish(&mut cursors).map_err(|error| file_error(file, error))?;
        let mut summary = scanner.file;
        count_irrelevant(&mut summary, rows);
        Ok(summary)
    }
}

/// Counts those of a file's `rows` as skipped that `summary` does not account for.
pub(super) fn count_irrelevant(summary: &mut SourceFile, rows: u64) {
    let explained = summary.skipped.values().map(|rows| rows.count).sum::<u64>();
    let count = rows.saturating_sub(summary.used + explained);
    if count > 0 {
        summary.skipped.insert(IRRELEVANT.to_owned(), SkippedRows { count, first_line: None });
    }
}

/// Groups the warnings and errors in one node's log by level, template and root exception.
pub fn log_messages(file: &dyn Source) -> Result<Vec<LogMessages>, ImportError> {
    let (mut logs, mut groups) = (Logs::default(), Vec::new());
    logs.read(file, Writer::Broker)?;
    let read = logs.spool.for_each(|_, entry| {
        if entry.weight == Weight::Context
            && let Change::Messages(messages) | Change::ClientMessages(messages) = entry.change()?
        {
            groups.push((entry.place.line, *messages));
        }
        Ok(())
    });
    read.map_err(|error| file_error(file, error))?;
    groups.sort_by_key(|(line, _)| *line);
    Ok(groups.into_iter().map(|(_, messages)| messages).collect())
}

impl Scanner<'_> {
    fn add(&mut self, line: Line<'_>, cursors: &mut Vec<Cursor>) -> Parsed<()> {
        let line = Line { time: line.time.filter(|time| time.local_ns >= DAY_NS), ..line };
        if line.sample_of.is_some() {
            self.tally(line, false);
            return Ok(());
        }
        let mut position = self.sources.get(line.source).copied().unwrap_or(cursors.len());
        if position == cursors.len() {
            if cursors.len() == MAX_SOURCES {
                let reason = format!("the lines have more than {MAX_SOURCES} different prefixes");
                return Err(ParseError(reason));
            }
            let (path, source) = (self.file.name.clone(), line.source.to_owned());
            let mut cursor = Cursor { stream: self.logs.streams.len(), ..Cursor::default() };
            cursor.entry.is_client = self.writer != Writer::Broker;
            cursors.push(cursor);
            self.sources.insert(source.clone(), position);
            self.logs.streams.push(Stream { path, source, ..Stream::default() });
        }
        let exception = trace_line(line).filter(|it| match self.writer {
            Writer::Broker => true,
            Writer::RecordLogger => ["", "Caused by:"].contains(&it.before.trim()),
        });
        let scanned = if let Some(exception) = exception {
            self.tally(line, true);
            // Some prefixes can be recognized only by the timestamp that follows them.
            if line.source.is_empty() && cursors[position].level.is_none() {
                position = self.last_cursor;
            }
            self.scan_exception(line, exception, &mut cursors[position])
        } else {
            if line.level.is_some() {
                self.last_cursor = position;
            }
            self.scan(line, &mut cursors[position])
        };
        scanned.map_err(|error| ParseError(format!("failed to write a temporary file: {error}")))
    }

    /// Counts a line as recognized or not.
    fn tally(&mut self, line: Line<'_>, is_known: bool) {
        if self.writer == Writer::RecordLogger {
            return;
        }
        let client = (!is_known).then(|| Embedded::of(line.text, LogLevel::Info, "")).flatten();
        let tally = &mut self.logs.other_lines;
        match client {
            Some(it) if !it.is_known => {
                tally.add(&self.file.name, line, &it.message);
            }
            None if !is_known => {
                tally.add(&self.file.name, line, without_logger(message(line.text)));
            }
            _ => tally.recognized += u64::from(line.sample_of.unwrap_or(1)),
        }
    }

    /// Returns the level of a line, and whether it starts an entry for the ledger.
    fn classify(&self, line: Line<'_>, meaning: &Meaning) -> (LogLevel, bool) {
        let mut level = line.level.unwrap_or(LogLevel::Info);
        if level == LogLevel::Info && matches!(meaning, Meaning::Irrelevant | Meaning::Unrecognized)
        {
            level = levels::implied(line.text).unwrap_or(level);
        }
        let is_from_client = has_context(line.text);
        let has_symptom =
            (self.writer == Writer::Broker && *meaning == Meaning::Symptom) || is_from_client;
        let is_entry = (self.writer == Writer::Broker || is_from_client)
            && (level >= LogLevel::Warn || (level == LogLevel::Info && has_symptom));
        (level, is_entry)
    }

    fn finish(&mut self, cursors: &mut [Cursor]) -> io::Result<()> {
        for cursor in cursors {
            self.end_listing(cursor)?;
            self.end_entry(cursor)?;
        }
        self.logs.ledger.flush(&mut self.logs.spool)
    }

    /// Determines the node and time of a line, and records what they show about its stream.
    fn locate(&mut self, line: Line<'_>, cursor: &mut Cursor) -> Place {
        let (author, stream) = (node::author(line.text), &mut self.logs.streams[cursor.stream]);
        let author = author.filter(|_| !line.is_partial || line.text.contains("] "));
        if let Some(author) = author {
            stream.ids.insert(author.id);
            stream.has_broker |= author.is_broker;
        }
        cursor.time = line.time.or(cursor.time);
        let place = Place {
            stream: cursor.stream,
            line: line.number,
            time: cursor.time.unwrap_or(Place::UNTIMED),
            node: author.map(|author| author.id),
            hint: None,
            partition: None,
        };
        if let Some(time) = line.time.filter(|_| !line.is_partial) {
            stream.first_line.get_or_insert(place);
            let last = stream.last_lines.entry(place.node).or_insert(place);
            if last.time.local_ns < time.local_ns {
                *last = place;
            }
        }
        place
    }

    fn scan_exception(
        &mut self,
        line: Line<'_>,
        exception: Exception<'_>,
        cursor: &mut Cursor,
    ) -> io::Result<()> {
        let Exception { before, class, .. } = exception;
        // The JVM itself prints these, after any entry.
        let is_uncaught = before.contains("in thread ") || before.contains("Terminating due to");
        if before.ends_with("Suppressed: ")
            || (!is_uncaught && cursor.entry.extend(line.text, before.contains("Caused by")))
        {
            return Ok(());
        }
        let level = match cursor.level.filter(|_| !is_uncaught && !class.ends_with("Error")) {
            _ if self.writer == Writer::RecordLogger => return Ok(()),
            Some(LogLevel::Debug) => return Ok(()),
            Some(LogLevel::Info) if symptoms::is_retriable(class) => LogLevel::Info,
            Some(LogLevel::Info | LogLevel::Warn) => LogLevel::Warn,
            _ => LogLevel::Error,
        };
        self.end_entry(cursor)?;
        let place = self.locate(line, cursor);
        cursor.entry.open(place, level, line.text);
        cursor.entry.extend(line.text, true);
        Ok(())
    }

    fn end_entry(&mut self, cursor: &mut Cursor) -> io::Result<()> {
        let Logs { ledger, names, spool, .. } = &mut *self.logs;
        self.file.used += u64::from(ledger.close(&mut cursor.entry, names, spool)?);
        Ok(())
    }

    fn scan(&mut self, line: Line<'_>, cursor: &mut Cursor) -> io::Result<()> {
        let (place, meaning) = (self.locate(line, cursor), messages::parse(line.text));
        let (level, is_entry) = self.classify(line, &meaning);
        let is_unknown = matches!(meaning, Meaning::Irrelevant | Meaning::Unrecognized);
        // An entry of a client at INFO is opened only because its stack trace may have an error.
        let is_counted = is_entry && level >= LogLevel::Warn;
        self.tally(line, is_counted || !is_unknown || line.text.contains(configs::LISTING));
        let is_change = matches!(meaning, Meaning::Changes(..)) && !line.is_partial;
        if is_entry || line.level.is_some() {
            self.end_entry(cursor)?;
            cursor.level = line.level;
        }
        if is_entry {
            cursor.entry.open(place, level, line.text);
            cursor.entry.is_change = is_change;
        }
        if line.time.is_none() && (is_counted || is_change || (is_entry && !is_unknown)) {
            self.logs.undated.get_or_insert((0, place)).0 += 1;
        }
        if is_unknown && !is_entry {
            self.scan_wait(line, place, cursor)?;
        }
        let (partition, changes, is_claim) = match meaning {
            _ if is_entry && !is_change => return Ok(()),
            _ if line.is_partial => {
                self.skip(line.number, PARTIAL);
                return Ok(());
            }
            Meaning::Irrelevant => return self.scan_listing(line, cursor),
            // Verbose levels have many messages with these words, and no change depends on one.
            Meaning::Unrecognized if level != LogLevel::Debug => {
                self.skip(line.number, UNRECOGNIZED);
                return Ok(());
            }
            Meaning::Changes(partition, changes) => (partition, changes, false),
            Meaning::Claim(partition, change) => (partition, vec![change], true),
            _ => (None, Vec::new(), false),
        };
        let (time, stream) = (place.time, &mut self.logs.streams[cursor.stream]);
        stream.anchors.observe(time, line.text);
        let hint = match changes.first() {
            None => return Ok(()),
            Some(change) if change.is_from_client() => node::client_id(line.text),
            Some(_) if place.node.is_none() => node::directory(line.text),
            Some(_) => None,
        };
        let previous_ns = cursor.last_ns.replace(time.local_ns).unwrap_or(time.local_ns);
        stream.descents += previous_ns.cmp(&time.local_ns) as i64;
        let place = Place {
            hint: hint.map(|hint| self.logs.names.intern(hint)),
            partition: partition.map(|name| self.logs.names.intern(&name)),
            ..place
        };
        if is_claim {
            return self.logs.spool.push(place, Weight::Claim, &changes[0]);
        }
        self.count_used(line.number);
        changes.iter().try_for_each(|change| self.store(place, change, cursor))
    }

    fn scan_wait(&mut self, line: Line<'_>, place: Place, cursor: &Cursor) -> io::Result<()> {
        let is_own = self.writer == Writer::Broker && line.level == Some(LogLevel::Info);
        if !is_own || !is_waiting(line.text) {
            return Ok(());
        }
        let Logs { ledger, spool, .. } = &mut *self.logs;
        let text = abridged(message(line.text), MAX_TEXT_BYTES);
        ledger.recurrences.add_wait(place, cursor.starts, &text, spool)
    }

    fn store(&mut self, place: Place, change: &Change, cursor: &mut Cursor) -> io::Result<()> {
        cursor.starts += u32::from(matches!(
            change,
            Change::Started | Change::ControllerStarted | Change::Ready
        ));
        match *change {
            Change::Started => cursor.recovering.clear(),
            // The release is logged just before, without the node's id.
            Change::Ready => {
                let claim = Change::Version { version: String::new() };
                self.logs.spool.push(place, Weight::Claim, &claim)?;
            }
            Change::ClusterId { ref id } => {
                self.logs.streams[cursor.stream].clusters.insert(id.clone());
            }
            // Each election repeats the ID. In a reversed export, the repetition is the earlier one.
            Change::TopicId { ref id } if place.node.is_some() => {
                let previous = cursor.topic_ids.insert((place.node, place.partition), id.clone());
                if previous.as_ref() == Some(id) && self.logs.streams[cursor.stream].descents <= 0 {
                    return Ok(());
                }
            }
            // A node logs the recovery of each segment.
            Change::UncleanStart => {
                let now_ns = place.time.local_ns;
                let last_ns = cursor.recovering.insert(place.hint, now_ns);
                if last_ns.is_some_and(|ns| ns.abs_diff(now_ns) < MAX_RECOVERY_PAUSE_NS) {
                    return Ok(());
                }
            }
            // The log repeats the fetcher's warning, without the node's id.
            Change::Truncated { offset, high_watermark: Some(_) } => {
                let claim = Change::Truncated { offset, high_watermark: None };
                self.logs.spool.push(place, Weight::Claim, &claim)?;
            }
            _ => {}
        }
        let is_context = matches!(
            change,
            Change::Version { .. } | Change::ClusterId { .. } | Change::Config { topic: None, .. }
        ) && cursor.stated.insert((place.node, change.clone()));
        self.logs.spool.push(
            place,
            if is_context { Weight::Context } else { weight(change) },
            change,
        )
    }

    /// Collects the lines of a config listing. A log platform may have split the listing into
    /// entries and reversed them, so a repeated name also starts a new one.
    fn scan_listing(&mut self, line: Line<'_>, cursor: &mut Cursor) -> io::Result<()> {
        let listed = configs::listed(line.text);
        let is_header = listed.is_none() && line.text.contains(configs::LISTING);
        if is_header || listed.is_some_and(|(name, _)| cursor.listed.contains_key(name)) {
            self.end_listing(cursor)?;
        }
        let start = line.time.map(|time| (line.number, time));
        if is_header {
            cursor.listing = start;
        } else if let Some((name, value)) = listed {
            cursor.listing = cursor.listing.or(start);
            if cursor.listing.is_some() {
                cursor.listed.insert(name, (line.number, value.to_owned()));
                self.count_used(line.number);
            }
        }
        Ok(())
    }

    fn end_listing(&mut self, cursor: &mut Cursor) -> io::Result<()> {
        let listed = mem::take(&mut cursor.listed);
        let Some((line, time)) = cursor.listing.take() else { return Ok(()) };
        let values = |names: [&str; 2]| names.map(|name| listed.get(name).map(|(_, text)| text));
        let mut ids = values(["node.id", "broker.id"]).into_iter().flatten();
        let node = ids.find_map(|id| id.parse::<i32>().ok().filter(|id| *id >= 0));
        let place = Place { stream: cursor.stream, line, time, node, hint: None, partition: None };
        if let Some(id) = node {
            let stream = &mut self.logs.streams[cursor.stream];
            stream.ids.insert(id);
            stream.has_broker |=
                listed.get("process.roles").is_none_or(|it| it.1 != "[controller]");
            let mut lists = values(["log.dirs", "log.dir"]).into_iter().flatten();
            let list = lists.find(|list| *list != "null").map_or("", String::as_str);
            let directories = list.split([',', ' ', '[', ']']).filter(|dir| !dir.is_empty());
            stream.directories.extend(directories.map(|dir| (dir.to_owned(), id)));
            self.logs.spool.push(place, Weight::Claim, &Change::Started)?;
        }
        for (name, (line, value)) in &listed {
            if let Some(change) = configs::config(None, name, value) {
                self.store(Place { line: *line, ..place }, &change, cursor)?;
            }
        }
        Ok(())
    }

    /// Counts a row once, even if it holds several lines.
    fn count_used(&mut self, number: u32) {
        self.file.used += u64::from(mem::replace(&mut self.last_used, number) != number);
    }

    fn skip(&mut self, number: u32, reason: &str) {
        let rows = self.file.skipped.entry(reason.to_owned()).or_default();
        rows.count += 1;
        rows.first_line.get_or_insert(number);
    }
}

/// Returns the exception that `line` reports, unless the line is a message that only quotes one.
fn trace_line(line: Line<'_>) -> Option<Exception<'_>> {
    if line.level.is_some() && starts_with_level(line.text) {
        return None;
    }
    let is_trace = |it: &Exception<'_>| match line.level {
        // The exception's own message may contain the name of a level.
        Some(_) => ["", "Caused by:"].contains(&it.before.trim()) && line.time.is_none(),
        None => node::author(it.before).is_none(),
    };
    Exception::find(line.text).filter(is_trace)
}

pub(super) const fn weight(change: &Change) -> Weight {
    match change {
        Change::Truncated { high_watermark: Some(_), .. }
        | Change::Elected { election: Election::Unclean | Election::LastKnownLeader, .. }
        | Change::SegmentDeleted { largest_timestamp_ms: Some(0), .. }
        | Change::LeaderRecovering
        | Change::AheadOfLeader { .. }
        | Change::Complaint(_)
        | Change::RecoveryTruncated
        | Change::HighWatermarkDecreased { .. }
        | Change::LogDirFailed { .. }
        | Change::TruncationDetected { .. } => Weight::Severe,
        Change::Truncated { .. }
        | Change::LogReset { .. }
        | Change::FetcherFailed
        | Change::Offline { .. }
        | Change::UnderMinIsr
        | Change::SegmentBackdated { .. }
        | Change::OffsetReset { from: Some(_), .. } => Weight::Truncation,
        Change::LogStart { .. }
        | Change::SegmentDeleted { .. }
        | Change::Loaded { .. }
        | Change::Rolled { .. }
        | Change::Config { .. }
        | Change::OffsetReset { .. } => Weight::Minor,
        _ => Weight::Routine,
    }
}
