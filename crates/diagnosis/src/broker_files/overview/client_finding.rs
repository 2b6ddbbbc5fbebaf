//! Something that went wrong for clients, as their own logs show it.

use std::collections::BTreeSet;

use history::ClientComplaint;
use history::History;
use serde::Serialize;

use crate::evidence::broker_logs::Event;
use crate::finding::Severity;
use crate::finding::history_lines::source_of;

pub(super) type Episode<'a> = (&'a Event, &'a ClientComplaint);

/// The effect on clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Impact {
    FailedWrites,
    /// A consumer moved forward, or a framework gave up on a record.
    SkippedRecords,
    /// A consumer moved back.
    Rewind,
    /// A consumer's position was out of range, and the log does not show in which direction.
    LostPosition,
    Truncation,
    FailedTransactions,
    FailedTasks,
    UnreadableRecords,
    Denied,
    RejectedRequests,
    Evictions,
    FailedCommits,
    RetriedWrites,
    Timeouts,
    Unreachable,
    Rebalances,
    /// Consumers without a position took one from `auto.offset.reset`, or sought one.
    InitialPosition,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClientFinding {
    pub impact: Impact,
    pub severity: Severity,
    pub clients: BTreeSet<String>,
    pub group: Option<String>,
    /// The partitions, or the topics if the log names none.
    pub partitions: BTreeSet<String>,
    /// The addresses of the brokers that were unreachable.
    pub brokers: BTreeSet<String>,
    /// The error code or exception.
    pub error: Option<String>,
    /// The number of log entries.
    pub count: u64,
    /// The Unix times of the first and last entry, in nanoseconds.
    pub period_ns: Option<(i64, i64)>,
    /// The consumer's position before and after a reset.
    pub from_offset: Option<i64>,
    pub to_offset: Option<i64>,
    /// The offset of the first record that was skipped or unreadable.
    pub offset: Option<i64>,
    /// Always false, because a log does not show that.
    pub has_ended: bool,
    /// The entry with which the application stopped, if the history states it.
    pub exit: Option<String>,
    /// A description in complete sentences.
    pub summary: String,
    /// What the broker files show at that time.
    pub related: Option<String>,
    /// The file and line of the first entry.
    pub source: Option<String>,
}

impl ClientFinding {
    /// Returns a finding about `event` alone, without a summary.
    pub(super) fn new(
        history: &History,
        event: &Event,
        impact: Impact,
        severity: Severity,
    ) -> Self {
        Self {
            impact,
            severity,
            clients: [event.value.node.clone()].into(),
            group: None,
            partitions: event.value.partition.iter().cloned().collect(),
            brokers: BTreeSet::new(),
            error: None,
            count: 1,
            period_ns: event.value.wall_ns.map(|ns| (ns, ns)),
            from_offset: None,
            to_offset: None,
            offset: None,
            has_ended: false,
            exit: None,
            summary: String::new(),
            related: None,
            source: source_of(history, event.index),
        }
    }

    pub fn is_alarm(&self) -> bool {
        self.severity > Severity::Changed
    }
}
