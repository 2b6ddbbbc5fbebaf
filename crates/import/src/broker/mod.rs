//! Reads the evidence that Kafka brokers leave behind: log files, `kafka-dump-log` output and
//! copied partition directories.
//!
//! | purpose | file |
//! |---|---|
//! | log files to events, and the node that wrote them | `server_log.rs` |
//! | the recognized log messages | `messages.rs`, `fields.rs` |
//! | timestamps and time zones | `clock.rs` |
//! | log segments, binary or dumped | `segments.rs` |

mod clock;
mod fields;
mod messages;
mod segments;
mod server_log;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::fmt;

use history::broker::{BrokerChange, BrokerEvent};

use crate::{ImportError, Input};
pub use clock::parse_utc_offset;

/// The number of leading bytes that format detection reads.
const DETECTION_BYTES: usize = 256 * 1024;

/// Files of Kafka's data and log directories that are not needed, by the start of their name.
const AUXILIARY_NAMES: &[&str] = &[
    ".kafka_cleanshutdown",
    ".lock",
    "bootstrap.checkpoint",
    "cleaner-offset-checkpoint",
    "kafka-authorizer.log",
    "kafka-request.log",
    "kafkaServer-gc.log",
    "leader-epoch-checkpoint",
    "log-cleaner.log",
    "log-start-offset-checkpoint",
    "meta.properties",
    "partition.metadata",
    "quorum-state",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
];

/// The format of a file that comes from a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileKind {
    /// `server.log`, `state-change.log`, `controller.log` or a broker's standard output.
    ServerLog,
    /// The output of `kafka-dump-log`.
    DumpLog,
    /// A binary log segment.
    Segment,
    /// An index, checkpoint or similar file, which is not read.
    Auxiliary,
}

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ServerLog => "broker log",
            Self::DumpLog => "kafka-dump-log output",
            Self::Segment => "log segment",
            Self::Auxiliary => "auxiliary broker file",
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
    let name = fields::split_path(path).1;
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(DETECTION_BYTES)]);
    // The ASCII text of a UTF-16 file is recognizable without its zero bytes.
    let head = fields::plain(&head.replace('\0', ""));
    if AUXILIARY_NAMES.iter().any(|known| name.starts_with(known)) {
        Some(FileKind::Auxiliary)
    } else if segments::is_dump(&head) {
        Some(FileKind::DumpLog)
    } else if segments::is_named_by_offset(name) {
        Some(if segments::is_live_segment(path) { FileKind::Segment } else { FileKind::Auxiliary })
    } else {
        server_log::is_server_log(name, &head).then_some(FileKind::ServerLog)
    }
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
    let mut evidence = Evidence::default();
    let mut logs = Vec::new();
    for file in files {
        let kind = detect(&file.name, &file.bytes).ok_or_else(|| {
            let reason = "expected a broker log, kafka-dump-log output or a log segment";
            ImportError::new(&file.name, None, reason)
        })?;
        let (used, skipped) = match kind {
            FileKind::ServerLog => {
                let log =
                    server_log::parse(&file.name, &fields::plain(&crate::decode(&file.bytes)));
                let counts = (log.used, log.skipped);
                logs.push(log);
                counts
            }
            FileKind::DumpLog => segments::read_dump(file, &mut evidence)?,
            FileKind::Segment => segments::read_segment(file, &mut evidence)?,
            FileKind::Auxiliary => (0, 0),
        };
        evidence.files.push(FileUsage { name: file.name.clone(), kind, used, skipped });
    }
    let mut events = server_log::merge(&logs, utc_offset_s, &mut evidence.notes);
    remove_repeats(&mut events);
    evidence.events.splice(..0, events);
    match files.first() {
        Some(file) if evidence.events.is_empty() => Err(ImportError::new(
            &file.name,
            None,
            "found no election, ISR change, truncation, restart or record batch; \
             include state-change.log, at level INFO",
        )),
        _ => Ok(evidence),
    }
}

/// Keeps the first copy of each event. A message can be in several files, and every controller logs
/// a metadata record again whenever it replays it.
fn remove_repeats(events: &mut Vec<BrokerEvent>) {
    let mut seen = HashSet::new();
    events.retain(|event| {
        let is_replayed =
            matches!(event.change, BrokerChange::Elected { .. } | BrokerChange::Assigned { .. });
        let origin = (!is_replayed).then(|| (event.node.clone(), event.wall_ns));
        seen.insert((origin, event.partition.clone(), event.change.clone()))
    });
}
