//! The active rules for client connections, and their counters.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use tokio::sync::watch;
use tokio::time::timeout;

use super::rule::{ClientAction, ClientRule};
use crate::deadline::Deadline;
use crate::node::NodeName;
use crate::relay::rule::Side;

/// Time for a broker to respond to released requests. It is short because the broker may be paused.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The rules that the proxies of a cluster apply to client connections, by fault ID.
#[derive(Debug, Default)]
pub struct ClientRules(Mutex<BTreeMap<u64, Entry>>);

#[derive(Debug)]
struct Entry {
    rule: ClientRule,
    matches: u64,
    /// Has one receiver for each intercepted message that is not yet delivered.
    released: watch::Sender<bool>,
}

/// The counters of a removed rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Released {
    pub intercepted: u64,
    /// Released requests to which the broker has not responded yet.
    pub pending: usize,
}

/// One intercepted message. Drop it when the message is delivered or discarded.
#[derive(Debug)]
pub(super) struct Interception {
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
    pub fn add(&self, id: u64, rule: ClientRule) {
        self.entries().insert(id, Entry { rule, matches: 0, released: watch::Sender::new(false) });
    }

    /// Returns the number of messages that an active rule has intercepted.
    pub fn intercepted(&self, id: u64) -> Option<u64> {
        self.entries().get(&id).map(|entry| entry.rule.intercepted_of(entry.matches))
    }

    /// Removes a rule and waits for its held messages to be delivered.
    pub async fn release(&self, id: u64) -> Released {
        let entry = self.entries().remove(&id);
        let Some(Entry { rule, matches, released }) = entry else { return Released::default() };
        released.send_replace(true);
        let deadline = Deadline::for_attempt(DELIVERY_TIMEOUT);
        tokio::select! {
            () = released.closed() => {}
            _ = deadline.expired() => {}
        }
        Released { intercepted: rule.intercepted_of(matches), pending: released.receiver_count() }
    }

    /// Offers a message to the rules, oldest first, until one intercepts it.
    pub(super) fn intercept(&self, broker: NodeName, side: Side, api: i16) -> Option<Interception> {
        self.entries().values_mut().find_map(|Entry { rule, matches, released }| {
            if rule.side != side || !rule.api.matches(api) || !rule.brokers.contains(&broker) {
                return None;
            }
            *matches += 1;
            (rule.intercepted_of(*matches) > rule.intercepted_of(*matches - 1))
                .then(|| Interception { action: rule.action, released: released.subscribe() })
        })
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
