//! Restores the text of a broker's log entry from the cells of a log platform or a JSON layout.

use history::LogLevel;

use super::csv::{HEADER_LINES, Header, SEPARATORS};
use super::members::{Columns, Members};
use super::prefix::has_level;
use crate::times::Timestamp;

/// A message that may still contain a prefix, several lines or another JSON object.
pub(super) struct Entry {
    pub(super) source: String,
    pub(super) time: Option<Timestamp>,
    pub(super) text: String,
}

impl Entry {
    pub(super) fn new(members: Members<'_>) -> Self {
        let mut text = members.message().to_owned();
        if let Some(error) = members.error().filter(|error| !text.contains(error)) {
            text.extend([": ", error]);
        }
        // Restore Kafka's default layout, since some messages are known only by their logger.
        match (members.level(), members.logger()) {
            (Some(level), Some(logger)) => {
                let end = if text.contains('\n') { '\n' } else { ' ' };
                text = format!("{} {text}{end}({logger})", level.name());
            }
            (Some(level), None) if level >= LogLevel::Warn && !has_level(&text) => {
                text = format!("{} {text}", level.name());
            }
            _ => {}
        }
        let trace = members.trace();
        // A layout may have an object for only the outermost exception.
        if trace.is_some_and(|it| it.contains("Caused by")) || members.thrown().next().is_none() {
            text.extend(trace.into_iter().flat_map(|trace| ["\n", trace]));
        } else {
            for (class, message) in members.thrown() {
                text.extend(["\nCaused by: ", class, ": ", message]);
            }
        }
        Self { source: members.source().join(" "), time: members.time(), text }
    }
}

/// Returns the first line that consists of column names, including one for the message.
pub(super) fn find_header(head: &[String]) -> Option<Header> {
    // Titles may precede the header, but log lines may not.
    let mut lines = (1..).zip(head).take(HEADER_LINES).take_while(|(_, text)| !has_level(text));
    lines.find_map(|(line, text)| {
        let separator = SEPARATORS.into_iter().rev().max_by_key(|it| text.matches(*it).count())?;
        let is_header = !text.contains([':', '=', '['])
            && !Columns::new(text.split(separator)).message.is_empty();
        is_header.then_some(Header { line, separator })
    })
}
