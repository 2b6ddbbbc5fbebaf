//! Compares all observations of an application's partitions on the tested cluster.
//!
//! An acknowledgement, the read during the run and the final read each state what an offset holds.
//! They must agree, whatever the application does. `fate.rs` accounts for the records with a known
//! id that the final read lacks. This module finds every other contradiction.

use std::collections::{BTreeMap, BTreeSet};

use history::application::{ApplicationValue, Location, SendResult};
use rustc_hash::FxHashMap;

use super::observations::{FinalRead, Observations, Record, Sighting, moment, name_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// The final read returned the offset after a higher one, or below the log start offset.
    Misplaced,
    /// An input is here, and not at the offset of its acknowledgement.
    Moved(i64),
    /// No input with this id was sent to the partition.
    Unsent,
    /// The input's send had failed, or its transaction was aborted.
    Uncommitted,
    /// An output without a known id was read during the run, and the final read lacks it.
    Vanished,
    /// The read during the run passed this offset without returning this output.
    Appeared,
}

/// One record, as one read returned it, and its id.
type Entry<'a> = (Sighting<'a>, Option<&'a str>);
type Ids<'a> = FxHashMap<&'a str, &'a Record<'a>>;

#[derive(Default)]
struct Log<'a> {
    live: Vec<Entry<'a>>,
    last: Vec<Entry<'a>>,
}

/// The offsets and ids of one read.
struct Contents<'a>(BTreeSet<(i64, Option<&'a str>)>);

impl<'a> Contents<'a> {
    fn new(entries: &[Entry<'a>]) -> Self {
        Self(entries.iter().map(|(it, id)| (it.offset, *id)).collect())
    }

    /// A missing id matches any, because decoding can depend on a schema registry that was down.
    fn has(&self, (seen, id): Entry<'a>) -> bool {
        let first = self.0.range((seen.offset, None)..).next().filter(|it| it.0 == seen.offset);
        first.is_some_and(|it| it.1.is_none() || id.is_none())
            || self.0.contains(&(seen.offset, id))
    }
}

/// Returns each record that contradicts another observation.
pub(crate) fn conflicts<'a>(seen: &'a Observations<'a>) -> Vec<(Entry<'a>, Conflict)> {
    let ids: Ids<'a> = seen.records.iter().map(|record| (record.id, record)).collect();
    let mut logs: BTreeMap<&Location, Log<'a>> = BTreeMap::new();
    for event in &seen.history.application {
        if let ApplicationValue::Records { location, is_final, records } = &event.value {
            let (log, at) = (logs.entry(location).or_default(), moment(event));
            let entries = records
                .iter()
                .map(|(offset, id)| (Sighting { location, offset: *offset, at }, id.as_deref()));
            let read = if *is_final { &mut log.last } else { &mut log.live };
            read.extend(entries);
        }
    }
    let mut found = Vec::new();
    for (location, log) in &logs {
        let Some(read) = seen.complete_log(location) else { continue };
        let mut lowest = read.log_start;
        for entry @ (it, _) in &log.last {
            if it.offset < lowest {
                found.push((*entry, Conflict::Misplaced));
            }
            lowest = it.offset;
        }
        if matches!(location, Location::Input(_)) {
            found.extend(log.last.iter().filter_map(|it| Some((*it, of_input(*it, &ids)?))));
        } else {
            found.extend(of_outputs(log, read, &ids));
        }
    }
    found
}

fn of_input((seen, id): Entry<'_>, ids: &Ids<'_>) -> Option<Conflict> {
    // A record without an id is the application's own, such as a retry.
    let record = ids.get(id?).filter(|record| record.stream == name_of(seen.location));
    let Some(record) = record else { return Some(Conflict::Unsent) };
    match record.result?.0 {
        SendResult::Ok(offset) => {
            (!record.copies.contains(&offset)).then_some(Conflict::Moved(offset))
        }
        SendResult::Fail | SendResult::Aborted(_) => Some(Conflict::Uncommitted),
        SendResult::Info => None,
    }
}

fn of_outputs<'a>(
    log: &Log<'a>,
    read: &FinalRead<'_>,
    ids: &Ids<'_>,
) -> Vec<(Entry<'a>, Conflict)> {
    let (live, last) = (Contents::new(&log.live), Contents::new(&log.last));
    let mut gone: Vec<_> =
        log.live.iter().filter(|it| read.covers(it.0.offset, it.0.at) && !last.has(**it)).collect();
    if gone.is_empty() {
        let end = live.0.last().map(|(offset, _)| *offset);
        let appeared = log.last.iter().filter(|it| Some(it.0.offset) <= end && !live.has(**it));
        return appeared.map(|it| (*it, Conflict::Appeared)).collect();
    }
    // After a truncation, the records that reuse the offsets are only its consequence.
    gone.retain(|(_, id)| id.is_none_or(|id| !ids.contains_key(id)));
    gone.into_iter().map(|it| (*it, Conflict::Vanished)).collect()
}
