//! Merges the files of one incident into a history.

use std::io::{self, Read, Write};
use std::iter;

use history::broker::{BROKER_EVENT, BrokerEvent};
use history::source::{
    Origin, Provenance, SOURCE_IDS, SOURCE_INFO, SOURCE_LINES, SourceFile, SourceInfo,
};
use history::{Draft, Event, Header, History, Process, ReadError, SOURCE};
use rustc_hash::FxHashMap;
use serde_json::json;

use crate::container::files::{Progress, unpack};
use crate::detect::{Detected, detect};
use crate::entry::Entry;
use crate::error::ImportError;
use crate::incident::Incident;
use crate::jepsen;
use crate::logs::timeline::Timeline;
use crate::options::Options;
use crate::source::{Source, file_error, read_text};
use crate::times::DAY_NS;

/// The number of ids or origins in one event of a written history.
const CHUNK: usize = 1024;

/// An imported history. Events are generated on demand, so that they are never all in memory.
#[derive(Debug, Default)]
pub struct Conversion {
    /// The provenance of the history. Its `origins` are empty, because they depend on event indices
    /// that are not assigned yet.
    source: Provenance,
    notes: Vec<String>,
    timeline: Timeline,
    /// The Unix times of the start and end of the history.
    first_ns: i64,
    last_ns: i64,
    /// Jepsen operations.
    entries: Vec<Entry>,
    /// Events that are merged with `timeline` by time.
    broker_events: Vec<BrokerEvent>,
    /// True for an export of an imported history, which still cites the original files.
    has_provenance: bool,
}

/// Detects the format of each file and converts them all into one history.
pub fn convert(files: &[&dyn Source], options: &Options) -> Result<Conversion, ImportError> {
    convert_with_progress(files, options, &|_, _| {})
}

/// Like [`convert`], and calls `report` with the numbers of bytes read and to be read.
pub fn convert_with_progress(
    files: &[&dyn Source],
    options: &Options,
    report: &dyn Fn(u64, u64),
) -> Result<Conversion, ImportError> {
    let progress = Progress::new(report);
    let files = unpack(files, &progress)?;
    let (mut incident, mut histories) = (Incident::new(options), Vec::new());
    for file in &files {
        match detect(file, options)? {
            Detected::Jepsen => histories.push(file),
            detected => incident.read(file, detected)?,
        }
    }
    if let Some(&history) = histories.first() {
        if histories.len() > 1 || incident.has_files() {
            let reason = "a Jepsen history has no wall-clock times, so it cannot be merged with \
                          other files";
            return Err(file_error(history, reason));
        }
        let mut conversion = convert_jepsen(history, options)?;
        incident.list_skipped(&mut conversion.source.info, &mut conversion.notes);
        return Ok(conversion);
    }
    let mut conversion = Conversion::default();
    (conversion.timeline, conversion.broker_events) =
        incident.finish(&mut conversion.source, &mut conversion.notes)?;
    conversion.set_time_range()?;
    Ok(conversion)
}

fn convert_jepsen(file: &dyn Source, options: &Options) -> Result<Conversion, ImportError> {
    options.reject_for_history(file.name())?;
    let mut conversion = Conversion::default();
    let mut summary = SourceFile {
        name: file.name().to_owned(),
        format: "jepsen".into(),
        ..SourceFile::default()
    };
    let text = read_text(file)?;
    conversion.entries = jepsen::read::read(&text, &mut summary, &mut conversion.notes)?;
    conversion.has_provenance =
        conversion.entries.iter().any(|entry| entry.draft.function.as_str() == SOURCE_INFO);
    conversion.source.info.files.push(summary);
    for config in &options.assume {
        config.apply(&mut conversion.source.info);
    }
    Ok(conversion)
}

impl Conversion {
    pub const fn info(&self) -> &SourceInfo {
        &self.source.info
    }

    /// Returns the assumptions and limitations of the import, one sentence each.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Builds the history, as reading the output of [`Conversion::write`] would.
    pub fn into_history(self) -> Result<History, ImportError> {
        let mut origins = Vec::new();
        let entries = self.entries().inspect(|entry| origins.push(entry.origin));
        let parsed = History::read(EventReader { events: indexed(entries), buffer: Vec::new() });
        let source = Provenance { origins, ..self.source };
        match parsed {
            Ok(history) if self.has_provenance => Ok(history),
            Ok(mut history) => {
                history.source = source;
                Ok(history)
            }
            Err(ReadError::Line { line, expected, found }) => {
                let Origin { file, line, .. } = source.origin(line - 1);
                let file = source.info.files.get(usize::from(file)).map_or("", |file| &file.name);
                let reason = source.cite(&format!("expected {expected}, found {found}"));
                Err(ImportError::new(file, u64::from(line), reason))
            }
            Err(error) => Err(ImportError::new("import", None, error.to_string())),
        }
    }

    /// Returns all events, ending with the user's ids and the line of each event.
    pub fn events(&self) -> impl Iterator<Item = Event> {
        let mut end_ns = 0;
        let entries = self.entries().inspect(|entry| end_ns = entry.time_ns.max(end_ns));
        let mut origins = entries.map(|entry| entry.origin).collect::<Vec<_>>().into_iter();
        let lines = iter::from_fn(move || {
            let chunk: Vec<Origin> = origins.by_ref().take(CHUNK).collect();
            (!chunk.is_empty()).then(|| note(end_ns, SOURCE_LINES, json!(chunk)))
        });
        let ids =
            self.source.ids.chunks(CHUNK).map(move |ids| note(end_ns, SOURCE_IDS, json!(ids)));
        indexed(self.entries().chain(ids.chain(lines).filter(|_| !self.has_provenance)))
    }

