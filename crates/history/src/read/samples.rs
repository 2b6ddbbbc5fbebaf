//! The observer events that make up much of a history. Parser threads deserialize them directly,
//! without building a JSON tree.

use crate::fetched::{FETCH, FetchValue};
use crate::on_disk::{LOG, LogValue};
use crate::probe::{PROBE, ProbeValue};

#[derive(Debug, PartialEq)]
pub(crate) enum Sample {
    Probe(ProbeValue),
    Fetch(FetchValue),
    Log(LogValue),
}

impl Sample {
    /// Deserializes the value of an event named `function`. Returns `None` if the event is not a
    /// sample or the value is malformed.
    pub(super) fn parse(function: &str, value: &str) -> Option<Self> {
        match function {
            PROBE => serde_json::from_str(value).ok().map(Self::Probe),
            FETCH => serde_json::from_str(value).ok().map(Self::Fetch),
            LOG => serde_json::from_str(value).ok().map(Self::Log),
            _ => None,
        }
    }
}
