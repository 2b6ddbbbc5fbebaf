//! Queries over the intervals in which a run was starved of CPU.

use std::ops::Range;

use history::wait::StarvedValue;
use history::{At, History};

/// The time lost in one sampling interval (normally a second) that counts as a stall. A stall can
/// expire a broker's session.
const MIN_STALL_MS: u64 = 950;

/// Returns true if the run got almost no CPU time during this interval.
pub(crate) const fn is_stall(interval: &At<StarvedValue>) -> bool {
    interval.value.lost_ms >= MIN_STALL_MS
}

/// Returns true if a stall overlaps `window`, given in nanoseconds since the run began.
pub fn stalled(history: &History, window: &Range<u64>) -> bool {
    overlapping(history, window).any(is_stall)
}

/// Returns an upper bound of the time lost during `window`, in nanoseconds.
pub(crate) fn lost_ns(history: &History, window: &Range<u64>) -> u64 {
    let lost_ms = overlapping(history, window).map(|interval| interval.value.lost_ms);
    lost_ms.fold(0, u64::saturating_add).saturating_mul(1_000_000)
}

/// Returns the most time lost in the intervals that end within any `window_ns`, in nanoseconds.
pub(crate) fn max_lost_ns(history: &History, window_ns: u64) -> u64 {
    let (mut sum_ms, mut max_ms) = (0_u64, 0);
    let mut earlier = history.starved.iter().peekable();
    for last in &history.starved {
        while let Some(old) =
            earlier.next_if(|it| last.time_ns.saturating_sub(it.time_ns) >= window_ns)
        {
            sum_ms = sum_ms.saturating_sub(old.value.lost_ms);
        }
        sum_ms = sum_ms.saturating_add(last.value.lost_ms);
        max_ms = max_ms.max(sum_ms);
    }
    max_ms.saturating_mul(1_000_000)
}

fn overlapping<'a>(
    history: &'a History,
    window: &Range<u64>,
) -> impl Iterator<Item = &'a At<StarvedValue>> {
    let first = history.starved.partition_point(|interval| interval.time_ns <= window.start);
    history.starved[first..].iter().take_while(|interval| interval.value.since_ns < window.end)
}
