//! Measures CPU pressure as the host's mean number of runnable threads per CPU.
//!
//! The load average lags by a minute and counts I/O waits. Pressure stall information approaches
//! 100% as soon as the CPUs are busy, which is the normal state of a campaign.

use std::fs;
use std::time::Duration;

const SAMPLES: u32 = 25;

/// Samples the run queues for `window`. Returns `None` if `/proc/stat` does not report them.
pub(super) async fn measure(window: Duration) -> Option<f64> {
    let mut sum = 0.0;
    for _ in 0..SAMPLES {
        tokio::time::sleep(window / SAMPLES).await;
        sum += runnable_per_cpu(&fs::read_to_string("/proc/stat").ok()?)?;
    }
    Some(sum / f64::from(SAMPLES))
}

fn runnable_per_cpu(stat: &str) -> Option<f64> {
    let is_cpu = |line: &&str| line.starts_with("cpu") && !line.starts_with("cpu ");
    let cpus = stat.lines().filter(is_cpu).count();
    let runnable = stat.lines().find_map(|line| line.strip_prefix("procs_running "))?;
    // Subtract this thread, which is runnable while it reads the file.
    let others = runnable.trim().parse::<u32>().ok()?.saturating_sub(1);
    (cpus > 0).then(|| f64::from(others) / cpus as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pressure_excludes_the_sampling_thread_and_the_aggregate_cpu_line() {
        let stat = "cpu  2 2\ncpu0 1 1\ncpu1 1 1\nprocs_running 41\nprocs_blocked 9\n";
        assert_eq!(runnable_per_cpu(stat), Some(20.0));
        assert_eq!(runnable_per_cpu("cpu  1 1\ncpu0 1 1\n"), None);
    }
}
