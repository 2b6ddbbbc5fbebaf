//! Compares lookups with the read that followed them on the same leader.
//!
//! Records may have been appended or removed in between. But a record that the read returned below
//! the earlier log end existed during every lookup, so no lookup may skip it. A lookup may return an
//! offset that the read lacks, such as that of a transaction marker.

use history::lane::{LogRead, Lookup};

use crate::lanes::rules::broken::{Detail, Now, Subject};
use crate::lanes::rules::rule::Rule;

/// `has_removals` is true if records may have been deleted or compacted. `deleted_ms` is the largest
/// timestamp below the log start offset.
pub(crate) fn check(read: &LogRead, has_removals: bool, deleted_ms: Option<i64>, now: &mut Now) {
    let Some((start, end)) = read.bounds else { return };
    let records = || read.records.iter().filter(|record| record.offset < end);
    let contradicts = |(offset, time_ms): (i64, i64)| {
        records().any(|it| it.offset == offset && it.time_ms != time_ms)
    };
    let describe = |found: Option<(i64, i64)>| {
        found.map_or("nothing".to_owned(), |(offset, time)| format!("offset {offset} at {time}"))
    };
    for &lookup in &read.lookups {
        let (rule, query, found, expected) = match lookup {
            Lookup::Time { time_ms, found } => {
                let first = records().find(|it| it.time_ms >= time_ms);
                let rule = match found {
                    None if first.is_some() && has_removals => Rule::LookupAtDeleted,
                    None if first.is_some() => Rule::EmptyLookup,
                    Some(it) if it.0 < start || it.1 < time_ms || contradicts(it) => {
                        Rule::WrongLookup
                    }
                    Some((offset, _)) if first.is_some_and(|it| it.offset < offset) => {
                        Rule::WrongLookup
                    }
                    _ => continue,
                };
                (rule, format!("timestamp {time_ms}"), found, first)
            }
            Lookup::MaxTime { found } => {
                // Kafka returns nothing if the largest timestamp is in an uncommitted record.
                let Some(result) = found else { continue };
                let latest = records().max_by_key(|it| it.time_ms);
                if !contradicts(result) && latest.is_none_or(|it| it.time_ms <= result.1) {
                    continue;
                }
                (Rule::WrongMaxTimestamp, "the largest timestamp".to_owned(), found, latest)
            }
            // A consumer takes the end of that epoch for a truncation, and rewinds to it.
            Lookup::Epoch { offset, epoch } => {
                if let Some(it) =
                    records().find(|it| it.offset < offset && (0..it.epoch).contains(&epoch))
                {
                    let text = format!(
                        "a lookup placed offset {offset} of partition {} in leader epoch {epoch}, but \
                         offset {} has epoch {}",
                        read.partition, it.offset, it.epoch
                    );
                    now.report(Rule::WrongEpochEnd, None, text);
                }
                continue;
            }
            Lookup::EpochEnd { epoch, end } => {
                let misplaced = records().find(|it| (it.epoch <= epoch) != (it.offset < end));
                if let Some(it) = misplaced.filter(|it| end >= 0 || it.epoch <= epoch) {
                    let text = format!(
                        "leader epoch {epoch} of partition {} ends at {end}, but offset {} has epoch {}",
                        read.partition, it.offset, it.epoch
                    );
                    let subject = Subject::default().with(Detail::UnknownEpoch, end < 0);
                    now.report_on(subject, Rule::WrongEpochEnd, None, text);
                }
                continue;
            }
        };
        let text = format!(
            "ListOffsets for {query} in partition {} returned {}, but the log has {}",
            read.partition,
            describe(found),
            describe(expected.map(|it| (it.offset, it.time_ms)))
        );
        let subject = expected.map_or_default(|it| Subject::record(it.id, it.offset));
        let matches_deleted =
            matches!(lookup, Lookup::Time { time_ms, .. } if deleted_ms >= Some(time_ms));
        now.report_on(subject.with(Detail::DeletedMatch, matches_deleted), rule, None, text);
    }
}
