//! Describes imported broker events for a timeline.

use checkers::internal::diagnosis::{node_list, offset_range};
use history::BatchMark;
use history::broker::{BrokerChange as Change, Election};

/// Describes `change` for a timeline. Returns `None` for events that are too minor to show.
pub(super) fn describe(change: &Change) -> Option<String> {
    let field = |name: &str, value: &Option<i64>| {
        value.map_or_else(String::new, |value| format!(", {name} {value}"))
    };
    Some(match change {
        Change::Started => "starts".to_owned(),
        Change::UncleanStart => "recovers from an unclean shutdown".to_owned(),
        Change::ShuttingDown => "shuts down".to_owned(),
        Change::Fenced { broker } => format!("fences n{broker}: session expired"),
        Change::Unfenced { broker } => format!("unfences n{broker}"),
        Change::Config { topic: Some(_), name, value } => format!("topic config {name}={value}"),
        Change::Assigned { replicas } => {
            format!("creates the partition on {}", node_list(replicas))
        }
        Change::Elected { leader, epoch, election, .. } => {
            let kind = match election {
                Election::Unclean => " in an unclean election",
                Election::Elr => " from the ELR",
                Election::LastKnownLeader => " as the last known leader",
                _ => "",
            };
            format!("elects n{leader} for epoch {epoch}{kind}")
        }
        Change::Leader { epoch, log_end, isr, .. } => {
            let isr =
                isr.as_ref().map_or_else(String::new, |isr| format!(", ISR {}", node_list(isr)));
            format!("becomes leader in epoch {epoch}: log end {log_end}{isr}")
        }
        Change::Follower { epoch, log_end, high_watermark, leader } => {
            let role =
                leader.map_or_else(|| "has no leader".to_owned(), |id| format!("follows n{id}"));
            format!(
                "{role} in epoch {epoch}: log end {log_end}{}",
                field("high watermark", high_watermark)
            )
        }
        Change::LeaderRecovering => "takes over in the RECOVERING state".to_owned(),
        Change::IsrShrinkRequested { isr, high_watermark, log_end } => format!(
            "proposes ISR {}{}{}",
            node_list(isr),
            field("log end", log_end),
            field("high watermark", high_watermark)
        ),
        Change::Isr { isr } => format!("ISR is now {}", node_list(isr)),
        Change::Truncated { offset, high_watermark } => {
            format!("truncates to offset {offset}{}", field("below high watermark", high_watermark))
        }
        Change::Loaded { log_end } => format!("loads its log: log end {log_end}"),
        Change::RecoveryTruncated => "discards segments during log recovery".to_owned(),
        Change::LogStart { offset, reason } => {
            format!("log start offset is now {offset} ({reason})")
        }
        Change::Deleted => "deletes its replica".to_owned(),
        Change::FetcherFailed => "stops fetching: partition marked as failed".to_owned(),
        Change::Contents { batches, damaged } => {
            format!(
                "has {}{}",
                epochs(batches),
                field("first bad CRC at offset", &damaged.first().copied())
            )
        }
        _ => return None,
    })
}

fn epochs(batches: &[BatchMark]) -> String {
    let ranges = batches.chunk_by(|a, b| a.epoch == b.epoch).map(|run| {
        format!(
            "{} from epoch {}",
            offset_range((run[0].first, run[run.len() - 1].last)),
            run[0].epoch
        )
    });
    if batches.is_empty() {
        "an empty segment".to_owned()
    } else {
        ranges.collect::<Vec<_>>().join(", ")
    }
}
