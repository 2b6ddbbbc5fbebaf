//! Request and response types shared by connections and handlers.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicI32;

use bytes::Bytes;
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};
use tokio::sync::{Mutex, Notify, watch};

use crate::log::LogSlice;
use crate::log::file_cache::Lease;
use crate::server::budget::{Budget, Share};
use crate::server::fetch_session::FetchSession;
use crate::server::listener_kind::ListenerKind;
use crate::server::waiters::Ticket;
use crate::wire::frame::encode_response;
use crate::wire::header::Header;

/// The peer of a connection.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub peer: SocketAddr,
    /// Name of the listener that accepted the connection.
    pub listener: String,
    pub listener_kind: ListenerKind,
    /// ID of the broker that sends heartbeats on this connection, or negative if none does.
    pub heartbeats_of: Arc<AtomicI32>,
    /// The connection's fetch session. Never contended, because fetches run one at a time.
    pub fetch_session: Arc<Mutex<Option<FetchSession>>>,
    /// The memory budgets of all clients or of all nodes.
    pub requests: Budget,
    pub responses: Budget,
    /// True once the peer has closed its side of the connection.
    pub is_closed: watch::Sender<bool>,
    pub queue: watch::Sender<Queue>,
    /// Notified if the connection must close, because its requests wait with memory that others need.
    pub evict: Arc<Notify>,
}

impl Origin {
    /// Waits until a long poll must return early: if the peer can send no further request, if
    /// another request needs the memory that this connection holds, or if a follower has sent its
    /// next request.
    pub(super) async fn end_of_long_poll(&self, is_follower: bool) {
        // Waiting cannot fail while `self` holds the senders.
        let (mut is_closed, mut queue) = (self.is_closed.subscribe(), self.queue.subscribe());
        let holds_needed_memory = async {
            let _ = self.queue.subscribe().wait_for(|queue| queue.reserving > 0).await;
            self.requests.contended().await;
        };
        tokio::select! {
            biased;
            _ = is_closed.wait_for(|is_closed| *is_closed) => {}
            _ = queue.wait_for(|queue| queue.requests > 1), if is_follower => {}
            () = holds_needed_memory => {}
        }
    }

    /// Counts a request in the connection's queue until the result is dropped.
    pub(super) fn enqueue(&self, share: Share) -> Queued {
        self.queue.send_modify(|queue| {
            queue.requests += 1;
            queue.reserving += usize::from(share.bytes() > 0);
        });
        let ticket = self.requests.hold_while_waiting(&share, &self.evict);
        Queued { queue: self.queue.clone(), share, _ticket: ticket }
    }
}

/// The requests of a connection whose responses are not ready.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Queue {
    requests: usize,
    /// The number of those that hold request memory.
    reserving: usize,
}

/// A request's place in its connection's queue, and its memory reservation.
#[derive(Debug)]
pub(super) struct Queued {
    queue: watch::Sender<Queue>,
    share: Share,
    _ticket: Option<Ticket>,
}

impl Drop for Queued {
    fn drop(&mut self) {
        // Nothing waits for a shorter queue.
        self.queue.send_if_modified(|queue| {
            queue.requests -= 1;
            queue.reserving -= usize::from(self.share.bytes() > 0);
            false
        });
    }
}

/// The outcome of handling a request.
#[derive(Debug)]
pub(super) enum Reply {
    /// An encoded response. `held` reserves its memory until it is sent.
    Frame { bytes: Bytes, held: Option<Share> },
    /// A response with parts that are sent from log files, and a lease for each file.
    Split { parts: Vec<Part>, held: Option<Share>, leases: Vec<Lease> },
    /// The request expects no response.
    Nothing,
    /// Close the connection for the given reason.
    Close(String),
}

/// A part of a frame.
#[derive(Debug)]
pub(super) enum Part {
    Memory(Bytes),
    /// Records that are sent with sendfile.
    Log(LogSlice),
}

impl Reply {
    /// Returns the response, or converts an error into `Close`.
    pub(super) fn or_close(response: anyhow::Result<Self>, header: &Header) -> Self {
        let (key, version) = (header.api_key, header.api_version);
        response
            .unwrap_or_else(|error| Self::Close(format!("{key:?} version {version}: {error:#}")))
    }
}

/// The future response to a request.
pub(super) type Pending = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// A request whose handler has returned.
pub(super) enum Handling {
    Started(Pending),
    /// Work remains that must finish before the connection's next request starts. It must not wait
    /// for others. The result must not refer to the request's frame, whose memory is then released.
    Starting(Pin<Box<dyn Future<Output = Pending> + Send>>),
    /// The request, and so the connection's next one, must wait for others before it can start.
    Blocked(Pin<Box<dyn Future<Output = Self> + Send>>),
}

impl Handling {
    pub(super) fn started(response: impl Future<Output = Reply> + Send + 'static) -> Self {
        Self::Started(Box::pin(response))
    }
}

/// A request with a parsed header and an undecoded body.
#[derive(Debug)]
pub(super) struct IncomingRequest {
    pub(super) header: Header,
    pub(super) body: Bytes,
    pub(super) origin: Origin,
}

/// Decodes the request body.
pub(super) fn decode<R: Request>(incoming: &IncomingRequest) -> anyhow::Result<R> {
    let mut body = incoming.body.clone();
    R::decode(&mut body, incoming.header.api_version)
}

/// Encodes `response` as a frame.
pub(super) fn encode<T: Encodable + HeaderVersion>(
    header: &Header,
    response: &T,
) -> anyhow::Result<Reply> {
    let bytes = encode_response(header.api_version, header.correlation_id, response)?;
    Ok(Reply::Frame { bytes, held: None })
}
