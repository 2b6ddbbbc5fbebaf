//! Describes the cited events that belong to no record, so that a timeline has all of its evidence.

use std::collections::BTreeSet;

use diagnosis::facts::Statement;
use diagnosis::{Diagnosis, node_list, offset_range};
use history::{FetchValue, History, NodeEvent, NodeLogValue};

use crate::offset_events::{client, label, log};
use crate::timeline_event::{Actor, OffsetEvent};

pub(super) fn other_evidence(
    history: &History,
    partition: &str,
    diagnosis: Option<&Diagnosis>,
    cited: &BTreeSet<u64>,
) -> Vec<OffsetEvent> {
    let heals = history.all_faults().attempts.iter().filter_map(|fault| {
        let at = fault.heal_requested.filter(|it| cited.contains(&it.index))?;
        let text = format!("{}: heal requested", label(fault));
        Some(OffsetEvent::new(at.index, at.time_ns, Actor::Nemesis, text))
    });
    let messages = history.node_logs.iter().filter(|it| cited.contains(&it.index));
    let messages = messages
        .map(|it| OffsetEvent::new(it.index, it.time_ns, &it.value.node, message(&it.value)));
    let promises = history.promises.iter().filter(|it| cited.contains(&it.index));
    let promises = promises.filter_map(|it| {
        let topic = it.value.of(partition)?;
        let text = format!(
            "the topic now has min.insync.replicas={}, unclean.leader.election.enable={}",
            topic.min_isr, topic.unclean
        );
        Some(OffsetEvent::new(it.index, it.time_ns, "observer", text))
    });
    let mut events: Vec<_> = heals.chain(messages).chain(promises).collect();
    events.extend(requests(history, cited).chain(polls(history, partition, cited)));
    events.extend(diagnosis.and_then(|it| reported_configs(history, it)));
    events
}

fn message(logged: &NodeLogValue) -> String {
    match (logged.event, logged.offset, &logged.message) {
        (NodeEvent::Election, Some(end), _) => format!("logs its election with log end {end}"),
        (NodeEvent::Truncation, Some(end), _) => format!("logs a truncation to offset {end}"),
        (NodeEvent::IsrShrink, ..) => "logs that it asks for a smaller ISR".to_owned(),
        (.., Some(message)) => format!("logs: {message}"),
        (event, ..) => format!("logs {}", serde_json::json!(event)),
    }
}

/// Returns the configs that `diagnosis` states. One event has all that the brokers reported.
fn reported_configs(history: &History, diagnosis: &Diagnosis) -> Option<OffsetEvent> {
    let stated = diagnosis.facts.iter().filter_map(|fact| match &fact.statement {
        Statement::Config(config) => Some(format!("{}={}", config.name, config.value)),
        _ => None,
    });
    let event = history.reported_configs.iter().find(|it| diagnosis.events.contains(&it.index))?;
    let text = format!("brokers report {}", stated.collect::<Vec<_>>().join(", "));
    Some(OffsetEvent::new(event.index, event.time_ns, "observer", text))
}

fn polls(history: &History, partition: &str, cited: &BTreeSet<u64>) -> Vec<OffsetEvent> {
    let Some(log) = log(history, partition) else { return Vec::new() };
    let batches = log.batches.iter().map(|it| (it, history.op(it.op)));
    let batches = batches.filter(|(_, poll)| cited.contains(&poll.completed.into()));
    let events = batches.filter_map(|(batch, poll)| {
        let offsets = || log.ids(batch).map(|id| log.records[id as usize].0);
        let text = format!("poll returned {}", offset_range(offsets().min().zip(offsets().max())?));
        let actor = client(history, batch.op, "consumer");
        Some(OffsetEvent::new(poll.completed.into(), poll.completed_ns, actor, text))
    });
    events.collect()
}

/// Returns an event for each cited `AlterPartition` request, raw fetch and wait.
fn requests(history: &History, cited: &BTreeSet<u64>) -> impl Iterator<Item = OffsetEvent> {
    let changes = history.isr_changes.iter().filter(|it| cited.contains(&it.index)).map(|it| {
        let isr: Vec<_> = it.value.isr.iter().map(|(id, _)| *id).collect();
        let (isr, change) = (node_list(&isr), &it.value);
        let text = format!("asks {} for the ISR {isr}: {}", change.controller, change.answer);
        OffsetEvent::new(it.index, it.time_ns, &change.by, text)
    });
    let waits = history.waits.iter().filter(|it| cited.contains(&it.index)).map(|it| {
        let subject = it.value.step.as_ref().unwrap_or(&it.value.check);
        OffsetEvent::new(it.index, it.time_ns, "observer", format!("stops waiting for `{subject}`"))
    });
    let fetches = history.fetches.iter().filter(|it| cited.contains(&it.index)).map(|it| {
        let FetchValue { node, leader_epoch, from, high_watermark, .. } = &it.value;
        let text = format!(
            "answers a fetch from offset {from} in epoch {leader_epoch}: high watermark \
             {high_watermark}"
        );
        OffsetEvent::new(it.index, it.answered_ns, node, text)
    });
    changes.chain(fetches).chain(waits)
}
