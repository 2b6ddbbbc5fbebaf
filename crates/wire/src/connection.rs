//! A connection to one broker process.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, RequestHeader};
use kafka_protocol::protocol::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

use crate::api::{Api, Call, Exchange, Message, RawResponse};
use crate::error::{OpenError, OpenStage, WireError};
use crate::pacing::{self, Peer};
use crate::security::sasl::Sasl;
use crate::security::tls::BAD_CERTIFICATE;
use crate::security::{self, Security};
use crate::timeout::{Timeout, sleep_outside_timeouts};
use crate::versions::{Versions, negotiate};
use crate::{api, frame, transport};

const MAX_RESPONSE_BYTES: u32 = 64 * 1024 * 1024;
const CLIENT_ID: &str = "highwater-probe";

/// An encoded request.
pub(crate) struct Outgoing {
    api_key: i16,
    version: i16,
    correlation_id: i32,
    frame: Vec<u8>,
}

/// The state of a connection's SASL session.
#[derive(Debug)]
enum Session {
    Unlimited,
    /// The broker closes the connection unless it is reauthenticated (KIP-368).
    Limited {
        sasl: Sasl,
        renew_at: Instant,
    },
    /// An authentication is in progress, has failed or was cancelled.
    Incomplete,
}

/// A connection to a broker. It never reconnects, so all requests reach the same process.
///
/// Drop it after a connection error, a timeout or a cancelled request.
#[derive(Debug)]
pub struct Connection {
    stream: transport::Stream,
    peer: Arc<Peer>,
    session: Session,
    /// Correlation ID of the last request.
    last_request: i32,
    /// Correlation ID of the last response.
    last_response: i32,
    /// The length prefix of a response that was too large to read.
    oversized_length: Option<u32>,
    supported: ApiVersionsResponse,
    pub(crate) older_by: u32,
}

