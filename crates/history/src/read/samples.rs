//! The observer events that make up much of a history. Parser threads deserialize them directly,
//! without building a JSON tree.

use crate::observer::ObserverEvent;
use crate::replicas::fetched::FETCH;
use crate::replicas::on_disk::LOG;
use crate::replicas::probe::PROBE;

/// Deserializes the value of an event named `function`. Returns `None` if the event is not a
/// sample or the value is malformed.
pub(super) fn parse(function: &str, value: &str) -> Option<ObserverEvent> {
    match function {
        PROBE => serde_json::from_str(value).ok().map(ObserverEvent::Probe),
        FETCH => serde_json::from_str(value).ok().map(ObserverEvent::Fetch),
        LOG => serde_json::from_str(value).ok().map(ObserverEvent::Log),
        _ => None,
    }
}
