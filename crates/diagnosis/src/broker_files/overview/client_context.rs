//! Relates the findings in client logs to what the broker files show at the same time.
//!
//! A coincidence is not a cause, and the clocks may differ, so the result states only the former.

use std::cmp::Reverse;

use history::History;
use history::broker::BrokerChange as Change;
use history::topic_of;

use super::client_finding::{ClientFinding, Impact};
use crate::broker_files::health::{Condition, Period};
use crate::evidence::broker_logs::BrokerLogs;
use crate::finding::history_lines::source_of;

/// Allows for timeouts and clock skew.
const MARGIN_NS: i64 = 60_000_000_000;
/// The number of findings that are related, since each takes a pass over the periods.
const MAX_RELATED: usize = 100;

pub(super) struct Context<'a> {
    history: &'a History,
    logs: &'a BrokerLogs<'a>,
    periods: &'a [Period],
}

impl<'a> Context<'a> {
    pub(super) const fn new(
        history: &'a History,
        logs: &'a BrokerLogs<'a>,
        periods: &'a [Period],
    ) -> Self {
        Self { history, logs, periods }
    }

    pub(super) fn relate(&self, findings: &mut [ClientFinding]) {
        for finding in
            findings.iter_mut().filter(|it| it.impact != Impact::InitialPosition).take(MAX_RELATED)
        {
            finding.related = self.removal(finding).or_else(|| self.outage(finding));
        }
    }

    /// Describes the last change of the log that put the consumer's position outside it.
    fn removal(&self, finding: &ClientFinding) -> Option<String> {
        let (position, partition) = (finding.from_offset?, finding.partitions.first()?);
        let until_ns = finding.period_ns?.0.saturating_add(MARGIN_NS);
        let events = self.logs.of(partition).iter().rev();
        events.filter(|it| it.value.wall_ns.is_some_and(|ns| ns <= until_ns)).find_map(|event| {
            let action = match event.value.change {
                Change::LogStart { offset, .. } if offset > position => {
                    format!("had deleted the records below offset {offset}")
                }
                Change::Leader { epoch, log_end, .. } if log_end < position && epoch > 0 => {
                    let is_recent = event.value.wall_ns? > until_ns.saturating_sub(5 * MARGIN_NS);
                    is_recent.then(|| format!("had become its leader with log end {log_end}"))?
                }
                _ => return None,
            };
            let source = source_of(self.history, event.index)?;
            Some(format!("{} {action} ({source}).", event.value.node))
        })
    }

    /// Describes the period that overlaps the finding and is closest to it in subject.
    fn outage(&self, finding: &ClientFinding) -> Option<String> {
        let (first_ns, last_ns) = finding.period_ns?;
        let rank = |period: &Period| {
            let start_ns = period.started_ns?;
            let end_ns = if period.is_ongoing { i64::MAX } else { period.last_seen_ns? };
            let overlaps = start_ns <= last_ns.saturating_add(MARGIN_NS)
                && first_ns <= end_ns.saturating_add(MARGIN_NS);
            let is_own = match (&period.partition, &period.group) {
                (Some(name), _) => {
                    let names = &finding.partitions;
                    (names.contains(name) || names.contains(topic_of(name))).then_some(true)?
                }
                (_, Some(_)) => (period.group == finding.group).then_some(true)?,
                _ if period.condition == Condition::ForeignProtocol => {
                    (finding.impact == Impact::Unreachable).then_some(false)?
                }
                _ => false,
            };
            overlaps.then_some(Reverse((is_own, period.severity)))
        };
        let ranked = self.periods.iter().filter_map(|it| Some((rank(it)?, it)));
        let (_, period) = ranked.min_by_key(|it| it.0)?;
        let source = period.source.as_ref().map_or_default(|it| format!(" ({it})"));
        Some(format!("{}{source}.", period.summary.trim_end_matches('.')))
    }
}
