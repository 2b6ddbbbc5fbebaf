//! Scheduler statistics of the run's threads, and the clock rate that follows from them.

use std::collections::BTreeMap;
use std::time::Duration;

use procfs::process::Process;
use procfs::{CurrentSI as _, KernelStats};

use crate::shared::host::cpu_times::total_ticks;

/// At or above this CPU availability the clock runs at full rate.
const FULL_AVAILABILITY: f64 = 0.75;
/// At or below this CPU availability the clock stops. Brokers then miss their own heartbeat and
/// election timeouts, so they may make no progress at all rather than slow progress.
const MIN_AVAILABILITY: f64 = 0.15;
/// The rig's timeouts are sized for a run that has this many CPUs to itself.
const REFERENCE_CPUS: usize = 2;

/// The first two fields of `/proc/PID/task/TID/schedstat`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ThreadTimes {
    running_ns: u64,
    /// Time spent runnable on a run queue. A blocked or paused thread accumulates none.
    waiting_ns: u64,
}

/// Host-wide counters from `/proc/stat`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Host {
    cpus: usize,
    runnable: u64,
    total_ticks: u64,
    steal_ticks: u64,
}

impl Host {
    fn of(stats: &KernelStats) -> Self {
        Self {
            cpus: stats.cpu_time.len(),
            runnable: stats.procs_running.map_or(0, u64::from),
            total_ticks: total_ticks(&stats.total),
            steal_ticks: stats.total.steal.unwrap_or(0),
        }
    }
}

/// Cumulative scheduler statistics at one moment.
#[derive(Debug, Default)]
pub(super) struct Sample {
    /// Running and waiting times by thread id. Empty if the kernel has no `schedstat`.
    threads: BTreeMap<u32, ThreadTimes>,
    host: Host,
}

impl Sample {
    /// Reads the statistics of the host and of every thread of these processes.
    pub(super) fn take(pids: &[u32]) -> Self {
        let tasks =
            pids.iter().filter_map(|pid| Process::new(pid.cast_signed()).ok()?.tasks().ok());
        let threads = tasks.flatten().flatten().filter_map(|task| {
            let stat = task.schedstat().ok()?;
            let times =
                ThreadTimes { running_ns: stat.sum_exec_runtime, waiting_ns: stat.run_delay };
            // A kernel that does not collect these statistics reports zeros.
            (times != ThreadTimes::default()).then_some((task.tid.cast_unsigned(), times))
        });
        let host = KernelStats::current().as_ref().map_or_default(Host::of);
        Self { threads: threads.collect(), host }
    }

    /// Returns the share of `interval`, which began at `before`, that counts against deadlines.
    pub(super) fn clock_rate(&self, before: &Self, interval: Duration) -> f64 {
        let ticks = self.host.total_ticks.saturating_sub(before.host.total_ticks).max(1);
        let steal = self.host.steal_ticks.saturating_sub(before.host.steal_ticks);
        let available = self.availability(before, interval) * (1.0 - steal as f64 / ticks as f64);
        ((available - MIN_AVAILABILITY) / (FULL_AVAILABILITY - MIN_AVAILABILITY)).clamp(0.0, 1.0)
    }

    /// Estimates the run's speed relative to an otherwise idle host, from 0 to 1.
    fn availability(&self, before: &Self, interval: Duration) -> f64 {
        let cpus = self.host.cpus.max(1);
        if self.threads.is_empty() {
            // Fall back to CPUs per runnable thread, not counting the thread that takes the sample.
            return (cpus as f64 / self.host.runnable.saturating_sub(1).max(1) as f64).min(1.0);
        }
        let (mut running_ns, mut max_waiting_ns) = (0, 0);
        for (id, now) in &self.threads {
            let then = before.threads.get(id).copied().unwrap_or_default();
            running_ns += now.running_ns.saturating_sub(then.running_ns);
            max_waiting_ns = now.waiting_ns.saturating_sub(then.waiting_ns).max(max_waiting_ns);
        }
        let share = |ns: u64| ns as f64 / interval.as_nanos().max(1) as f64;
        // Use the CPU share that the run received as a lower bound, because threads that compete
        // with each other are not starved by the host. Otherwise a broker that spins on many
        // threads would stop the clock.
        let received = share(running_ns) / cpus.min(REFERENCE_CPUS) as f64;
        (1.0 - share(max_waiting_ns)).max(received).min(1.0)
    }
}

#[cfg(test)]
mod tests {
    use procfs::FromReadSI as _;

    use super::*;

    const HOST: Host = Host { cpus: 2, runnable: 1, total_ticks: 200, steal_ticks: 0 };

    /// Formats the clock rate after one second with these running and waiting times in ms.
    fn rate(host: Host, threads: &[(u64, u64)]) -> String {
        let times = threads.iter().map(|(running, waiting)| ThreadTimes {
            running_ns: running * 1_000_000,
            waiting_ns: waiting * 1_000_000,
        });
        let sample = Sample { threads: (0..).zip(times).collect(), host };
        format!("{:.2}", sample.clock_rate(&Sample::default(), Duration::from_secs(1)))
    }

    #[test]
    fn clock_rate_is_set_by_thread_with_longest_cpu_wait() {
        assert_eq!(rate(HOST, &[(10, 200); 9]), "1.00");
        assert_eq!(rate(HOST, &[(1, 1), (100, 550)]), "0.50");
        assert_eq!(rate(HOST, &[(1, 1), (50, 950)]), "0.00");
    }

    #[test]
    fn spinning_broker_does_not_stop_the_clock() {
        assert_eq!(rate(HOST, &[(100, 900); 20]), "1.00");
        assert_eq!(rate(HOST, &[(45, 955); 20]), "0.50");
    }

    #[test]
    fn steal_time_slows_the_clock() {
        assert_eq!(rate(Host { steal_ticks: 110, ..HOST }, &[(10, 0)]), "0.50");
    }

    #[test]
    fn run_queue_length_substitutes_for_missing_schedstat() {
        assert_eq!(rate(Host { runnable: 3, ..HOST }, &[]), "1.00");
        assert_eq!(rate(Host { runnable: 41, ..HOST }, &[]), "0.00");
        assert_eq!(rate(Host::default(), &[]), "1.00");
    }

    #[test]
    fn total_ticks_include_steal_time_but_not_guest_time() {
        let stat = "cpu  1 2 3 4 5 6 7 8 9 9\ncpu0 1 1 1 1\ncpu1 1 1 1 1\nctxt 5\nbtime 1\n\
                    processes 9\nprocs_running 4\n";
        let stats = KernelStats::from_read(stat.as_bytes(), procfs::current_system_info()).unwrap();
        let host = Host { cpus: 2, runnable: 4, total_ticks: 36, steal_ticks: 8 };
        assert_eq!(Host::of(&stats), host);
    }
}
