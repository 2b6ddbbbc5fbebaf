//! Derives the `node-log` events of a run from the rules that imports use.

use history::NodeEvent;
use history::broker::BrokerChange as Change;

use super::replica::ISR_UPDATED;
use super::{Meaning, Rule, first_match, routine, symptoms};

/// The messages that imports ignore.
pub(super) const RULES: &[Rule] = &[
    ("Successfully wrote snapshot", |_| Some(Meaning::Event(NodeEvent::Snapshot))),
    ("Creating a new snapshot", |_| Some(Meaning::Event(NodeEvent::Snapshot))),
    ("Deleting the remote log segments task", |_| Some(Meaning::Event(NodeEvent::RemoteDeletion))),
    ("Updating assignments for partitions added", |it| {
        if it.has("removed: []") {
            routine(it)
        } else {
            Some(Meaning::Event(NodeEvent::RemoteStop))
        }
    }),
    ("Initialize request state epoch is smaller", |_| {
        Some(Meaning::Event(NodeEvent::FencedShareState))
    }),
];

/// Returns the event that a line of Kafka's log reports, with its partition and offset.
pub fn kafka_node_event(line: &str) -> Option<(NodeEvent, Option<String>, Option<i64>)> {
    match first_match(line) {
        (Meaning::Changes(partition, changes), phrase) => {
            let (event, offset) = changes.iter().find_map(|change| event_of(change, phrase))?;
            Some((event, partition, offset))
        }
        (Meaning::Event(event), _) => Some((event, None, None)),
        (Meaning::Symptom, _) => {
            let sign = symptoms::find(line, None)?;
            Some((sign.event?, sign.partition.map(str::to_owned), None))
        }
        _ => None,
    }
}

fn event_of(change: &Change, phrase: &str) -> Option<(NodeEvent, Option<i64>)> {
    Some(match *change {
        Change::Leader { .. } => (NodeEvent::Election, None),
        Change::Follower { high_watermark, .. } => (NodeEvent::Following, high_watermark),
        Change::IsrShrinkRequested { high_watermark, .. } => (NodeEvent::IsrShrink, high_watermark),
        // The other messages with an ISR repeat this one, or report a change by the controller.
        Change::Isr { .. } if phrase == ISR_UPDATED => (NodeEvent::IsrExpansion, None),
        Change::Truncated { offset, high_watermark: None } => (NodeEvent::Truncation, Some(offset)),
        Change::Truncated { offset, .. } => (NodeEvent::TruncationBelowHighWatermark, Some(offset)),
        Change::HighWatermarkDecreased { to, .. } => (NodeEvent::HighWatermarkDecrease, Some(to)),
        Change::SegmentDeleted {
            base_offset, ref config, largest_timestamp_ms: Some(0), ..
        } if config == "retention.ms" => (NodeEvent::UndatedSegmentDeletion, Some(base_offset)),
        _ => return None,
    })
}
