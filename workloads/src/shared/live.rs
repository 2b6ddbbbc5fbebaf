//! Live client counters for progress reporting.

use std::collections::HashMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

use history::{Draft, Function, Key, Kind, MicroOp, Value};

/// Invocation and outcome counts for one operation type.
#[derive(Debug, Default)]
pub struct Counts {
    pub invoked: AtomicU64,
    pub ok: AtomicU64,
    pub fail: AtomicU64,
    pub info: AtomicU64,
}

impl Counts {
    fn of(&self, kind: Kind) -> &AtomicU64 {
        match kind {
            Kind::Invoke => &self.invoked,
            Kind::Ok => &self.ok,
            Kind::Fail => &self.fail,
            Kind::Info => &self.info,
        }
    }
}

/// Produce and consume progress of one partition.
#[derive(Debug)]
pub struct KeyProgress {
    pub key: Key,
    /// One past the greatest acknowledged offset.
    pub acked_end: AtomicI64,
    /// One past the greatest offset read.
    pub read_end: AtomicI64,
}

/// Counters that the clients keep up to date; read them at any time.
#[derive(Debug)]
pub struct LiveStats {
    pub send: Counts,
    pub poll: Counts,
    pub assign: Counts,
    pub subscribe: Counts,
    pub crash: Counts,
    /// Records that polls returned.
    pub records: AtomicU64,
    /// Successful polls that returned no record, as they also do while no broker runs.
    pub empty_polls: AtomicU64,
    /// Sends in flight.
    pub outstanding: AtomicU64,
    /// Sends started more than 10 ms after their scheduled time.
    pub late_sends: AtomicU64,
    /// Sends that had to wait because too many were outstanding.
    pub delayed_sends: AtomicU64,
    /// Polls skipped because the consumer was over 1 s late or was backing off after losing its
    /// position.
    pub skipped_polls: AtomicU64,
    /// Offset commits that were not acknowledged.
    pub failed_commits: AtomicU64,
    keys: Vec<KeyProgress>,
    by_key: HashMap<Key, usize>,
}

impl LiveStats {
    /// Creates zeroed counters for the partitions in `keys`.
    pub(crate) fn new(keys: &[Key]) -> Self {
        Self {
            send: Counts::default(),
            poll: Counts::default(),
            assign: Counts::default(),
            subscribe: Counts::default(),
            crash: Counts::default(),
            records: AtomicU64::new(0),
            empty_polls: AtomicU64::new(0),
            outstanding: AtomicU64::new(0),
            late_sends: AtomicU64::new(0),
            delayed_sends: AtomicU64::new(0),
            skipped_polls: AtomicU64::new(0),
            failed_commits: AtomicU64::new(0),
            keys: keys
                .iter()
                .map(|key| KeyProgress {
                    key: key.clone(),
                    acked_end: AtomicI64::new(0),
                    read_end: AtomicI64::new(0),
                })
                .collect(),
            by_key: keys.iter().enumerate().map(|(index, key)| (key.clone(), index)).collect(),
        }
    }

    /// Returns the progress of each partition.
    pub fn keys(&self) -> &[KeyProgress] {
        &self.keys
    }

    fn counts(&self, function: &Function) -> Option<&Counts> {
        match function {
            Function::Send => Some(&self.send),
            Function::Poll => Some(&self.poll),
            Function::Assign => Some(&self.assign),
            Function::Subscribe => Some(&self.subscribe),
            Function::Crash => Some(&self.crash),
            Function::Txn | Function::Other(_) => None,
        }
    }

    fn progress(&self, key: &Key) -> Option<&KeyProgress> {
        self.by_key.get(key).and_then(|index| self.keys.get(*index))
    }

    /// Counts an event that is about to be recorded.
    pub(crate) fn count(&self, event: &Draft) {
        let Some(counts) = self.counts(&event.function) else {
            return;
        };
        counts.of(event.kind).fetch_add(1, Relaxed);
        if event.function == Function::Send {
            if event.kind == Kind::Invoke {
                self.outstanding.fetch_add(1, Relaxed);
            } else {
                self.outstanding.fetch_sub(1, Relaxed);
            }
        }
        let Value::Ops(ops) = &event.value else {
            return;
        };
        for op in ops {
            self.advance(op);
        }
    }

    fn advance(&self, op: &MicroOp) {
        match op {
            MicroOp::Sent { key, offset: Some(offset), .. } => {
                if let Some(progress) = self.progress(key) {
                    progress.acked_end.fetch_max(offset + 1, Relaxed);
                }
            }
            MicroOp::Polled(records) => {
                let is_empty = records.iter().all(|(_, pairs)| pairs.is_empty());
                self.empty_polls.fetch_add(is_empty.into(), Relaxed);
                for (key, pairs) in records {
                    self.records.fetch_add(pairs.len() as u64, Relaxed);
                    if let (Some(progress), Some((offset, _))) = (self.progress(key), pairs.last())
                    {
                        progress.read_end.fetch_max(offset + 1, Relaxed);
                    }
                }
            }
            _ => {}
        }
    }
}
