//! Lists the errors of Kafka that clients logged.
//!
//! Episodes with the same symptom, error and group are one finding. Its severity depends only on the
//! symptom. An error that clients retry has the severity `Changed`, however often it recurs, because
//! a log does not show whether the retries succeeded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::broker::BrokerChange as Change;
use history::{ClientSymptom as Symptom, topic_of};

use super::client_context::Context;
use super::client_finding::{ClientFinding, Episode, Impact};
use super::{client_positions, client_text};
use crate::broker_files::health::Period;
use crate::evidence::broker_logs::BrokerLogs;
use crate::finding::Severity;

/// Returns the findings, worst first.
pub(super) fn findings(
    history: &History,
    logs: &BrokerLogs,
    periods: &[Period],
) -> Vec<ClientFinding> {
    let episodes = history.broker_events.iter().filter_map(|event| match &event.value.change {
        Change::ClientComplaint(it) => Some((event, &**it)),
        _ => None,
    });
    let episodes: Vec<Episode> = episodes.collect();
    let groups = episodes
        .iter()
        .filter_map(|(event, it)| Some((event.value.node.as_str(), it.group.as_deref()?)));
    let mut found = client_positions::findings(history, logs, &groups.collect());
    let moved = found.iter().filter(|it| it.is_alarm()).flat_map(|it| it.partitions.clone());
    let moved: BTreeSet<String> = moved.collect();
    let mut similar: BTreeMap<_, Vec<Episode>> = BTreeMap::new();
    for &(event, it) in &episodes {
        let has_moved = event.value.partition.as_ref().is_some_and(|it| moved.contains(it));
        if it.symptom == Symptom::Rebalanced
            || (has_moved && matches!(it.symptom, Symptom::OutOfRange | Symptom::Truncated))
        {
            continue;
        }
        let has_group = it.symptom <= Symptom::CommitFailed || it.symptom.is_of_consumer();
        // One eviction has a different error in each request and commit that it fails.
        let is_specific = it.symptom < Symptom::Evicted
            || matches!(it.symptom, Symptom::WriteRejected | Symptom::MetadataUnavailable);
        let group = it.group.as_deref().filter(|_| has_group);
        let error = it.error.as_deref().filter(|_| is_specific);
        similar.entry((it.symptom, group, error)).or_default().push((event, it));
    }
    for ((_, group, _), list) in similar {
        let Some(mut finding) = combine(history, &list) else { continue };
        finding.group = group.map(str::to_owned);
        finding.summary = client_text::describe(&finding, &list);
        found.push(finding);
    }
    found.sort_by_key(|it| (Reverse(it.is_alarm()), it.impact, Reverse(it.severity), it.period_ns));
    Context::new(history, logs, periods).relate(&mut found);
    found
}

const fn kind_of(symptom: Symptom) -> (Impact, Severity) {
    use Severity::{AtRisk, Changed, Degraded, Unavailable};
    match symptom {
        Symptom::WriteFailed | Symptom::ProducerFailed => (Impact::FailedWrites, Unavailable),
        Symptom::TransactionFailed => (Impact::FailedTransactions, Unavailable),
        Symptom::TaskFailed => (Impact::FailedTasks, Unavailable),
        Symptom::RecordSkipped => (Impact::SkippedRecords, AtRisk),
        Symptom::RecordUnreadable => (Impact::UnreadableRecords, Unavailable),
        Symptom::OutOfRange => (Impact::LostPosition, AtRisk),
        Symptom::Truncated => (Impact::Truncation, AtRisk),
        Symptom::Denied => (Impact::Denied, Unavailable),
        Symptom::RequestRejected => (Impact::RejectedRequests, Unavailable),
        Symptom::PollTimeout | Symptom::Evicted => (Impact::Evictions, Degraded),
        Symptom::CommitFailed => (Impact::FailedCommits, Degraded),
        // The leader itself says that its ISR is too small.
        Symptom::WriteRejected => (Impact::RetriedWrites, Degraded),
        Symptom::WriteRetried => (Impact::RetriedWrites, Changed),
        Symptom::RequestTimedOut => (Impact::Timeouts, Changed),
        Symptom::AllBrokersDown
        | Symptom::BrokerUnreachable
        | Symptom::NoLeader
        | Symptom::WrongLeader
        | Symptom::MetadataUnavailable
        | Symptom::CoordinatorUnavailable
        | Symptom::FetchFailed
        | Symptom::Disconnected => (Impact::Unreachable, Changed),
        Symptom::Rebalancing | Symptom::Rebalanced => (Impact::Rebalances, Changed),
    }
}

fn combine(history: &History, episodes: &[Episode]) -> Option<ClientFinding> {
    let &(first, complaint) = episodes.first()?;
    let (impact, severity) = kind_of(complaint.symptom);
    let mut finding =
        ClientFinding { count: 0, ..ClientFinding::new(history, first, impact, severity) };
    let is_of_record =
        matches!(complaint.symptom, Symptom::RecordSkipped | Symptom::RecordUnreadable);
    finding.offset = complaint.offset.filter(|_| is_of_record);
    for (event, it) in episodes {
        finding.error = finding.error.take().or_else(|| it.error.clone());
        finding.exit = finding.exit.take().or_else(|| it.exit.clone());
        finding.brokers.extend(it.broker.clone());
        finding.count = finding.count.saturating_add(it.count);
        finding.clients.insert(event.value.node.clone());
        finding.partitions.extend(event.value.partition.iter().chain(&it.topic).cloned());
        if let Some(((_, last), start)) = finding.period_ns.as_mut().zip(event.value.wall_ns) {
            *last = start.saturating_add_unsigned(it.span_ns).max(*last);
        }
    }
    // Some entries about a partition name only its topic.
    for name in episodes.iter().filter_map(|(it, _)| it.value.partition.as_deref()) {
        finding.partitions.remove(topic_of(name));
    }
    // A framework repeats the error of its client without the ID, so its entry has the file's name.
    for (event, _) in episodes.iter().filter(|(it, _)| it.value.node != it.value.file) {
        finding.clients.remove(&event.value.file);
    }
    Some(finding)
}
