//! Order per key: the inputs of one partition and key must first appear in each output partition in
//! the order of their offsets.
//!
//! Only first appearances count, because an at-least-once replay repeats a key's earlier records.
//! An input that the cluster stored twice has no single position, and neither has one whose first
//! output disappeared, so both are left out. Outputs in different partitions have no order, so a key
//! must also stay in one partition of each topic.

use std::collections::{BTreeMap, BTreeSet};

use history::application::Location;

use super::observations::{Observations, Record, Sighting, name_of};

/// A record whose first output precedes that of an earlier record with the same key.
pub struct Inversion<'a> {
    pub earlier: (&'a Record<'a>, Sighting<'a>),
    pub later: (&'a Record<'a>, Sighting<'a>),
}

#[derive(Default)]
pub struct Comparison<'a> {
    /// The number of outputs that had a predecessor to be compared with.
    pub(crate) compared: u64,
    pub inversions: Vec<Inversion<'a>>,
}

pub fn compare<'a>(seen: &'a Observations<'a>) -> Comparison<'a> {
    let mut result = Comparison::default();
    for stream in seen.streams.values() {
        let mut highest: BTreeMap<(&str, &Location), (&Record<'_>, Sighting<'_>)> = BTreeMap::new();
        let records = stream.records.iter().map(|position| &seen.records[*position]);
        for record in records.filter(|it| it.copies.len() == 1 && keeps_first_output(it)) {
            let mut locations = BTreeSet::new();
            for output in record.outputs.iter().filter(|it| locations.insert(it.location)) {
                let (key, later) = ((record.key, output.location), (record, *output));
                let earlier = highest.get(&key).copied();
                result.compared += u64::from(earlier.is_some());
                match earlier.filter(|(_, earlier)| earlier.offset > output.offset) {
                    Some(earlier) => result.inversions.push(Inversion { earlier, later }),
                    None => drop(highest.insert(key, later)),
                }
            }
        }
    }
    result
}

/// A key whose outputs are in several partitions of one topic.
pub struct Scattered<'a> {
    pub(crate) stream: &'a str,
    pub(crate) key: &'a str,
    /// One output in each of the partitions.
    pub(crate) outputs: BTreeMap<&'a str, Sighting<'a>>,
}

pub fn scattered_keys<'a>(seen: &Observations<'a>) -> Vec<Scattered<'a>> {
    // Partitions that are added during the run legitimately move keys.
    let declared = seen.declaration.outputs.len();
    if declared > 0 && seen.output_reads.keys().flatten().count() > declared {
        return Vec::new();
    }
    let mut keys: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for record in seen.records.iter().filter(|it| !it.copies.is_empty()) {
        for output in &record.outputs {
            let outputs = keys.entry((record.stream, record.key, output.topic())).or_default();
            outputs.entry(name_of(output.location)).or_insert(*output);
        }
    }
    let scattered = keys.into_iter().filter(|(_, outputs)| outputs.len() > 1);
    scattered.map(|((stream, key, _), outputs)| Scattered { stream, key, outputs }).collect()
}

/// Returns false if the record was acknowledged at another offset, or if the final read lacks the
/// output that was seen first. The rows of a store have no stable numbers.
fn keeps_first_output(record: &Record<'_>) -> bool {
    let is_kept = |first: &Sighting<'_>| *first.location == Location::Store || record.keeps(first);
    record.acknowledged_offset().is_none_or(|offset| record.copies.contains(&offset))
        && record.live.first().is_none_or(is_kept)
}
