//! Describes imported broker events for a timeline.

use diagnosis::{node_list, offset_range};
use history::BatchMark;
use history::ClientSymptom;
use history::broker::{BrokerChange as Change, Damage, Election};

/// Old releases log every config of a topic, not only its overrides.
const SHOWN_CONFIGS: [&str; 3] =
    ["min.insync.replicas", "retention.ms", "unclean.leader.election.enable"];
/// A compacted segment can have a gap after every batch.
const MAX_RUNS: usize = 8;

/// Describes `change` for a timeline. Returns `None` for events that are too minor to show.
pub(super) fn describe(change: &Change) -> Option<String> {
    Some(match change {
        Change::Started => "starts".to_owned(),
        Change::UncleanStart => "recovers from an unclean shutdown".to_owned(),
        Change::ShuttingDown => "shuts down".to_owned(),
        Change::Fenced { broker } => format!("fences n{broker}"),
        Change::Unfenced { broker } => format!("unfences n{broker}"),
        Change::Config { topic: Some(_), name, value }
            if SHOWN_CONFIGS.contains(&name.as_str()) =>
        {
            format!("topic config {name}={value}")
        }
        Change::Assigned { replicas } => {
            // Unlike an ISR's, their order matters: the first is the preferred leader.
            let names: Vec<_> = replicas.iter().map(|id| format!("n{id}")).collect();
            format!("replicas are [{}]", names.join(", "))
        }
        Change::Elected { leader, epoch, election, .. } => {
            let kind = match election {
                Election::Unclean => " in an unclean election",
                Election::Elr => " from the ELR",
                Election::LastKnownLeader => " as the last known leader",
                Election::Unmarked => "",
            };
            format!("elects n{leader} for epoch {epoch}{kind}")
        }
        Change::Leader { epoch, log_end, isr, .. } => {
            let isr =
                isr.as_ref().map_or_else(String::new, |isr| format!(", ISR {}", node_list(isr)));
            format!("becomes leader in epoch {epoch}: log end {log_end}{isr}")
        }
        Change::Follower { epoch, log_end, high_watermark, leader } => {
            let role = leader
                .map_or_else(|| "becomes a follower".to_owned(), |id| format!("follows n{id}"));
            format!(
                "{role} in epoch {epoch}: log end {log_end}{}",
                field("high watermark", *high_watermark)
            )
        }
        Change::LeaderRecovering => "takes over in the RECOVERING state".to_owned(),
        Change::IsrShrinkRequested { isr, high_watermark, log_end } => format!(
            "proposes ISR {}{}{}",
            node_list(isr),
            field("log end", *log_end),
            field("high watermark", *high_watermark)
        ),
        Change::Isr { isr } => format!("ISR is now {}", node_list(isr)),
        Change::Truncated { offset, high_watermark } => {
            format!(
                "truncates to offset {offset}{}",
                field("below high watermark", *high_watermark)
            )
        }
        Change::Loaded { log_end } => format!("loads its log: log end {log_end}"),
        Change::RecoveryTruncated => "discards segments during log recovery".to_owned(),
        Change::LogStart { offset, reason } if reason.is_empty() => {
            format!("log start offset is now {offset}")
        }
        Change::LogStart { offset, reason } => {
            format!("log start offset is now {offset} ({reason})")
        }
        Change::Deleted => "deletes its replica".to_owned(),
        Change::FetcherFailed => "stops fetching: partition marked as failed".to_owned(),
        Change::Contents { batches, damaged } => {
            format!(
                "has {}{}",
                epochs(batches),
                field("first bad CRC at offset", damaged.first().copied())
            )
        }
        _ => return describe_rare(change),
    })
}

/// Describes the events that are too frequent to show unless they are evidence.
pub(super) fn describe_cited(change: &Change) -> Option<String> {
    match change {
        Change::Rolled { offset } => Some(format!("starts a segment at offset {offset}")),
        Change::TopicId { id } => Some(format!("topic ID is {id}")),
        Change::Complaint(complaint) => Some(complaint.text()),
        Change::Records { records } => {
            let offsets = (records.first()?.offset, records.last()?.offset);
            Some(format!("lists its records within {}", offset_range(offsets)))
        }
        Change::Stopped => Some("has shut down".to_owned()),
        Change::LastLine => Some("its log ends".to_owned()),
        _ => describe(change),
    }
}

