//! Reads the evidence that Kafka brokers leave behind: log files, `kafka-dump-log` output and
//! copied partition directories.
//!
//! | purpose | file |
//! |---|---|
//! | the recognized log messages | `messages/`, `fields.rs` |
//! | log lines to events, which wait in a temporary file | `server_log.rs`, `stream.rs`, `spool.rs` |
//! | warnings, errors and recurring symptoms | `ledger.rs`, `entry_text.rs` |
//! | unrecognized messages that keep repeating | `recurrences.rs` |
//! | the logs of other servers | `products.rs` |
//! | the logs of applications | `client_log/`, `client_scanner.rs` |
//! | the lines that are not recognized | `other_lines.rs` |
//! | pasted lines under any file name | `excerpt.rs` |
//! | the node that logged an event, and its time zone | `attribution.rs`, `clock.rs` |
//! | the events that are kept, in order | `selection.rs`, `merge.rs` |
//! | log segments, binary or dumped | `segments.rs`, `batches.rs`, `data_dir.rs`, `dump.rs`, `dump_lines.rs` |
//! | `__cluster_metadata` | `metadata/` |
//! | the output of Kafka's tools | `describe.rs` |

mod attribution;
mod batches;
mod client_log;
mod client_scanner;
mod clock;
mod data_dir;
mod describe;
mod dump;
pub(crate) mod dump_lines;
#[cfg(test)]
mod dump_tests;
mod entry_text;
mod excerpt;
mod fields;
mod ledger;
#[cfg(test)]
mod ledger_tests;
mod merge;
mod messages;
mod metadata;
mod other_lines;
mod products;
mod recurrences;
mod segments;
mod selection;
mod server_log;
mod spool;
mod stream;
#[cfg(test)]
mod tests;

use std::fmt;

use history::broker::{BrokerChange, BrokerEvent};
use history::source::{SkippedRows, SourceFile, printable};

pub(crate) use self::client_log::Survey;
use self::server_log::{IRRELEVANT, Logs, PARTIAL, UNRECOGNIZED, Writer};
use crate::source::{HEAD_BYTES, Source, file_error};
use crate::{ImportError, Input, Options};
pub use clock::parse_utc_offset;
pub(crate) use products::other_product;
pub(crate) use segments::partition_of;

const LEVELS: &[&str] = &[" TRACE ", " DEBUG ", " INFO ", " WARN ", " ERROR ", " FATAL "];
/// The reasons for skipping a line that may have been an event.
const MISSED: [&str; 2] = [UNRECOGNIZED, PARTIAL];
const NO_EVENTS: &str = "found no election, ISR change, truncation, restart, error or record batch; \
                         include state-change.log, at level INFO";

/// Files of Kafka's data and log directories that are not needed, by the start of their name.
const AUXILIARY_NAMES: &[&str] = &[
    ".kafka_cleanshutdown",
    ".lock",
    "bootstrap.checkpoint",
    "cleaner-offset-checkpoint",
    "gap-limit",
    "kafka-authorizer.log",
    "kafka-request.log",
    "leader-epoch-checkpoint",
    "log-start-offset-checkpoint",
    "meta.properties",
    "partition.metadata",
    "quorum-state",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
    "zookeeper.out",
];

/// The format of a file that comes from a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// `server.log`, `state-change.log`, `controller.log` or a broker's standard output.
    ServerLog,
    /// The output of `kafka-dump-log`.
    DumpLog,
    /// A binary log segment, or a snapshot of the metadata log.
    Segment,
    /// An index, checkpoint or similar file, which is no evidence on its own.
    Auxiliary,
    /// The `--describe` output of Kafka's tools for topics, consumer groups or the metadata quorum,
    /// or their list of hanging transactions.
    Describe,
}

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ServerLog => "broker log",
            Self::DumpLog => "kafka-dump-log output",
            Self::Segment => "log segment",
            Self::Auxiliary => "auxiliary broker file",
            Self::Describe => "describe output",
        })
    }
}

/// The number of lines, or batches of a segment, that were used and skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileUsage {
    pub name: String,
    pub kind: FileKind,
    pub used: u64,
    pub skipped: u64,
}

/// The result of reading broker files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Events in chronological order, followed by those without a time.
    pub events: Vec<BrokerEvent>,
    pub files: Vec<FileUsage>,
    /// Assumptions and limitations, one sentence each.
    pub notes: Vec<String>,
}

