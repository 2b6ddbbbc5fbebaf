//! Tracks the state of each client process while a history is read.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::clients::commits::At;
use crate::clients::transactions::TxnOffsetsValue;
use crate::model::operations::TxnEnd;
use crate::names::NameId;

/// Process numbers below this index a vector. Larger ones use a hash map.
const SMALL: u64 = 1 << 20;

/// One read or write as it was invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InvokedOp {
    Send { key: NameId, value: i64 },
    Poll,
}

/// An invocation.
#[derive(Debug, Default)]
pub(super) struct Invocation {
    pub(super) index: u32,
    pub(super) function: NameId,
    pub(super) time_ns: u64,
    /// Scheduled start time, or the invocation time if unscheduled.
    pub(super) wanted_ns: u64,
    pub(super) ops: Vec<InvokedOp>,
    /// The request to end this transaction. Its `op` is assigned on completion.
    pub(super) txn_end: Option<TxnEnd>,
    pub(super) txn_offsets: Vec<At<TxnOffsetsValue>>,
}

/// The lifecycle state of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// The process may invoke an operation.
    #[default]
    Idle,
    /// The operation in `State::invocation` is in flight.
    Open,
    /// The last operation completed as `info`, so the process must not be reused.
    Retired,
}

/// The state of one process.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) phase: Phase,
    /// The last invocation.
    pub(super) invocation: Invocation,
    /// Index of the last completion.
    pub(super) ended: u32,
    pub(super) reads_uncommitted: bool,
}

/// All processes, with dense ids in order of first appearance.
#[derive(Default)]
pub(super) struct Processes {
    states: Vec<State>,
    /// The file's process number for each id.
    numbers: Vec<u64>,
    /// Maps a process number to its id plus one, or to 0 if unseen.
    small: Vec<u32>,
    large: FxHashMap<u64, u32>,
    /// The numbers of the `read_uncommitted` processes.
    uncommitted_readers: FxHashSet<u64>,
}

impl Processes {
    /// Returns the dense id for a process number, assigning one if necessary.
    pub(super) fn number(&mut self, number: u64) -> u32 {
        self.find(number).unwrap_or_else(|| self.add(number))
    }

    fn find(&self, number: u64) -> Option<u32> {
        if number < SMALL {
            self.small.get(usize::try_from(number).ok()?)?.checked_sub(1)
        } else {
            self.large.get(&number).copied()
        }
    }

    /// Marks a process as `read_uncommitted`. Assigns no id, because ids must follow the order of
    /// first operations.
    pub(super) fn set_reads_uncommitted(&mut self, number: u64) {
        self.uncommitted_readers.insert(number);
        if let Some(process) = self.find(number) {
            self.state(process).reads_uncommitted = true;
        }
    }

    /// Returns the operation that a process has in flight.
    pub(super) fn in_flight(&mut self, number: u64) -> Option<&mut Invocation> {
        let state = self.state(self.find(number)?);
        (state.phase == Phase::Open).then_some(&mut state.invocation)
    }

    fn add(&mut self, number: u64) -> u32 {
        // The conversion cannot fail, because there are fewer processes than lines.
        let position = u32::try_from(self.states.len()).unwrap_or(u32::MAX);
        let reads_uncommitted = self.uncommitted_readers.contains(&number);
        self.states.push(State { reads_uncommitted, ..State::default() });
        self.numbers.push(number);
        if number < SMALL {
            let slot = usize::try_from(number).unwrap_or(usize::MAX);
            if slot >= self.small.len() {
                self.small.resize(slot + 1, 0);
            }
            self.small[slot] = position + 1;
        } else {
            self.large.insert(number, position);
        }
        position
    }

    pub(super) fn state(&mut self, process: u32) -> &mut State {
        &mut self.states[process as usize]
    }

    /// Takes the invocations that never completed, in invocation order.
    pub(super) fn take_open(&mut self) -> Vec<(u32, Invocation)> {
        let mut open: Vec<(u32, Invocation)> = (0..)
            .zip(&mut self.states)
            .filter(|(_, state)| state.phase == Phase::Open)
            .map(|(process, state)| (process, std::mem::take(&mut state.invocation)))
            .collect();
        open.sort_by_key(|(_, invocation)| invocation.index);
        open
    }

    pub(super) fn into_numbers(self) -> Vec<u64> {
        self.numbers
    }
}
