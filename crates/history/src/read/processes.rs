//! Tracks the state of each client process while a history is read.

use rustc_hash::FxHashMap;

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
}

impl Processes {
    /// Returns the dense id for a process number, assigning one if necessary.
    pub(super) fn number(&mut self, number: u64) -> u32 {
        let known = if number < SMALL {
            let position = usize::try_from(number).unwrap_or(usize::MAX);
            if position >= self.small.len() {
                self.small.resize(position + 1, 0);
            }
            self.small[position].checked_sub(1)
        } else {
            self.large.get(&number).copied()
        };
        known.unwrap_or_else(|| self.add(number))
    }

    fn add(&mut self, number: u64) -> u32 {
        // The conversion cannot fail, because there are fewer processes than lines.
        let position = u32::try_from(self.states.len()).unwrap_or(u32::MAX);
        self.states.push(State::default());
        self.numbers.push(number);
        if number < SMALL {
            let slot = usize::try_from(number).unwrap_or(usize::MAX);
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
