//! Imports histories from Jepsen, from the logs of Kafka clients and applications, and from brokers.
//!
//! | purpose | where |
//! |---|---|
//! | decompression and format detection | `source.rs`, `detect.rs` |
//! | archives, exports of log platforms, and line prefixes | `container/` |
//! | Jepsen EDN import and export | `jepsen/` |
//! | client logs to operations | `logs/`, `vocabulary/` |
//! | the logs of brokers and applications, and log segments | `broker/`, `node_logs.rs` |
//! | merging files into one history | `incident.rs`, `conversion.rs` |
//!
//! These sources hold less information than a recorded run. The importer marks what is missing in
//! [`history::source`] instead of guessing it, and counts every row that it skips.
//!
//! This crate has no stable API.
#![forbid(unsafe_code)]

pub mod broker;
mod container;
mod conversion;
mod detect;
#[cfg(test)]
mod encoding_tests;
mod entry;
mod error;
mod ids;
mod incident;
#[cfg(test)]
mod incident_tests;
mod jepsen;
mod logs;
mod node_logs;
mod options;
mod source;
#[cfg(test)]
mod tests;
mod text;
mod times;
mod vocabulary;

use history::Event;

pub use broker::shared::{
    AppliedEntries, MetadataBatch, MetadataStates, java_phrases, kafka_node_events, log_messages,
};
pub use conversion::convert_with_progress;
pub use conversion::{Conversion, convert};
pub use detect::is_native;
pub use error::ImportError;
pub use ids::json_ids;
pub use jepsen::write::to_jepsen;
pub use node_logs::{LogLine, lines_about};
pub use options::LogKind;
pub use options::{AssumedConfig, EventAlias, FieldRule, Format, NodeRule, OffsetRange, Options};
pub use source::{Input, Source};
pub use times::time as time_of;

/// The result of [`import`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Imported {
    pub events: Vec<Event>,
    /// Limitations of the source, one sentence each.
    pub notes: Vec<String>,
}

/// Converts `files`, which must all come from the same run, into one history. [`convert`] takes
/// more options and needs less memory.
pub fn import(format: Format, files: &[Input]) -> Result<Imported, ImportError> {
    let files: Vec<&dyn Source> = files.iter().map(|file| file as &dyn Source).collect();
    let conversion = convert(&files, &Options { format: Some(format), ..Options::default() })?;
    Ok(Imported { events: conversion.events().collect(), notes: conversion.notes().to_vec() })
}
