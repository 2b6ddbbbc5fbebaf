//! The definition of a lost write.
//!
//! An [`Absence`] is an observation that should have included a committed record and did not.
//! [`fate`] gives each record the first of these states that applies:
//!
//! 1. *Lost*: it has an absence that no permission covered at that time.
//! 2. *Read back*: a read that started after the last fault returned it.
//! 3. *Removed*: its deletion was requested, or it was seen to be gone when retention or compaction
//!    permitted that.
//! 4. *Unverified*: the history proves none of these.
//!
//! Workloads differ only in their [`Evidence`]. `checks/durability/` reports the losses, and counts
//! every fate in the verdict's ledger.
//!
//! | file | purpose |
//! |---|---|
//! | `queue.rs` | the evidence in polls and in the leaders' log bounds |
//! | `../horizon.rs` | the point from which a poll counts as reading a record back |
//! | `../removal/`, `../compaction/` | the records that each permission covers |
//! | `expected_loss.rs` | the losses that a config explains, but does not permit |
//! | `lost_records.rs` | the list of all losses, for diagnoses and reports |
//! | `client_logs.rs` | a weaker rule for imports, which have no permissions or final reads |

pub(crate) mod client_logs;
pub mod expected_loss;
pub(crate) mod lost_records;
pub(crate) mod queue;

use std::sync::Arc;

use crate::model::permissions::Permission;
use crate::model::removal::{Removal, Write};

/// The final state of a committed record. `P` is the proof of a loss.
pub(crate) enum Fate<'a, P> {
    Lost(P),
    ReadBack,
    Removed(&'a Arc<Permission>),
    Unverified,
}

/// An observation that should have included a record.
pub(crate) enum Absence<P> {
    /// The record was missing at this time. It may have been removed on purpose.
    Missing { proof: P, time_ns: u64 },
    /// The log ended before the record, or had another one in its place. No removal does that.
    Truncated(P),
}

/// What a workload observed about the records of one partition.
pub(crate) trait Evidence {
    type Record: Copy;
    type Proof;

    fn removal(&self) -> &Removal;

    fn write(&self, record: Self::Record) -> Write<'_>;

    /// Iterates over the absences of `record`, starting with the one that a report should cite.
    fn absences(&self, record: Self::Record) -> impl Iterator<Item = Absence<Self::Proof>>;

    fn is_read_back(&self, record: Self::Record) -> bool;

    /// Returns the permission under which retention or compaction was seen to have removed `write`.
    fn observed_removal<'a>(&'a self, write: Write<'a>) -> Option<&'a Arc<Permission>>;
}

pub(crate) fn fate<E: Evidence>(evidence: &E, record: E::Record) -> Fate<'_, E::Proof> {
    let removal = evidence.removal();
    let loss = evidence.absences(record).find_map(|absence| match absence {
        Absence::Missing { proof, time_ns } => {
            removal.covering(evidence.write(record), time_ns).is_none().then_some(proof)
        }
        Absence::Truncated(proof) => Some(proof),
    });
    if let Some(proof) = loss {
        return Fate::Lost(proof);
    }
    if evidence.is_read_back(record) {
        return Fate::ReadBack;
    }
    let write = evidence.write(record);
    (removal.topic_deletion.as_ref())
        .or_else(|| removal.request(write.offset?, write.sent_ns))
        .or_else(|| evidence.observed_removal(write))
        .map_or(Fate::Unverified, Fate::Removed)
}
