//! Decides which tests run at the same time.
//!
//! Most tests wait for timeouts, so several fit on one core. Each has a [`Load`], and starts when
//! that fits beside the running tests. Waiting tests are considered heaviest first, so that a heavy
//! test succeeds another and the light ones fill the remainder. A test always fits on an idle host.

use std::cmp::Reverse;

/// What a test occupies while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Load {
    /// Expected CPU use, in percent of one core.
    pub(crate) cpu_percent: usize,
    /// The test must not overlap with another serial test.
    pub(crate) is_serial: bool,
}

/// The tests that have not finished.
pub(crate) struct Queue {
    cores: usize,
    max_running: usize,
    waiting: Vec<(String, Load)>,
    running: Vec<(String, Load)>,
}

impl Queue {
    /// Queues `tests` and starts those that fit.
    pub(crate) fn new(mut tests: Vec<(String, Load)>, cores: usize, max_running: usize) -> Self {
        tests.sort_by_key(|(_, load)| Reverse(*load));
        let mut queue = Self { cores, max_running, waiting: tests, running: Vec::new() };
        queue.start_fitting();
        queue
    }

    pub(crate) fn is_waiting(&self, name: &str) -> bool {
        self.waiting.iter().any(|(waiting, _)| waiting == name)
    }

    /// Removes a running test and starts those that now fit.
    pub(crate) fn finish(&mut self, name: &str) {
        self.running.retain(|(running, _)| running != name);
        self.start_fitting();
    }

    fn start_fitting(&mut self) {
        while let Some(index) = self.waiting.iter().position(|(_, load)| self.fits(*load)) {
            self.running.push(self.waiting.remove(index));
        }
    }

    fn fits(&self, load: Load) -> bool {
        let used: usize = self.running.iter().map(|(_, other)| other.cpu_percent).sum();
        let conflicts = load.is_serial && self.running.iter().any(|(_, other)| other.is_serial);
        let has_room =
            self.running.len() < self.max_running && used + load.cpu_percent <= self.cores * 100;
        self.running.is_empty() || (has_room && !conflicts)
    }
}
