//! The point in a history after which a read proves that a record survived.

use history::{History, NEVER, Operation};

/// The point from which reads are final: the start of the final reads, or else the last fault's end.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Horizon {
    /// Index of the first event after the horizon.
    pub(crate) index: u64,
    /// Processes are numbered in order of appearance; this is the first to appear after `index`.
    first_fresh_process: u32,
    /// Index of the last event of a verified fault.
    pub(crate) last_fault: Option<u64>,
}

impl Horizon {
    pub(crate) fn new(history: &History) -> Self {
        let final_reads = match history.closing.last() {
            Some(closing) => Some(closing.index),
            // A recorded run without a `closing` event stopped before its final reads, so put the
            // horizon after every event.
            None => history.run_config.is_some().then_some(u64::from(NEVER)),
        };
        let last = history.faults().last_event.max(final_reads);
        let index = last.map_or(0, |last| last + 1);
        let earlier = history.operations.iter().filter(|op| u64::from(op.invoked) < index);
        Self {
            index,
            first_fresh_process: earlier.map(|op| op.process + 1).max().unwrap_or(0),
            last_fault: history.faults().last_verified(),
        }
    }

    /// Returns true if `op` was invoked after the horizon.
    pub(crate) fn precedes(&self, op: &Operation) -> bool {
        u64::from(op.invoked) >= self.index
    }

    /// Returns true if the process did nothing before the horizon.
    pub(crate) const fn precedes_process(&self, process: u32) -> bool {
        process >= self.first_fresh_process
    }
}
