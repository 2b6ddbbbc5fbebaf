//! Turns the entries of an application's log into events, and accounts for each of them.
//!
//! Processes are told apart by their source and ID, so that an entry can get the only group of its
//! process. An entry without a time has that of the previous one. The entries of another server get
//! no meaning, since its words and error codes describe no client.

use std::io;

use history::broker::BrokerChange as Change;
use history::source::SourceFile;
use history::{Disposition, LogLevel};
use rustc_hash::FxHashMap;

use super::client_log::assembly::Assembly;
use super::client_log::entry::{Author, Entry, Role};
use super::client_log::events::Event;
use super::client_log::fields::Fields;
use super::client_log::meaning::Meaning;
use super::client_log::positions;
use super::client_log::wording::Wording;
use super::ledger::Origin;
use super::server_log::{Logs, count_irrelevant, weight};
use super::spool::Place;
use super::stream::Stream;
use crate::container::lines::Line;
use crate::container::rows;
use crate::error::{ImportError, ParseError};
use crate::source::{Source, file_error};
use crate::times::{DAY_NS, Timestamp};

/// The state of a source while its file is read.
struct Cursor {
    stream: usize,
    /// The number of the process with each ID.
    processes: FxHashMap<Option<u32>, u32>,
    pid: Option<u32>,
    /// The last time that had a date.
    time: Timestamp,
    /// The time of the last entry. A time of day continues past midnight.
    clock_ns: i64,
}

struct Scanner<'a> {
    logs: &'a mut Logs,
    file: SourceFile,
    cursors: FxHashMap<String, Cursor>,
    processes: u32,
    is_other_product: bool,
    /// True if an entry is recognizably a Kafka client's.
    has_client: bool,
    /// The first failure to write an event.
    result: io::Result<()>,
}

/// Reads one file, and returns its summary without a format.
pub(super) fn read(
    logs: &mut Logs,
    file: &dyn Source,
    product: Option<&str>,
) -> Result<SourceFile, ImportError> {
    let summary = SourceFile { name: file.name().to_owned(), ..SourceFile::default() };
    let cursors = FxHashMap::default();
    let mut scanner = Scanner {
        logs,
        file: summary,
        cursors,
        processes: 0,
        is_other_product: product.is_some(),
        has_client: false,
        result: Ok(()),
    };
    let (mut assembly, mut count) = (Assembly::default(), 0);
    rows::read(file, |number, row| {
        count += 1;
        assembly.add(number, row, &mut |source, entry| scanner.add(source, &entry));
        let failed = |error| ParseError(format!("failed to write a temporary file: {error}"));
        scanner.result.as_ref().map_err(failed).copied()
    })?;
    assembly.finish(&mut |source, entry| scanner.add(source, &entry));
    let Scanner { logs, file: mut summary, result, has_client, .. } = scanner;
    let flushed = result.and_then(|()| logs.ledger.flush(&mut logs.spool));
    flushed.map_err(|error| file_error(file, error))?;
    count_irrelevant(&mut summary, count);
    summary.other_product = product.or((!has_client).then_some("")).map(str::to_owned);
    Ok(summary)
}

impl Cursor {
    fn advance(&mut self, time: Timestamp) {
        if time.local_ns >= DAY_NS {
            (self.time, self.clock_ns) = (time, time.wall_ns(0));
            return;
        }
        // The nearest moment with this time of day.
        let step_ns = (time.local_ns - self.clock_ns + DAY_NS / 2).rem_euclid(DAY_NS) - DAY_NS / 2;
        self.clock_ns = self.clock_ns.saturating_add(step_ns);
    }
}

