//! Reports what went wrong for clients, as their own logs show it.
//!
//! Episodes with the same symptom, error and group are one finding. A symptom that any restart or
//! leader change causes is routine only if it was brief, did not reach the application, and
//! ended. It has ended if the same process then logged a successful request, or kept working for
//! [`SETTLING_NS`]. An unreachable broker is never routine if requests then failed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::broker::BrokerChange as Change;
use history::internal::{ClientComplaint, ClientSymptom as Symptom, topic_of};

use super::client_context::Context;
use super::client_finding::{ClientFinding, Episode, Impact};
use super::{client_positions, client_text};
use crate::diagnosis::broker_files::health::Period;
use crate::diagnosis::evidence::broker_logs::BrokerLogs;
use crate::diagnosis::finding::Severity;

const SECOND_NS: u64 = 1_000_000_000;
/// Clients recover from an election within this time.
const SETTLING_NS: u64 = 10 * SECOND_NS;
/// A broker that restarts is unreachable for at most this long, and so is a deployment busy.
const RESTART_NS: u64 = 300 * SECOND_NS;
/// Kafka's default `delivery.timeout.ms`.
const DELIVERY_TIMEOUT_NS: u64 = 120 * SECOND_NS;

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
    // The episodes of retries so far, by file and topic.
    let mut retries: BTreeMap<_, Vec<Episode>> = BTreeMap::new();
    for &(event, it) in &episodes {
        let partition = event.value.partition.as_deref();
        let (mut event, mut error) = (event, it.error.as_deref());
        match (it.symptom, partition) {
            (Symptom::OutOfRange | Symptom::Truncated, Some(name))
                if moved.contains(name) && it.exit.is_none() =>
            {
                continue;
            }
            (Symptom::WriteRejected | Symptom::WriteRetried, Some(name)) => {
                retries.entry((&event.value.file, topic_of(name))).or_default().push((event, it));
            }
            _ => {}
        }
        let earlier =
            it.topic.as_deref().and_then(|topic| retries.get(&(&event.value.file, topic)));
        let retry = earlier.filter(|_| it.symptom == Symptom::WriteFailed);
        let retry = retry.and_then(|earlier| only_retry((event, it), earlier));
        let failure = event;
        if let Some(retry) = retry {
            (event, error) = (retry.0, retry.1.error.as_deref());
        }
        let has_group = it.symptom <= Symptom::CommitFailed || it.symptom.is_of_consumer();
        // One eviction has a different error in each request and commit that it fails.
        let is_specific = it.symptom < Symptom::Evicted
            || matches!(it.symptom, Symptom::WriteRejected | Symptom::MetadataUnavailable);
        let group = it.group.as_deref().filter(|_| has_group);
        let key = (
            it.symptom,
            group,
            error.filter(|_| is_specific),
            retry.map(|_| (&event.value.node, &event.value.partition)),
        );
        similar.entry(key).or_default().push((failure, it));
    }
    for ((symptom, group, error, retried), list) in similar {
        let Some(mut finding) = combine(history, &list) else { continue };
        if symptom == Symptom::BrokerUnreachable
            && finding.period_ns.is_some_and(|period| precedes_failure(period, &episodes))
        {
            finding.severity = finding.severity.max(Severity::Degraded);
        }
        let error = error.or_else(|| list.iter().find_map(|(_, it)| it.error.as_deref()));
        (finding.group, finding.error) = (group.map(str::to_owned), error.map(str::to_owned));
        if let Some((client, partition)) = retried {
            finding.clients = [client.clone()].into();
            finding.partitions = partition.iter().cloned().collect();
        }
        finding.summary =
            client_text::describe(&finding, &list, follows_rebalance(list[0], &episodes));
        found.push(finding);
    }
    found.sort_by_key(|it| (Reverse(it.is_alarm()), it.impact, Reverse(it.severity), it.period_ns));
    Context::new(history, logs, periods).relate(&mut found);
    found
}

/// Returns the retries that led to a failure which names only its topic, if those of only one
/// partition can have.
fn only_retry<'a>((event, failure): Episode, retries: &[Episode<'a>]) -> Option<Episode<'a>> {
    let letters = |name: &str| name.trim_end_matches("Exception").replace('_', "").to_lowercase();
    let error = letters(failure.error.as_deref()?);
    let mut recent = retries.iter().rev().take(100).filter(|(retry, it)| {
        let pause_ns = event.time_ns.saturating_sub(retry.time_ns.saturating_add(it.span_ns));
        pause_ns <= DELIVERY_TIMEOUT_NS
            && it.error.as_deref().is_some_and(|it| letters(it) == error)
    });
    let last = *recent.next()?;
    recent.all(|(other, _)| other.value.partition == last.0.value.partition).then_some(last)
}

