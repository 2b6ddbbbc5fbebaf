//! Fixed-size latency histograms.

use std::time::Duration;

use hdrhistogram::Histogram;

/// Maximum tracked latency (ten minutes). Larger values saturate.
const MAX_US: u64 = 600_000_000;
/// Significant decimal digits of the histogram.
const DIGITS: u8 = 3;

/// A latency histogram with three significant digits.
pub(super) struct Latencies(Option<Histogram<u64>>);

impl Default for Latencies {
    fn default() -> Self {
        // The bounds are constants that the histogram accepts.
        Self(Histogram::new_with_bounds(1, MAX_US, DIGITS).ok())
    }
}

impl Latencies {
    pub(super) fn add(&mut self, latency_us: u64) {
        if let Some(histogram) = &mut self.0 {
            histogram.saturating_record(latency_us);
        }
    }

    /// Returns `None` if the histogram is empty.
    pub(super) fn quantiles(&self) -> Option<Quantiles> {
        let histogram = self.0.as_ref().filter(|histogram| !histogram.is_empty())?;
        let at = |quantile| histogram.value_at_quantile(quantile);
        Some(Quantiles {
            count: histogram.len(),
            p50_us: at(0.5),
            p99_us: at(0.99),
            p999_us: at(0.999),
            max_us: histogram.max(),
        })
    }
}

/// Latency quantiles in microseconds, accurate to 0.1%.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quantiles {
    /// Number of samples.
    pub count: u64,
    pub p50_us: u64,
    pub p99_us: u64,
    pub p999_us: u64,
    pub max_us: u64,
}

/// Converts to whole microseconds, saturating on overflow.
pub(super) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_use_nearest_rank() {
        let mut latencies = Latencies::default();
        for latency_us in 1..=1000 {
            latencies.add(latency_us);
        }
        let actual = latencies.quantiles().unwrap();
        assert_eq!((actual.count, actual.p50_us, actual.p99_us), (1000, 500, 990));
        assert_eq!((actual.p999_us, actual.max_us), (999, 1000));
    }

    #[test]
    fn empty_histogram_has_no_quantiles_and_huge_latency_saturates() {
        let mut latencies = Latencies::default();
        assert_eq!(latencies.quantiles(), None);
        latencies.add(u64::MAX);
        assert!(latencies.quantiles().unwrap().max_us >= MAX_US);
    }
}
