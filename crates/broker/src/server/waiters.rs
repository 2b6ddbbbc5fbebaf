//! Keeps requests that wait from holding the memory that other requests need.
//!
//! A request can wait for minutes: for a follower, a coordinator, a rebalance, or an earlier request
//! of its connection. That does no harm while memory is free. Once another request has lacked memory
//! for [`PATIENCE`], those that have waited as long may keep only a part of the budget, oldest
//! first. The connections of the others are closed. That ends a request of any API and all behind
//! it, and clients retry them as after a timeout.
//!
//! # Invariants
//!
//! - No connection is closed unless a request lacks memory, nor for a wait below [`PATIENCE`]. A
//!   budget that is merely busy therefore only delays requests.
//! - A request that holds the overdraft keeps nothing, because partial requests need that to finish.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// The time after which a wait counts as stalled.
pub(super) const PATIENCE: Duration = Duration::from_millis(500);
/// Minimum time between two scans, because every request that lacks memory asks for one.
const SCAN_INTERVAL: Duration = Duration::from_millis(50);

/// The requests that hold memory of one budget while they wait.
#[derive(Debug)]
pub(super) struct Waiters {
    /// The bytes that stalled requests may keep.
    limit: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Oldest first.
    by_ticket: BTreeMap<u64, Waiter>,
    next_ticket: u64,
    scanned_at: Option<Instant>,
}

#[derive(Debug)]
struct Waiter {
    bytes: usize,
    since: Instant,
    evict: Arc<Notify>,
}

/// A request's entry in [`Waiters`], removed on drop.
#[derive(Debug)]
pub(super) struct Ticket {
    waiters: Arc<Waiters>,
    number: u64,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.waiters.lock().by_ticket.remove(&self.number);
    }
}

impl Waiters {
    pub(super) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, state: Mutex::default() })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a request that holds `bytes`. `evict` is notified if its connection must close.
    pub(super) fn enter(self: &Arc<Self>, bytes: usize, evict: &Arc<Notify>) -> Ticket {
        let mut state = self.lock();
        let number = state.next_ticket;
        state.next_ticket += 1;
        let waiter = Waiter { bytes, since: Instant::now(), evict: Arc::clone(evict) };
        state.by_ticket.insert(number, waiter);
        Ticket { waiters: Arc::clone(self), number }
    }

    /// Evicts the stalled requests that do not fit in the limit.
    pub(super) fn evict_stalled(&self) {
        let (mut state, now) = (self.lock(), Instant::now());
        if state.scanned_at.is_some_and(|at| now - at < SCAN_INTERVAL) {
            return;
        }
        state.scanned_at = Some(now);
        let mut left = self.limit;
        for waiter in state.by_ticket.values().take_while(|it| now - it.since >= PATIENCE) {
            match left.checked_sub(waiter.bytes) {
                Some(rest) => left = rest,
                None => waiter.evict.notify_one(),
            }
        }
    }
}
