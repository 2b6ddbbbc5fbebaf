//! A scripted broker on a loopback port, for unit tests of clients.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use openssl::ssl::{Ssl, SslAcceptor};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_openssl::SslStream;

use crate::frame;
pub use crate::mock_tls::SelfSigned;
use crate::transport::Stream;

/// A request that the mock has received.
pub struct Received {
    pub api: ApiKey,
    /// Position among the requests on all connections, from 1. `ApiVersions` is not counted.
    pub number: usize,
    pub header: RequestHeader,
    body: Bytes,
}

impl Received {
    pub fn decode<R: Decodable>(&self) -> anyhow::Result<R> {
        R::decode(&mut self.body.clone(), self.header.request_api_version)
    }

    pub fn reply<R: Encodable + HeaderVersion>(&self, response: &R) -> anyhow::Result<Reply> {
        let (mut payload, version) = (BytesMut::new(), self.header.request_api_version);
        let header = ResponseHeader::default().with_correlation_id(self.header.correlation_id);
        header.encode(&mut payload, R::header_version(version))?;
        response.encode(&mut payload, version)?;
        Ok(Reply::Payload(payload))
    }
}

/// The mock's reaction to a request.
pub enum Reply {
    Payload(BytesMut),
    Ignore,
    Disconnect,
}

type Handler = dyn Fn(&Received) -> anyhow::Result<Reply> + Send + Sync;

struct State {
    handler: Box<Handler>,
    tls: Option<SslAcceptor>,
    apis: Mutex<Vec<ApiVersion>>,
    connections: AtomicUsize,
    requests: AtomicUsize,
}

/// A broker that advertises every API version and stops when dropped.
pub struct MockBroker {
    address: String,
    state: Arc<State>,
    _task: JoinSet<()>,
}

impl MockBroker {
    /// Starts a broker that passes all requests except `ApiVersions` to `handler`. An error from
    /// the handler closes the connection.
    pub async fn start(
        handler: impl Fn(&Received) -> anyhow::Result<Reply> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        Self::listen(None, Box::new(handler)).await
    }

    /// Like [`Self::start`] with TLS. If `client` is given, clients must present that certificate.
    #[cfg(test)]
    pub(crate) async fn start_tls(
        server: &SelfSigned,
        client: Option<&SelfSigned>,
        handler: impl Fn(&Received) -> anyhow::Result<Reply> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        Self::listen(Some(server.acceptor(client)?), Box::new(handler)).await
    }

    async fn listen(tls: Option<SslAcceptor>, handler: Box<Handler>) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let all = ApiKey::iter()
            .map(|api| ApiVersion::default().with_api_key(api as i16).with_max_version(i16::MAX));
        let apis = Mutex::new(all.collect());
        let state =
            Arc::new(State { handler, tls, apis, connections: 0.into(), requests: 0.into() });
        let mut task = JoinSet::new();
        task.spawn(accept(listener, Arc::clone(&state)));
        Ok(Self { address, state, _task: task })
    }

    /// Advertises only these pairs of API key and highest version to later connections.
    #[must_use]
    pub fn advertising(self, apis: &[(i16, i16)]) -> Self {
        let apis = (apis.iter())
            .map(|(key, max)| ApiVersion::default().with_api_key(*key).with_max_version(*max));
        *self.state.apis.lock().unwrap_or_else(PoisonError::into_inner) = apis.collect();
        self
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the number of connections accepted so far.
    #[cfg(test)]
    pub(crate) fn connections(&self) -> usize {
        self.state.connections.load(Ordering::Relaxed)
    }

    /// Returns the number of requests passed to the handler so far.
    pub fn requests(&self) -> usize {
        self.state.requests.load(Ordering::Relaxed)
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        state.connections.fetch_add(1, Ordering::Relaxed);
        connections.spawn(serve(stream, Arc::clone(&state)));
    }
}

async fn serve(tcp: TcpStream, state: Arc<State>) -> anyhow::Result<()> {
    let mut stream: Stream = if let Some(acceptor) = &state.tls {
        let mut tls = SslStream::new(Ssl::new(acceptor.context())?, tcp)?;
        Pin::new(&mut tls).accept().await?;
        BufReader::new(Box::new(tls))
    } else {
        BufReader::new(Box::new(tcp))
    };
    while let Some(mut body) = frame::read(&mut stream, 1 << 20).await? {
        let mut prefix = body.clone();
        let Ok(api) = ApiKey::try_from(prefix.try_get_i16()?) else { break };
        let header =
            RequestHeader::decode(&mut body, api.request_header_version(prefix.try_get_i16()?))?;
        let mut request = Received { api, number: 0, header, body };
        let reply = if api == ApiKey::ApiVersions {
            let apis = state.apis.lock().unwrap_or_else(PoisonError::into_inner).clone();
            request.reply(&ApiVersionsResponse::default().with_api_keys(apis))
        } else {
            request.number = state.requests.fetch_add(1, Ordering::Relaxed) + 1;
            (state.handler)(&request)
        };
        match reply? {
            Reply::Payload(payload) => stream.write_all(&frame::encode(&payload)?).await?,
            Reply::Ignore => {}
            Reply::Disconnect => break,
        }
    }
    Ok(())
}
