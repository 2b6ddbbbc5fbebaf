//! Records the intervals in which the run is starved of CPU, and warns of them while they last.

use std::collections::VecDeque;
use std::sync::Arc;

use cluster::deadline::Stopwatch;
use history::ObserverEvent;
use history::Record;
use history::wait::StarvedValue;
use tokio::time::sleep;
use tracing::warn;

use super::observer::CPU_SAMPLE_INTERVAL;

const MIN_RECORDED_MS: u64 = 50;
/// The number of samples in which a run must lose [`MIN_WARNED_MS`].
const WINDOW: usize = 3;
const MIN_WARNED_MS: u64 = 1_000;
/// The number of samples after a warning before the next.
const QUIET_SAMPLES: u32 = 30;

#[derive(Default)]
struct Warnings {
    recent_ms: VecDeque<u64>,
    quiet_samples: u32,
}

impl Warnings {
    /// Returns the time that was lost recently, if it is worth a warning.
    fn add(&mut self, lost_ms: u64) -> Option<u64> {
        self.recent_ms.push_front(lost_ms);
        self.recent_ms.truncate(WINDOW);
        self.quiet_samples = self.quiet_samples.saturating_sub(1);
        let total_ms = self.recent_ms.iter().copied().fold(0, u64::saturating_add);
        (total_ms >= MIN_WARNED_MS && self.quiet_samples == 0).then(|| {
            self.quiet_samples = QUIET_SAMPLES;
            total_ms
        })
    }
}

/// Runs until it is dropped.
pub async fn watch_starvation(recorder: Arc<dyn Record>) {
    let (stopwatch, mut warnings) = (Stopwatch::start(), Warnings::default());
    loop {
        let (before, since_ns) = (stopwatch.starved(), recorder.now_ns());
        sleep(CPU_SAMPLE_INTERVAL).await;
        let lost = stopwatch.starved().saturating_sub(before);
        let lost_ms = u64::try_from(lost.as_millis()).unwrap_or(u64::MAX);
        if lost_ms >= MIN_RECORDED_MS {
            recorder.record(ObserverEvent::Starved(StarvedValue { since_ns, lost_ms }).into());
        }
        if let Some(total_ms) = warnings.add(lost_ms) {
            warn!(
                "this host is starved of CPU: the run has just lost {:.1} s, which can cause \
                 elections and timeouts without a fault",
                total_ms as f64 / 1e3
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warned(samples: &[u64]) -> Vec<usize> {
        let mut warnings = Warnings::default();
        (0..samples.len()).filter(|it| warnings.add(samples[*it]).is_some()).collect()
    }

    #[test]
    fn warning_comes_at_once_and_is_repeated_rarely() {
        assert_eq!(warned(&[0, 1_000, 0]), [1]);
        assert_eq!(warned(&[400; 40]), [2, 32]);
        assert_eq!(warned(&[333; 40]), [0; 0]);
    }
}
