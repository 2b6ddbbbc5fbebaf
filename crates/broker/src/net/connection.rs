//! One connection to another node.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use thiserror::Error;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::wire::frame::read_frame;

/// Maximum response size.
const MAX_FRAME_BYTES: u32 = 256 * 1024 * 1024;

/// Client ID of inter-node requests.
pub const CLIENT_ID: &str = "highwater-broker";

/// A failed request to another node.
#[derive(Debug, Error)]
pub enum RequestError {
    /// The request was definitely not sent.
    #[error("{address}: cannot connect: {reason}")]
    Unreachable { address: String, reason: String },
    /// The connection failed or timed out. The node may have processed the request.
    #[error("{address}: {reason}")]
    Unanswered { address: String, reason: String },
    /// The request or response violates the protocol.
    #[error("{address}: {reason}")]
    Garbled { address: String, reason: String },
}

/// A connection with one request in flight at a time. Must be discarded after an error.
#[derive(Debug)]
pub struct Connection {
    /// Buffered so that one `recv` reads both the length and the body of a small response.
    stream: BufReader<TcpStream>,
    address: String,
    last_correlation_id: i32,
}

impl Connection {
    /// Connects to `address`, `host:port`, within `limit`.
    ///
    /// # Errors
    /// [`RequestError::Unreachable`].
    pub(crate) async fn open(address: &str, limit: Duration) -> Result<Self, RequestError> {
        let unreachable =
            |reason: String| RequestError::Unreachable { address: address.to_owned(), reason };
        let stream = tokio::time::timeout(limit, TcpStream::connect(address))
            .await
            .map_err(|_| unreachable(format!("timed out after {} ms", limit.as_millis())))?
            .map_err(|error| unreachable(error.to_string()))?;
        stream.set_nodelay(true).map_err(|error| unreachable(error.to_string()))?;
        Ok(Self {
            stream: BufReader::new(stream),
            address: address.to_owned(),
            last_correlation_id: 0,
        })
    }

    /// Returns the peer's `host:port`.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Sends `request` and waits up to `limit` for the response.
    ///
    /// # Errors
    /// [`RequestError::Unanswered`] or [`RequestError::Garbled`].
    pub(crate) async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, RequestError> {
        self.poll(version, request, limit, None).await
    }

