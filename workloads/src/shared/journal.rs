//! Records the invocations and completions of client operations in the history.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use history::{Draft, Function, Key, Kind, MicroOp, Process, Record, Value};
use history::{ObserverEvent, ProducerValue};

use crate::shared::live::LiveStats;
use crate::shared::plan::SendOrdering;

/// Records the operations of all clients of a run, and allocates unique history process IDs.
pub(crate) struct Journal {
    recorder: Arc<dyn Record>,
    live: Arc<LiveStats>,
    next_process: AtomicU64,
    next_producer: AtomicU64,
    next_commit: AtomicU64,
}

impl Journal {
    pub(crate) fn new(recorder: Arc<dyn Record>, live: Arc<LiveStats>) -> Self {
        let [next_process, next_producer, next_commit] = [0; 3].map(AtomicU64::new);
        Self { recorder, live, next_process, next_producer, next_commit }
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

    /// Allocates the number of a producer instance.
    pub(crate) fn new_producer(&self, ordering: SendOrdering) -> ProducerInstance {
        ProducerInstance { number: self.next_producer.fetch_add(1, Ordering::Relaxed), ordering }
    }

    /// Allocates a history process ID, and records that `producer` performs all its sends.
    pub(crate) fn new_process_of(&self, producer: ProducerInstance) -> u64 {
        let SendOrdering { idempotent, max_in_flight, retries } = producer.ordering;
        let (process, producer) = (self.new_process(), producer.number);
        self.observe(ObserverEvent::Producer(ProducerValue {
            process,
            producer,
            idempotent,
            max_in_flight,
            retries,
        }));
        process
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
    pub(crate) fn observe(&self, event: ObserverEvent) {
        self.recorder.record(event.into());
    }

    /// Records an observer event for a user-defined checker.
    pub(crate) fn observe_custom(&self, name: &str, value: serde_json::Value) {
        self.recorder.record(Draft::note(Process::Observer, &format!("custom.{name}"), value));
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

/// One instance of a producer client. Its sends to a partition must be invoked in the order in
/// which its library receives them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProducerInstance {
    pub(crate) number: u64,
    ordering: SendOrdering,
}

/// The history processes of one producer instance. A process has at most one send in flight, so
/// concurrent sends need one each.
pub(crate) struct ProcessPool {
    journal: Arc<Journal>,
    pub(crate) producer: ProducerInstance,
    free: Mutex<BTreeSet<u64>>,
}

impl ProcessPool {
    pub(crate) fn new(journal: Arc<Journal>, ordering: SendOrdering) -> Self {
        Self { producer: journal.new_producer(ordering), journal, free: Mutex::default() }
    }

    /// Takes the lowest free process ID from the pool, or allocates a new one.
    pub(crate) fn take(&self) -> u64 {
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        free.pop_first().unwrap_or_else(|| self.journal.new_process_of(self.producer))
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

    const ORDERING: SendOrdering =
        SendOrdering { idempotent: false, max_in_flight: 5, retries: true };

    #[test]
    fn producer_of_each_process_is_recorded_once() {
        let events = Arc::new(Events::default());
        let journal = Arc::new(Journal::new(events.clone(), Arc::new(LiveStats::new(&[]))));
        let [first, second] = [(); 2].map(|()| ProcessPool::new(Arc::clone(&journal), ORDERING));
        first.give_back(first.take());
        assert_eq!([second.take(), first.take(), first.take()], [1, 0, 2]);
        let expected = [(0, 0), (1, 1), (2, 0)].map(|(process, producer)| {
            let SendOrdering { idempotent, max_in_flight, retries } = ORDERING;
            let value = ProducerValue { process, producer, idempotent, max_in_flight, retries };
            Draft::from(ObserverEvent::Producer(value))
        });
        assert_eq!(*events.0.lock().unwrap(), expected);
    }

    #[test]
    fn pool_reuses_lowest_free_process_and_never_a_retired_one() {
        let live = Arc::new(LiveStats::new(&[]));
        let pool = ProcessPool::new(Arc::new(Journal::new(Arc::new(Deaf), live)), ORDERING);
        let (first, second, third) = (pool.take(), pool.take(), pool.take());
        pool.give_back(third);
        pool.give_back(first);
        assert_eq!(pool.take(), first);
        assert_eq!(pool.take(), third);
        assert!(pool.take() > third, "{second} is retired");
    }
}
