//! What a fault did to a replica.
//!
//! A damage takes only records that were sent before it, and only from the offset that the fault has
//! reported. A fault that cannot read the disk, such as a hook, has the bound 0.

use history::fault::Fault;

use super::permission::{Extent, Loss};
use crate::model::replicas::entries::Entry;

/// An occasion on which replicas may have come to lack committed records.
#[derive(Debug)]
pub(super) struct Damage<'a> {
    pub(super) fault: &'a Fault,
    /// `None` for any node.
    pub(super) node: Option<&'a str>,
    /// `None` for all partitions of the node.
    pub(super) partition: Option<&'a str>,
    /// `None` if the replica loses nothing that it had.
    pub(super) loss: Option<Loss>,
    pub(super) from_ns: u64,
    /// The earliest time at which the damaged replica may run.
    pub(super) running_ns: u64,
    /// The time by which all damage is done.
    pub(super) done_ns: u64,
    /// True if the node is known to restart with the damage.
    pub(super) restarts: bool,
}

impl Damage<'_> {
    /// Returns false if the controller knows of the loss, and so must not elect the replica.
    pub(super) fn can_spread(&self) -> bool {
        self.loss != Some(Loss::Removed)
    }

    /// Returns true if all damage was done before the fetch that led to `entry`. A request to add a
    /// replica can outlive its process, but not the registration of the next one (R3).
    pub(super) fn precedes(&self, entry: &Entry) -> bool {
        if self.restarts {
            let injected_ns = self.fault.injected().time_ns;
            entry
                .registered
                .is_some_and(|at| self.from_ns <= at.earliest_ns && injected_ns <= at.latest_ns)
        } else {
            // A forged fetch can itself cause a late entry.
            self.loss.is_some() && self.done_ns <= entry.at.earliest_ns
        }
    }

    /// Returns what the replica of `partition` on `node` may lack.
    pub(super) fn extent(&self, node: &str, partition: &str) -> Extent {
        let is_down = self.running_ns > self.from_ns;
        Extent {
            from: self.fault.lost_from(node, partition).unwrap_or(0),
            sent_by_ns: if is_down { self.running_ns } else { self.done_ns },
            ..Extent::ALL
        }
    }
}
