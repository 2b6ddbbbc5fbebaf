//! Events that the history keeps as JSON.

/// An event of the nemesis, or of the observer.
#[derive(Clone, Debug, PartialEq)]
pub struct Note {
    pub index: u64,
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The `f` field.
    pub function: String,
    pub value: serde_json::Value,
}
