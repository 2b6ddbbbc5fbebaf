//! Order per key: the inputs of one partition and key must first appear in each output partition in
//! the order of their offsets.
//!
//! Only first appearances count, because an at-least-once replay repeats a key's earlier records.
//! Outputs in different partitions have no order. An input that the cluster stored twice has no
//! single position, and neither has one whose first output disappeared, so both are left out.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::application::Location;

use super::observations::{Observations, Record, Sighting};

/// A record whose first output precedes that of an earlier record with the same key.
pub(crate) struct Inversion<'a> {
    pub(crate) earlier: (&'a Record<'a>, Sighting<'a>),
    pub(crate) later: (&'a Record<'a>, Sighting<'a>),
}

#[derive(Default)]
pub(crate) struct Comparison<'a> {
    /// The number of outputs that had a predecessor to be compared with.
    pub(crate) compared: u64,
    pub(crate) inversions: Vec<Inversion<'a>>,
}

pub(crate) fn compare<'a>(seen: &'a Observations<'a>) -> Comparison<'a> {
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

/// Returns false if the record was acknowledged at another offset, or if the final read lacks the
/// output that was seen first. The rows of a store have no stable numbers.
fn keeps_first_output(record: &Record<'_>) -> bool {
    let is_kept = |first: &Sighting<'_>| {
        *first.location == Location::Store
            || record
                .outputs
                .iter()
                .any(|it| (it.location, it.offset) == (first.location, first.offset))
    };
    record.acknowledged_offset().is_none_or(|offset| record.copies.contains(&offset))
        && record.live.first().is_none_or(is_kept)
}
