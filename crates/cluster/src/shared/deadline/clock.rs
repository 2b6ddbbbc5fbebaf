//! A monotonic clock of effective time: wall-clock time less the time lost to CPU starvation.

use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{process, thread};

use tracing::warn;

use super::scheduler::Sample;
use crate::shared::host::proc_stat::start_ticks;

const TICK: Duration = Duration::from_millis(100);
/// The most that the clock advances between two ticks. The cap excludes stalls that scheduler
/// statistics miss: a suspended VM, a frozen or throttled cgroup, or swapping.
const MAX_TICK: Duration = Duration::from_millis(150);
/// Interval between samples of the scheduler statistics. Each sample reads one small file per
/// thread of the run.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

static SHARED: LazyLock<Mutex<Shared>> = LazyLock::new(|| {
    if let Err(error) = thread::Builder::new().name("deadline-clock".into()).spawn(drive) {
        warn!("failed to start the deadline clock; waits will run to their hard limit: {error}");
    }
    let clock = Clock { ticked_at: Instant::now(), effective: Duration::ZERO, rate: 1.0 };
    Mutex::new(Shared { clock, stopwatches: 0, nodes: BTreeMap::new() })
});

struct Shared {
    clock: Clock,
    /// Number of live stopwatches. Sampling is suspended while there are none, so that it does not
    /// disturb benchmarks.
    stopwatches: usize,
    /// The start time of each watched node process, by pid. It is used to detect pid reuse.
    nodes: BTreeMap<u32, u64>,
}

fn shared() -> MutexGuard<'static, Shared> {
    SHARED.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Clock {
    ticked_at: Instant,
    /// The effective time at `ticked_at`.
    effective: Duration,
    /// Effective seconds per wall-clock second, from 0 to 1.
    rate: f64,
}

impl Clock {
    fn read(&self, now: Instant) -> Duration {
        self.effective + now.duration_since(self.ticked_at).min(MAX_TICK).mul_f64(self.rate)
    }

    fn tick(&mut self, now: Instant, rate: f64) {
        *self = Self { ticked_at: now, effective: self.read(now), rate };
    }
}

/// Includes a node's process in the starvation measurement until it exits.
pub(crate) fn watch_process(pid: u32) {
    if let Some(started) = start_ticks(pid) {
        shared().nodes.insert(pid, started);
    }
}

fn watched_pids() -> Vec<u32> {
    let nodes = shared().nodes.clone();
    let mut pids = vec![process::id()];
    for (pid, started) in nodes {
        if start_ticks(pid) == Some(started) {
            pids.push(pid);
        } else {
            shared().nodes.remove(&pid);
        }
    }
    pids
}

fn drive() {
    let mut previous: Option<(Instant, Sample)> = None;
    let mut rate = 1.0;
    loop {
        if shared().stopwatches == 0 {
            (previous, rate) = (None, 1.0);
        } else if previous.as_ref().is_none_or(|(at, _)| at.elapsed() >= SAMPLE_INTERVAL) {
            let (now, sample) = (Instant::now(), Sample::take(&watched_pids()));
            if let Some((at, before)) = &previous {
                rate = sample.clock_rate(before, now.duration_since(*at));
            }
            previous = Some((now, sample));
        }
        shared().clock.tick(Instant::now(), rate);
        thread::sleep(TICK);
    }
}

/// Measures elapsed time, and how much of it the run lost to CPU starvation.
#[derive(Debug)]
pub struct Stopwatch {
    started_at: Instant,
    effective_at_start: Duration,
}

impl Stopwatch {
    pub fn start() -> Self {
        let mut shared = shared();
        shared.stopwatches += 1;
        let started_at = Instant::now();
        Self { started_at, effective_at_start: shared.clock.read(started_at) }
    }

    /// Returns the wall-clock time since the start.
    pub fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Returns the elapsed time that was not lost to CPU starvation.
    pub fn effective(&self) -> Duration {
        shared().clock.read(Instant::now()).saturating_sub(self.effective_at_start)
    }

    /// Returns the elapsed time that was lost to CPU starvation.
    pub fn starved(&self) -> Duration {
        self.elapsed().saturating_sub(self.effective())
    }
}

impl Drop for Stopwatch {
    fn drop(&mut self) {
        shared().stopwatches -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_advances_at_its_rate_and_by_at_most_max_tick_during_stall() {
        let start = Instant::now();
        let mut clock = Clock { ticked_at: start, effective: Duration::ZERO, rate: 1.0 };
        assert_eq!(clock.read(start + TICK), TICK);
        let resumed = start + Duration::from_secs(30);
        assert_eq!(clock.read(resumed), MAX_TICK);
        clock.tick(resumed, 0.5);
        assert_eq!(clock.read(resumed + TICK), MAX_TICK + TICK / 2);
    }
}
