//! Serves one connection, processing requests and sending responses in order.
//!
//! Requests are pipelined: a Produce request appends while earlier ones still await replication.
//! The number of pending requests is bounded, and every wait that holds the connection's slot or
//! memory has a deadline:
//!
//! | wait | limit |
//! |---|---|
//! | for the next request, a whole body, memory or room in the queue | `connections.max.idle.ms` |
//! | for more bytes of a body, or for the peer to read a response | `connection.write.timeout.ms` |
//! | for a response, with memory that other requests need | see [`waiters`](super::waiters) |
//! | for the memory of a large response | 1 s |
//! | for the last responses after the peer has closed its side | the lower of the two |

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use replication::types::NodeId;
use tokio::io::{BufReader, Interest, Ready};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tracing::debug;

use crate::quorum::MAX_MESSAGE_BYTES;
use crate::server::budget::{Budget, Share};
use crate::server::dispatch;
use crate::server::limits::ConnectionLimits;
use crate::server::listener_kind::ListenerKind;
use crate::server::request::{Handling, Origin, Pending, Queued, Reply};
use crate::server::sender::{SendError, Sender};
use crate::server::services::NodeServices;
use crate::wire::frame::{FrameError, read_length, read_more};

/// Maximum number of pending requests per connection.
const MAX_IN_FLIGHT: usize = 16;
/// Bytes of each request that need no reservation, so that heartbeats, fetches and Metadata requests
/// do not wait for memory. In total they equal the connection's read buffer.
const UNRESERVED_BYTES: usize = 4 * 1024;
/// Memory for handling a request, and bytes of a response, that need no reservation. This covers
/// Produce and Fetch requests for hundreds of partitions.
const UNRESERVED_HANDLING_BYTES: usize = 256 * 1024;
/// Maximum wait for the memory of a response that is already built.
const RESPONSE_MEMORY_TIMEOUT: Duration = Duration::from_secs(1);
const EVICTED: &str = "its requests wait, and others need their part of queued.max.request.bytes";

/// A pending request and its memory reservation.
struct InFlight {
    pending: Pending,
    queued: Queued,
}

/// Serves one connection until it ends.
pub(super) async fn run(
    stream: TcpStream,
    origin: Origin,
    limits: Arc<ConnectionLimits>,
    services: Arc<NodeServices>,
    mut stop: watch::Receiver<bool>,
) {
    if let Err(error) = stream.set_nodelay(true) {
        debug!(peer = %origin.peer, %error, "cannot set TCP_NODELAY");
    }
    let heartbeats_of = Arc::clone(&origin.heartbeats_of);
    let (read, write) = stream.into_split();
    let (in_flight, responses) = mpsc::channel(MAX_IN_FLIGHT);
    let peer = origin.peer;
    let mut writer = tokio::spawn({
        let (budget, listener) = (origin.responses.clone(), origin.listener.clone());
        let limits = Arc::clone(&limits);
        async move {
            let sender = Sender { write, write_timeout: limits.write };
            if let Err(reason) = write_responses(sender, responses, budget, peer).await {
                limits.close_log.closed(peer, &listener, &reason);
            }
        }
    });
    let reading = read_requests(
        BufReader::with_capacity(64 * 1024, read),
        &origin,
        &limits,
        &services,
        in_flight,
    );
    let end = tokio::select! {
        biased;
        () = stopped(&mut stop) => Err(End::Closed),
        () = origin.evict.notified() => Err(End::Evicted),
        end = reading => end,
    };
    let broker = heartbeats_of.load(Ordering::Relaxed);
    if broker >= 0 {
        services.lost(NodeId(broker)).await;
    }
    origin.is_closed.send_replace(true);
    if matches!(end, Ok(()) | Err(End::InvalidRequest(_))) {
        // Finish responding to the requests already read.
        tokio::select! {
            biased;
            _ = timeout(limits.write.min(limits.idle), &mut writer) => {}
            () = origin.evict.notified() => {}
        }
    }
    writer.abort();
    match end {
        Ok(()) | Err(End::Closed) => {}
        Err(End::Idle) => debug!(%peer, "closing idle connection"),
        Err(End::Evicted) => limits.close_log.closed(peer, &origin.listener, EVICTED),
        Err(End::InvalidRequest(reason)) => {
            limits.close_log.closed(peer, &origin.listener, &reason);
        }
    }
}

async fn stopped(stop: &mut watch::Receiver<bool>) {
    // Ignore the error: it means that the node has already shut down.
    drop(stop.wait_for(|stop| *stop).await);
}

/// The reason the read loop ended.
enum End {
    Idle,
    /// Responses can no longer be delivered.
    Closed,
    Evicted,
    InvalidRequest(String),
}

