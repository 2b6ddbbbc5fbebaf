//! Time series of a partition's last stable offset and transaction markers.

use diagnosis::transaction_log::samples;
use history::{History, TxnBatchKind};
use serde::Serialize;

use super::rates::rounded;

/// Maximum number of samples and of markers shown per partition, chosen for screen resolution.
const MAX_POINTS: usize = 800;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct LastStable {
    /// Seconds since the run began.
    t: Vec<f64>,
    lso: Vec<i64>,
    hw: Vec<i64>,
    /// Time, offset, and true for a commit. The time is that of the first sample whose high
    /// watermark is above the marker.
    markers: Vec<(f64, i64, bool)>,
    /// The number of markers in the log, including those that are not shown.
    marker_count: usize,
}

/// Returns `None` if the partition has no samples.
pub(super) fn last_stable(history: &History, partition: &str) -> Option<LastStable> {
    let samples: Vec<_> = samples(history, partition).collect();
    let last = samples.len().checked_sub(1)?;
    let seconds = |position: usize| rounded(samples[position].time_ns as f64 / 1e9);
    let falls_after = |position: usize| {
        let next = samples.get(position + 1);
        next.is_some_and(|next| next.value.last_stable < samples[position].value.last_stable)
    };
    let mut series = LastStable::default();
    let step = samples.len().div_ceil(MAX_POINTS);
    for (position, sample) in samples.iter().enumerate() {
        // Always keep both sides of a decrease, so that regressions stay visible.
        if position % step == 0
            || position == last
            || falls_after(position)
            || falls_after(position - 1)
        {
            series.t.push(seconds(position));
            series.lso.push(sample.value.last_stable);
            series.hw.push(sample.value.high_watermark);
        }
    }
    let batches = history.transactions.logs_of(partition).flat_map(|event| &event.value.batches);
    let markers: Vec<_> = batches.filter(|batch| batch.kind != TxnBatchKind::Data).collect();
    series.marker_count = markers.len();
    let mut position = 0;
    for marker in markers.iter().step_by(markers.len().div_ceil(MAX_POINTS).max(1)) {
        while position < last && samples[position].value.high_watermark <= marker.first {
            position += 1;
        }
        series.markers.push((seconds(position), marker.first, marker.kind == TxnBatchKind::Commit));
    }
    Some(series)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn downsampling_keeps_regressions_and_markers_follow_the_high_watermark() {
        let mut fixture = Fixture::default();
        for offset in 0..2_000 {
            fixture.last_stable(0, if offset == 1_001 { 5 } else { offset }, offset);
        }
        fixture.markers(json!([[7, 8, 1, 0, "data"], [9, 9, 1, 0, "abort"]]));
        let series = last_stable(&fixture.history(), "t-0").unwrap();
        assert!(series.t.len() <= MAX_POINTS);
        assert!(series.lso.windows(2).any(|pair| pair == [1_000, 5]));
        assert_eq!(series.markers, [(0.011, 9, false)]);
        assert_eq!(last_stable(&fixture.history(), "t-1"), None);
    }
}