impl Scanner<'_> {
    fn add(&mut self, source: &str, entry: &Entry) {
        if self.result.is_ok() {
            self.result = self.scan(source, entry);
        }
    }

    /// Returns the place, process and time of an entry.
    fn locate(&mut self, source: &str, entry: &Entry) -> (Place, u32, i64) {
        let Logs { streams, names, .. } = &mut *self.logs;
        let cursor = self.cursors.entry(source.to_owned()).or_insert_with(|| {
            let (path, source) = (self.file.name.clone(), source.to_owned());
            streams.push(Stream { path, source, ..Stream::default() });
            let (stream, processes) = (streams.len() - 1, FxHashMap::default());
            Cursor { stream, processes, pid: None, time: Place::UNTIMED, clock_ns: 0 }
        });
        let previous = cursor.time;
        entry.time.into_iter().for_each(|time| cursor.advance(time));
        cursor.pid = entry.pid.or(cursor.pid);
        let process = *cursor.processes.entry(cursor.pid).or_insert_with(|| {
            self.processes += 1;
            self.processes
        });
        let place = Place {
            stream: cursor.stream,
            line: entry.line,
            time: cursor.time,
            node: None,
            hint: entry.client.as_deref().map(|it| names.intern(it)),
            partition: None,
        };
        let stream = &mut streams[cursor.stream];
        if place.is_timed() {
            stream.first_line.get_or_insert(place);
            stream.descents += previous.local_ns.cmp(&place.time.local_ns) as i64;
            stream.anchors.observe(place.time, &entry.message);
        }
        (place, process, cursor.clock_ns)
    }

    fn scan(&mut self, source: &str, entry: &Entry) -> io::Result<()> {
        let origin @ (place, process, _) = self.locate(source, entry);
        if self.is_other_product && entry.author == Author::Application {
            self.count_foreign(source, entry, place);
            return Ok(());
        }
        let meaning = Meaning::of(entry);
        self.observe(entry, process);
        let Logs { ledger, names, spool, .. } = &mut *self.logs;
        let position = positions::find(&entry.message).filter(|_| meaning.level > LogLevel::Debug);
        if let Some((partition, changes)) = &position {
            let place = Place { partition: Some(names.intern(partition)), ..place };
            changes.iter().try_for_each(|it: &Change| spool.push(place, weight(it), it))?;
        }
        if let Some(sign) = &meaning.sign {
            ledger.clients.add(origin, sign, names, spool)?;
        }
        let is_explained =
            position.is_some() || meaning.sign.is_some() || meaning.event == Some(Event::Sequel);
        self.has_client |=
            is_explained || meaning.event.is_some() || entry.author != Author::Application;
        let is_counted = meaning.level >= LogLevel::Warn;
        if is_counted {
            let disposition = match meaning.harmless {
                _ if is_explained => Disposition::Explained,
                Some(reason) => Disposition::Harmless(reason.to_owned()),
                None => Disposition::Unexplained,
            };
            let is_foreign = !is_explained && !Wording::new(entry).may_concern_kafka();
            let origin = Origin { place, level: meaning.level, is_client: true, is_foreign };
            ledger.count(origin, &entry.message, entry.root(), disposition);
        }
        let is_used = is_counted || is_explained;
        self.file.used += u64::from(is_used);
        if is_used && entry.time.is_none_or(|it| it.local_ns < DAY_NS) {
            self.logs.undated.get_or_insert((0, place)).0 += 1;
        }
        if is_used || meaning.event.is_some() {
            self.logs.other_lines.recognized += 1;
        } else {
            self.tally(source, entry);
        }
        Ok(())
    }

    fn count_foreign(&mut self, source: &str, entry: &Entry, place: Place) {
        let Some(level) = entry.level.filter(|it| *it >= LogLevel::Warn) else {
            return self.tally(source, entry);
        };
        let origin = Origin { place, level, is_client: true, is_foreign: true };
        self.logs.ledger.count(origin, &entry.message, entry.root(), Disposition::Unexplained);
        self.logs.other_lines.recognized += 1;
        self.file.used += 1;
    }

    /// Records what an entry shows about its process.
    fn observe(&mut self, entry: &Entry, process: u32) {
        let named =
            || (entry.author == Author::Library).then(|| Fields::group_in(&entry.message))?;
        if let Some(group) = entry.stated.group.clone().or_else(named) {
            self.logs.ledger.clients.add_group(process, &group);
        }
        let has_producer = &mut self.logs.other_lines.has_producer;
        *has_producer = *has_producer
            || entry.role == Some(Role::Producer)
            || Wording::new(entry).names_producer();
    }

    fn tally(&mut self, source: &str, entry: &Entry) {
        let line = Line {
            number: entry.line,
            source,
            time: entry.time,
            level: entry.level,
            text: &entry.message,
            is_partial: false,
            sample_of: None,
        };
        self.logs.other_lines.add(&self.file.name, line, &entry.message);
    }
}