const fn kind_of(symptom: Symptom) -> (Impact, Severity) {
    use Severity::{AtRisk, Degraded, Unavailable};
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
        Symptom::WriteRejected | Symptom::WriteRetried => (Impact::RetriedWrites, Degraded),
        Symptom::RequestTimedOut => (Impact::Timeouts, Degraded),
        Symptom::AllBrokersDown => (Impact::Unreachable, Unavailable),
        Symptom::BrokerUnreachable
        | Symptom::NoLeader
        | Symptom::WrongLeader
        | Symptom::MetadataUnavailable
        | Symptom::CoordinatorUnavailable
        | Symptom::FetchFailed
        | Symptom::Disconnected => (Impact::Unreachable, Degraded),
        Symptom::Rebalancing | Symptom::Rebalanced => (Impact::Rebalances, Degraded),
    }
}

fn has_ended(it: &ClientComplaint) -> bool {
    // Brokers close idle connections, and a client reconnects without a word.
    let is_idle = it.symptom == Symptom::Disconnected
        && (it.count <= 2 || it.span_ns / it.count > 6 * SETTLING_NS);
    let needs_no_end = is_idle || it.symptom == Symptom::Rebalanced;
    it.exit.is_none() && (needs_no_end || it.has_progress || it.quiet_ns > SETTLING_NS)
}

/// Returns `None` for an episode that is not worth a mention.
fn is_alarm(it: &ClientComplaint) -> Option<bool> {
    let is_brief = |limit_ns| it.span_ns <= limit_ns && has_ended(it);
    Some(match it.symptom {
        Symptom::Rebalanced => (it.count >= 5 && it.span_ns > RESTART_NS).then_some(true)?,
        Symptom::Rebalancing => it.count >= 5 && it.span_ns > RESTART_NS,
        _ if it.exit.is_some() || it.is_reported => true,
        Symptom::Disconnected => {
            it.span_ns > 6 * SETTLING_NS && it.span_ns / it.count.max(1) < SETTLING_NS
        }
        // The first request for a topic that is created automatically fails once.
        Symptom::NoLeader
        | Symptom::WrongLeader
        | Symptom::MetadataUnavailable
        | Symptom::CoordinatorUnavailable
        | Symptom::FetchFailed => !is_brief(SETTLING_NS) && it.count > 2,
        Symptom::WriteRetried => !is_brief(SETTLING_NS),
        Symptom::BrokerUnreachable => !is_brief(RESTART_NS),
        _ => true,
    })
}

/// Returns true if an eviction came after its process had to rejoin for a rebalance, and before it did.
fn follows_rebalance((event, eviction): Episode, episodes: &[Episode]) -> bool {
    if eviction.symptom != Symptom::Evicted {
        return false;
    }
    let before = &episodes[..episodes.partition_point(|(it, _)| it.index < event.index)];
    let mut own = before.iter().rev().take(100).filter(|(other, it)| {
        (&other.value.file, it.process) == (&event.value.file, eviction.process)
            && event.time_ns.saturating_sub(other.time_ns) <= RESTART_NS
    });
    own.any(|(_, it)| it.symptom == Symptom::Rebalancing && !it.has_progress)
}

fn combine(history: &History, episodes: &[Episode]) -> Option<ClientFinding> {
    let worst = episodes.iter().filter_map(|(_, it)| is_alarm(it)).max()?;
    let &(first, complaint) = episodes.first()?;
    let (impact, severity) = kind_of(complaint.symptom);
    let severity = if worst { severity } else { Severity::Changed };
    let mut finding =
        ClientFinding { count: 0, ..ClientFinding::new(history, first, impact, severity) };
    finding.process =
        (complaint.process > 0).then(|| (first.value.file.clone(), complaint.process));
    let is_of_record =
        matches!(complaint.symptom, Symptom::RecordSkipped | Symptom::RecordUnreadable);
    finding.offset = complaint.offset.filter(|_| is_of_record);
    for (event, it) in episodes {
        finding.has_ended &= has_ended(it);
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

/// Returns true if requests failed during `period_ns`, or soon enough afterwards to have been sent
/// in it.
fn precedes_failure((first_ns, last_ns): (i64, i64), episodes: &[Episode]) -> bool {
    let until_ns = last_ns.saturating_add_unsigned(DELIVERY_TIMEOUT_NS);
    episodes.iter().any(|(event, it)| {
        matches!(it.symptom, Symptom::WriteFailed | Symptom::RequestTimedOut)
            && event.value.wall_ns.is_some_and(|ns| {
                ns <= until_ns && first_ns <= ns.saturating_add_unsigned(it.span_ns)
            })
    })
}
