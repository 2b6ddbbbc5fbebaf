//! Proxies (relays) that hold, drop or reject messages between nodes by API. They target a specific
//! message that packet-level faults would hit only by chance.
//!
//! In each node's network namespace, a NAT rule redirects connections for the inter-broker and
//! controller listeners to a proxy in the driver. The proxy forwards whole messages in order, so a
//! held message blocks its connection, as a lost packet would. A node's connections to itself
//! bypass the proxy, and traffic that does not come from a node is forwarded unchanged.
//! `clients/` does the same for the client listeners.

mod clients;
mod isr_changes;
mod listener;
mod reject;
mod rule;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use history::IsrChangeValue;
use kafka_protocol::messages::ApiKey;
use serde::Serialize;
use tokio::io::{AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tracing::debug;
use wire::frame;

use crate::backend::{Backend, BackendError};
use crate::node::{BROKER_PORT, CONTROLLER_PORT, NodeName, NodeSpec};
use isr_changes::{IsrChanges, TrackedRequest};
use listener::{Accepted, MAX_FRAME_BYTES, ProxyListener, write_frame};
use rule::{Envelope, matching_rule};

pub(crate) use clients::ClientProxies;
pub use clients::{ClientAction, ClientApi, ClientRule, ClientRules, ErrorCode, Released};
pub use rule::{Message, Refusal, RelayAction, Rule, Side};

/// The proxies of all nodes in a cluster.
pub(crate) struct Relays {
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

struct Shared {
    names: BTreeMap<Ipv4Addr, NodeName>,
    rules: watch::Sender<BTreeMap<u64, Rule>>,
    /// Counters by rule id.
    counters: Mutex<BTreeMap<u64, RuleCounters>>,
    isr_changes: IsrChanges,
}

/// Counts of the messages that matched a rule.
#[derive(Debug, Default)]
struct RuleCounters {
    limit: Option<u64>,
    spared: u64,
    stopped: u64,
    repeated: u64,
}

/// The requests rejected on one connection, by rule id and content.
///
/// A sender has one request in flight at a time, so a retry on the same connection proves that it
/// read the rejection. A retry on another connection may be due to a lost response.
#[derive(Debug, Default)]
struct RejectedRequests(HashSet<(u64, Bytes)>);

impl RejectedRequests {
    /// Records a rejected request. Returns true if it was rejected before.
    fn record(&mut self, rule: u64, request: &Bytes) -> bool {
        !self.0.insert((rule, without_correlation_id(request)))
    }
}

/// Counts of the messages that a rule has intercepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Stopped {
    /// All intercepted messages.
    pub stopped: u64,
    /// Identical retries of a request whose rejection the sender had read.
    pub repeated: u64,
}

impl Shared {
    fn counters(&self) -> MutexGuard<'_, BTreeMap<u64, RuleCounters>> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a newly matched message and returns the rule's action, or `None` if it is among the
    /// initial matches to skip.
    fn count_match(&self, id: u64, rule: &Rule) -> Option<RelayAction> {
        let mut all = self.counters();
        let counters = all.entry(id).or_default();
        if counters.spared < rule.spared {
            counters.spared += 1;
            return None;
        }
        if counters.limit.is_some_and(|limit| counters.stopped >= limit) {
            return None;
        }
        counters.stopped += 1;
        Some(rule.action)
    }

    /// Waits until no rule holds the message. Returns the id and action of the rule that then
    /// applies, or `None` to forward it.
    async fn await_action(&self, envelope: Envelope) -> Option<(u64, RelayAction)> {
        let mut rules = self.rules.subscribe();
        let mut holder = None;
        loop {
            {
                let rules = rules.borrow_and_update();
                let (id, rule) = matching_rule(&rules, envelope)?;
                if holder.replace(id) != Some(id) {
                    let action = self.count_match(id, rule)?;
                    debug!(?envelope, %rule, "intercepted a message");
                    if action != RelayAction::Hold {
                        return Some((id, action));
                    }
                }
            }
            rules.changed().await.ok()?;
        }
    }
}

impl Relays {
    /// Installs proxies for every node. Call it before the first start, because established
    /// connections are not redirected.
    ///
    /// # Errors
    /// Returns [`BackendError::Unsupported`] if the backend cannot proxy traffic.
    pub(crate) async fn install(
        backend: &Arc<dyn Backend>,
        nodes: &[NodeSpec],
    ) -> Result<Self, BackendError> {
        let shared = Arc::new(Shared {
            names: nodes.iter().map(|node| (node.address, node.name)).collect(),
            rules: watch::Sender::new(BTreeMap::new()),
            counters: Mutex::default(),
            isr_changes: IsrChanges::default(),
        });
        let mut tasks = JoinSet::new();
        for node in nodes {
            let broker = node.role.is_broker().then_some(BROKER_PORT);
            let controller = node.role.is_controller().then_some(CONTROLLER_PORT);
            for port in broker.into_iter().chain(controller) {
                let listener = ProxyListener::bind(backend, node, port).await?;
                tasks.spawn(listener.serve(Arc::clone(&shared), proxy_connection));
            }
        }
        Ok(Self { shared, _tasks: tasks })
    }

    /// Subscribes to the results of proxied `AlterPartition` requests. Only the first subscriber
    /// receives them.
    pub(crate) fn isr_changes(&self) -> UnboundedReceiver<IsrChangeValue> {
        let (subscriber, receiver) = mpsc::unbounded_channel();
        let _ = self.shared.isr_changes.subscriber.set(subscriber);
        receiver
    }

    /// Activates a rule, which intercepts at most `limit` messages.
    pub(crate) fn add(&self, id: u64, rule: Rule, limit: Option<u64>) {
        self.shared.counters().entry(id).or_default().limit = limit;
        self.shared.rules.send_modify(|rules| drop(rules.insert(id, rule)));
    }

    /// Removes a rule, releases its held messages and returns its counters.
    pub(crate) fn lift(&self, id: u64) -> Stopped {
        self.shared.rules.send_modify(|rules| drop(rules.remove(&id)));
        self.stopped(id)
    }

    /// Returns a rule's counters.
    pub(crate) fn stopped(&self, id: u64) -> Stopped {
        let all = self.shared.counters();
        let Some(counters) = all.get(&id) else { return Stopped::default() };
        Stopped { stopped: counters.stopped, repeated: counters.repeated }
    }
}

/// Proxies one connection until both sides have closed it.
async fn proxy_connection(shared: Arc<Shared>, accepted: Accepted) {
    let Accepted { mut client, from, mut server, node } = accepted;
    let SocketAddr::V4(peer) = from else { return };
    let Some(peer) = shared.names.get(peer.ip()).copied() else {
        // Rules apply only between nodes. Other connections, such as probes of a controller, are
        // forwarded unchanged.
        let result = copy_bidirectional(&mut client, &mut server).await;
        debug!(%from, %node, ?result, "pass-through connection closed");
        return;
    };
    let (client_read, client_write) = client.into_split();
    let (server_read, server_write) = server.into_split();
    let connection = ProxiedConnection {
        shared,
        peer,
        node,
        in_flight: Mutex::default(),
        client: tokio::sync::Mutex::new(client_write),
    };
    // Any error, including a dropped message, closes both directions.
    let result = tokio::try_join!(
        connection.forward_requests(BufReader::new(client_read), server_write),
        connection.forward_responses(BufReader::new(server_read))
    );
    if let Err(error) = result {
        debug!(%peer, %node, %error, "proxied connection failed");
    }
}

/// A proxied connection.
struct ProxiedConnection {
    shared: Arc<Shared>,
    peer: NodeName,
    node: NodeName,
    /// In-flight requests by correlation id.
    in_flight: Mutex<HashMap<i32, (i16, Option<TrackedRequest>)>>,
    client: tokio::sync::Mutex<OwnedWriteHalf>,
}

impl ProxiedConnection {
    async fn forward_requests(
        &self,
        mut from: BufReader<OwnedReadHalf>,
        mut to: OwnedWriteHalf,
    ) -> io::Result<()> {
        let mut has_fetched = false;
        let mut rejected = RejectedRequests::default();
        while let Some(frame) = frame::read(&mut from, MAX_FRAME_BYTES).await? {
            let (api, correlation_id) = parse_request_header(&frame)?;
            if api == ApiKey::Fetch as i16 && !std::mem::replace(&mut has_fetched, true) {
                self.shared.isr_changes.on_first_fetch(frame.clone());
            }
            let envelope = Envelope { side: Side::Requests, api, from: self.peer, to: self.node };
            match self.shared.await_action(envelope).await {
                None | Some((_, RelayAction::Hold)) => {
                    let isr_changes = &self.shared.isr_changes;
                    let tracked = isr_changes.on_request(api, &frame, self.peer, self.node);
                    self.in_flight().insert(correlation_id, (api, tracked));
                    write_frame(&mut to, &frame).await?;
                }
                Some((rule, RelayAction::Refuse(refusal))) => {
                    if rejected.record(rule, &frame) {
                        self.shared.counters().entry(rule).or_default().repeated += 1;
                    }
                    let response = reject::alter_partition(&frame, refusal.code())
                        .map_err(|error| io::Error::other(format!("{error:#}")))?;
                    write_frame(&mut *self.client.lock().await, &response).await?;
                }
                Some((_, RelayAction::Lose)) => {
                    return Err(io::Error::other("request dropped by a fault"));
                }
            }
        }
        to.shutdown().await
    }

    async fn forward_responses(&self, mut from: BufReader<OwnedReadHalf>) -> io::Result<()> {
        while let Some(frame) = frame::read(&mut from, MAX_FRAME_BYTES).await? {
            let correlation_id = frame.first_chunk().copied().map(i32::from_be_bytes);
            let correlation_id =
                correlation_id.ok_or_else(|| io::Error::other("response has no correlation ID"))?;
            let (api, tracked) = self.in_flight().remove(&correlation_id).unwrap_or((-1, None));
            if let Some(request) = tracked {
                self.shared.isr_changes.on_response(request, &frame);
            }
            let envelope = Envelope { side: Side::Answers, api, from: self.node, to: self.peer };
            match self.shared.await_action(envelope).await {
                Some((_, RelayAction::Lose | RelayAction::Refuse(_))) => {
                    return Err(io::Error::other("response dropped by a fault"));
                }
                None | Some((_, RelayAction::Hold)) => {
                    write_frame(&mut *self.client.lock().await, &frame).await?;
                }
            }
        }
        self.client.lock().await.shutdown().await
    }

    fn in_flight(&self) -> MutexGuard<'_, HashMap<i32, (i16, Option<TrackedRequest>)>> {
        self.in_flight.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a request frame without its correlation id.
fn without_correlation_id(frame: &Bytes) -> Bytes {
    let (head, rest) = (frame.get(..4).unwrap_or_default(), frame.get(8..).unwrap_or_default());
    [head, rest].concat().into()
}

/// Returns a request's API key and correlation id.
fn parse_request_header(frame: &Bytes) -> io::Result<(i16, i32)> {
    match frame.first_chunk::<8>() {
        Some(&[a, b, _, _, n @ ..]) => Ok((i16::from_be_bytes([a, b]), i32::from_be_bytes(n))),
        None => Err(io::Error::other("truncated request header")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_is_detected_only_for_same_connection_and_rule() {
        // API key 56, version 3, a correlation id and a one-byte body.
        let request = |number: u8| Bytes::from(vec![0, 56, 0, 3, 0, 0, 0, number, 7]);
        let mut connection = RejectedRequests::default();
        assert!(!connection.record(1, &request(1)));
        assert!(connection.record(1, &request(2)));
        assert!(!connection.record(2, &request(3)), "another rule");
        assert!(!RejectedRequests::default().record(1, &request(1)), "another connection");
    }
}