impl Connection {
    /// Connects to `host:port` with [`security::current`], and fetches the supported API versions.
    pub fn open(address: &str) -> BoxFuture<'_, Result<Self, WireError>> {
        Self::open_with_receive_buffer(address, None)
    }

    /// Like [`Self::open`], but sets the socket's receive buffer size to `bytes`. A small buffer
    /// makes the broker send a large response in parts.
    pub fn open_with_receive_buffer(
        address: &str,
        bytes: Option<u32>,
    ) -> BoxFuture<'_, Result<Self, WireError>> {
        Self::open_with(address, bytes, security::current())
    }

    /// Like [`Self::open`], but also returns the step that failed.
    pub fn open_in_stages(address: &str) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(Self::handshake((address, address), None, security::current()))
    }

    /// Like [`Self::open`], but connects to `target`. The certificate must still be that of `address`.
    pub fn open_via<'a>(
        address: &'a str,
        target: &'a str,
    ) -> BoxFuture<'a, Result<Self, WireError>> {
        Box::pin(async move {
            let opened = Self::handshake((address, target), None, security::current()).await;
            opened.map_err(|it| it.error)
        })
    }

    pub(crate) fn open_with<'a>(
        address: &'a str,
        receive_buffer: Option<u32>,
        security: &'a Security,
    ) -> BoxFuture<'a, Result<Self, WireError>> {
        Box::pin(async move {
            Self::handshake((address, address), receive_buffer, security)
                .await
                .map_err(|it| it.error)
        })
    }

    async fn handshake(
        (address, target): (&str, &str),
        receive_buffer: Option<u32>,
        security: &Security,
    ) -> Result<Self, OpenError> {
        let in_authentication = |error| OpenError { stage: OpenStage::Authentication, error };
        if let Some(error) = security.sasl.as_ref().and_then(|sasl| sasl.rejection(address)) {
            return Err(in_authentication(error));
        }
        let stream =
            transport::connect(address, target, receive_buffer, security.tls.as_ref()).await;
        let stream = stream.map_err(|error| {
            let is_certificate = error.kind() == BAD_CERTIFICATE;
            let stage = if is_certificate { OpenStage::Certificate } else { OpenStage::Transport };
            OpenError { stage, error: WireError::disconnected(address, &error) }
        })?;
        let mut connection = Self {
            stream,
            peer: Arc::new(Peer::new(address)),
            session: Session::Unlimited,
            last_request: 0,
            last_response: 0,
            oversized_length: None,
            supported: ApiVersionsResponse::default(),
            older_by: 0,
        };
        if let Err(error) = connection.fetch_versions().await {
            let stage = OpenStage::FirstRequest { oversized_length: connection.oversized_length };
            return Err(OpenError { stage, error });
        }
        if let Some(sasl) = &security.sasl {
            connection.start_session(sasl.clone(), false).await.map_err(in_authentication)?;
        }
        Ok(connection)
    }

    /// Sends `ApiVersions` in version 0, which every broker supports.
    async fn fetch_versions(&mut self) -> Result<(), WireError> {
        let request = self.encode_in(0, &ApiVersionsRequest::default())?;
        self.supported = self.round_trip(request).await?.decode()?;
        Ok(())
    }

    async fn start_session(&mut self, sasl: Sasl, is_renewal: bool) -> Result<(), WireError> {
        self.session = Session::Incomplete;
        let started_at = Instant::now();
        let lifetime = self.authenticate(&sasl, is_renewal).await?;
        // Leave a quarter of the lifetime for a request that is sent just before the renewal.
        let renew_at = lifetime.and_then(|lifetime| started_at.checked_add(lifetime / 4 * 3));
        self.session =
            renew_at.map_or(Session::Unlimited, |renew_at| Session::Limited { sasl, renew_at });
        Ok(())
    }

    /// Waits until a throttled API may be used again, and renews the session if that is due.
    async fn prepare(&mut self, api_key: i16) -> Result<(), WireError> {
        if let Some(until) = pacing::throttled_until(&self.peer, api_key) {
            Box::pin(sleep_outside_timeouts(until.saturating_duration_since(Instant::now()))).await;
        }
        if let Session::Limited { sasl, renew_at } = &self.session
            && Instant::now() >= *renew_at
        {
            let sasl = sasl.clone();
            Box::pin(self.start_session(sasl, true)).await?;
        }
        Ok(())
    }

    /// Returns the versions of an API that the broker supports.
    pub fn supported_versions(&self, api_key: i16) -> Option<Versions> {
        let api = self.supported.api_keys.iter().find(|api| api.api_key == api_key)?;
        Some(api.min_version..=api.max_version)
    }

    /// Returns the broker's `host:port`.
    pub fn address(&self) -> &str {
        &self.peer.address
    }

    /// Emulates an old client: each request is sent `older_by` versions below the newest that both
    /// sides support. `older_by` is taken modulo the number of common versions.
    #[must_use]
    pub(crate) const fn in_older_versions(mut self, older_by: u32) -> Self {
        self.older_by = older_by;
        self
    }

    /// Sends a request in a version from `versions` that the broker supports.
    pub fn send<'a, R: Api>(
        &'a mut self,
        versions: Versions,
        request: &'a R,
    ) -> Call<'a, R::Response> {
        Call { exchange: self.exchange(versions, request), decode: R::decode_response }
    }

    /// Like [`Self::send`], for a request type that does not implement [`Api`]. Its codec is
    /// compiled into the calling crate.
    pub async fn send_generic<R: Request>(
        &mut self,
        versions: Versions,
        request: &R,
    ) -> Result<R::Response, WireError> {
        self.prepare(R::KEY).await?;
        let request = self.encode_any(&versions, request)?;
        self.round_trip(request).await?.decode()
    }

    /// Sends all `requests` in one write. Returns the responses received within the wall-clock
    /// `timeout`, in order, and the error that prevented the rest.
    pub async fn pipeline<R: Api>(
        &mut self,
        versions: Versions,
        requests: &[R],
        timeout: Duration,
    ) -> (Vec<R::Response>, Result<(), WireError>) {
        if let Some(first) = requests.first() {
            let (peer, timeout) = (Arc::clone(&self.peer), Timeout::wall_clock(timeout));
            if let Err(error) = timeout.run(&peer.address, self.prepare(first.api_key())).await {
                return (Vec::new(), Err(error));
            }
        }
        let requests = requests.iter().map(|request| self.encode(&versions, request)).collect();
        self.pipeline_encoded(requests, timeout, R::decode_response).await
    }

    /// Emulates a slow network by splitting the request at the byte positions `splits` and pausing
    /// between the fragments.
    pub async fn send_fragmented<R: Api>(
        &mut self,
        versions: Versions,
        request: &R,
        splits: &[usize],
        pause: Duration,
    ) -> Result<R::Response, WireError> {
        self.prepare(request.api_key()).await?;
        let request = self.encode(&versions, request)?;
        R::decode_response(self.fragmented_round_trip(request, splits, pause).await?)
    }

    /// Sends `ApiVersions` in an unknown version, like a client that is newer than the broker.
    /// Fails unless the response is in version 0 (KIP-511).
    pub async fn send_unknown_version(&mut self) -> Result<ApiVersionsResponse, WireError> {
        /// The API version follows the frame length and the API key.
        const VERSION_FIELD: Range<usize> = 6..8;
        const FIRST_FLEXIBLE_VERSION: i16 = 3;
        const UNKNOWN_VERSION: i16 = 99;
        let request = ApiVersionsRequest::default()
            .with_client_software_name(CLIENT_ID.into())
            .with_client_software_version("1".into());
        let mut request = self.encode_in(FIRST_FLEXIBLE_VERSION, &request)?;
        request.frame[VERSION_FIELD].copy_from_slice(&UNKNOWN_VERSION.to_be_bytes());
        ApiVersionsRequest::decode_response(
            self.round_trip(Outgoing { version: 0, ..request }).await?,
        )
    }

    /// Announces a request of `bytes` and never sends it. The connection is unusable afterwards.
    pub async fn send_length_prefix(&mut self, bytes: u32) -> Result<(), WireError> {
        self.write(&bytes.to_be_bytes()).await
    }

    /// Sends `request` `count` times. The connection is unusable afterwards.
    pub async fn send_without_reading(
        &mut self,
        versions: Versions,
        request: &impl Api,
        count: usize,
    ) -> Result<(), WireError> {
        let mut frames = Vec::new();
        for _ in 0..count {
            frames.extend(self.encode(&versions, request)?.frame);
        }
        self.write(&frames).await
    }

    /// Waits for the first byte of a response to [`Self::send_without_reading`].
    pub async fn await_response_start(&mut self) -> Result<(), WireError> {
        let byte = self.stream.read_u8().await;
        byte.map(drop).map_err(|error| WireError::disconnected(self.address(), &error))
    }

    pub(crate) const fn has_request_in_flight(&self) -> bool {
        self.last_request != self.last_response || matches!(self.session, Session::Incomplete)
    }

    /// Returns true if the next request would reauthenticate first.
    pub(crate) fn needs_renewal(&self) -> bool {
        matches!(self.session, Session::Limited { renew_at, .. } if Instant::now() >= renew_at)
    }

    /// Returns true while the broker reads no request from this connection, after throttling it.
    pub(crate) fn is_muted(&self) -> bool {
        self.peer.is_muted()
    }

    /// Returns true unless the broker has closed the connection or sent unrequested data.
    pub(crate) fn is_healthy(&self) -> bool {
        transport::is_quiet(&self.stream)
    }

    pub(crate) fn exchange<'a>(
        &'a mut self,
        versions: Versions,
        request: &'a dyn Message,
    ) -> Exchange<'a> {
        Box::pin(async move {
            self.prepare(request.api_key()).await?;
            let outgoing = self.encode(&versions, request)?;
            if request.is_read_only()
                && let Some(payload) = pacing::recent_denial(&self.peer, &outgoing.frame)
            {
                self.last_request = self.last_request.wrapping_sub(1);
                let (peer, version) = (Arc::clone(&self.peer), outgoing.version);
                let api_key = outgoing.api_key;
                return Ok(RawResponse { peer, api_key, version, payload, request: None });
            }
            self.round_trip(outgoing).await
        })
    }

    fn version(&self, api_key: i16, versions: &Versions) -> Result<i16, WireError> {
        negotiate(self.address(), &self.supported, api_key, versions, self.older_by)
    }

    fn encode(
        &mut self,
        versions: &Versions,
        request: &dyn Message,
    ) -> Result<Outgoing, WireError> {
        self.encode_in(self.version(request.api_key(), versions)?, request)
    }

    fn encode_in(&mut self, version: i16, request: &dyn Message) -> Result<Outgoing, WireError> {
        self.next_request(request.api_key(), version, &|header| request.encode_with(header))
    }

    pub(crate) fn encode_any<R: Request>(
        &mut self,
        versions: &Versions,
        request: &R,
    ) -> Result<Outgoing, WireError> {
        self.next_request(R::KEY, self.version(R::KEY, versions)?, &|header| {
            api::encode(request, header)
        })
    }

    fn next_request(
        &mut self,
        api_key: i16,
        version: i16,
        encode: &dyn Fn(&RequestHeader) -> anyhow::Result<BytesMut>,
    ) -> Result<Outgoing, WireError> {
        self.last_request = self.last_request.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(api_key)
            .with_request_api_version(version)
            .with_correlation_id(self.last_request)
            .with_client_id(Some(CLIENT_ID.into()));
        let frame = encode(&header)
            .and_then(|payload| Ok(frame::encode(&payload)?))
            .map_err(|error| WireError::malformed(self.address(), &error))?;
        Ok(Outgoing { api_key, version, correlation_id: self.last_request, frame })
    }

    pub(crate) fn round_trip(&mut self, request: Outgoing) -> Exchange<'_> {
        self.fragmented_round_trip(request, &[], Duration::ZERO)
    }

    pub(crate) fn fragmented_round_trip<'a>(
        &'a mut self,
        request: Outgoing,
        splits: &'a [usize],
        pause: Duration,
    ) -> Exchange<'a> {
        Box::pin(async move {
            let mut start = 0;
            for &end in splits {
                if (start..request.frame.len()).contains(&end) {
                    self.write(&request.frame[start..end]).await?;
                    start = end;
                    sleep(pause).await;
                }
            }
            self.write(&request.frame[start..]).await?;
            self.read_response(request).await
        })
    }

    pub(crate) async fn pipeline_encoded<T>(
        &mut self,
        requests: Result<Vec<Outgoing>, WireError>,
        timeout: Duration,
        decode: fn(RawResponse) -> Result<T, WireError>,
    ) -> (Vec<T>, Result<(), WireError>) {
        let (mut responses, peer) = (Vec::new(), Arc::clone(&self.peer));
        let exchange = async {
            let requests = requests?;
            let frames: Vec<&[u8]> = requests.iter().map(|request| &request.frame[..]).collect();
            self.write(&frames.concat()).await?;
            for request in requests {
                responses.push(decode(self.read_response(request).await?)?);
            }
            Ok(())
        };
        let result = Timeout::wall_clock(timeout).run(&peer.address, exchange).await;
        (responses, result)
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), WireError> {
        let result = self.stream.write_all(bytes).await;
        result.map_err(|error| WireError::disconnected(self.address(), &error))
    }

    async fn read_response(&mut self, request: Outgoing) -> Result<RawResponse, WireError> {
        let address = &self.peer.address;
        let payload = frame::read(&mut self.stream, MAX_RESPONSE_BYTES)
            .await
            .inspect_err(|error| self.oversized_length = frame::oversized_length(error))
            .map_err(|error| WireError::disconnected(address, &error))?
            .ok_or_else(|| WireError::disconnected(address, &"connection closed by the broker"))?;
        let Some(id) = payload.first_chunk().copied().map(i32::from_be_bytes) else {
            return Err(WireError::malformed(address, &"response has no correlation ID"));
        };
        if id != request.correlation_id {
            let reason = format!("expected correlation ID {}, got {id}", request.correlation_id);
            return Err(WireError::malformed(address, &reason));
        }
        self.last_response = id;
        let (peer, api_key, version) = (Arc::clone(&self.peer), request.api_key, request.version);
        Ok(RawResponse { peer, api_key, version, payload, request: Some(request.frame) })
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::InitProducerIdResponse;
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;
    use crate::mock::{MockBroker, Reply};
    use crate::requests::init_producer_id;

    async fn handshake_error(response: &[u8], timeout: Duration) -> WireError {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(response).await.unwrap();
            // Keep the connection open, because EOF would cause a different error.
            stream
        };
        let open = Timeout::wall_clock(timeout).run(&address, Connection::open(&address));
        tokio::join!(open, serve).0.unwrap_err()
    }

    #[tokio::test]
    async fn timeout_malformed_response_and_connection_failure_are_distinct() {
        let silent = handshake_error(&[], Duration::from_millis(30)).await;
        assert!(matches!(silent, WireError::Deadline { waited_ms: 30, .. }), "{silent}");
        let huge = handshake_error(&[0xff; 4], Duration::MAX).await;
        assert!(matches!(huge, WireError::Broken { .. }), "{huge}");
        let other = handshake_error(&[0, 0, 0, 4, 0, 0, 0, 9], Duration::MAX).await;
        assert!(other.to_string().contains("expected correlation ID 1, got 9"), "{other}");
        for short in [&[0, 0, 0, 4, 0, 0, 0, 1][..], &[0, 0, 0, 1, 0]] {
            let error = handshake_error(short, Duration::MAX).await;
            assert!(matches!(error, WireError::Garbled { .. }), "{error}");
        }
        let not_listening = TcpSocket::new_v4().unwrap();
        not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let refused = Connection::open(&not_listening.local_addr().unwrap().to_string()).await;
        assert!(matches!(refused, Err(WireError::Broken { .. })), "{refused:?}");
    }

    #[tokio::test]
    async fn pipeline_returns_the_responses_before_a_disconnect() {
        let broker = MockBroker::start(|request| match request.number {
            epoch @ (1 | 2) => request
                .reply(&InitProducerIdResponse::default().with_producer_epoch(epoch.try_into()?)),
            _ => Ok(Reply::Disconnect),
        });
        let broker = broker.await.unwrap();
        let mut connection = Connection::open(broker.address()).await.unwrap();
        let requests = vec![init_producer_id(); 3];
        let (responses, result) = connection.pipeline(0..=4, &requests, Duration::MAX).await;
        assert!(responses.iter().map(|response| response.producer_epoch).eq([1, 2]));
        assert!(matches!(result, Err(WireError::Broken { .. })), "{result:?}");
    }
}
