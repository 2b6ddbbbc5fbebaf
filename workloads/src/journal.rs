//! Records the invocations and completions of client operations in the history.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use history::{Draft, Function, Key, Kind, MicroOp, Process, Record, Value};

use crate::live::LiveStats;

/// Records the operations of all clients of a run, and allocates unique history process IDs.
pub(crate) struct Journal {
    recorder: Arc<dyn Record>,
    live: Arc<LiveStats>,
    next_process: AtomicU64,
    next_commit: AtomicU64,
}

impl Journal {
    pub(crate) fn new(recorder: Arc<dyn Record>, live: Arc<LiveStats>) -> Self {
        Self { recorder, live, next_process: AtomicU64::new(0), next_commit: AtomicU64::new(0) }
    }

    pub(crate) fn live(&self) -> &LiveStats {
        &self.live
    }

    /// Nanoseconds since the run began.
    pub(crate) fn now_ns(&self) -> u64 {
        self.recorder.now_ns()
    }

    /// Allocates a history process ID.
    pub(crate) fn new_process(&self) -> u64 {
        self.next_process.fetch_add(1, Ordering::Relaxed)
    }

    /// Allocates a commit ID.
    pub(crate) fn fresh_commit(&self) -> u64 {
        self.next_commit.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns true if any offset commit has been attempted.
    pub(crate) fn has_commits(&self) -> bool {
        self.next_commit.load(Ordering::Relaxed) > 0
    }

    /// Records an observer event, which is not part of a client operation.
    pub(crate) fn observe(&self, function: &str, value: serde_json::Value) {
        self.recorder.record(Draft::note(Process::Observer, function, value));
    }

    pub(crate) fn record(&self, event: Draft) {
        self.live.count(&event);
        self.recorder.record(event);
    }

    /// Records the invocation of an operation.
    pub(crate) fn invoke(
        &self,
        process: u64,
        function: Function,
        value: Value,
        scheduled_ns: Option<u64>,
    ) {
        let mut event = Draft::new(Process::Client(process), Kind::Invoke, function, value);
        event.scheduled_ns = scheduled_ns;
        self.record(event);
    }
}

/// Converts to whole milliseconds, saturating on overflow.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Builds the event value for a send's `invoke`, `fail` or `info` event.
pub(crate) fn send_value(key: &Key, value: i64) -> Value {
    Value::Ops(vec![MicroOp::Send { key: key.clone(), value }])
}

/// The history processes of one producer client. A process has at most one send in flight, so
/// concurrent sends need one each.
pub(crate) struct ProcessPool {
    journal: Arc<Journal>,
    free: Mutex<BTreeSet<u64>>,
}

impl ProcessPool {
    pub(crate) fn new(journal: Arc<Journal>) -> Self {
        Self { journal, free: Mutex::default() }
    }

    /// Takes the lowest free process ID from the pool, or allocates a new one.
    pub(crate) fn take(&self) -> u64 {
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        free.pop_first().unwrap_or_else(|| self.journal.new_process())
    }

    /// Returns `process` to the pool after an `ok` or `fail` send. A process is never reused after
    /// `info`.
    pub(crate) fn give_back(&self, process: u64) {
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        free.insert(process);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    #[derive(Default)]
    pub(crate) struct Events(pub(crate) Mutex<Vec<Draft>>);

    impl Record for Events {
        fn record(&self, event: Draft) -> u64 {
            self.0.lock().unwrap().push(event);
            0
        }

        fn now_ns(&self) -> u64 {
            0
        }
    }

    pub(crate) struct Deaf;

    impl Record for Deaf {
        fn record(&self, _: Draft) -> u64 {
            0
        }

        fn now_ns(&self) -> u64 {
            0
        }
    }

    #[test]
    fn pool_reuses_lowest_free_process_and_never_a_retired_one() {
        let live = Arc::new(LiveStats::new(&[]));
        let pool = ProcessPool::new(Arc::new(Journal::new(Arc::new(Deaf), live)));
        let (first, second, third) = (pool.take(), pool.take(), pool.take());
        pool.give_back(third);
        pool.give_back(first);
        assert_eq!(pool.take(), first);
        assert_eq!(pool.take(), third);
        assert!(pool.take() > third, "{second} is retired");
    }
}
