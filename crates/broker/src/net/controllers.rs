//! Requests of this node to the active controller.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use kafka_protocol::protocol::Request;
use replication::types::NodeId;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, timeout};

use crate::net::connection::RequestError;
use crate::net::peers::Peers;
use crate::quorum::Leadership;

/// Connect timeout for probing a voter.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum number of concurrent requests on behalf of clients. Each has its own connection.
const MAX_CLIENT_REQUESTS: usize = 16;

/// Routes requests to the active controller.
#[derive(Debug)]
pub struct Controllers {
    leadership: watch::Receiver<Leadership>,
    peers: Arc<Peers>,
    voters: BTreeMap<NodeId, String>,
    next: AtomicUsize,
    client_slots: Semaphore,
    /// The time from which the known leader may be outdated.
    doubted_from: Mutex<Option<Instant>>,
}

impl Controllers {
    pub(crate) fn new(
        leadership: watch::Receiver<Leadership>,
        peers: Arc<Peers>,
        voters: BTreeMap<NodeId, String>,
    ) -> Self {
        let client_slots = Semaphore::new(MAX_CLIENT_REQUESTS);
        let (next, doubted_from) = Default::default();
        Self { leadership, peers, voters, next, client_slots, doubted_from }
    }

    /// The active controller as far as this node knows.
    pub(crate) fn active(&self) -> Option<NodeId> {
        self.leadership.borrow().leader.as_ref().map(|(id, _)| *id)
    }

    fn doubted_from(&self) -> MutexGuard<'_, Option<Instant>> {
        self.doubted_from.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes every other request try the voters in turn, from `delay` after the first call until
    /// [`Self::trust_leader`]. An unregistered broker gets no news from the quorum.
    pub(crate) fn doubt_leader(&self, delay: Duration) {
        self.doubted_from().get_or_insert(Instant::now() + delay);
    }

    pub(crate) fn trust_leader(&self) {
        *self.doubted_from() = None;
    }

    /// Returns the leader's address or, if unknown, each voter's in turn. Inactive controllers
    /// reject the request.
    fn address(&self) -> String {
        let mut turn = self.next.fetch_add(1, Ordering::Relaxed);
        if let Some((_, address)) = &self.leadership.borrow().leader {
            if turn.is_multiple_of(2) || self.doubted_from().is_none_or(|it| Instant::now() < it) {
                return address.clone();
            }
            turn /= 2;
        }
        let count = self.voters.len().max(1);
        self.voters.values().nth(turn % count).cloned().unwrap_or_default()
    }

    /// Sends `request` with timeout `limit`. `NOT_CONTROLLER` is returned as a response, not as
    /// `Err`.
    pub(crate) async fn call<R: Request + Sync>(
        &self,
        version: i16,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, RequestError>
    where
        R::Response: Send,
    {
        let mut connection = self.peers.connection(&self.address(), limit).await?;
        let response = connection.call(version, request, limit).await;
        self.peers.done(connection, &response);
        response
    }

    /// Waits until another request may be sent on behalf of a client. The node's own requests need
    /// no slot, so clients cannot delay them.
    pub(crate) async fn client_slot(
        &self,
        limit: Duration,
    ) -> Result<SemaphorePermit<'_>, RequestError> {
        let slot = timeout(limit, self.client_slots.acquire()).await.ok().and_then(Result::ok);
        slot.ok_or_else(|| RequestError::Unreachable {
            address: self.address(),
            reason: format!("{MAX_CLIENT_REQUESTS} requests of other clients are in flight"),
        })
    }

    /// Returns true if too many voters other than `me` are [down](Self::down) to form a quorum.
    pub(crate) async fn are_gone(&self, me: NodeId) -> bool {
        (self.voters.len() - self.down(me).await.len()) * 2 <= self.voters.len()
    }

    /// Returns the voters other than `me` that refuse a connection. A timeout does not count.
    pub(crate) async fn down(&self, me: NodeId) -> Vec<NodeId> {
        let others = self.voters.iter().filter(|(id, _)| **id != me);
        let probes = others.map(|(id, address)| async move {
            let opened = timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await;
            matches!(opened, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
                .then_some(*id)
        });
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Forwards a request unchanged and returns the encoded response body.
    pub(crate) async fn forward(
        &self,
        request: &Forwarded,
        limit: Duration,
    ) -> Result<Bytes, RequestError> {
        let _slot = self.client_slot(limit).await?;
        let mut connection = self.peers.connection(&self.address(), limit).await?;
        let response = connection
            .forward(
                request.key,
                request.version,
                request.request_header_version,
                request.response_header_version,
                &request.body,
                limit,
            )
            .await;
        self.peers.done(connection, &response);
        response
    }
}

/// A request to forward to the active controller.
#[derive(Clone, Debug)]
pub struct Forwarded {
    pub key: i16,
    pub version: i16,
    pub request_header_version: i16,
    pub response_header_version: i16,
    pub body: Bytes,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn other_voters_are_tried_only_while_the_leader_is_doubted() {
        let voters: BTreeMap<_, _> = (1..=3).map(|id| (NodeId(id), id.to_string())).collect();
        let leader = Some((NodeId(1), "1".to_owned()));
        let leadership = watch::channel(Leadership { leader, ..Leadership::default() }).1;
        let controllers = Controllers::new(leadership, Arc::default(), voters);
        let next_six = || (0..6).map(|_| controllers.address()).collect::<String>();
        controllers.doubt_leader(PROBE_TIMEOUT);
        assert_eq!(next_six(), "111111");
        tokio::time::sleep(PROBE_TIMEOUT).await;
        assert_eq!(next_six(), "111213");
        controllers.trust_leader();
        assert_eq!(next_six(), "111111");
    }

    #[tokio::test(start_paused = true)]
    async fn request_is_not_forwarded_while_all_slots_are_taken() {
        let leadership = watch::channel(Leadership::default()).1;
        let controllers = Controllers::new(leadership, Arc::default(), BTreeMap::new());
        let slots = (0..MAX_CLIENT_REQUESTS).map(|_| controllers.client_slot(PROBE_TIMEOUT));
        let slots = join_all(slots).await;
        assert!(slots.iter().all(Result::is_ok));
        let request = Forwarded {
            key: 0,
            version: 0,
            request_header_version: 0,
            response_header_version: 0,
            body: Bytes::new(),
        };
        let error = controllers.forward(&request, PROBE_TIMEOUT).await.unwrap_err();
        assert!(error.to_string().contains("requests of other clients"), "{error}");
    }
}
