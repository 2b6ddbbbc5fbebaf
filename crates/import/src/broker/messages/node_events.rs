//! Derives the `node-log` events of a run from the rules that imports use.

use history::NodeEvent;
use history::broker::BrokerChange as Change;

use super::replica::ISR_UPDATED;
use super::{Meaning, Rule, first_match, is_partition, routine, symptoms};

/// The messages that imports ignore.
pub(super) const RULES: &[Rule] = &[
    ("Successfully wrote snapshot", |_| Some(on_node(NodeEvent::Snapshot))),
    ("Creating a new snapshot", |_| Some(on_node(NodeEvent::Snapshot))),
    ("Deleting the remote log segments task", |_| Some(on_node(NodeEvent::RemoteDeletion))),
    ("Updating assignments for partitions added", |it| {
        if it.has("removed: []") { routine(it) } else { Some(on_node(NodeEvent::RemoteStop)) }
    }),
    ("Initialize request state epoch is smaller", |_| Some(on_node(NodeEvent::FencedShareState))),
    ("Couldn't find leader endpoint for partitions", |it| {
        let (list, _) = it.rest.split_once(" while trying to send transaction markers")?;
        let names = list.split(['(', ')', '[', ']', ',', ' ']).filter(|it| is_partition(it));
        let names: Vec<String> = names.map(str::to_owned).collect();
        (!names.is_empty()).then_some(Meaning::Event(NodeEvent::SkippedMarker, names))
    }),
];

const fn on_node(event: NodeEvent) -> Meaning {
    Meaning::Event(event, Vec::new())
}

/// Returns the events that a line of Kafka's log reports, each with its partition and offset.
pub fn kafka_node_events(line: &str) -> Vec<(NodeEvent, Option<String>, Option<i64>)> {
    match first_match(line) {
        (Meaning::Changes(partition, changes), phrase) => {
            let found = changes.iter().find_map(|change| event_of(change, phrase));
            Vec::from_iter(found.map(|(event, offset)| (event, partition, offset)))
        }
        (Meaning::Event(event, partitions), _) if partitions.is_empty() => {
            vec![(event, None, None)]
        }
        (Meaning::Event(event, partitions), _) => {
            partitions.into_iter().map(|it| (event, Some(it), None)).collect()
        }
        (Meaning::Symptom, _) => Vec::from_iter(
            symptoms::find(line, None)
                .and_then(|sign| Some((sign.event?, sign.partition.map(str::to_owned), None))),
        ),
        _ => Vec::new(),
    }
}

fn event_of(change: &Change, phrase: &str) -> Option<(NodeEvent, Option<i64>)> {
    Some(match *change {
        Change::Leader { log_end, .. } => (NodeEvent::Election, Some(log_end)),
        Change::Follower { high_watermark, .. } => (NodeEvent::Following, high_watermark),
        Change::IsrShrinkRequested { high_watermark, .. } => (NodeEvent::IsrShrink, high_watermark),
        // The other messages with an ISR repeat this one, or report a change by the controller.
        Change::Isr { .. } if phrase == ISR_UPDATED => (NodeEvent::IsrExpansion, None),
        Change::Truncated { offset, high_watermark: None } => (NodeEvent::Truncation, Some(offset)),
        Change::Truncated { offset, .. } => (NodeEvent::TruncationBelowHighWatermark, Some(offset)),
        Change::LogReset { offset } => (NodeEvent::LogReset, Some(offset)),
        Change::HighWatermarkDecreased { to, .. } => (NodeEvent::HighWatermarkDecrease, Some(to)),
        Change::SegmentDeleted {
            base_offset, ref config, largest_timestamp_ms: Some(0), ..
        } if config == "retention.ms" => (NodeEvent::UndatedSegmentDeletion, Some(base_offset)),
        _ => return None,
    })
}
