//! Serves one connection, processing requests and sending responses in order.
//!
//! Requests are pipelined: a Produce request appends while earlier ones still await replication.
//! Both the number of pending requests and the resources that a stalled reader can hold are
//! bounded.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use replication::types::NodeId;
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tracing::{debug, warn};

use crate::server::budget::Share;
use crate::server::dispatch;
use crate::server::limits::ConnectionLimits;
use crate::server::request::{Handling, Origin, Pending, Reply};
use crate::server::sender::{SendError, Sender};
use crate::server::services::NodeServices;
use crate::wire::frame::{FrameError, read_body, read_length};

/// Maximum number of pending requests per connection.
const MAX_IN_FLIGHT: usize = 16;

/// A pending request and its memory reservation.
struct InFlight {
    pending: Pending,
    _share: Share,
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
    let write_timeout = limits.write;
    let writer = tokio::spawn(write_responses(write, responses, write_timeout, peer));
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
        end = reading => end,
    };
    let broker = heartbeats_of.load(Ordering::Relaxed);
    if broker >= 0 {
        services.lost(NodeId(broker)).await;
    }
    match end {
        // Finish responding to the requests already read. Ignore the join result, because the
        // writer task does not panic.
        Ok(()) => drop(writer.await),
        Err(End::Idle) => {
            debug!(%peer, "closing idle connection");
            writer.abort();
        }
        Err(End::Closed) => writer.abort(),
        Err(End::InvalidRequest(reason)) => {
            drop(writer.await);
            warn!(%peer, listener = origin.listener, reason, "connection closed");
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
    InvalidRequest(String),
}

async fn read_requests(
    mut read: BufReader<tokio::net::tcp::OwnedReadHalf>,
    origin: &Origin,
    limits: &ConnectionLimits,
    services: &Arc<NodeServices>,
    in_flight: mpsc::Sender<InFlight>,
) -> Result<(), End> {
    loop {
        let length = timeout(limits.idle, read_length(&mut read, limits.max_request_bytes)).await;
        let Some(length) = length.map_err(|_| End::Idle)?.map_err(|error| end(&error))? else {
            return Ok(());
        };
        let share = limits.requests.take(length as usize).await;
        let body = timeout(limits.idle, read_body(&mut read, length)).await;
        let frame: Bytes = body.map_err(|_| End::Idle)?.map_err(|error| end(&error))?;
        let pending = match dispatch::begin(frame, origin, services).map_err(End::InvalidRequest)? {
            Handling::Started(pending) => pending,
            Handling::Starting(starting) => starting.await,
        };
        if in_flight.send(InFlight { pending, _share: share }).await.is_err() {
            return Err(End::Closed);
        }
    }
}

fn end(error: &FrameError) -> End {
    End::InvalidRequest(error.to_string())
}

async fn write_responses(
    write: OwnedWriteHalf,
    mut responses: mpsc::Receiver<InFlight>,
    write_timeout: std::time::Duration,
    peer: SocketAddr,
) {
    let mut sender = Sender { write, write_timeout };
    while let Some(InFlight { pending, _share: share }) = responses.recv().await {
        let response = pending.await;
        drop(share);
        let sent = match response {
            Reply::Frame { bytes, held } => {
                let sent = sender.send_bytes(&bytes).await;
                drop(held);
                sent
            }
            Reply::Split { parts, held } => {
                let sent = sender.send_parts(&parts).await;
                drop(held);
                sent
            }
            Reply::Nothing => Ok(()),
            Reply::Close(reason) => {
                warn!(%peer, reason, "connection closed");
                return;
            }
        };
        match sent {
            Ok(()) => {}
            Err(SendError::Broken(error)) => {
                debug!(%peer, %error, "cannot send response");
                return;
            }
            Err(SendError::TimedOut) => {
                warn!(%peer, "timed out sending response; connection closed");
                return;
            }
            Err(SendError::Cut) => {
                warn!(%peer, "log truncated during sendfile; connection closed");
                return;
            }
        }
    }
}
