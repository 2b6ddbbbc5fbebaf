//! Words a finding about clients.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use checkers::counted;
use history::ClientSymptom as Symptom;

use super::client_finding::{ClientFinding, Episode};
use crate::finding::duration;

/// The number of partitions, brokers or clients that are spelled out.
const MAX_NAMES: usize = 3;

fn listed(names: &BTreeSet<String>, noun: &str) -> String {
    if names.len() > MAX_NAMES {
        return format!("{} {noun}s", names.len());
    }
    names.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// Returns the sentences about `finding`, which has at least one episode.
pub(super) fn describe(finding: &ClientFinding, episodes: &[Episode]) -> String {
    let (_, first) = episodes[0];
    let mut text = event(finding, episodes);
    let detail = first.detail.trim_end_matches(['.', ' ', ':']);
    match first.symptom {
        Symptom::PollTimeout | Symptom::WriteRejected | Symptom::Rebalanced => text.push('.'),
        _ if finding.count > 1 => drop(write!(text, ". The first entry: {detail}.")),
        _ => drop(write!(text, ": {detail}.")),
    }
    text.extend(expired(episodes));
    text
}

fn event(finding: &ClientFinding, episodes: &[Episode]) -> String {
    let ClientFinding { clients, partitions, brokers, count, .. } = finding;
    let (event, first) = episodes[0];
    let longest_ms = episodes.iter().map(|(_, it)| it.span_ns / 1_000_000).max().unwrap_or(0);
    let period_ms = finding.period_ns.map_or(longest_ms, |(a, b)| a.abs_diff(b) / 1_000_000);
    let times = match (count, period_ms) {
        (1, _) => String::new(),
        (_, 0) => format!(" {count} times"),
        (_, ms) => format!(" {count} times in {}", duration(ms)),
    };
    let who = match (&finding.group, clients.len()) {
        (Some(group), _) => format!("Group {group}"),
        (None, 1) if clients.contains(&event.value.file) => "A client".to_owned(),
        (None, 1) => format!("Client {}", listed(clients, "client")),
        (None, count) => format!("{count} clients"),
    };
    let names = listed(partitions, "partition");
    let place = |word| if names.is_empty() { String::new() } else { format!(" {word} {names}") };
    let error = finding.error.as_ref().map_or_default(|it| format!(" with {it}"));
    let (to, of) = (place("to"), place("of"));
    let record = match (finding.offset.zip(event.value.partition.as_ref()), count) {
        (Some((offset, partition)), 1) => format!("the record {partition}@{offset}"),
        (Some((offset, partition)), _) => {
            format!("a record{of}{times}, first {partition}@{offset}")
        }
        (None, _) => format!("a record{of}{times}"),
    };
    match first.symptom {
        Symptom::WriteFailed if *count == 1 => format!("A write{to} failed{error}"),
        Symptom::WriteFailed => format!("Writes{to} failed{times}{error}"),
        Symptom::ProducerFailed => {
            format!("{who} had a fatal error{times}, after which sends fail")
        }
        Symptom::TransactionFailed => format!("{who} had to abort a transaction{times}"),
        Symptom::TaskFailed => format!("A Connect task failed{times}{error}, and needs a restart"),
        Symptom::RecordSkipped => format!("{who} skipped {record}"),
        Symptom::RecordUnreadable => format!("{who} could not read {record}"),
        Symptom::OutOfRange => format!("{who} had an offset{of} that was out of range{times}"),
        Symptom::Truncated => format!("{who} had read records{of} that a truncation removed"),
        Symptom::Denied => format!("{who} failed authentication or authorization{times}"),
        Symptom::RequestRejected => format!("{who} had a request rejected{times}{error}"),
        Symptom::PollTimeout => format!(
            "{who} exceeded max.poll.interval.ms{times}, so a member left its group, and its \
             uncommitted records are processed again"
        ),
        Symptom::Evicted => {
            let entries = if *count > 1 { format!(" ({count} entries)") } else { String::new() };
            let what = if finding.group.is_some() {
                "lost a member"
            } else {
                "was evicted from its group"
            };
            format!("{who} {what}{error}{entries}")
        }
        Symptom::CommitFailed => format!("{who} failed to commit an offset{of}{times}{error}"),
        Symptom::AllBrokersDown => format!("{who} had no connection to any broker{times}"),
        Symptom::RequestTimedOut => format!("{who} got no response in time{times}"),
        Symptom::WriteRejected => format!("{who} retried a write{to}{times}{error}"),
        Symptom::WriteRetried => format!("{who} had to retry a write{to}{times}"),
        Symptom::BrokerUnreachable if brokers.is_empty() => {
            format!("{who} failed to connect to a broker{times}")
        }
        Symptom::BrokerUnreachable => {
            format!("{who} failed to connect to {}{times}", listed(brokers, "broker"))
        }
        Symptom::NoLeader => format!("{who} found no leader{of}{times}"),
        Symptom::WrongLeader => format!("{who} did not reach the current leader{of}{times}"),
        Symptom::MetadataUnavailable if names.is_empty() => {
            format!("{who} got no metadata for a topic{times}")
        }
        Symptom::MetadataUnavailable => format!("{who} got no metadata for {names}{times}"),
        Symptom::CoordinatorUnavailable => format!("{who} had no coordinator{times}"),
        Symptom::FetchFailed => format!("{who} failed to fetch{times}"),
        Symptom::Disconnected => format!("{who} lost a connection{times}"),
        Symptom::Rebalancing => format!("{who} had to rejoin for a rebalance{times}"),
        Symptom::Rebalanced => format!("{who} was rejoined{times}"),
    }
}

/// Returns a sentence with the least number of records that expired in each partition.
fn expired(episodes: &[Episode]) -> Option<String> {
    let mut sizes: BTreeMap<&str, u64> = BTreeMap::new();
    for (event, it) in episodes {
        if let Some((partition, size)) = event.value.partition.as_deref().zip(it.expired) {
            let largest = sizes.entry(partition).or_default();
            *largest = size.max(*largest);
        }
    }
    let parts = sizes.iter().map(|(name, size)| format!("{} of {name}", counted(*size, "record")));
    let amount = match sizes.len() {
        0 => return None,
        1..=MAX_NAMES => parts.collect::<Vec<_>>().join(" and "),
        _ => counted(sizes.values().copied().fold(0, u64::saturating_add), "record"),
    };
    Some(format!(" At least {amount} expired."))
}
