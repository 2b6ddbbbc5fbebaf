//! Words what an overview says about client logs, and about the lines that were not recognized.

use std::collections::BTreeSet;

use checkers::counted;
use diagnosis::overview::{ClientFinding, Impact, Overview};
use history::OtherMessage;

use super::citation::place;

/// Names the kinds of the findings that are alarms, or else of those that clients retry.
pub(super) fn impacts(overview: &Overview, is_alarm: bool) -> String {
    let findings = overview.clients.iter();
    let findings =
        findings.filter(|it| it.is_alarm() == is_alarm && it.impact != Impact::InitialPosition);
    let impacts: BTreeSet<Impact> = findings.map(|it| it.impact).collect();
    let names = impacts.into_iter().map(|impact| match impact {
        Impact::FailedWrites => "failed writes",
        Impact::SkippedRecords => "skipped records",
        Impact::Rewind => "a consumer that went back",
        Impact::LostPosition => "a consumer that lost its position",
        Impact::Truncation => "records that were read and then truncated",
        Impact::FailedTransactions => "failed transactions",
        Impact::FailedTasks => "failed Connect tasks",
        Impact::UnreadableRecords => "unreadable records",
        Impact::Denied => "denied access",
        Impact::RejectedRequests => "rejected requests",
        Impact::Evictions => "evicted consumers",
        Impact::FailedCommits => "failed commits",
        Impact::RetriedWrites => "retried writes",
        Impact::Timeouts => "request timeouts",
        Impact::Unreachable => "failed connections or requests",
        Impact::InitialPosition => "consumers without a position",
        Impact::Rebalances => "rebalances",
    });
    names.collect::<Vec<_>>().join(", ")
}

pub(super) fn describe(finding: &ClientFinding) -> String {
    let related = finding.related.as_ref().map(|it| format!(" Broker files at that time: {it}"));
    let place = place(finding.period_ns, finding.source.as_ref());
    format!("{} ({place}){}", finding.summary, related.unwrap_or_default())
}

/// Describes the unrecognized messages.
pub(super) fn other_messages(overview: &Overview) -> impl Iterator<Item = String> {
    let all = overview.other_lines.iter().flat_map(|it| &it.messages);
    all.map(|OtherMessage { template, count, source, .. }| {
        format!("{count} x {template} ({source})")
    })
}

/// States how many lines were recognized, unless all were.
pub(super) fn coverage(overview: &Overview) -> Option<String> {
    let lines = overview.other_lines.as_ref()?;
    Some(format!(
        "Highwater recognized {} of {}{}.",
        lines.recognized,
        if lines.is_estimate { "about " } else { "" },
        counted(lines.recognized.saturating_add(lines.count), "log line")
    ))
}