/// Returns the format of the decompressed file at `path`, or `None` if it is not from a broker.
pub fn detect(path: &str, bytes: &[u8]) -> Option<FileKind> {
    let (name, head) = (fields::split_path(path).1, head_text(bytes));
    if AUXILIARY_NAMES.iter().any(|known| name.starts_with(known)) || name.contains("-gc.log") {
        Some(FileKind::Auxiliary)
    } else if dump::is_dump(&head) {
        Some(FileKind::DumpLog)
    } else if segments::is_named_by_offset(name) {
        let has_batches = segments::is_live_segment(path) || metadata::snapshot_end(path).is_some();
        Some(if has_batches { FileKind::Segment } else { FileKind::Auxiliary })
    } else if describe::is_describe(&head) {
        Some(FileKind::Describe)
    } else {
        let is_log = head.trim().is_empty() || LEVELS.iter().any(|level| head.contains(level));
        // Application servers also write a `server.log`.
        let is_named = || {
            stream::has_standard_name(name) && is_log && {
                let Survey { has_context, has_client, has_symptom, .. } =
                    Survey::of(head.as_bytes());
                !has_context && (!(has_client || has_symptom) || excerpt::is_excerpt(&head, false))
            }
        };
        ((excerpt::is_from_broker(&head) && has_times(&head)) || is_named())
            .then_some(FileKind::ServerLog)
    }
}

/// Returns true if a file without any other format, which starts with `bytes`, is part of a
/// broker's log.
pub(crate) fn is_excerpt(file: &dyn Source, bytes: &[u8], survey: Survey) -> bool {
    // Brokers use the Java client's network classes too, but have no log context of a client.
    !survey.has_context
        && excerpt::is_excerpt(&head_text(bytes), !file.is_discovered() && !survey.has_client)
}

/// Returns true if a line of Kafka's log is about the state of a replica.
pub(crate) fn is_about_replication(line: &str) -> bool {
    !matches!(messages::parse(line), messages::Meaning::Irrelevant | messages::Meaning::Symptom)
}

/// The items of this module that [`crate::internal`] exports.
pub(crate) mod shared {
    pub use super::client_log::java_phrases;
    pub use super::messages::node_events::kafka_node_events;
    pub use super::metadata::applied_entries::AppliedEntries;
    pub use super::metadata::committed::MetadataBatch;
    pub use super::metadata::states::MetadataStates;
    pub use super::server_log::log_messages;
}

fn head_text(bytes: &[u8]) -> String {
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD_BYTES)]);
    // A log that was truncated by its rotation starts with zero bytes.
    // Some JSON writers escape `=`.
    fields::plain(&head.replace('\0', "").replace("\\u003d", "="))
}

/// Distinguishes a log from a config file that names Kafka's loggers.
fn has_times(text: &str) -> bool {
    text.as_bytes().windows(10).any(|bytes| match bytes {
        [a, b':', b, c, b':', d, ..] => [a, b, c, d].iter().all(|byte| byte.is_ascii_digit()),
        _ => bytes.iter().all(u8::is_ascii_digit),
    })
}

/// Reads all broker files of one incident, in any order.
///
/// `utc_offset_s` is the time zone of timestamps that have none. By default it is derived from
/// messages that contain a Unix time.
///
/// # Errors
/// Fails if a file is not from a broker, if a segment or dump is unreadable, or if no file yields
/// an event.
pub fn read(files: &[Input], utc_offset_s: Option<i32>) -> Result<Evidence, ImportError> {
    let (mut reader, mut usages) = (Reader::default(), Vec::new());
    for file in files {
        let kind = detect(&file.name, &file.bytes).ok_or_else(|| {
            file_error(file, "expected a broker log, kafka-dump-log output or a log segment")
        })?;
        let SourceFile { name, used, skipped, .. } = reader.read(file, kind)?;
        let skipped = skipped.values().map(|rows| rows.count).sum();
        usages.push(FileUsage { name, kind, used, skipped });
    }
    let options = Options { log_utc_offset_s: utc_offset_s, ..Options::default() };
    let evidence = reader.finish(&options)?;
    match files.first() {
        Some(file) if evidence.events.is_empty() => Err(file_error(file, NO_EVENTS)),
        _ => Ok(Evidence { files: usages, ..evidence }),
    }
}

