//! Upgrades a history of version 1 while it is read.
//!
//! Version 1 has no header. It stands for the histories of all earlier releases, and for
//! hand-written ones. Releases added events and fields one at a time, so this module alone concludes
//! anything from their absence. It supplies the fact if the history implies it, and otherwise marks
//! it as [`Unrecorded`]. The events of clients are the same in all versions.

mod faults;
#[cfg(test)]
mod tests;

use serde_json::Value as Json;

use crate::clients::commits::At;
use crate::event::Process;
use crate::model::operations::History;
use crate::model::unrecorded::Unrecorded;
use crate::observer::ObserverKind;
use crate::partition_name::topic_of;
use crate::run::cleanup_config::CleanupValue;
use crate::run::header::HEADER;
use crate::run::run_config::RUN_CONFIG;

/// What the events of a history without a header have shown so far.
#[derive(Default)]
pub(crate) struct Migration {
    /// The `delete.retention.ms` of a run that did not name its compacted topics.
    tombstone_retention_ms: Option<u64>,
    /// True if an event was written in a version that has a header.
    has_lost_header: bool,
}

impl Migration {
    /// Adds the fields that an event lacks. It removes none.
    pub(crate) fn upgrade_event(&mut self, process: Process, function: &str, value: &mut Json) {
        match process {
            Process::Nemesis => faults::upgrade(function, value),
            Process::Observer if function == ObserverKind::Lane.name() => upgrade_lane(value),
            Process::Observer if function == RUN_CONFIG => {
                self.has_lost_header |= value.get("format").is_some();
                self.tombstone_retention_ms = value["tombstone_retention_ms"].as_u64();
            }
            Process::Observer | Process::Client(_) => {}
        }
    }

    /// Completes `history`, whose events have all been upgraded. Fails with the name of an event
    /// that it must once have had.
    pub(crate) fn upgrade(self, history: &mut History) -> Result<(), &'static str> {
        if self.has_lost_header {
            return Err(HEADER);
        }
        // Every release that recorded these two recorded its configs with them.
        let is_run = history.plan.is_some() && history.system.is_some();
        if is_run && history.run_config.is_none() && !history.operations.is_empty() {
            return Err(RUN_CONFIG);
        }
        // Releases that did not record `acks` recorded a `promise` only with acks=all.
        if history.run_config.as_ref().is_none_or(|config| config.acks.is_empty()) {
            history.has_acks_all = !history.promises.is_empty();
        }
        supply_cleanup_requests(history);
        if let Some(ms) = self.tombstone_retention_ms {
            compact_all_topics(history, ms);
        }
        // Releases that verified records also recorded groups and the origin of their topics.
        let has_verified = !history.record_checks.is_empty();
        let has_groups = has_verified || !history.consumer_groups.is_empty();
        // The report of episodes and this pattern of the in-repo broker came after the decisions.
        let mut patterns = history.system.iter().flat_map(|system| &system.log_patterns);
        let has_decisions = !history.decisions.is_empty()
            || !history.episodes.is_empty()
            || patterns.any(|it| it.text.ends_with("{}log_end_offset={offset}"));
        let marks = [
            (Unrecorded::Decisions, !has_decisions),
            (Unrecorded::Observers, !has_decisions),
            (Unrecorded::ConsumerGroups, !has_groups),
            (Unrecorded::LibraryClosings, history.library_closings.is_empty()),
            (Unrecorded::RepeatedTraffic, true),
            (Unrecorded::TopicOrigin, !has_verified),
        ];
        history.unrecorded.extend(marks.into_iter().filter(|it| it.1).map(|it| it.0));
        Ok(())
    }
}

/// Derives `has_response` of a failed share fetch: only a response had the name of an error code.
fn upgrade_lane(value: &mut Json) {
    let failure =
        ["event", "share", "fetch-failed"].iter().try_fold(value, |it, key| it.get_mut(key));
    if let Some(failure) = failure
        && failure["has_response"].is_null()
        && let Some(error) = failure["error"].as_str()
    {
        let is_code = error.bytes().all(|it| it.is_ascii_uppercase() || it == b'_');
        failure["has_response"] = is_code.into();
    }
}

/// Supplies the `cleanup-config` events of a run that has its requests only in `retention` events.
fn supply_cleanup_requests(history: &mut History) {
    if !history.cleanup_configs.is_empty() {
        return;
    }
    let end = history.closing.first().map_or(u64::MAX, |closing| closing.index);
    let requests = history.retention.iter().zip(&history.retention_requests);
    for (change, at) in requests.filter(|(_, at)| at.index < end) {
        history.cleanup_configs.extend(change.retention.limits().map(|config| At {
            index: at.index,
            time_ns: at.time_ns,
            value: CleanupValue::Requested { topic: change.topic.clone(), config },
        }));
    }
}

fn compact_all_topics(history: &mut History, tombstone_retention_ms: u64) {
    let Some(config) = &mut history.run_config else { return };
    let keyed = history.keyed_records.iter().map(|it| it.partition.as_str());
    let partitions = history.names.iter().chain(history.probed.iter()).chain(keyed);
    let changed = history.retention.iter().map(|it| it.topic.as_str());
    for topic in partitions.map(topic_of).chain(changed) {
        config.compacted_topics.entry(topic.to_owned()).or_insert(tombstone_retention_ms);
    }
}
