//! Reports the consumers that lost their position: rewinds, jumps and truncations.
//!
//! A reset without a previous position is routine. It is the start of a new group or a seek, although
//! expired offsets look the same.

use std::collections::{BTreeMap, BTreeSet};

use checkers::counted;
use history::History;
use history::broker::BrokerChange as Change;

use super::client_finding::{ClientFinding, Impact};
use crate::broker_files::offset_resets::{Reset, resets};
use crate::evidence::broker_logs::{BrokerLogs, Event};
use crate::finding::{Severity, offset_range};

/// `groups` has the group of each client whose log names one.
pub(super) fn findings(
    history: &History,
    logs: &BrokerLogs,
    groups: &BTreeMap<&str, &str>,
) -> Vec<ClientFinding> {
    let finding = |event: &Event, (impact, text): (Impact, String), (from_offset, to_offset)| {
        let group = groups.get(event.value.node.as_str()).map(|it| (*it).to_owned());
        let who = match &group {
            Some(group) => format!("Group {group}"),
            None if event.value.node == event.value.file => "A consumer".to_owned(),
            None => format!("Consumer {}", event.value.node),
        };
        let base = ClientFinding::new(history, event, impact, Severity::AtRisk);
        ClientFinding { group, from_offset, to_offset, summary: format!("{who} {text}"), ..base }
    };
    let (mut found, mut initial) = (Vec::new(), None);
    for (partition, events) in &logs.partitions {
        for reset in resets(events) {
            if reset.from.is_none_or(|from| from < 0) {
                let new = || {
                    ClientFinding::new(
                        history,
                        reset.event,
                        Impact::InitialPosition,
                        Severity::Changed,
                    )
                };
                let all: &mut ClientFinding =
                    initial.get_or_insert_with(|| ClientFinding { count: 0, ..new() });
                all.count += 1;
                all.clients.insert(reset.event.value.node.clone());
                all.partitions.insert((*partition).to_owned());
            }
            let offsets = (reset.from, reset.to.map(|it| it.0));
            found.extend(describe(&reset, partition).map(|it| finding(reset.event, it, offsets)));
        }
        // An application may repeat its library's message.
        let mut truncations = BTreeSet::new();
        for event in events {
            let Change::TruncationDetected { position, offset } = event.value.change else {
                continue;
            };
            if !truncations.insert((&event.value.node, position, offset)) {
                continue;
            }
            let range = offset.zip(position).filter(|(first, end)| first < end);
            let records = range.map_or("records".to_owned(), |it| offset_range((it.0, it.1 - 1)));
            let ends =
                range.map(|(to, from)| format!(" The log went back from at least {from} to {to}."));
            let ends = ends.unwrap_or_default();
            let text =
                format!("had read {records} of {partition}, which a truncation removed.{ends}");
            found.push(finding(event, (Impact::Truncation, text), (position, offset)));
        }
    }
    found.extend(initial.map(|it| {
        let summary = format!(
            "Consumers started at the log start or end of {}, as in a new group or after a seek. If \
             the group had committed offsets, they had expired or were lost.",
            counted(it.partitions.len() as u64, "partition")
        );
        ClientFinding { summary, ..it }
    }));
    found
}

fn describe(reset: &Reset, partition: &str) -> Option<(Impact, String)> {
    let from = reset.from.filter(|from| *from >= 0)?;
    let Change::OffsetReset { to: target, .. } = &reset.event.value.change else { return None };
    let left = format!("left offset {from} of {partition}");
    Some(match (reset.to.map(|it| it.0), target.as_str()) {
        (Some(to), _) if to < from => (
            Impact::Rewind,
            format!(
                "went back by {} on {partition}, from {from} to {to}, and reads again what the log \
                 has there. Its position was out of range, as after a truncation or in a recreated \
                 topic.",
                counted(from.abs_diff(to), "offset")
            ),
        ),
        (Some(to), _) if to > from => (
            Impact::SkippedRecords,
            format!(
                "skipped {} on {partition}, from {from} to {to}.",
                counted(from.abs_diff(to), "offset")
            ),
        ),
        (Some(_), _) => {
            (Impact::LostPosition, format!("{left} as out of range, and returned to it."))
        }
        (None, "latest") => (
            Impact::LostPosition,
            format!("{left} for the log end, and may have skipped records (auto.offset.reset)."),
        ),
        (None, "earliest") => (
            Impact::LostPosition,
            format!(
                "{left} for the log start (auto.offset.reset). It skipped records if retention had \
                 deleted that offset, and otherwise reads records again."
            ),
        ),
        (None, _) => (
            Impact::LostPosition,
            format!("{left} as out of range. Its log does not show where it continued."),
        ),
    })
}
