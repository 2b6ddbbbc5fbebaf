//! One line of a timeline, before it is formatted.

use std::fmt;

use serde::{Serialize, Serializer};

/// Who caused or observed an event. JSON has the history's names, and text has plain ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Actor {
    /// A client, by its process number in the history.
    Process(u64),
    Nemesis,
    /// A node, an instance of an application, or a role such as `producer`.
    Named(String),
}

impl<T: AsRef<str> + ?Sized> From<&T> for Actor {
    fn from(name: &T) -> Self {
        Self::Named(name.as_ref().to_owned())
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process(number) => f.pad(&format!("client {number}")),
            Self::Nemesis => f.pad("fault"),
            Self::Named(name) => f.pad(name),
        }
    }
}

impl Serialize for Actor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Process(number) => serializer.collect_str(&format_args!("process {number}")),
            Self::Nemesis => serializer.serialize_str("nemesis"),
            Self::Named(name) => serializer.serialize_str(name),
        }
    }
}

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
    #[serde(rename = "who")]
    pub(crate) actor: Actor,
    #[serde(rename = "what")]
    pub description: String,
}

impl OffsetEvent {
    pub(crate) fn new(
        index: u64,
        time_ns: u64,
        actor: impl Into<Actor>,
        description: String,
    ) -> Self {
        Self { line: index + 1, source: None, time_ns, actor: actor.into(), description }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_the_names_of_the_history() {
        let actors = [Actor::Process(17), Actor::Nemesis, "n2".into()];
        assert_eq!(serde_json::json!(actors), serde_json::json!(["process 17", "nemesis", "n2"]));
        assert_eq!(actors.map(|it| format!("{it:<6}")), ["client 17", "fault ", "n2    "]);
    }
}
