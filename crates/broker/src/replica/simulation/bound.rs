//! The failure bound of `replication/README.md`. A run skips each step that would exceed it.

use replication::controller::MIN_ISR;
use replication::metadata::PartitionState;

use super::steps::{Crash, Loss, Setup, Step};

/// The failures since all replicas were last in sync.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailureBound {
    has_elr: bool,
    fsync: bool,
    /// One bit per broker that has crashed, lost data or was unregistered.
    suspects: u8,
    /// One bit per broker that has lost files, and per broker that has lost an arbitrary one.
    damaged: (u8, u8),
    has_lost_data: bool,
    lowest_min_isr: usize,
}

impl FailureBound {
    /// Starts from a healthy partition whose effective `min.insync.replicas` is `min_isr`.
    pub(super) const fn new(setup: &Setup, min_isr: usize) -> Self {
        let Setup { has_elr, fsync, .. } = *setup;
        Self {
            has_elr,
            fsync,
            suspects: 0,
            damaged: (0, 0),
            has_lost_data: false,
            lowest_min_isr: min_isr,
        }
    }

    /// Returns the state after `step`, or `None` if a loss would then be permitted.
    pub(super) fn after(mut self, step: Step) -> Option<Self> {
        let held = self.holds();
        if let Some((id, crash)) = step.crash() {
            self.suspects |= 1 << id;
            self.has_lost_data |= crash != Crash::Kill && !self.fsync;
        }
        match step {
            Step::Remove(id, loss) => {
                // An arbitrary file can be the only evidence of another loss.
                let is_arbitrary = matches!(loss, Loss::File(_) | Loss::HalfOfFile(_));
                let (any, arbitrary) = self.damaged;
                if (if is_arbitrary { any } else { arbitrary }) & (1 << id) != 0 {
                    return None;
                }
                self.damaged = (any | (1 << id), arbitrary | (u8::from(is_arbitrary) << id));
                self.suspects |= 1 << id;
                self.has_lost_data = true;
            }
            Step::Unregister(id) => self.suspects |= 1 << id,
            Step::Reassign(_, count) => self.lowest_min_isr = self.lowest_min_isr.min(count),
            Step::Configure(MIN_ISR, value) => {
                self.lowest_min_isr = self.lowest_min_isr.min(value.parse().unwrap());
            }
            _ => {}
        }
        (self.holds() || !held).then_some(self)
    }

    /// Accounts for a change of the partition. A reassignment that removes members of the ISR or ELR
    /// leaves fewer copies, however high the minimum is.
    pub(super) fn changed(&mut self, before: &PartitionState, after: &PartitionState) {
        if before.isr.iter().chain(&before.elr).any(|id| !after.replicas.contains(id)) {
            self.lowest_min_isr = self.lowest_min_isr.min(after.isr.len() + after.elr.len());
        }
    }

    pub(super) const fn holds(&self) -> bool {
        let tolerates_loss =
            self.has_elr && (self.suspects.count_ones() as usize) < self.lowest_min_isr;
        !self.has_lost_data || tolerates_loss
    }
}
