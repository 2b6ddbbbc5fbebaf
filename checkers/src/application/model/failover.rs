//! What a consumer finds on a mirror's target cluster after the source cluster is lost.
//!
//! A translated offset is safe if every record that the group had not consumed, and that was
//! mirrored, has a copy at or after it. Records that the group reads again are only counted.

use history::application::Translated;
use history::fault::Moment;

use super::fate::{Fate, Fates};
use super::observations::{Observations, Record, partition_of};
use crate::verdict::application_ledger::FailoverLedger;

/// The effect of resuming at one translated offset.
pub struct Resumption<'a> {
    pub(crate) at: Moment,
    pub(crate) translated: &'a Translated,
    pub(crate) offset: i64,
    /// The unconsumed records that have copies only below `offset`, in order.
    pub(crate) skipped: Vec<&'a Record<'a>>,
    pub(crate) reread: u64,
}

pub fn resumptions<'a>(seen: &'a Observations<'a>) -> Vec<Resumption<'a>> {
    let resumptions = seen.translated.iter().filter_map(|&(at, translated)| {
        let offset = translated.offset?;
        let mut result = Resumption { at, translated, offset, skipped: Vec::new(), reread: 0 };
        let positions = &seen.streams.get(translated.input.as_str())?.records;
        for record in positions.iter().map(|position| &seen.records[*position]) {
            let outputs = record.outputs.iter();
            let copies = outputs.filter(|it| partition_of(it.location) == Some(&translated.output));
            let Some(last) = copies.map(|output| output.offset).max() else { continue };
            if record.offset() < Some(translated.committed) {
                result.reread += u64::from(last >= offset);
            } else if last < offset {
                result.skipped.push(record);
            }
        }
        Some(result)
    });
    resumptions.collect()
}

/// Returns `None` if there was no disaster.
pub(crate) fn ledger(fates: &Fates<'_>, resumptions: &[Resumption<'_>]) -> Option<FailoverLedger> {
    let seen = &fates.seen;
    seen.disaster?;
    let records = seen.records.iter().zip(&fates.of);
    let tail = records.filter(|(_, fate)| **fate == Fate::Unmirrored);
    let first_ns = tail.map(|(record, _)| record.started.time_ns).min();
    let acknowledged = seen.records.iter().filter(|it| it.acknowledged_offset().is_some());
    let last_ns = acknowledged.map(|record| record.completed().time_ns).max();
    let span_ns = first_ns.zip(last_ns).map_or(0, |(first, last)| last.saturating_sub(first));
    Some(FailoverLedger {
        lost_ms: span_ns.div_ceil(1_000_000),
        group_partitions: seen.translated.len() as u64,
        translated_partitions: resumptions.len() as u64,
        skipped: resumptions.iter().map(|it| it.skipped.len() as u64).sum(),
        reread: resumptions.iter().map(|it| it.reread).sum(),
    })
}
