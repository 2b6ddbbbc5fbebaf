//! Runs every analysis of imported broker files on one partition.

use std::collections::BTreeSet;

use history::History;

use super::described;
use super::log_ends::vanished_records;
use super::logged_losses::{ahead_of_leader, discarded_records, unclean_elections};
use super::offset_resets::resets;
use super::offsets::{Missing, Table, commit_risks, missing};
use super::replica_files::{Comparison, OpenTransaction, compare, open_transactions};
use crate::causes::Cause;
use crate::evidence::broker_logs::BrokerLogs;
use crate::evidence::epochs::Epochs;
use crate::evidence::incarnations::incarnations;
use crate::finding::{Risk, Severity};
use crate::recognizers::losses::early_deletions::early_deletions;

/// What the broker files show about one partition.
pub(crate) struct Survey<'a> {
    pub(crate) incarnations: Vec<Epochs<'a>>,
    /// The findings from logs, followed by `from_segments` findings from segments.
    pub(crate) risks: Vec<Risk>,
    pub(crate) from_segments: usize,
    pub(crate) missing: Vec<Missing>,
    pub(crate) comparison: Option<Comparison>,
    pub(crate) transactions: Vec<OpenTransaction>,
}

pub(crate) fn survey<'a>(
    history: &History,
    logs: &BrokerLogs<'a>,
    partition: &'a str,
) -> Survey<'a> {
    let incarnations = incarnations(logs, partition);
    let mut risks = early_deletions(logs, partition, &incarnations);
    let tables: Vec<_> = incarnations.iter().map(|it| Table::new(logs, it)).collect();
    for (epochs, table) in incarnations.iter().zip(&tables) {
        let discarded = discarded_records(history, logs, partition, (epochs, table));
        risks.extend(unclean_elections(partition, epochs, &discarded));
        risks.extend(ahead_of_leader(partition, table, &discarded));
        risks.extend(discarded);
    }
    risks.extend(vanished_records(logs, partition, &incarnations, &risks));
    risks.extend(resets(logs.of(partition)).iter().filter_map(|reset| reset.risk(partition)));
    // A crash that may have lost nothing would only distract from a definite finding.
    if risks.iter().any(|it| it.severity == Severity::Lost) {
        risks.retain(|it| !it.diagnosis.is(Cause::FailoverLeaderCrashed));
    }
    let from_logs = risks.len();
    let comparison = compare(logs, partition, &mut risks);
    let transactions = open_transactions(partition, logs.of(partition));
    let transactions = described::with_hanging(partition, logs.of(partition), transactions);
    risks.extend(transactions.iter().find_map(OpenTransaction::risk));
    risks.extend(described::risks(partition, logs.of(partition)));
    risks.extend(tables.iter().flat_map(|it| commit_risks(it, partition)));
    let from_segments = risks.len() - from_logs;
    let alarms = risks.iter().filter(|it| it.severity >= Severity::AtRisk);
    let reported: BTreeSet<i64> = alarms.filter_map(|it| it.first).collect();
    let missing = tables.iter().flat_map(|it| missing(it, partition, &reported)).collect();
    Survey { incarnations, risks, from_segments, missing, comparison, transactions }
}