    /// Writes the history as JSON lines.
    pub fn write(&self, output: &mut dyn Write) -> io::Result<()> {
        io::copy(&mut EventReader { events: self.events(), buffer: Vec::new() }, output).map(drop)
    }

    fn entries(&self) -> impl Iterator<Item = Entry> {
        let operations = self.timeline.steps.iter().flat_map(|step| {
            let time_ns = self.relative(step.time_ns);
            self.timeline.events(step).map(move |(draft, origin)| Entry { time_ns, draft, origin })
        });
        let others = self.entries.iter().cloned().chain(self.broker_entries());
        let (mut operations, mut others) = (operations.peekable(), others.peekable());
        let merged = iter::from_fn(move || {
            let is_due =
                |other: &Entry| operations.peek().is_none_or(|op| other.time_ns < op.time_ns);
            others.next_if(is_due).or_else(|| operations.next())
        });
        // For client logs, write the source description first: it selects the checkers, so even a
        // truncated history needs it. For any other, write it last, so that an operation's index
        // does not depend on it.
        let (before, after) = match self.source.info.client_logs {
            _ if self.has_provenance => (Vec::new(), Vec::new()),
            Some(_) => (self.description(0), Vec::new()),
            None => {
                (Vec::new(), self.description(self.entries.last().map_or(0, |last| last.time_ns)))
            }
        };
        // An export of a Highwater history keeps its own header, and so its version.
        let is_export = self.entries.iter().any(|entry| entry.draft.process == Process::Observer);
        let header = Entry { time_ns: 0, draft: Header::Import.into(), origin: Origin::default() };
        let keys = self.timeline.keyed_records();
        let keys = keys.map(|draft| Entry { time_ns: 0, draft, origin: Origin::default() });
        (!is_export)
            .then_some(header)
            .into_iter()
            .chain(before)
            .chain(keys)
            .chain(merged)
            .chain(after)
    }

    fn description(&self, time_ns: u64) -> Vec<Entry> {
        let mut entries = vec![note(time_ns, SOURCE_INFO, json!(self.source.info))];
        if !self.notes.is_empty() {
            entries.push(note(time_ns, SOURCE, json!({ "notes": self.notes })));
        }
        entries
    }

    fn relative(&self, unix_ns: i64) -> u64 {
        unix_ns.clamp(self.first_ns, self.last_ns).abs_diff(self.first_ns)
    }

    fn set_time_range(&mut self) -> Result<(), ImportError> {
        let with_time = self.timeline.steps.iter().filter(|step| !step.origin.has(Origin::UNTIMED));
        let broker_times = self.broker_events.iter().filter_map(|event| event.wall_ns);
        let times = with_time.clone().map(|step| step.time_ns).chain(broker_times);
        self.first_ns = times.clone().min().unwrap_or(0);
        self.last_ns = times.max().unwrap_or(0);
        // Treat a time in 1970 as having no date: it is a time of day or the time since a process
        // started.
        let has_date = |time_ns| time_ns > 365 * DAY_NS;
        self.source.info.started_ns = has_date(self.first_ns).then_some(self.first_ns);
        match with_time.into_iter().next() {
            Some(step) if has_date(self.last_ns) && !has_date(step.time_ns) => {
                Err(ImportError::new(
                    &self.source.info.files[usize::from(step.origin.file)].name,
                    u64::from(step.origin.line),
                    "the time has no date, but other rows do; use --fill [FILE:]date=YYYY-MM-DD",
                ))
            }
            _ => Ok(()),
        }
    }

    fn broker_entries(&self) -> impl Iterator<Item = Entry> {
        let names = self.source.info.files.iter().map(|file| file.name.as_str());
        let files: FxHashMap<&str, u16> = names.zip(0..=u16::MAX).collect();
        self.broker_events.iter().map(move |event| {
            let origin = || {
                let (file, line) = (*files.get(event.file.as_str())?, event.line?.try_into().ok()?);
                Some(Origin { file, line, flags: 0 })
            };
            let time_ns = self.relative(event.wall_ns.unwrap_or(i64::MAX));
            Entry {
                origin: origin().unwrap_or_default(),
                ..note(time_ns, BROKER_EVENT, json!(event))
            }
        })
    }
}

fn note(time_ns: u64, name: &str, value: serde_json::Value) -> Entry {
    Entry { time_ns, draft: Draft::note(Process::Observer, name, value), origin: Origin::default() }
}

fn indexed(entries: impl Iterator<Item = Entry>) -> impl Iterator<Item = Event> {
    (0..).zip(entries).map(|(index, entry)| Event {
        index,
        time_ns: entry.time_ns,
        body: entry.draft,
    })
}

/// Serializes events as they are read, so that imports pass the same validation as history files.
struct EventReader<I> {
    events: I,
    buffer: Vec<u8>,
}

impl<I: Iterator<Item = Event>> Read for EventReader<I> {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        while self.buffer.len() < output.len()
            && let Some(event) = self.events.next()
        {
            event.write_line(&mut self.buffer)?;
        }
        let count = self.buffer.as_slice().read(output)?;
        self.buffer.drain(..count);
        Ok(count)
    }
}
