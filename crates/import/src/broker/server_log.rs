//! Extracts events from the lines of log files, along with the evidence of who wrote them.

use std::collections::BTreeMap;
use std::{io, mem};

use history::broker::{BrokerChange as Change, Election};
use history::source::{SkippedRows, SourceFile};
use history::{NameId, Names};
use rustc_hash::{FxHashMap, FxHashSet};

use super::messages::{self, Meaning, configs, node};
use super::spool::{Place, Spool, Weight};
use super::stream::Stream;
use crate::container::lines::{self, Line};
use crate::error::{ImportError, ParseError, Parsed};
use crate::source::{Source, file_error};
use crate::times::{DAY_NS, SECOND_NS, Timestamp};

/// The reasons for skipping a line.
pub(super) const IRRELEVANT: &str = "not about replication";
pub(super) const UNRECOGNIZED: &str = "relevant words in an unknown message";
pub(super) const UNDATED: &str = "a known message without a date and time";
pub(super) const PARTIAL: &str = "an incomplete message at the end of the file";

/// The maximum number of sources in one file.
const MAX_SOURCES: usize = 10_000;
/// The longest pause between two messages about the same log recovery.
const MAX_RECOVERY_PAUSE_NS: u64 = 600 * SECOND_NS.unsigned_abs();

/// The events and streams of all log files.
#[derive(Default)]
pub(super) struct Logs {
    pub(super) streams: Vec<Stream>,
    pub(super) spool: Spool,
    /// Partitions, directories and client ids.
    pub(super) names: Names,
}

/// The state of a stream while its file is read.
#[derive(Default)]
struct Cursor {
    stream: usize,
    last_ns: Option<i64>,
    /// The header of the config listing that is being read, and its lines so far.
    listing: Option<(u32, Timestamp)>,
    listed: BTreeMap<&'static str, (u32, String)>,
    /// The releases and broker configs that each node has stated.
    stated: FxHashSet<(Option<i32>, Change)>,
    /// The time of the last recovery message for each log directory, since the last start.
    recovering: FxHashMap<Option<NameId>, i64>,
}

struct Scanner<'a> {
    logs: &'a mut Logs,
    file: SourceFile,
    last_used: u32,
}

impl Logs {
    /// Reads one file, and returns its summary without a format.
    pub(super) fn read(&mut self, file: &dyn Source) -> Result<SourceFile, ImportError> {
        let summary = SourceFile { name: file.name().to_owned(), ..SourceFile::default() };
        let mut scanner = Scanner { logs: self, file: summary, last_used: 0 };
        let mut cursors = FxHashMap::default();
        let rows = lines::read(file, messages::may_matter, |line| scanner.add(line, &mut cursors))?;
        let mut cursors: Vec<Cursor> = cursors.into_values().collect();
        cursors.sort_by_key(|cursor| cursor.stream);
        for cursor in &mut cursors {
            scanner.end_listing(cursor).map_err(|error| file_error(file, error))?;
        }
        let mut summary = scanner.file;
        let explained = summary.skipped.values().map(|rows| rows.count).sum::<u64>();
        let count = rows.saturating_sub(summary.used + explained);
        if count > 0 {
            summary.skipped.insert(IRRELEVANT.to_owned(), SkippedRows { count, first_line: None });
        }
        Ok(summary)
    }
}

