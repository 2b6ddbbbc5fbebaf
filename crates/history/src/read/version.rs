//! What the version of a history means for its reader.
//!
//! The events that precede a workload decide which rules apply. A history that has lost one of them
//! would be judged by weaker rules, so it is an error. One that merely ends early is not.

use serde_json::Value as Json;

use super::error::ReadError;
use crate::clients::record_check::RecordCheckValue;
use crate::event::Process;
use crate::migrate::Migration;
use crate::model::operations::History;
use crate::observer::ObserverKind as Kind;
use crate::run::header::{HEADER, Header};

pub(super) enum Version {
    Current(Header),
    /// The history has no header.
    First(Migration),
}

impl Default for Version {
    fn default() -> Self {
        Self::First(Migration::default())
    }
}

impl Version {
    /// Returns the version of a history that starts with this event.
    pub(super) fn of(process: Process, function: &str, value: &Json) -> Result<Self, ReadError> {
        if process != Process::Observer || function != HEADER {
            return Ok(Self::default());
        }
        Header::read(value).map(Self::Current).map_err(ReadError::Header)
    }

    /// Gives an event the fields of the current version.
    pub(super) fn upgrade_event(&mut self, process: Process, function: &str, value: &mut Json) {
        if let Self::First(migration) = self {
            migration.upgrade_event(process, function, value);
        }
    }

    /// Completes a history that was read to its end.
    pub(super) fn finish(self, history: &mut History) -> Result<(), ReadError> {
        let is_run = match self {
            Self::First(migration) => {
                return migration.upgrade(history).map_err(ReadError::Missing);
            }
            Self::Current(Header::Import) => return Ok(()),
            Self::Current(Header::Watch) => false,
            Self::Current(Header::Run { plan }) => {
                history.plan.get_or_insert(plan);
                true
            }
        };
        if let Some(kind) = missing_event(history, is_run) {
            return Err(ReadError::Missing(kind.name()));
        }
        // A promise without topics states that their configs are unknown.
        history.promises.retain(|promise| !promise.value.topics.is_empty());
        Ok(())
    }
}

/// Returns an event that the rig has recorded before the last one of `history`, but that it lacks.
fn missing_event(history: &History, is_run: bool) -> Option<Kind> {
    let has_begun = !(history.operations.is_empty()
        && history.nemesis.is_empty()
        && history.closing.is_empty());
    let is_start = |value: &RecordCheckValue| matches!(value, RecordCheckValue::Started(_));
    let slos = history.plan.as_ref().and_then(|plan| plan["slos"].as_array()).map_or(0, Vec::len);
    // A window of a watch may have only the sends of other windows, without their producers.
    let needs_producers = is_run && history.logs.iter().any(|log| !log.sends.is_empty());
    let required = [
        (Kind::System, history.system.is_some()),
        (Kind::RunConfig, history.run_config.is_some()),
        (Kind::Promise, !history.promises.is_empty()),
        (Kind::RecordCheck, history.record_checks.iter().any(|it| is_start(&it.value))),
        (Kind::Slo, history.slos.len() >= slos),
        (Kind::Producer, !needs_producers || !history.producers.is_empty()),
    ];
    required.into_iter().find(|(_, is_present)| has_begun && !is_present).map(|(kind, _)| kind)
}
