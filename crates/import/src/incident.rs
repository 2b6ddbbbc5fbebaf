//! Passes each file of an incident to its readers, and accounts for those that none can use.

use std::mem;

use history::broker::BrokerEvent;
use history::source::{Provenance, SkippedRows, SourceFile, SourceInfo, printable};

use crate::broker::{self, FileKind};
use crate::detect::{ClientLog, Detected, Records, UNKNOWN_TEXT};
use crate::error::ImportError;
use crate::logs::parser::OTHER_OUTPUT;
use crate::logs::reader::{self, Layout};
use crate::logs::timeline::Timeline;
use crate::options::Options;
use crate::source::{Source, file_error};

const CLIENT_TEXT: &str = "client log";

pub(crate) struct Incident<'a> {
    options: &'a Options,
    records: reader::Reader,
    has_records: bool,
    events: broker::Reader,
    /// The first file that only `events` read, and the summaries of all that it read.
    first: Option<&'a dyn Source>,
    summaries: Vec<SourceFile>,
    /// The output of `kafka-dump-log`, whose payloads may be reads.
    dumps: Vec<&'a dyn Source>,
    /// Why each file was skipped, and whether it has text.
    skipped: Vec<(ImportError, bool)>,
    /// Why the logs that may have records were read only for their messages.
    without_records: Vec<ImportError>,
}

impl<'a> Incident<'a> {
    pub(crate) fn new(options: &'a Options) -> Self {
        let (records, events, summaries, dumps, skipped) = Default::default();
        Self {
            options,
            records,
            has_records: false,
            events,
            first: None,
            summaries,
            dumps,
            skipped,
            without_records: Vec::new(),
        }
    }

    pub(crate) const fn has_files(&self) -> bool {
        self.has_records || self.first.is_some()
    }

    pub(crate) fn read(
        &mut self,
        file: &'a dyn Source,
        format: Detected,
    ) -> Result<(), ImportError> {
        let summary = match format {
            Detected::Jepsen => return Err(file_error(file, "expected a log, found a history")),
            Detected::Unrelated(reason) => return self.skip(file, file_error(file, reason), false),
            Detected::UnknownText => return self.skip(file, file_error(file, UNKNOWN_TEXT), true),
            Detected::ClientLog(log) => return self.read_records(file, log),
            Detected::Broker(kind) => {
                self.dumps.extend((kind == FileKind::DumpLog).then_some(file));
                self.events.read(file, kind)?
            }
            Detected::ClientText => {
                let mut summary = self.events.read_client_log(file, None)?;
                summary.other_product.take_if(|_| self.options.log_kind.is_some());
                SourceFile { format: CLIENT_TEXT.to_owned(), ..summary }
            }
            Detected::OtherProduct(product) => {
                let summary = self.events.read_client_log(file, Some(product))?;
                SourceFile { format: format!("log of {product}"), ..summary }
            }
        };
        self.first.get_or_insert(file);
        self.summaries.push(summary);
        Ok(())
    }

    fn read_records(&mut self, file: &'a dyn Source, log: ClientLog) -> Result<(), ImportError> {
        let before = self.records.rows();
        let is_text = log.has_messages && log.records != Records::Likely;
        let read = self.records.read(file, log.layout, self.options);
        match read
            .map(|summary| summary.skipped.keys().any(|it| OTHER_OUTPUT.contains(&it.as_str())))
        {
            // It has only the configs that a client logs at its start.
            Ok(_) if is_text && self.records.rows() == before => {
                self.records.forget_last_file();
                self.read(file, Detected::ClientText)
            }
            Ok(has_other_output) => {
                self.has_records = true;
                if has_other_output && log.layout != Layout::Console {
                    let (name, format) = (file.name().to_owned(), "other messages".to_owned());
                    let used = self.events.read_among_records(file)?;
                    let summary = SourceFile { name, format, used, ..SourceFile::default() };
                    self.summaries.extend((used > 0).then_some(summary));
                }
                Ok(())
            }
            Err(error) if log.records == Records::Likely || self.records.rows() > before => {
                Err(error)
            }
            Err(error) if log.has_messages => {
                self.without_records.extend((log.records == Records::Possible).then_some(error));
                self.read(file, Detected::ClientText)
            }
            Err(_) if log.is_excerpt => self.read(file, Detected::Broker(FileKind::ServerLog)),
            Err(error) => self.skip(file, error, true),
        }
    }

    fn skip(
        &mut self,
        file: &dyn Source,
        error: ImportError,
        is_text: bool,
    ) -> Result<(), ImportError> {
        if !file.is_discovered() {
            return Err(error);
        }
        self.skipped.push((error, is_text));
        Ok(())
    }

    /// Returns the operations and the broker events, and describes the files in `source`.
    pub(crate) fn finish(
        mut self,
        source: &mut Provenance,
        notes: &mut Vec<String>,
    ) -> Result<(Timeline, Vec<BrokerEvent>), ImportError> {
        match (self.first, self.skipped.first()) {
            _ if self.has_records => {}
            (Some(file), _) => self.events.require_content(file)?,
            (None, Some((error, _))) => return Err(error.clone()),
            (None, None) => {}
        }
        let timeline =
            mem::take(&mut self.records).finish(&self.dumps, self.options, source, notes)?;
        let other_lines = self.events.take_other_lines();
        let mut evidence = mem::take(&mut self.events).finish(self.options)?;
        evidence.events.extend(other_lines);
        source.info.files.append(&mut self.summaries);
        notes.extend(evidence.notes);
        notes.extend(self.without_records.iter().map(|error| {
            format!(
                "{} was read as a log and not as records: {}",
                printable(&error.file),
                error.reason
            )
        }));
        if !self.has_records && self.options.since_ns.or(self.options.until_ns).is_some() {
            notes.push("--since and --until do not apply to broker files".to_owned());
        }
        self.list_skipped(&mut source.info, notes);
        Ok((timeline, evidence.events))
    }

    pub(crate) fn list_skipped(&self, info: &mut SourceInfo, notes: &mut Vec<String>) {
        if let Some((first, _)) = self.skipped.first() {
            notes.push(format!(
                "files that were skipped as unrelated: {}, starting with {}; name a file to \
                 require it",
                self.skipped.len(),
                printable(&first.file)
            ));
        }
        info.files.extend(self.skipped.iter().map(|(error, is_text)| {
            // The rest of a reason is advice for a file that is related.
            let reason = error.reason.split([';', ':']).next().unwrap_or_default();
            SourceFile {
                name: error.file.clone(),
                format: SourceFile::SKIPPED.to_owned(),
                skipped: [(
                    reason.to_owned(),
                    SkippedRows { count: 0, first_line: is_text.then_some(1) },
                )]
                .into(),
                ..SourceFile::default()
            }
        }));
    }
}
