//! Findings in the output of `kafka-metadata-quorum` and `kafka-transactions`.

use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;

use super::replica_files::OpenTransaction;
use crate::causes::Cause;
use crate::evidence::broker_logs::Event;
use crate::finding::duration;
use crate::finding::{Basis, Conclusion, Risk, Severity};

/// Several times the default `controller.quorum.fetch.timeout.ms`.
const MAX_QUORUM_LAG_MS: i64 = 10_000;

/// Adds the hanging transactions that the tool lists to those that segments show, oldest first.
pub(super) fn with_hanging(
    partition: &str,
    events: &[&Event],
    open: Vec<OpenTransaction>,
) -> Vec<OpenTransaction> {
    let hanging = events.iter().filter_map(|event| match event.value.change {
        Change::HangingTransaction { producer_id, producer_epoch, first_offset, idle_ms } => {
            Some(OpenTransaction {
                partition: partition.to_owned(),
                producer_id,
                producer_epoch,
                first_offset,
                last_stable_offset: first_offset,
                age_ms: idle_ms,
                is_hanging: true,
                is_reported: true,
                event: event.index,
            })
        }
        _ => None,
    });
    let by_producer: BTreeMap<_, _> =
        open.into_iter().chain(hanging).map(|it| (it.producer_id, it)).collect();
    let mut all: Vec<_> = by_producer.into_values().collect();
    all.sort_by_key(|it| it.first_offset);
    let last_stable_offset = all.first().map_or(0, |it| it.first_offset);
    all.into_iter().map(|it| OpenTransaction { last_stable_offset, ..it }).collect()
}

pub(crate) fn risks(partition: &str, events: &[&Event]) -> Vec<Risk> {
    let risks = events.iter().filter_map(|event| {
        let Change::QuorumReplica { id, is_voter, lag: lag @ 1.., lag_ms } = event.value.change
        else {
            return None;
        };
        lag_ms.is_none_or(|it| it > MAX_QUORUM_LAG_MS).then_some(())?;
        let role = if is_voter { "Voter" } else { "Observer" };
        let node = id.map_or_else(|| "The slowest voter".to_owned(), |id| format!("{role} n{id}"));
        let since = lag_ms.map_or_else(
            || "with this leader".to_owned(),
            |ms| format!("for {}", duration(ms.unsigned_abs())),
        );
        let text =
            format!("{node} lagged by {lag} metadata records, and had not caught up {since}.");
        let conclusion = Conclusion::new(Cause::QuorumReplicaLagging, Basis::Observed, text);
        let diagnosis =
            conclusion.citing([event.index]).into_diagnosis("quorum-lag", Some(partition));
        Some(Risk { severity: Severity::Degraded, first: None, diagnosis })
    });
    risks.collect()
}
