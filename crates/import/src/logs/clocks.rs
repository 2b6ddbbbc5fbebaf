//! Decides how far the timestamps of different rows can be compared.

use history::source::ClientLogs;

use super::daylight_saving::{Evidence, repeated_hour};
use super::row::{Row, RowKind, Rows};
use crate::options::Options;
use crate::times::{DAY_NS, HOUR_NS};

/// The clock skew assumed between hosts unless the user states it.
const DEFAULT_SKEW_NS: u64 = 1_000_000_000;

/// Determines the clock skew to allow between clients. If times without a date cross midnight,
/// moves those after midnight to the next day.
pub(crate) fn align(rows: &mut Rows, options: &Options, notes: &mut Vec<String>) -> ClientLogs {
    let stated_skew_ns = options.max_skew_ns;
    let count_clients = |reads: bool| {
        let mut is_active = vec![false; rows.clients.len()];
        for row in rows.records.iter().filter(|row| (row.kind == RowKind::Read) == reads) {
            is_active[row.client as usize] = true;
        }
        is_active.into_iter().filter(|is_active| *is_active).count()
    };
    let (producers, consumers) = (count_clients(false), count_clients(true));
    let is_one_clock = rows.clients.len() == 1 && !rows.has_unused_columns;
    let is_one_producer = producers == 1 && !rows.has_unused_columns;
    let is_day_certain = unwrap_midnight(rows);
    let mut logs = ClientLogs {
        producers,
        consumers,
        max_skew_ns: stated_skew_ns.unwrap_or(if is_one_clock { 0 } else { DEFAULT_SKEW_NS }),
        skew_is_assumed: !is_day_certain || (stated_skew_ns.is_none() && !is_one_producer),
        unresolved: Vec::new(),
    };
    if let Some(evidence) = repeated_hour(rows, logs.max_skew_ns) {
        rows.repeats_hour = true;
        logs.max_skew_ns = logs.max_skew_ns.saturating_add(HOUR_NS.unsigned_abs());
        let text = "times without a zone go back during a night in which daylight saving time may \
                    end, so rows less than an hour apart count as concurrent; add the UTC offset \
                    to each time to check their order";
        match evidence {
            Evidence::Lines => notes.push(text.to_owned()),
            Evidence::Offsets => logs.unresolved.push(text.to_owned()),
        }
    }
    logs
}

/// Handles times of day that cross midnight, by assuming that the log starts after a gap of more
/// than 12 hours. Returns true if the order of the times is certain, because they all lie within 12
/// hours on the same day.
fn unwrap_midnight(rows: &mut Rows) -> bool {
    let has_no_date = |row: &Row| (0..DAY_NS).contains(&row.time_ns);
    let mut times: Vec<i64> =
        rows.records.iter().filter(|row| has_no_date(row)).map(|row| row.time_ns).collect();
    times.sort_unstable();
    let Some(pause) = times.windows(2).find(|pair| pair[1] - pair[0] > DAY_NS / 2) else {
        return times.last().is_none_or(|last| last - times[0] <= DAY_NS / 2);
    };
    for row in rows.records.iter_mut().chain(&mut rows.transaction_ends) {
        if has_no_date(row) && row.time_ns < i64::midpoint(pause[0], pause[1]) {
            row.time_ns += DAY_NS;
        }
    }
    // The order is uncertain: the gap may instead be idle time within a single day.
    false
}
