//! One line of a timeline, before it is formatted.

use serde::Serialize;

/// One entry in the timeline of an offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OffsetEvent {
    /// History line number, starting at 1.
    pub line: u64,
    /// The file and line that the event was imported from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The actor of the event, such as `process 17`, `n2` or `nemesis`.
    #[serde(rename = "who")]
    pub(crate) actor: String,
    #[serde(rename = "what")]
    pub description: String,
}

impl OffsetEvent {
    pub fn new(index: u64, time_ns: u64, actor: &str, description: String) -> Self {
        Self { line: index + 1, source: None, time_ns, actor: actor.to_owned(), description }
    }
}