/// Reads the broker files and text logs of an import, one at a time.
#[derive(Default)]
pub(crate) struct Reader {
    logs: Logs,
    evidence: Evidence,
    dirs: data_dir::DataDirs,
    has_client_log: bool,
    /// The count and first location of the lines that were skipped for each notable reason.
    missed: [(u64, String); MISSED.len()],
}

impl Reader {
    pub(crate) fn read(
        &mut self,
        file: &dyn Source,
        kind: FileKind,
    ) -> Result<SourceFile, ImportError> {
        let (name, format) = (file.name().to_owned(), kind.to_string());
        let (used, count) = match kind {
            FileKind::ServerLog => {
                return Ok(SourceFile { format, ..self.read_broker_log(file)? });
            }
            FileKind::DumpLog => dump::read(file, &mut self.evidence, &mut self.dirs.metadata)?,
            FileKind::Segment => self.dirs.read_segment(file, &mut self.evidence)?,
            FileKind::Auxiliary => (self.dirs.read_auxiliary(file, &mut self.evidence)?, 0),
            FileKind::Describe => match describe::read(file, &mut self.evidence)? {
                (.., true) => return self.read(file, FileKind::ServerLog),
                (used, skipped, false) => (used, skipped),
            },
        };
        let rows = (IRRELEVANT.to_owned(), SkippedRows { count, first_line: None });
        let skipped = (count > 0).then_some(rows).into_iter().collect();
        Ok(SourceFile { name, format, used, skipped, ..SourceFile::default() })
    }

    /// Reads the log of an application, or of another server `product`. The summary has no format.
    pub(crate) fn read_client_log(
        &mut self,
        file: &dyn Source,
        product: Option<&str>,
    ) -> Result<SourceFile, ImportError> {
        self.has_client_log = true;
        client_scanner::read(&mut self.logs, file, product)
    }

    fn read_broker_log(&mut self, file: &dyn Source) -> Result<SourceFile, ImportError> {
        let summary = self.logs.read(file, Writer::Broker)?;
        for (reason, (count, first)) in MISSED.iter().zip(&mut self.missed) {
            let Some(rows) = summary.skipped.get(*reason) else { continue };
            if *count == 0 {
                *first = format!("{}:{}", printable(file.name()), rows.first_line.unwrap_or(1));
            }
            *count += rows.count;
        }
        Ok(summary)
    }

    /// Reads the known messages among an application's own output, whose other lines say nothing
    /// about Kafka, whatever words they have.
    pub(crate) fn read_among_records(&mut self, file: &dyn Source) -> Result<u64, ImportError> {
        Ok(self.logs.read(file, Writer::RecordLogger)?.used)
    }

    /// Fails if no file had an event or a node's id. A quiet log of a healthy node or client is not an error.
    pub(crate) fn require_content(&self, file: &dyn Source) -> Result<(), ImportError> {
        if self.logs.spool.events > 0 || !self.evidence.events.is_empty() || self.has_client_log {
            return Ok(());
        }
        let names_node = self.logs.streams.iter().any(|stream| !stream.ids.is_empty());
        if names_node { Ok(()) } else { Err(file_error(file, NO_EVENTS)) }
    }

    /// Returns the event that accounts for the unrecognized lines of all logs, if there are any.
    pub(crate) fn take_other_lines(&mut self) -> Option<BrokerEvent> {
        let lines = std::mem::take(&mut self.logs.other_lines).finish()?;
        let file = self.logs.streams.first()?.path.clone();
        let change = BrokerChange::OtherLines(Box::new(lines));
        Some(BrokerEvent {
            node: file.clone(),
            file,
            line: None,
            wall_ns: None,
            partition: None,
            change,
        })
    }

    /// Returns the events and notes of all files.
    pub(crate) fn finish(self, options: &Options) -> Result<Evidence, ImportError> {
        let Self { logs, mut evidence, dirs, missed, .. } = self;
        let mut events = merge::merge(logs, options, merge::MAX_EVENTS, &mut evidence.notes)?;
        dirs.finish(&mut events, &mut evidence);
        events.append(&mut evidence.events);
        for (reason, (count, first)) in MISSED.iter().zip(missed) {
            if count > 0 {
                evidence.notes.push(format!(
                    "events may be missing, because lines with {reason} were skipped: {count}, \
                     starting at {first}"
                ));
            }
        }
        Ok(Evidence { events, ..evidence })
    }
}
