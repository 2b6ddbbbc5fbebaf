//! Findings in the output of `kafka-consumer-groups` and `kafka-metadata-quorum`.

use history::broker::BrokerChange as Change;

use crate::diagnosis::causes::Cause;
use crate::diagnosis::evidence::broker_logs::Event;
use crate::diagnosis::finding::duration;
use crate::diagnosis::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, offset_range};

/// Several times the default `controller.quorum.fetch.timeout.ms`.
const MAX_QUORUM_LAG_MS: i64 = 10_000;

pub(in crate::diagnosis) fn risks(partition: &str, events: &[&Event]) -> Vec<Risk> {
    let risks = events.iter().filter_map(|event| {
        let (cause, anomaly, severity, offsets, text) = match event.value.change {
            // The tool reads the log end after the commit, so no race can produce a negative lag.
            Change::GroupOffset { ref group, committed: Some(offset), log_end: Some(end), .. } if offset > end && end >= 0 => {
                let group = if group.is_empty() { "The group".to_owned() } else { format!("Group {group}") };
                let text = format!(
                    "{group} committed offset {offset}, which is {} beyond the log end of {end}. Either \
                     the log lost {}, or the commit was not for this log.",
                    offset - end,
                    offset_range((end, offset - 1))
                );
                (Cause::ConsumerCommitBeyondLogEnd, "negative-lag", Severity::AtRisk, Some((end, offset - 1)), text)
            }
            Change::QuorumReplica { id, is_voter, lag: lag @ 1.., lag_ms } if lag_ms.is_none_or(|it| it > MAX_QUORUM_LAG_MS) => {
                let role = if is_voter { "Voter" } else { "Observer" };
                let node = id.map_or_else(|| "The slowest voter".to_owned(), |id| format!("{role} n{id}"));
                let since = lag_ms.map_or_else(|| "with this leader".to_owned(), |ms| format!("for {}", duration(ms.unsigned_abs())));
                let text = format!("{node} lagged by {lag} metadata records, and had not caught up {since}.");
                (Cause::QuorumReplicaLagging, "quorum-lag", Severity::Degraded, None, text)
            }
            _ => return None,
        };
        let conclusion = Conclusion::new(cause, Basis::Observed, text).citing([event.index]);
        let diagnosis = Diagnosis { offsets, ..conclusion.into_diagnosis(anomaly, Some(partition)) };
        Some(Risk { severity, first: offsets.map(|(first, _)| first), diagnosis })
    });
    risks.collect()
}
