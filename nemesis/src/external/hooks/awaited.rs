//! The heals whose nodes have not served since.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::RwLock;

use super::journal::Pending;

/// A fault that has been undone, and whose nodes have not served since.
pub(super) struct Undone {
    pub(super) pending: Pending,
    pub(super) started_at: Instant,
}

/// The heals that wait for their nodes.
#[derive(Default)]
pub(super) struct Awaited {
    /// By journal entry.
    faults: Mutex<BTreeMap<u64, Undone>>,
    /// How often the heal of each journal entry was repeated, because its node was down again.
    repeats: Mutex<BTreeMap<u64, u32>>,
    /// Held for one check of all faults.
    pub(super) checking: tokio::sync::Mutex<()>,
    /// Shared by injections, and exclusive for the start of a node.
    pub(super) changing: RwLock<()>,
}

impl Awaited {
    pub(super) fn faults(&self) -> MutexGuard<'_, BTreeMap<u64, Undone>> {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn repeats(&self) -> MutexGuard<'_, BTreeMap<u64, u32>> {
        self.repeats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn repeats_of(&self, number: u64) -> u32 {
        self.repeats().get(&number).copied().unwrap_or(0)
    }

    pub(super) fn add(&self, pending: &Pending) {
        let pending = Pending { in_flight_since: None, ..pending.clone() };
        self.faults().insert(pending.number, Undone { pending, started_at: Instant::now() });
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.faults().contains_key(&number)
    }
}