fn describe_rare(change: &Change) -> Option<String> {
    Some(match change {
        Change::Offline { epoch } => {
            format!("sees no leader{}", field("epoch", epoch.map(i64::from)))
        }
        Change::SegmentDamage { damage: Damage::NoSegment, .. } => "has no segment".to_owned(),
        Change::ClientComplaint(it) if it.symptom != ClientSymptom::OutOfRange => {
            let error = it.error.as_ref().map_or_default(|error| format!(" {error}"));
            format!("client logs {} x{error}: {}", it.count, it.detail)
        }
        Change::SegmentDamage { offset, .. } => {
            format!("is damaged{}", field("expected offset", *offset))
        }
        Change::Checkpoint { high_watermark } => {
            format!("checkpointed high watermark {high_watermark}")
        }
        Change::GroupOffset { group, committed, log_end, .. } => format!(
            "group {group}{}{}",
            field("committed offset", *committed),
            field("log end", *log_end)
        ),
        Change::QuorumReplica { id, lag, .. } => {
            format!("metadata lag {lag}{}", field("node", id.map(i64::from)))
        }
        Change::AheadOfLeader { log_end, leader_end } => {
            format!("is ahead of its leader: log end {log_end}, the leader's {leader_end}")
        }
        Change::HangingTransaction { producer_id, first_offset, .. } => {
            format!("producer {producer_id} has a hanging transaction from offset {first_offset}")
        }
        Change::IsrChangeRejected => "its ISR change is rejected".to_owned(),
        Change::UnderMinIsr => "the ISR is below min.insync.replicas".to_owned(),
        Change::TopicDeleted { .. } => "deletes the topic".to_owned(),
        Change::Omitted => "later events were omitted".to_owned(),
        Change::LogCreated => "creates an empty replica".to_owned(),
        Change::LogReset { offset } => format!("discards its log and continues at offset {offset}"),
        Change::SegmentDeleted { base_offset, config, limit, largest_timestamp_ms } => format!(
            "deletes the segment at offset {base_offset}: {config}{}{}",
            limit.map_or_else(String::new, |limit| format!("={limit}")),
            field("largest timestamp", *largest_timestamp_ms)
        ),
        Change::HighWatermarkDecreased { from, to } => {
            format!("high watermark falls from {from} to {to}")
        }
        Change::LogDirFailed { dir } => format!("log directory {dir} fails"),
        Change::SessionExpired => "loses its ZooKeeper session".to_owned(),
        Change::OffsetReset { from, to } => format!(
            "consumer resets its offset{}{}",
            from.map_or_else(String::new, |from| format!(" from {from}")),
            if to.is_empty() { String::new() } else { format!(" to {to}") }
        ),
        Change::TruncationDetected { position, offset } => format!(
            "consumer detects a truncation{}{}",
            field("position", *position),
            field("first divergent offset", *offset)
        ),
        _ => return None,
    })
}

fn field(name: &str, value: Option<i64>) -> String {
    value.map_or_else(String::new, |value| format!(", {name} {value}"))
}

/// Lists the contiguous offsets of each epoch.
fn epochs(batches: &[BatchMark]) -> String {
    let mut runs =
        batches.chunk_by(|a, b| a.epoch == b.epoch && b.first <= a.last.saturating_add(1));
    let listed = runs.by_ref().take(MAX_RUNS).map(|run| {
        let offsets = offset_range((run[0].first, run[run.len() - 1].last));
        if run[0].epoch < 0 { offsets } else { format!("{offsets} from epoch {}", run[0].epoch) }
    });
    let listed = listed.collect::<Vec<_>>().join(", ");
    match (batches.last(), runs.count()) {
        (None, _) => "an empty segment".to_owned(),
        (_, 0) => listed,
        (Some(last), more) => {
            format!("{listed}, and {more} more ranges up to offset {}", last.last)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_keep_their_order() {
        let text = describe(&Change::Assigned { replicas: vec![2, 3, 1] });
        assert_eq!(text.as_deref(), Some("replicas are [n2, n3, n1]"));
    }
}