    /// Like [`Self::call`]. Once `hurry` is notified, sends an ApiVersions request after `request`,
    /// which makes a leader end a follower's long poll.
    pub(crate) async fn poll<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        limit: Duration,
        hurry: Option<&Notify>,
    ) -> Result<R::Response, RequestError> {
        let mut body = BytesMut::new();
        request.encode(&mut body, version).map_err(|error| self.garbled(&error))?;
        let head = self.next_head(R::KEY, version, R::header_version(version))?;
        let response = self.exchange(head, &body, limit, hurry).await?;
        let mut response = self.without_header(response, R::Response::header_version(version))?;
        R::Response::decode(&mut response, version).map_err(|error| self.garbled(&error))
    }

    /// Sends an encoded request body and returns the encoded response body.
    ///
    /// # Errors
    /// [`RequestError::Unanswered`] or [`RequestError::Garbled`].
    pub(crate) async fn forward(
        &mut self,
        key: i16,
        version: i16,
        request_header_version: i16,
        response_header_version: i16,
        body: &[u8],
        limit: Duration,
    ) -> Result<Bytes, RequestError> {
        let head = self.next_head(key, version, request_header_version)?;
        let response = self.exchange(head, body, limit, None).await?;
        self.without_header(response, response_header_version)
    }

    fn next_head(
        &mut self,
        key: i16,
        version: i16,
        header_version: i16,
    ) -> Result<BytesMut, RequestError> {
        self.last_correlation_id = self.last_correlation_id.wrapping_add(1);
        head(key, version, header_version, self.last_correlation_id)
            .map_err(|error| self.garbled(&error))
    }

    fn without_header(&self, mut response: Bytes, version: i16) -> Result<Bytes, RequestError> {
        let header =
            ResponseHeader::decode(&mut response, version).map_err(|error| self.garbled(&error))?;
        self.check_correlation_id(header.correlation_id)?;
        Ok(response)
    }

    /// Sends `payload` under a non-Kafka API key and returns the response payload.
    ///
    /// # Errors
    /// [`RequestError::Unanswered`] or [`RequestError::Garbled`].
    pub(crate) async fn exchange_raw(
        &mut self,
        key: i16,
        payload: &[u8],
        limit: Duration,
    ) -> Result<Bytes, RequestError> {
        self.last_correlation_id = self.last_correlation_id.wrapping_add(1);
        let mut head = BytesMut::with_capacity(12);
        head.put_u32(0);
        head.put_i16(key);
        head.put_i16(0);
        head.put_i32(self.last_correlation_id);
        let mut response = self.exchange(head, payload, limit, None).await?;
        let correlation_id = response
            .try_get_i32()
            .map_err(|_| self.broken("response is too short to contain a correlation ID"))?;
        self.check_correlation_id(correlation_id)?;
        Ok(response)
    }

    fn check_correlation_id(&self, correlation_id: i32) -> Result<(), RequestError> {
        if correlation_id == self.last_correlation_id {
            return Ok(());
        }
        Err(RequestError::Garbled {
            address: self.address.clone(),
            reason: format!(
                "response has correlation ID {correlation_id}, expected {}",
                self.last_correlation_id
            ),
        })
    }

    /// Sends a request and reads the response. The first four bytes of `head` are reserved for the
    /// frame length.
    async fn exchange(
        &mut self,
        mut head: BytesMut,
        body: &[u8],
        limit: Duration,
        hurry: Option<&Notify>,
    ) -> Result<Bytes, RequestError> {
        let until = Instant::now() + limit;
        let length = u32::try_from(head.len() - 4 + body.len())
            .map_err(|_| self.broken("request exceeds 4 GiB"))?;
        head[..4].copy_from_slice(&length.to_be_bytes());
        let (stream, unused_id) = (&mut self.stream, self.last_correlation_id ^ (1 << 30));
        let mut request = head.chain(body);
        let round_trip = async {
            // Use one write, because a second small write may be delayed until the first is
            // transmitted.
            stream.write_all_buf(&mut request).await?;
            let is_hurried = match hurry {
                Some(hurry) => tokio::select! {
                    biased;
                    arrived = stream.fill_buf() => arrived.map(|_| false)?,
                    () = hurry.notified() => true,
                },
                None => false,
            };
            if is_hurried {
                stream.write_all(&api_versions_request(unused_id)?).await?;
            }
            let response = read_frame(stream, MAX_FRAME_BYTES).await?;
            if is_hurried {
                read_frame(stream, MAX_FRAME_BYTES).await?;
            }
            anyhow::Ok(response)
        };
        match timeout_at(until, round_trip).await {
            Ok(Ok(Some(response))) => Ok(response),
            Ok(Ok(None)) => Err(self.broken("connection closed by peer")),
            Ok(Err(error)) => Err(self.broken(&error.to_string())),
            Err(_) => Err(self.broken(&format!("no response within {} ms", limit.as_millis()))),
        }
    }

    fn broken(&self, reason: &str) -> RequestError {
        RequestError::Unanswered { address: self.address.clone(), reason: reason.to_owned() }
    }

    fn garbled(&self, error: &anyhow::Error) -> RequestError {
        RequestError::Garbled { address: self.address.clone(), reason: format!("{error:#}") }
    }
}

/// Encodes a request header after four bytes that are reserved for the frame length.
fn head(
    key: i16,
    version: i16,
    header_version: i16,
    correlation_id: i32,
) -> anyhow::Result<BytesMut> {
    let header = RequestHeader::default()
        .with_request_api_key(key)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));
    let mut head = BytesMut::with_capacity(64);
    head.put_u32(0);
    header.encode(&mut head, header_version)?;
    Ok(head)
}

/// Encodes the frame of ApiVersions v0, which has no body.
fn api_versions_request(correlation_id: i32) -> anyhow::Result<BytesMut> {
    let mut frame = head(ApiKey::ApiVersions as i16, 0, 1, correlation_id)?;
    let length = u32::try_from(frame.len() - 4)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    Ok(frame)
}