async fn read_requests(
    mut read: BufReader<OwnedReadHalf>,
    origin: &Origin,
    limits: &ConnectionLimits,
    services: &Arc<NodeServices>,
    in_flight: mpsc::Sender<InFlight>,
) -> Result<(), End> {
    // The quorum's messages have their own limit, or a low config could stop metadata replication.
    let max_frame_bytes = match origin.listener_kind {
        ListenerKind::Clients => limits.max_request_bytes,
        _ => limits.max_request_bytes.max(MAX_MESSAGE_BYTES),
    };
    loop {
        let length = tokio::select! {
            biased;
            length = timeout(limits.idle, read_length(&mut read, max_frame_bytes)) => length,
            () = in_flight.closed() => return Err(End::Closed),
        };
        let Some(length) = length.map_err(|_| End::Idle)?.map_err(|error| end(&error))? else {
            return Ok(());
        };
        let body = timeout(limits.idle, read_reserving(&mut read, length, origin, limits)).await;
        let (frame, mut share) = body.map_err(|_| End::Idle)??;
        if length > limits.max_request_bytes && !dispatch::is_quorum(&frame, origin) {
            return Err(end(&FrameError::TooLong { length, most: limits.max_request_bytes }));
        }
        let request = dispatch::check(frame, origin).map_err(End::InvalidRequest)?;
        let for_handling = request.memory().saturating_sub(UNRESERVED_HANDLING_BYTES);
        if for_handling > 0 {
            let bytes = share.bytes().saturating_add(for_handling);
            let reserved = timeout(limits.idle, origin.requests.grow(&mut share, bytes)).await;
            reserved.map_err(|_| End::Idle)?;
        }
        let mut handling = request.begin(services).map_err(End::InvalidRequest)?;
        let pending = loop {
            match handling {
                Handling::Started(pending) => break pending,
                Handling::Starting(starting) => {
                    let pending = starting.await;
                    share.shrink_to(for_handling);
                    break pending;
                }
                Handling::Blocked(blocked) => {
                    let _ticket = origin.requests.hold_while_waiting(&share, &origin.evict);
                    handling = blocked.await;
                }
            }
        };
        let queued = in_flight.send(InFlight { pending, queued: origin.enqueue(share) });
        let queued = timeout(limits.idle, queued);
        tokio::select! {
            biased;
            queued = queued => queued.map_err(|_| End::Idle)?.map_err(|_| End::Closed)?,
            never = report_close(read.get_ref(), origin) => match never {},
        }
    }
}

/// Reads a frame's body, and reserves memory only for the bytes that have arrived.
async fn read_reserving(
    read: &mut BufReader<OwnedReadHalf>,
    length: u32,
    origin: &Origin,
    limits: &ConnectionLimits,
) -> Result<(Bytes, Share), End> {
    let (mut body, mut share) = (BytesMut::new(), Share::EMPTY);
    while body.len() < length as usize {
        let more = timeout(limits.write, read_more(read, &mut body, length)).await;
        more.map_err(|_| End::Idle)?.map_err(|error| end(&error))?;
        origin.requests.grow(&mut share, body.len().saturating_sub(UNRESERVED_BYTES)).await;
    }
    Ok((body.freeze(), share))
}

/// Marks `origin` closed when the peer closes its side, even if unread requests precede the end of
/// the stream.
async fn report_close(read: &OwnedReadHalf, origin: &Origin) -> Infallible {
    // Unlike `READABLE`, this interest ignores unread data, but it also reports the hang-up.
    if read.ready(Interest::PRIORITY).await.is_ok_and(Ready::is_read_closed) {
        origin.is_closed.send_replace(true);
    }
    std::future::pending().await
}

fn end(error: &FrameError) -> End {
    End::InvalidRequest(error.to_string())
}

/// Extends `held` to cover a response of `bytes`. Returns `None` if the memory does not become
/// available, because unread responses would otherwise accumulate without a limit.
async fn reserve_response(budget: &Budget, held: Option<Share>, bytes: usize) -> Option<Share> {
    let mut share = held.unwrap_or(Share::EMPTY);
    let needed = bytes.saturating_sub(UNRESERVED_HANDLING_BYTES);
    if needed > share.bytes() {
        timeout(RESPONSE_MEMORY_TIMEOUT, budget.grow(&mut share, needed)).await.ok()?;
    }
    Some(share)
}

/// Fails with the reason if the broker must close the connection.
async fn write_responses(
    mut sender: Sender,
    mut responses: mpsc::Receiver<InFlight>,
    budget: Budget,
    peer: SocketAddr,
) -> Result<(), String> {
    while let Some(InFlight { pending, queued }) = responses.recv().await {
        let response = pending.await;
        drop(queued);
        let sent = match response {
            Reply::Frame { bytes, held } => {
                let Some(held) = reserve_response(&budget, held, bytes.len()).await else {
                    let bytes = bytes.len();
                    return Err(format!("response.memory.bytes has no room for {bytes} bytes"));
                };
                let sent = sender.send_bytes(&bytes).await;
                drop(held);
                sent
            }
            Reply::Split { parts, held, leases } => {
                let sent = sender.send_parts(&parts).await;
                drop((parts, held, leases));
                sent
            }
            Reply::Nothing => Ok(()),
            Reply::Close(reason) => return Err(reason),
        };
        match sent {
            Ok(()) => {}
            Err(SendError::Broken(error)) => {
                debug!(%peer, %error, "cannot send response");
                break;
            }
            Err(SendError::TimedOut) => return Err("timed out sending response".to_owned()),
            Err(SendError::Cut) => return Err("log truncated during sendfile".to_owned()),
        }
    }
    Ok(())
}
