//! What follows the faults: recovery, the final reads, and the disks.

pub(super) mod disks;
pub(super) mod hidden_losses;
pub mod read_back;
pub(super) mod recovery;
