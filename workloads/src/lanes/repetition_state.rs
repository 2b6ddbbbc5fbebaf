//! What a lane remembers in order to repeat its traffic.

use std::collections::{BTreeMap, BTreeSet};

use history::lane::{Outcome, Step, Traffic};

#[derive(Default)]
pub(super) struct Repetition {
    /// The kinds of the lane's steps.
    pub(super) kinds: BTreeSet<Traffic>,
    pub(super) has_consumers: bool,
    pub(super) done: BTreeSet<Traffic>,
    /// Counts the kinds that are done and the partitions that were read, each once.
    pub(super) progress: usize,
    /// The offset from which each partition has new records.
    pub(super) unread: BTreeMap<i32, i64>,
    /// The outcome of the last request that failed.
    pub(super) failure: Option<Outcome>,
}

impl Repetition {
    pub(super) fn note(&mut self, step: &Step) {
        self.kinds.extend(Traffic::of_step(step));
        self.has_consumers |= matches!(step, Step::Consumer(_));
    }
}
