//! Builds the table of keys from the sends and polls of a partition.
//!
//! - A record supersedes others from its send, or from its transaction's commit request.
//! - An indeterminate value that was never read supersedes nothing, because it would then have been
//!   read. Such a tombstone does once it may have expired.
//! - A record with an unknown offset is assumed to follow those that were sent before it.
//!
//! Client logs have neither complete reads nor exact times. There, each record that may have been
//! written supersedes others at any time, and one with an unknown offset may be the last.

use std::collections::{BTreeMap, BTreeSet};

use history::source::Origin;
use history::{History, KeyLog, KeyedRecordsValue, Operation, Outcome, Sent};

use super::table::{KeyTable, Version};

/// One copy of a record with a key.
#[derive(Clone, Copy)]
pub(crate) struct KeyedRecord<'a> {
    pub(crate) value: i64,
    pub(crate) offset: Option<i64>,
    pub(crate) is_tombstone: bool,
    /// `None` if the history has only its reads.
    pub(crate) send: Option<&'a Operation>,
}

/// Returns the table of the records that were sent until `until_ns`. `expires_ns` maps the time of a
/// tombstone's send to the time from which it may be gone.
pub(crate) fn key_table<'a>(
    history: &'a History,
    (partition, log): (&str, &KeyLog),
    until_ns: u64,
    expires_ns: impl Fn(u64) -> u64,
) -> KeyTable<&'a str, KeyedRecord<'a>> {
    let groups = history.keyed_records.iter().filter(|group| group.partition == partition);
    let keyed: BTreeMap<i64, &KeyedRecordsValue> =
        groups.flat_map(|group| group.values.iter().map(move |value| (*value, group))).collect();
    let mut polled: BTreeMap<i64, BTreeSet<i64>> = BTreeMap::new();
    for (offset, value) in log.records.iter().filter(|(_, value)| keyed.contains_key(value)) {
        polled.entry(*value).or_default().insert(*offset);
    }
    let is_from_logs = history.source.info.client_logs.is_some();
    let (mut versions, mut highest) = (Vec::new(), -1);
    for (value, sent) in writes(history, log, &keyed) {
        let send = sent.map(|it| history.op(it.op));
        if send.is_some_and(|it| it.outcome == Outcome::Fail || it.invoked_ns > until_ns) {
            continue;
        }
        let (key, is_tombstone) = (keyed[&value].key.as_str(), keyed[&value].tombstones);
        let (read, acknowledged) = (polled.get(&value), sent.and_then(Sent::offset));
        let is_ok = send.is_some_and(|it| it.outcome == Outcome::Ok);
        let commit = sent.and_then(|it| history.transactions.end(it.op));
        let sent_ns = send.map_or(0, |it| it.invoked_ns);
        let commit_ns = commit.map_or(sent_ns, |it| it.time_ns);
        let since_ns = match (is_ok || read.is_some(), is_tombstone) {
            _ if is_from_logs => 0,
            (true, _) => commit_ns,
            (false, true) => expires_ns(sent_ns).max(commit_ns),
            (false, false) => u64::MAX,
        };
        let is_certain_at = |offset: i64| {
            let Some(send) = send else { return false };
            if is_from_logs {
                return is_ok && !history.source.origin(send.completed).has(Origin::SUPERSEDED);
            }
            // Transactions always use acks=all.
            let is_replicated =
                commit.is_some() || (history.has_acks_all && !history.is_exempt(partition, value));
            read.is_some_and(|it| it.contains(&offset)) || (is_ok && is_replicated)
        };
        let offsets: BTreeSet<i64> =
            read.into_iter().flatten().copied().chain(acknowledged).collect();
        highest = offsets.last().map_or(highest, |last| highest.max(*last));
        let assumed = if is_from_logs { i64::MAX } else { highest };
        for offset in offsets.iter().copied().map(Some).chain(offsets.is_empty().then_some(None)) {
            let is_deletion = is_tombstone && offset.is_some_and(is_certain_at);
            let record = KeyedRecord { value, offset, is_tombstone, send };
            let version = Version::new(offset.unwrap_or(assumed), is_deletion, record);
            versions.push((key, version.since(since_ns)));
        }
    }
    versions.into_iter().collect()
}

/// Returns the `keyed` values with their sends, in the order of their invocations.
fn writes<'a>(
    history: &History,
    log: &'a KeyLog,
    keyed: &BTreeMap<i64, &KeyedRecordsValue>,
) -> Vec<(i64, Option<&'a Sent>)> {
    let mut sends: Vec<_> = log.sends.iter().filter(|it| keyed.contains_key(&it.value)).collect();
    sends.sort_by_key(|it| history.op(it.op).invoked);
    let sent: BTreeSet<i64> = sends.iter().map(|it| it.value).collect();
    let read = log.records.iter().map(|(_, value)| *value);
    let unsent: BTreeSet<i64> =
        read.filter(|value| keyed.contains_key(value) && !sent.contains(value)).collect();
    let unsent = unsent.into_iter().map(|value| (value, None));
    unsent.chain(sends.into_iter().map(|it| (it.value, Some(it)))).collect()
}
