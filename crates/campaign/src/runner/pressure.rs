//! Measures CPU pressure as the host's mean number of runnable threads per CPU.
//!
//! The load average lags by a minute and counts I/O waits. Pressure stall information approaches
//! 100% as soon as the CPUs are busy, which is the normal state of a campaign.

use std::time::Duration;

use procfs::{CurrentSI as _, KernelStats};

const SAMPLES: u32 = 25;

/// Samples the run queues for `window`. Returns `None` if `/proc/stat` does not report them.
pub(super) async fn measure(window: Duration) -> Option<f64> {
    let mut sum = 0.0;
    for _ in 0..SAMPLES {
        tokio::time::sleep(window / SAMPLES).await;
        let stats = KernelStats::current().ok()?;
        sum += runnable_per_cpu(stats.procs_running?, stats.cpu_time.len())?;
    }
    Some(sum / f64::from(SAMPLES))
}

fn runnable_per_cpu(runnable: u32, cpus: usize) -> Option<f64> {
    // Subtract this thread, which is runnable while it reads the file.
    let others = runnable.saturating_sub(1);
    (cpus > 0).then(|| f64::from(others) / cpus as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pressure_excludes_the_sampling_thread() {
        assert_eq!(runnable_per_cpu(41, 2), Some(20.0));
        assert_eq!(runnable_per_cpu(1, 0), None);
    }
}
