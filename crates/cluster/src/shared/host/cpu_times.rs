//! Measures how much of the host's CPU is used by processes outside the run.

use std::collections::BTreeMap;

use procfs::{CpuTime, CurrentSI as _, KernelStats};

use crate::shared::host::proc_stat::processes;

/// Returns the ticks in all states. The guest states are left out, because user time includes them.
pub(crate) fn total_ticks(cpu: &CpuTime) -> u64 {
    let optional: u64 = [cpu.iowait, cpu.irq, cpu.softirq, cpu.steal].into_iter().flatten().sum();
    cpu.user + cpu.nice + cpu.system + cpu.idle + optional
}

/// Cumulative CPU times since boot, in clock ticks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CpuTimes {
    /// Total time, including idle time.
    total: u64,
    /// Idle and iowait time.
    idle: u64,
    /// User, nice and steal time.
    programs: u64,
    /// User time of each of the run's processes, by pid.
    own: BTreeMap<u32, u64>,
}

impl CpuTimes {
    /// Takes a sample, or returns `None` if `/proc` cannot be read. Inside the sandbox only the
    /// run's processes are visible, so all other usage is external.
    pub(crate) fn now() -> Option<Self> {
        Self::of(|_| true)
    }

    /// Like [`Self::now`], for a run that has only the processes that `is_own` accepts.
    pub(crate) fn of(is_own: impl Fn(u32) -> bool) -> Option<Self> {
        let own = processes().filter_map(|process| {
            let pid = Some(process.pid.cast_unsigned()).filter(|pid| is_own(*pid))?;
            Some((pid, process.stat().ok()?.utime))
        });
        let own = own.collect();
        let cpu = KernelStats::current().ok()?.total;
        Some(Self {
            total: total_ticks(&cpu),
            idle: cpu.idle + cpu.iowait.unwrap_or(0),
            programs: cpu.user + cpu.nice + cpu.steal.unwrap_or(0),
            own,
        })
    }

    /// Returns the fraction of total CPU time that external processes used since `before`. Returns
    /// `None` if the CPUs were not saturated or the interval is too short.
    pub fn taken_by_others(&self, before: &Self) -> Option<f64> {
        /// Above this idle fraction, the host is not saturated.
        const MAX_IDLE: f64 = 0.05;
        const MIN_TICKS: u64 = 20;
        let total = self.total.checked_sub(before.total).filter(|total| *total >= MIN_TICKS)?;
        let idle = self.idle.saturating_sub(before.idle);
        if idle as f64 > total as f64 * MAX_IDLE {
            return None;
        }
        let own = self
            .own
            .iter()
            .map(|(pid, ticks)| ticks.saturating_sub(before.own.get(pid).copied().unwrap_or(0)));
        let programs = self.programs.saturating_sub(before.programs);
        Some(programs.saturating_sub(own.sum()) as f64 / total as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn external_cpu_share_is_reported_only_on_saturated_host() {
        let at = |user: u64, idle: u64, own: u64| CpuTimes {
            total: user + 100 + idle,
            idle,
            programs: user,
            own: [(7, own)].into(),
        };
        let before = at(1_000, 5_000, 300);
        assert_eq!(at(1_200, 5_000, 350).taken_by_others(&before), Some(0.75));
        assert_eq!(at(1_200, 5_000, 500).taken_by_others(&before), Some(0.0));
        assert_eq!(
            at(1_200, 5_100, 350).taken_by_others(&before),
            None,
            "the CPUs were one third idle"
        );
        assert_eq!(before.taken_by_others(&before), None);
        assert!(CpuTimes::now().is_some());
    }
}
