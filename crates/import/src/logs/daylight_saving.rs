//! Detects local times that go back because daylight saving time ends.
//!
//! The zone is unknown, so any night on which some zone sets its clocks back is a candidate. It
//! matters only if the times contradict another order: that of a file's lines, which shows that the
//! clock went back, or that of a partition's offsets, which a reordering by Kafka explains as well.

use chrono::{DateTime, Datelike as _, Timelike as _, Weekday};
use rustc_hash::FxHashMap;

use super::row::{Row, RowKind, Rows};
use crate::times::{DAY_NS, HOUR_NS, SECOND_NS};

/// The smallest step back between two lines that the delays of threads do not explain.
const MIN_STEP_NS: i64 = 60 * SECOND_NS;

/// The order that the times contradict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    Lines,
    Offsets,
}

/// Returns true if some zone may repeat this local time. A time of day may be on any date.
pub(super) fn may_repeat(row: &Row) -> bool {
    let time = DateTime::from_timestamp_nanos(row.time_ns);
    let is_day = |days: &[Weekday]| {
        (0..DAY_NS).contains(&row.time_ns)
            || (matches!(time.month(), 2..=4 | 9..=11) && days.contains(&time.weekday()))
    };
    row.is_timed()
        && match time.hour() {
            0..=3 => is_day(&[Weekday::Sun]),
            23 => is_day(&[Weekday::Thu, Weekday::Sat]),
            _ => false,
        }
}

pub(super) fn repeated_hour(rows: &Rows, skew_ns: u64) -> Option<Evidence> {
    if !rows.has_local_times {
        return None;
    }
    let candidates: Vec<&Row> = rows.records.iter().filter(|row| may_repeat(row)).collect();
    // A file in either direction has one large step against it, whereas a file that is sorted by
    // something else has many.
    let steps_back = |file: &[&Row]| {
        let steps = file.windows(2).map(|pair| pair[1].time_ns - pair[0].time_ns);
        let direction = steps.clone().map(i64::signum).sum::<i64>().signum();
        steps.filter(|step| (MIN_STEP_NS..=HOUR_NS).contains(&(-direction * step))).count() == 1
    };
    let (reads, sends): (Vec<&Row>, Vec<&Row>) =
        candidates.iter().partition(|row| row.kind == RowKind::Read);
    let has_step = [reads, sends]
        .iter()
        .any(|rows| rows.chunk_by(|a, b| a.origin.file == b.origin.file).any(steps_back));
    if has_step {
        Some(Evidence::Lines)
    } else {
        contradicts_offsets(rows, &candidates, skew_ns).then_some(Evidence::Offsets)
    }
}

/// Returns true if a producer logged a record well before one at the preceding offset.
fn contradicts_offsets(rows: &Rows, candidates: &[&Row], skew_ns: u64) -> bool {
    // The times of the first and last producer row of each record. Often only a read has its offset.
    let mut times = FxHashMap::default();
    for row in candidates.iter().filter(|row| row.kind != RowKind::Read) {
        let (first, last) = times.entry((row.topic, row.id)).or_insert((i64::MAX, i64::MIN));
        (*first, *last) = (row.time_ns.min(*first), row.time_ns.max(*last));
    }
    let placed = rows.records.iter().filter_map(|row| {
        let (partition, offset) = row.position()?;
        Some(((row.topic, partition), offset, *times.get(&(row.topic, row.id))?))
    });
    let mut placed: Vec<_> = placed.collect();
    placed.sort_unstable();
    let min_step_ns = MIN_STEP_NS.saturating_add_unsigned(skew_ns);
    placed.windows(2).any(|pair| {
        let ((a, _, (_, last)), (b, _, (first, _))) = (pair[0], pair[1]);
        a == b && (min_step_ns..=HOUR_NS).contains(&(last - first))
    })
}
