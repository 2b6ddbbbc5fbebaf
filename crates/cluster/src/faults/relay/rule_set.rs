//! The active rules, and their counters.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use tokio::sync::watch;
use tokio::time::timeout;

use super::rule::{ClientAction, Envelope, ProxyRule};
use crate::shared::deadline::Deadline;

/// Time for a broker to respond to released requests. It is short because the broker may be paused.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The rules that the proxies of a cluster apply, by fault ID.
#[derive(Debug, Default)]
pub struct ClientRules(Mutex<BTreeMap<u64, Entry>>);

#[derive(Debug)]
struct Entry {
    rule: ProxyRule,
    matches: u64,
    repeated: u64,
    /// Has one receiver for each intercepted message that is not yet delivered. A released entry
    /// only keeps its counters.
    released: watch::Sender<bool>,
}

impl Entry {
    fn is_active(&self) -> bool {
        !*self.released.borrow()
    }

    fn counters(&self) -> Stopped {
        Stopped { stopped: self.rule.intercepted_of(self.matches), repeated: self.repeated }
    }
}

/// Counts of the messages that a rule has intercepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Stopped {
    /// All intercepted messages.
    pub stopped: u64,
    /// Identical retries of an `AlterPartition` request whose rejection the sender had read.
    pub repeated: u64,
}

/// The counters of a removed rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Released {
    pub intercepted: u64,
    /// Released requests to which the broker has not responded yet.
    pub pending: usize,
}

/// One intercepted message. Drop it when the message is delivered or discarded.
#[derive(Debug)]
pub(super) struct Interception {
    pub(super) rule: u64,
    pub(super) action: ClientAction,
    released: watch::Receiver<bool>,
}

impl Interception {
    /// Waits until the message may be forwarded.
    pub(super) async fn wait(&mut self) {
        let released = async { drop(self.released.wait_for(|released| *released).await) };
        match self.action {
            ClientAction::Delay(time) => timeout(time, released).await.unwrap_or(()),
            _ => released.await,
        }
    }
}

impl ClientRules {
    pub fn insert(&self, id: u64, rule: ProxyRule) {
        let released = watch::Sender::new(false);
        self.entries().insert(id, Entry { rule, matches: 0, repeated: 0, released });
    }

    /// Returns the number of messages that an active rule has intercepted.
    #[cfg(test)]
    pub(crate) fn intercepted(&self, id: u64) -> Option<u64> {
        let entries = self.entries();
        entries.get(&id).filter(|entry| entry.is_active()).map(|entry| entry.counters().stopped)
    }

    /// Returns true if any active rule has intercepted a message.
    pub fn has_intercepted(&self) -> bool {
        self.entries().values().any(|entry| entry.is_active() && entry.counters().stopped > 0)
    }

    /// Returns the counters of a rule, even after its release.
    pub(crate) fn counters(&self, id: u64) -> Stopped {
        self.entries().get(&id).map_or_default(Entry::counters)
    }

    /// Deactivates a rule, which releases its held messages.
    pub(crate) fn deactivate(&self, id: u64) -> Option<watch::Sender<bool>> {
        let entries = self.entries();
        let released = &entries.get(&id)?.released;
        released.send_replace(true);
        Some(released.clone())
    }

    /// Removes a rule and waits for its held messages to be delivered.
    pub async fn release(&self, id: u64) -> Released {
        let Some(released) = self.deactivate(id) else { return Released::default() };
        let deadline = Deadline::for_attempt(DELIVERY_TIMEOUT);
        tokio::select! {
            () = released.closed() => {}
            _ = deadline.expired() => {}
        }
        Released { intercepted: self.counters(id).stopped, pending: released.receiver_count() }
    }

    /// Offers a message to the active rules from ID `first` on, until one intercepts it.
    pub(super) fn intercept(&self, message: Envelope, first: u64) -> Option<Interception> {
        self.entries().range_mut(first..).find_map(|(id, entry)| {
            if !entry.rule.matches(message) || !entry.is_active() {
                return None;
            }
            let (before, action) = (entry.counters(), entry.rule.action);
            entry.matches += 1;
            (entry.counters() != before && action != ClientAction::Observe).then(|| Interception {
                rule: *id,
                action,
                released: entry.released.subscribe(),
            })
        })
    }

    pub(super) fn count_repeat(&self, id: u64) {
        self.entries().entry(id).and_modify(|entry| entry.repeated += 1);
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
