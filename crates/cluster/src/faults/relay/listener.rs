//! Accepts the connections for one of a node's ports, and connects each to the node itself.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::debug;
use wire::frame;

use crate::auxiliary::node::AuxiliaryNode;
use crate::backend::{Backend, BackendError};
use crate::nodes::node::{NodeName, NodeSpec, RELAY_DISTANCE};

pub(super) const MAX_FRAME_BYTES: u32 = 256 * 1024 * 1024;
const BACKLOG: u32 = 128;
/// Backoff after `accept` fails, typically because too many connections are open.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Both sides of a proxied connection.
pub(super) struct Accepted {
    pub(super) client: TcpStream,
    pub(super) from: SocketAddr,
    pub(super) server: TcpStream,
    pub(super) node: NodeName,
    /// The instance of an application that connected.
    pub(super) instance: Option<NodeName>,
    pub(super) upstream: Upstream,
}

#[derive(Clone, Copy)]
struct Instance {
    name: NodeName,
    address: Ipv4Addr,
    proxied_address: Ipv4Addr,
}

pub(super) struct ProxyListener {
    listener: TcpListener,
    upstream: Upstream,
}

#[derive(Clone)]
pub(super) struct Upstream {
    backend: Arc<dyn Backend>,
    node: NodeName,
    address: SocketAddr,
    instances: Arc<[Instance]>,
}

impl ProxyListener {
    /// Listens in the node's network namespace and redirects new connections for `port` there.
    pub(super) async fn bind(
        backend: &Arc<dyn Backend>,
        node: &NodeSpec,
        port: u16,
        auxiliary: &[AuxiliaryNode],
    ) -> Result<Self, BackendError> {
        let instances = auxiliary.iter().filter(|it| it.name.is_instance()).map(|it| Instance {
            name: it.name,
            address: it.address,
            proxied_address: it.proxied_address(),
        });
        let (backend, address) = (Arc::clone(backend), (node.address, port).into());
        let upstream =
            Upstream { backend, node: node.name, address, instances: instances.collect() };
        Self::listen(upstream, port + RELAY_DISTANCE).await
    }

    /// Like [`Self::bind`]. The proxy takes any free port, because the service's others are unknown.
    pub(super) async fn bind_service(
        backend: &Arc<dyn Backend>,
        service: &AuxiliaryNode,
        port: u16,
    ) -> Result<Self, BackendError> {
        let (backend, address) = (Arc::clone(backend), (service.address, port).into());
        Self::listen(
            Upstream { backend, node: service.name, address, instances: Arc::default() },
            0,
        )
        .await
    }

    async fn listen(upstream: Upstream, own_port: u16) -> Result<Self, BackendError> {
        let (node, address) = (upstream.node, upstream.address);
        let socket = upstream.backend.open_tcp(node).await?;
        let (own_address, listener) = socket
            .set_reuseaddr(true)
            .and_then(|()| socket.bind((address.ip(), own_port).into()))
            .and_then(|()| socket.listen(BACKLOG))
            .and_then(|listener| Ok((listener.local_addr()?, listener)))
            .map_err(|error| BackendError::Failed {
                context: format!("cannot start a proxy for port {} of {node}", address.port()),
                reason: error.to_string(),
            })?;
        upstream.backend.redirect(node, address.port(), own_address.port()).await?;
        Ok(Self { listener, upstream })
    }

    /// Runs `proxy` for each connection, until the future is dropped.
    pub(super) async fn serve<F>(self, proxy: impl Fn(Accepted) -> F + Clone + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut connections = JoinSet::new();
        loop {
            match self.listener.accept().await {
                Ok((client, from)) => {
                    let (upstream, proxy) = (self.upstream.clone(), proxy.clone());
                    connections.spawn(async move {
                        if let Some(accepted) = upstream.connect(client, from).await {
                            proxy(accepted).await;
                        }
                    });
                }
                Err(error) => {
                    debug!(%error, "proxy failed to accept a connection");
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
            while connections.try_join_next().is_some() {}
        }
    }
}

impl Upstream {
    /// Returns `None`, which closes `client`, if the node is down.
    async fn connect(&self, client: TcpStream, from: SocketAddr) -> Option<Accepted> {
        let instance = self.instances.iter().find(|it| it.address == from.ip());
        let server = self.open(instance.map(|it| it.proxied_address)).await?;
        client.set_nodelay(true).ok()?;
        let (node, instance) = (self.node, instance.map(|it| it.name));
        Some(Accepted { client, from, server, node, instance, upstream: self.clone() })
    }

    /// Connects to the node, from `source` if that is given.
    pub(super) async fn open(&self, source: Option<Ipv4Addr>) -> Option<TcpStream> {
        let socket = self.backend.open_tcp(self.node).await.ok()?;
        if let Some(source) = source {
            socket.bind((source, 0).into()).ok()?;
        }
        let server = socket.connect(self.address).await.ok()?;
        server.set_nodelay(true).ok()?;
        Some(server)
    }
}

pub(super) async fn write_frame(to: &mut OwnedWriteHalf, frame: &Bytes) -> io::Result<()> {
    to.write_all(&frame::encode(frame)?).await
}
