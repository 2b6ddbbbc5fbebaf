//! A value with one sequential writer, whose writes may be indeterminate.
//!
//! The register holds every value that a read may return. An acknowledged write replaces them. A
//! write that may still be in flight can take effect at any later time, even after a newer one, so its
//! value stays possible. One that has failed with a response can only precede the next acknowledged
//! write. A read eliminates the values that it did not return, which is why state that was
//! observed before a restart must be the same after it.

use history::lane::{Outcome, Request, Write};

/// Errors that a broker returns before it changes any state.
const REJECTIONS: &[&str] = &[
    "CONCURRENT_TRANSACTIONS",
    "COORDINATOR_LOAD_IN_PROGRESS",
    "CORRUPT_MESSAGE",
    "FENCED_INSTANCE_ID",
    "GROUP_ID_NOT_FOUND",
    "GROUP_SUBSCRIBED_TO_TOPIC",
    "ILLEGAL_GENERATION",
    "INVALID_CONFIG",
    "INVALID_PRODUCER_EPOCH",
    "INVALID_PRODUCER_ID_MAPPING",
    "INVALID_RECORD",
    "INVALID_REPLICATION_FACTOR",
    "INVALID_REPLICA_ASSIGNMENT",
    "INVALID_TIMESTAMP",
    "INVALID_TXN_STATE",
    "MESSAGE_TOO_LARGE",
    "NON_EMPTY_GROUP",
    "NOT_ENOUGH_REPLICAS",
    "NO_REASSIGNMENT_IN_PROGRESS",
    "OFFSET_METADATA_TOO_LARGE",
    "OFFSET_OUT_OF_RANGE",
    "OUT_OF_ORDER_SEQUENCE_NUMBER",
    "POLICY_VIOLATION",
    "PRODUCER_FENCED",
    "RECORD_LIST_TOO_LARGE",
    "STALE_MEMBER_EPOCH",
    "TRANSACTION_ABORTABLE",
    "UNACCEPTABLE_CREDENTIAL",
    "UNKNOWN_MEMBER_ID",
    "UNSUPPORTED_VERSION",
];

/// What a response proves about its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Certainty {
    Applied,
    Rejected,
    /// The broker may have appended it before its response, to be committed later.
    Unconfirmed,
    /// It may still be on its way, to the broker or from there to the controller.
    Unknown,
}

