//! Probes connectivity with UDP datagrams between sockets that the rig opens in the nodes'
//! network namespaces. A dead or busy process is therefore not mistaken for a network partition.

use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::timeout_at;

use super::cut::{Cut, Endpoint, Plane};
use crate::backend::{Backend, BackendError};
use crate::nodes::node::{CLIENT_PORT, NodeName};

/// Port for probes between nodes. No service uses it.
const PROBE_PORT: u16 = 9097;
/// Resend interval. Local delivery takes microseconds.
const RESEND_INTERVAL: Duration = Duration::from_millis(25);
/// A link counts as blocked if no datagram arrives for this long.
const SILENCE: Duration = Duration::from_millis(150);

/// The result of probing a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// A datagram arrived.
    Arrived,
    /// No datagram arrived.
    Silent,
    /// An endpoint has no network namespace because its container is stopped.
    NoNetwork,
}

/// The location of a probe socket. A node has one for each port that the drop rules distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProbeSocket {
    Node(NodeName, u16),
    Driver,
}

/// Probes all `links` concurrently.
///
/// With `open_timeout`, the links are expected to be open, and probing stops when all have delivered or
/// that timeout expires. Without it, they are expected to be blocked and are probed for
/// [`SILENCE`].
pub(super) async fn measure(
    backend: &dyn Backend,
    driver: Ipv4Addr,
    links: &BTreeSet<Cut>,
    open_timeout: Option<Duration>,
) -> Result<BTreeMap<Cut, Seen>, BackendError> {
    let mut sockets: BTreeMap<ProbeSocket, Option<Arc<UdpSocket>>> = BTreeMap::new();
    for link in links {
        for probe_socket in [sender_socket(link), receiver_socket(link)] {
            if let Entry::Vacant(entry) = sockets.entry(probe_socket) {
                entry.insert(open(backend, driver, probe_socket).await?);
            }
        }
    }
    let mut seen = BTreeMap::new();
    let mut routes = Vec::new();
    for link in links {
        let ends = (&sockets[&sender_socket(link)], &sockets[&receiver_socket(link)]);
        match ends {
            (Some(from), Some(to)) => {
                let target = to.local_addr().map_err(|error| failed(link, &error))?;
                routes.push((*link, Arc::clone(from), target));
                seen.insert(*link, Seen::Silent);
            }
            _ => {
                seen.insert(*link, Seen::NoNetwork);
            }
        }
    }
    let until = Instant::now() + open_timeout.unwrap_or(SILENCE);
    let listeners = sockets.into_values().flatten().collect();
    for index in exchange(&routes, listeners, until, open_timeout.is_some()).await {
        if let Some((link, ..)) = routes.get(index) {
            seen.insert(*link, Seen::Arrived);
        }
    }
    Ok(seen)
}

type Route = (Cut, Arc<UdpSocket>, SocketAddr);

/// Sends probes and returns the indices of the routes that delivered one.
async fn exchange(
    routes: &[Route],
    listeners: Vec<Arc<UdpSocket>>,
    until: Instant,
    stop_when_all_heard: bool,
) -> BTreeSet<usize> {
    let (sender, mut heard) = tokio::sync::mpsc::unbounded_channel();
    let mut tasks = JoinSet::new();
    for socket in listeners {
        let sender = sender.clone();
        tasks.spawn(async move {
            let mut buffer = [0_u8; 8];
            while let Ok(length) = socket.recv(&mut buffer).await {
                if length == buffer.len() && sender.send(u64::from_be_bytes(buffer)).is_err() {
                    return;
                }
            }
        });
    }
    let mut arrived = BTreeSet::new();
    while Instant::now() < until && !routes.is_empty() {
        for (index, (_, socket, target)) in routes.iter().enumerate() {
            // Ignore a send error (EPERM from an output rule): nothing arrives, so the link counts
            // as blocked.
            let _ = socket.try_send_to(&(index as u64).to_be_bytes(), *target);
        }
        let round = (Instant::now() + RESEND_INTERVAL).min(until);
        while let Ok(Some(index)) = timeout_at(round.into(), heard.recv()).await {
            arrived.extend(usize::try_from(index));
        }
        if stop_when_all_heard && arrived.len() == routes.len() {
            break;
        }
    }
    tasks.shutdown().await;
    arrived
}

/// Opens a probe socket. Returns `None` if the node has no network namespace.
pub(super) async fn open(
    backend: &dyn Backend,
    driver: Ipv4Addr,
    probe_socket: ProbeSocket,
) -> Result<Option<Arc<UdpSocket>>, BackendError> {
    let socket = match probe_socket {
        ProbeSocket::Node(node, port) => backend.open_udp(node, port).await?,
        ProbeSocket::Driver => Some(
            std::net::UdpSocket::bind((driver, 0))
                .map_err(|error| unopened(&format!("the rig's address {driver}"), &error))?,
        ),
    };
    socket
        .map(|socket| {
            socket.set_nonblocking(true)?;
            UdpSocket::from_std(socket).map(Arc::new)
        })
        .transpose()
        .map_err(|error: io::Error| unopened(&format!("{probe_socket:?}"), &error))
}

fn sender_socket(link: &Cut) -> ProbeSocket {
    probe_socket(link.from, link.to, link.plane)
}

fn receiver_socket(link: &Cut) -> ProbeSocket {
    probe_socket(link.to, link.from, link.plane)
}

/// Chooses the socket for an endpoint. Listeners use TCP, so their port numbers are free for UDP.
fn probe_socket(end: Endpoint, peer: Endpoint, plane: Option<Plane>) -> ProbeSocket {
    match (end, peer) {
        (Endpoint::Clients, _) => ProbeSocket::Driver,
        (Endpoint::Node(node), Endpoint::Clients) => ProbeSocket::Node(node, CLIENT_PORT),
        (Endpoint::Node(node), Endpoint::Node(_)) => {
            ProbeSocket::Node(node, plane.map_or(PROBE_PORT, Plane::port))
        }
    }
}

fn failed(link: &Cut, error: &io::Error) -> BackendError {
    BackendError::Failed {
        context: format!("cannot probe the link {link}"),
        reason: error.to_string(),
    }
}

fn unopened(location: &str, error: &io::Error) -> BackendError {
    BackendError::Failed {
        context: format!("cannot open a probe socket at {location}"),
        reason: error.to_string(),
    }
}
