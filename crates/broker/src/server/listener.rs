//! The accept loop.

use std::sync::Arc;
use std::sync::atomic::AtomicI32;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::server::admission::is_of_quorum;
use crate::server::connection;
use crate::server::limits::ConnectionLimits;
use crate::server::listener_kind::ListenerKind;
use crate::server::request::Origin;
use crate::server::services::NodeServices;

/// Accepts and serves connections until `stop` becomes true. Those of the metadata quorum move to
/// `for_quorum`, if it is given.
pub(crate) async fn accept(
    listener: TcpListener,
    (name, listener_kind): (String, ListenerKind),
    limits: Arc<ConnectionLimits>,
    (services, for_quorum): (Arc<NodeServices>, Option<Handle>),
    mut stop: watch::Receiver<bool>,
) {
    let port = listener.local_addr().map_or(0, |address| address.port());
    info!(listener = name, port, "listening");
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // Probably out of file descriptors. Back off until some connections close.
                warn!(listener = name, %error, "cannot accept connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let (limits, services, stop) = (Arc::clone(&limits), Arc::clone(&services), stop.clone());
        let (name, for_quorum) = (name.clone(), for_quorum.clone());
        tokio::spawn(async move {
            let mut stream = stream;
            let Some(slot) = limits.admission.admit(&mut stream, listener_kind).await else {
                return;
            };
            let (requests, responses) = match slot {
                Some(_) => (limits.requests.clone(), services.responses.clone()),
                None => (limits.node_requests.clone(), limits.node_responses.clone()),
            };
            let origin = Origin {
                peer,
                listener: name,
                listener_kind,
                heartbeats_of: Arc::new(AtomicI32::new(-1)),
                fetch_session: Arc::default(),
                requests,
                responses,
                is_closed: watch::Sender::new(false),
                queue: watch::Sender::default(),
                evict: Arc::default(),
            };
            match for_quorum {
                Some(runtime) if slot.is_none() && is_of_quorum(&stream).await => {
                    // The peer connects again if this fails.
                    let Ok(stream) = stream.into_std() else { return };
                    runtime.spawn(async move {
                        let Ok(stream) = TcpStream::from_std(stream) else { return };
                        connection::run(stream, origin, limits, services, stop).await;
                    });
                }
                _ => connection::run(stream, origin, limits, services, stop).await,
            }
            drop(slot);
        });
    }
}