impl Scanner<'_> {
    fn add(&mut self, line: Line<'_>, cursors: &mut FxHashMap<String, Cursor>) -> Parsed<()> {
        if !cursors.contains_key(line.source) {
            if cursors.len() == MAX_SOURCES {
                let reason = format!("the lines have more than {MAX_SOURCES} different prefixes");
                return Err(ParseError(reason));
            }
            let (path, source) = (self.file.name.clone(), line.source.to_owned());
            let cursor = Cursor { stream: self.logs.streams.len(), ..Cursor::default() };
            cursors.insert(source.clone(), cursor);
            self.logs.streams.push(Stream { path, source, ..Stream::default() });
        }
        let Some(cursor) = cursors.get_mut(line.source) else { return Ok(()) };
        let line = Line { time: line.time.filter(|time| time.local_ns >= DAY_NS), ..line };
        let scanned = self.scan(line, cursor);
        scanned.map_err(|error| ParseError(format!("failed to write a temporary file: {error}")))
    }

    fn scan(&mut self, line: Line<'_>, cursor: &mut Cursor) -> io::Result<()> {
        if line.is_partial {
            self.skip(line.number, PARTIAL);
            return Ok(());
        }
        let (author, stream) = (node::author(line.text), &mut self.logs.streams[cursor.stream]);
        if let Some(author) = author {
            stream.ids.insert(author.id);
            stream.has_broker |= author.is_broker;
        }
        let (partition, changes, is_claim) = match messages::parse(line.text) {
            Meaning::Irrelevant => return self.scan_listing(line, cursor),
            Meaning::Unrecognized => {
                // Verbose levels have many messages with these words, and no change depends on one.
                if !["TRACE", "DEBUG"].iter().any(|level| line.text.contains(level)) {
                    self.skip(line.number, UNRECOGNIZED);
                }
                return Ok(());
            }
            Meaning::Routine => (None, Vec::new(), false),
            Meaning::Changes(partition, changes) => (partition, changes, false),
            Meaning::Claim(partition, change) => (partition, vec![change], true),
        };
        let Some(time) = line.time else {
            if !changes.is_empty() && !is_claim {
                self.skip(line.number, UNDATED);
            }
            return Ok(());
        };
        stream.anchors.observe(time, line.text);
        let hint = match changes.first() {
            None => return Ok(()),
            Some(change) if change.is_from_client() => node::client_id(line.text),
            Some(_) if author.is_none() => node::directory(line.text),
            Some(_) => None,
        };
        let previous_ns = cursor.last_ns.replace(time.local_ns).unwrap_or(time.local_ns);
        stream.descents += previous_ns.cmp(&time.local_ns) as i64;
        let place = Place {
            stream: cursor.stream,
            line: line.number,
            time,
            node: author.map(|author| author.id),
            hint: hint.map(|hint| self.logs.names.intern(hint)),
            partition: partition.map(|name| self.logs.names.intern(&name)),
        };
        if is_claim {
            return self.logs.spool.push(place, Weight::Claim, &changes[0]);
        }
        self.count_used(line.number);
        changes.iter().try_for_each(|change| self.store(place, change, cursor))
    }

    fn store(&mut self, place: Place, change: &Change, cursor: &mut Cursor) -> io::Result<()> {
        match *change {
            Change::Started => cursor.recovering.clear(),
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
        let is_context =
            matches!(change, Change::Version { .. } | Change::Config { topic: None, .. })
                && cursor.stated.insert((place.node, change.clone()));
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

const fn weight(change: &Change) -> Weight {
    match change {
        Change::Truncated { high_watermark: Some(_), .. }
        | Change::Elected { election: Election::Unclean | Election::LastKnownLeader, .. }
        | Change::SegmentDeleted { largest_timestamp_ms: Some(0), .. }
        | Change::LeaderRecovering
        | Change::RecoveryTruncated
        | Change::HighWatermarkDecreased { .. }
        | Change::LogDirFailed { .. }
        | Change::TruncationDetected { .. } => Weight::Severe,
        Change::Truncated { .. }
        | Change::LogReset { .. }
        | Change::FetcherFailed
        | Change::OffsetReset { from: Some(_), .. } => Weight::Truncation,
        Change::LogStart { .. }
        | Change::SegmentDeleted { .. }
        | Change::Loaded { .. }
        | Change::Config { .. }
        | Change::OffsetReset { .. } => Weight::Minor,
        _ => Weight::Routine,
    }
}