impl Certainty {
    pub(crate) fn of(write: &Write) -> Self {
        // A leader can also lose its partition while it waits for its followers.
        let checks_topic_first = matches!(write.request, Request::Admin(_) | Request::Group(_));
        match &write.outcome {
            Outcome::Ok(_) => Self::Applied,
            it if it.is_error(REJECTIONS) => Self::Rejected,
            it if checks_topic_first && it.is_error(&["UNKNOWN_TOPIC_OR_PARTITION"]) => {
                Self::Rejected
            }
            Outcome::Error(_) if !matches!(write.request, Request::Admin(_)) => Self::Unconfirmed,
            _ => Self::Unknown,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Register<T> {
    current: Vec<T>,
    /// The values and indices of the writes that may be in flight.
    pending: Vec<(T, u64)>,
    /// The values and indices of the unconfirmed writes since the last acknowledged one.
    unconfirmed: Vec<(T, u64)>,
    /// Every value since the last reset, because a lagging broker may still act on an old one.
    /// Each has the index of the event from which none does.
    past: Vec<(T, Option<u64>)>,
    /// The values read in `sweep`. Reads of one sweep are concurrent.
    seen: Vec<T>,
    sweep: u64,
    /// The index of the last acknowledged write.
    pub(crate) written: Option<u64>,
}

impl<T: Default> Default for Register<T> {
    fn default() -> Self {
        let (current, past) = (vec![T::default()], vec![(T::default(), None)]);
        let (pending, unconfirmed, seen) = (Vec::new(), Vec::new(), Vec::new());
        Self { current, pending, unconfirmed, past, seen, sweep: 0, written: None }
    }
}

fn include<T: Clone + PartialEq>(values: &mut Vec<T>, value: &T) {
    if !values.contains(value) {
        values.push(value.clone());
    }
}

impl<T: Clone + PartialEq> Register<T> {
    pub(crate) fn write(&mut self, value: &T, certainty: Certainty, index: u64) {
        match certainty {
            Certainty::Rejected => {}
            Certainty::Unknown => include(&mut self.pending, &(value.clone(), index)),
            Certainty::Unconfirmed => {
                self.remember(value);
                self.unconfirmed.push((value.clone(), index));
            }
            Certainty::Applied => {
                // A transactional commit is applied after the writes that followed its request.
                self.unconfirmed.retain(|(_, written)| *written > index);
                (self.current, self.seen, self.written) = (Vec::new(), Vec::new(), Some(index));
                self.allow(value);
            }
        }
    }

    /// Adds a value that the register may have now, but cannot take later.
    pub(crate) fn allow(&mut self, value: &T) {
        self.end_sweep();
        include(&mut self.current, value);
        self.remember(value);
    }

    /// Notes that the write at `index` is no longer in flight. It may have taken effect just now.
    pub(crate) fn settle(&mut self, index: u64) {
        let settled: Vec<_> =
            self.pending.extract_if(.., |(_, written)| *written == index).collect();
        for (value, _) in &settled {
            self.allow(value);
        }
    }

    /// Starts again with one of `values`. Indeterminate writes can still arrive.
    pub(crate) fn reset(&mut self, values: impl Iterator<Item = T>, index: u64) {
        self.current = values.collect();
        self.past = self.current.iter().map(|it| (it.clone(), None)).collect();
        (self.seen, self.written) = (Vec::new(), Some(index));
    }

    fn remember(&mut self, value: &T) {
        match self.past.iter_mut().find(|(old, _)| old == value) {
            Some((_, ended)) => *ended = None,
            None => self.past.push((value.clone(), None)),
        }
    }

    /// Notes that no broker acts on a former value any more. Returns true if there was one.
    pub(crate) fn end_former_values(&mut self, index: u64) -> bool {
        let possible: Vec<T> = self.possible().cloned().collect();
        let mut has_ended = false;
        for (_, ended) in self.past.iter_mut().filter(|(value, _)| !possible.contains(value)) {
            has_ended |= *ended.get_or_insert(index) == index;
        }
        has_ended
    }

    /// Checks a read that started after all reads of lower sweeps had ended.
    pub(crate) fn read(&mut self, value: &T, sweep: u64) -> Result<(), Vec<T>> {
        if std::mem::replace(&mut self.sweep, sweep) != sweep {
            self.end_sweep();
        }
        if !self.possible().any(|it| it == value) {
            return Err(self.possible().cloned().collect());
        }
        include(&mut self.seen, value);
        Ok(())
    }

    fn end_sweep(&mut self) {
        if !self.seen.is_empty() {
            self.current = std::mem::take(&mut self.seen);
        }
    }

    pub(crate) fn possible(&self) -> impl Iterator<Item = &T> {
        self.current.iter().chain(self.pending.iter().chain(&self.unconfirmed).map(|(it, _)| it))
    }

    pub(crate) fn ever(&self) -> impl Iterator<Item = &T> {
        self.after(0)
    }

    /// Iterates over the values on which a broker may have acted after the event at `index`.
    pub(crate) fn after(&self, index: u64) -> impl Iterator<Item = &T> {
        let past = self.past.iter().filter(move |(_, ended)| ended.is_none_or(|it| it > index));
        past.map(|(value, _)| value).chain(self.pending.iter().map(|(value, _)| value))
    }

    pub(crate) const fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }
}

/// Formats the values that a read could have returned.
pub(crate) fn alternatives<T>(values: &[Option<T>], format: impl Fn(&T) -> String) -> String {
    let values = values.iter().map(|value| value.as_ref().map_or("none".to_owned(), &format));
    let mut distinct = Vec::new();
    values.for_each(|value| include(&mut distinct, &value));
    distinct.join(" or ")
}
