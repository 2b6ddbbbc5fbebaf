//! Describes the `application` events that concern one record or one input partition.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use history::History;
use history::application::{ApplicationValue, Location, SendResult};
use history::source::printable;

use crate::timeline_event::OffsetEvent;

/// Returns true if the rig sent an application's inputs to `name`.
pub(crate) fn is_input(history: &History, name: &str) -> bool {
    history.application.iter().any(|event| match &event.value {
        ApplicationValue::Sending { partition, .. } => partition == name,
        _ => false,
    })
}

/// Iterates over the ids with their input partitions, or with the instances that reported them.
fn origins(history: &History) -> impl Iterator<Item = (&str, &str)> {
    history.application.iter().flat_map(|event| {
        let (ids, origin) = match &event.value {
            ApplicationValue::Sending { id, partition, .. } => {
                (std::slice::from_ref(id), partition.as_str())
            }
            ApplicationValue::Reported { instance, ids } => (ids.as_slice(), instance.as_str()),
            _ => (&[][..], ""),
        };
        ids.iter().map(move |id| (id.as_str(), origin))
    })
}

/// Iterates over the acknowledged inputs and their offsets.
fn acknowledged(history: &History) -> impl Iterator<Item = (&str, i64)> {
    history.application.iter().filter_map(|event| match &event.value {
        ApplicationValue::Sent { id, result: SendResult::Ok(offset) } => {
            Some((id.as_str(), *offset))
        }
        _ => None,
    })
}

/// Returns the input partition and acknowledged offset of `id`, or the instance that reported it.
pub(crate) fn position_of<'a>(history: &'a History, id: &str) -> Option<(&'a str, Option<i64>)> {
    let (_, origin) = origins(history).find(|(other, _)| *other == id)?;
    Some((origin, acknowledged(history).find(|(other, _)| *other == id).map(|(_, offset)| offset)))
}

/// Returns the id of the input that was first acknowledged at `offset`.
pub(crate) fn id_at<'a>(history: &'a History, partition: &str, offset: i64) -> Option<&'a str> {
    let there = acknowledged(history).filter(|(_, other)| *other == offset);
    let ids: BTreeSet<&str> = there.map(|(id, _)| id).collect();
    origins(history).find(|(id, origin)| *origin == partition && ids.contains(id)).map(|(id, _)| id)
}

/// Selects the events of a timeline.
pub(crate) struct Selection<'a> {
    pub(crate) partition: &'a str,
    /// The records whose sends and outputs are shown.
    pub(crate) ids: BTreeSet<&'a str>,
    /// The commit that passes this offset is shown.
    pub(crate) offset: Option<i64>,
    /// The times within which changes of the partition's owner are shown.
    pub(crate) window: RangeInclusive<u64>,
    pub(crate) cited: &'a BTreeSet<u64>,
}

pub(crate) fn application_events(history: &History, selection: &Selection<'_>) -> Vec<OffsetEvent> {
    let Selection { partition, ids, window, cited, .. } = selection;
    let (mut events, mut last_owner, mut unpassed) = (Vec::new(), None, selection.offset);
    for event in &history.application {
        let is_cited = cited.contains(&event.index);
        let entry = match &event.value {
            ApplicationValue::Offsets { group, offsets, owners } => {
                let (committed, owner) = (offsets.get(*partition), owners.get(*partition));
                let is_moved =
                    owner.is_some() && std::mem::replace(&mut last_owner, owner) != owner;
                let is_passed = unpassed.take_if(|offset| Some(&*offset) < committed).is_some();
                let committed = committed.map_or("none".to_owned(), i64::to_string);
                let owner = owner.map_or("unknown", String::as_str);
                (is_cited || is_passed || (is_moved && window.contains(&event.time_ns))).then(
                    || {
                        let group = printable(group);
                        (
                            "group",
                            format!("{group}: sampled committed offset {committed}, owner {owner}"),
                        )
                    },
                )
            }
            value => describe(value, ids, is_cited),
        };
        events.extend(
            entry.map(|(actor, text)| OffsetEvent::new(event.index, event.time_ns, actor, text)),
        );
    }
    events
}

/// Returns the actor and text of an event that is cited, or that mentions one of `ids`.
fn describe<'a>(
    value: &'a ApplicationValue,
    ids: &BTreeSet<&str>,
    is_cited: bool,
) -> Option<(&'a str, String)> {
    let is_selected = |id: &String| ids.contains(id.as_str());
    Some(match value {
        ApplicationValue::Sent { id, result } if is_cited || is_selected(id) => {
            let result = match result {
                SendResult::Ok(offset) => format!("acknowledged at offset {offset}"),
                SendResult::Aborted(offset) => format!("written at offset {offset} and aborted"),
                SendResult::Fail => "failed".to_owned(),
                SendResult::Info => "outcome unknown".to_owned(),
            };
            ("producer", format!("send of id {}: {result}", printable(id)))
        }
        ApplicationValue::Reported { instance, ids } => {
            let id = ids.iter().find(|id| is_selected(id))?;
            (instance.as_str(), format!("reported id {} as written", printable(id)))
        }
        ApplicationValue::Records { location, is_final, records } => {
            let found = records.iter().filter_map(|(offset, id)| {
                let id = printable(id.as_ref().filter(|id| is_selected(id))?);
                Some(match location {
                    Location::Input(name) => format!("input {id} at {name}@{offset}"),
                    Location::Output(name) => format!("output for {id} at {name}@{offset}"),
                    Location::Store => format!("output for {id} in the store"),
                })
            });
            let found = Some(found.collect::<Vec<_>>()).filter(|found| !found.is_empty())?;
            (
                "observer",
                format!("{}{}", if *is_final { "final read: " } else { "" }, found.join(", ")),
            )
        }
        ApplicationValue::Read { .. } if is_cited => ("observer", "final read ended".to_owned()),
        ApplicationValue::Settled(_) if is_cited => {
            ("observer", "stopped waiting for the application".to_owned())
        }
        ApplicationValue::Disaster => ("nemesis", "the source cluster is lost".to_owned()),
        ApplicationValue::Translated(it) if is_cited => {
            let text = format!("offset {} became {} of {}", it.committed, it.offset?, it.output);
            ("group", format!("{}: {text}", printable(&it.group)))
        }
        _ => return None,
    })
}
