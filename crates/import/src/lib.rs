//! Imports histories from Jepsen, Kafka's verifiable clients, and extracts of application logs.
//!
//! | purpose | file |
//! |---|---|
//! | text encoding detection | `text.rs` |
//! | Jepsen EDN import and export | `jepsen.rs`, `edn.rs` |
//! | rows of sends, acknowledgements and reads to events | `rows.rs` |
//! | CSV and JSON Lines to rows | `records.rs`, `columns.rs`, `times.rs` |
//! | verifiable client output to rows | `verifiable.rs` |
//! | broker log lines about a partition | `node_logs.rs` |
//!
//! These sources hold less information than a Highwater history, and the importer never guesses the
//! rest. An invocation without a timestamp may have occurred at any earlier time, and an isolated
//! read implies no order. [`Imported::notes`] lists the checks that this weakens.
#![forbid(unsafe_code)]

pub mod broker;
mod columns;
mod edn;
mod jepsen;
mod node_logs;
mod records;
mod rows;
mod text;
mod times;
mod verifiable;

use history::{Draft, Event, Process, SOURCE};
use serde_json::json;
use thiserror::Error;

pub use jepsen::to_jepsen;
pub use node_logs::{LogLine, lines_about};
pub use text::decode;
pub use times::time as time_of;

/// The format of the input files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A Jepsen store's `history.edn`, of `jepsen.tests.kafka`.
    Jepsen,
    /// The output of `kafka-verifiable-producer` and `kafka-verifiable-consumer`.
    Verifiable,
    /// CSV or JSON Lines of sends, acknowledgements and reads.
    Records,
}

/// A file to import.
#[derive(Clone, Debug)]
pub struct Input {
    /// The file name shown in messages.
    pub name: String,
    pub bytes: Vec<u8>,
}

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Imported {
    pub events: Vec<Event>,
    /// Limitations of the source, one sentence each.
    pub notes: Vec<String>,
}

/// An error from importing a file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{file}{}: {reason}", line.map(|line| format!(", line {line}")).unwrap_or_default())]
pub struct ImportError {
    pub file: String,
    /// The 1-based line number, if the error concerns one line.
    pub line: Option<u64>,
    /// A description of the problem and the expected input.
    pub reason: String,
}

impl ImportError {
    fn new(file: &str, line: impl Into<Option<u64>>, reason: impl Into<String>) -> Self {
        Self { file: file.to_owned(), line: line.into(), reason: reason.into() }
    }
}

/// Converts `files`, which must all come from the same run, into one history.
pub fn import(format: Format, files: &[Input]) -> Result<Imported, ImportError> {
    let (drafts, notes) = match format {
        Format::Jepsen => (jepsen::read(files)?, Vec::new()),
        Format::Verifiable => rows::drafts(&verifiable::read(files)?),
        Format::Records => rows::drafts(&records::read(files)?),
    };
    let told = (!notes.is_empty())
        .then(|| (0, Draft::note(Process::Observer, SOURCE, json!({ "notes": notes }))));
    let events = (0..).zip(told.into_iter().chain(drafts));
    let events = events.map(|(index, (time_ns, body))| Event { index, time_ns, body }).collect();
    Ok(Imported { events, notes })
}
