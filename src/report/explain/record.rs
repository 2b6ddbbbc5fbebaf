//! The record and root cause types, and offset lookups in replica probes.

use history::Probe;
use serde::Serialize;

/// A record of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Record {
    /// The partition.
    pub(crate) key: String,
    pub(crate) offset: i64,
    /// The record's value, if known.
    pub(crate) value: Option<i64>,
}

/// A root cause and its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Cause {
    pub(crate) sentence: String,
    /// Supporting history line numbers, starting at 1.
    pub(crate) lines: Vec<u64>,
}

/// Returns true if the probed replica's log contains `offset`.
pub(super) fn has(look: &Probe, offset: i64) -> bool {
    (look.state.log_start..look.state.log_end).contains(&offset)
}

/// Looks up the leader epoch of `offset` in the probed replica's epoch cache.
pub(super) fn epoch_at(look: &Probe, offset: i64) -> Option<i32> {
    let begun = look.epochs.iter().take_while(|(_, start)| *start <= offset);
    begun.last().map(|(epoch, _)| *epoch).filter(|_| has(look, offset))
}
